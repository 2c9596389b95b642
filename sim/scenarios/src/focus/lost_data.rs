//! Disks lose durable data without a trace, and elections follow before the loss is repaired.
//!
//! Raft survives the loss of entries that only a bare majority stores in two cases: the leader has
//! told the server of its loss, or the peers refuse its disk. To guarantee one of them, the network
//! is reliable, and no election timeout expires while a server loses its data.
//!
//! Targets the votes, campaigns and acknowledgements of such a server, and the refusal of its disk.

use super::rounds;
use crate::feature::{Feature, ON_RAFT};
use crate::messages::sent;
use crate::nemesis::crash;
use labrpc::Rng;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::{Action, Plan, Selector};

pub(super) const FOCUS: Feature = Feature {
    name: "lost-data",
    about: "logs lose their ends, disks are old or empty, and elections precede the repair",
    labs: ON_RAFT,
    needs: |it| it.abilities.log_repair,
    install,
    ..Feature::FOCUS
};

const ELECTION: DurationRange = DurationRange::millis(1_000, 1_500);

/// The server whose disk a round changes.
pub(super) fn victim() -> Selector {
    Selector::bound("victim")
}

/// The largest minority, without the leader and the victim.
pub(super) fn behind() -> Selector {
    Selector::bound("behind")
}

/// The rest of the group.
pub(super) fn ahead() -> Selector {
    Selector::bound("ahead")
}

/// Waits until all servers of a random group work, and divides them. Returns the group.
pub(super) fn divide_group(rng: &mut Rng, plan: &mut Plan, role: Selector) -> Selector {
    let group = Selector::Group(rng.in_range(1..=plan.groups.into()) as u32);
    let others = group.clone().and(victim().not());
    let minority = others.clone().and(Selector::Followers).any(plan.servers - plan.majority());
    plan.agree(group.clone()).bind("victim", group.clone().and(role).any(1));
    plan.bind("behind", minority).bind("ahead", others.and(behind().not()));
    group
}

fn install(builder: &mut PlanBuilder, plan: &mut Plan, length: SimDuration) {
    let rng = &mut builder.rng;
    plan.knobs.election = ELECTION;
    // With small requests, a repair has many steps.
    plan.knobs.max_entries = *rng.pick(&[Some(1), Some(2), plan.knobs.max_entries]);
    for _ in 0..rounds(length) {
        if rng.chance(800_000) { lose_needed_entries(rng, plan) } else { truncate(rng, plan) }
    }
    // This is the last round, because the server never returns.
    if builder.abilities.outdated_peers {
        replace_disk(rng, plan);
    }
}

/// A server of any role loses entries that a majority still has, and restarts several times.
fn truncate(rng: &mut Rng, plan: &mut Plan) {
    let role = rng.pick(&[Selector::Leader, Selector::All]).clone();
    let group = divide_group(rng, plan, role);
    for _ in 0..rng.in_range(1..=3) {
        let records = rng.in_range(1..=4) as u32;
        plan.power_off(victim()).sleep_millis(50);
        plan.act(Action::TruncateLog { who: victim(), records, safely: true });
        plan.restart(victim()).sleep_millis(rng.in_range(10..=300));
    }
    plan.agree(group);
}

/// A follower loses entries of a bare majority. The leader hears only its first replies.
fn lose_needed_entries(rng: &mut Rng, plan: &mut Plan) {
    let group = divide_group(rng, plan, Selector::Followers);
    plan.take_image(victim(), "recent");
    commit_and_crash(rng, plan);
    plan.roll_back(victim(), "recent")
        .act(sent(victim(), ahead()).skip(*rng.pick(&[0, 1, 1, 2, 3])).lose("unheard"));
    // Long enough for several heartbeats.
    plan.restart(victim()).sleep_millis(400);
    if rng.chance(750_000) {
        force_elections(rng, plan);
    }
    plan.remove_rule("unheard").act(Action::Heal).sleep_millis(300).agree(group);
}

/// A server returns with an old or empty disk. It may first start several times in isolation.
fn replace_disk(rng: &mut Rng, plan: &mut Plan) {
    let group = divide_group(rng, plan, Selector::Followers);
    plan.take_image(victim(), "old")
        .crash(victim())
        .restart(victim())
        .sleep_millis(50)
        .agree(group);
    if rng.chance(300_000) {
        plan.act(Action::Transfer { to: victim() }).sleep_millis(300);
    }
    commit_and_crash(rng, plan);
    if rng.chance(300_000) {
        plan.act(Action::Wipe { who: victim(), safely: false });
    } else {
        plan.roll_back(victim(), "old");
    }
    plan.disconnect(victim());
    for _ in 0..*rng.pick(&[0, 1, 2, 10]) {
        plan.restart(victim()).sleep_millis(rng.in_range(1..=50)).crash(victim());
    }
    plan.disconnect(ahead()).connect(victim()).restart(victim());
    force_elections(rng, plan);
}

/// A bare majority commits entries. Then the victim crashes, and its last messages arrive.
fn commit_and_crash(rng: &mut Rng, plan: &mut Plan) {
    plan.disconnect(behind()).agree_among(rng.in_range(2..=20) as u32, ahead().or(victim()));
    plan.act(crash(victim(), rng.chance(500_000))).sleep_millis(100);
}

/// The victim can reach only the servers that never had the entries, and their timeouts expire.
fn force_elections(rng: &mut Rng, plan: &mut Plan) {
    plan.disconnect(ahead()).connect(behind());
    for _ in 0..rng.in_range(3..=6) {
        let who = rng.pick(&[victim(), behind().any(1)]).clone();
        plan.sleep_millis(rng.below(600)).act(Action::ClockJump { who, by: ELECTION.max });
    }
    plan.sleep_millis(100);
}
