//! Holds messages of any kind across the event that makes them stale: a restart of their sender or
//! receiver, later writes, another leader, other members. Then the stale messages overtake the
//! fresh ones, so that they arrive while their receiver waits for a message of the same kind.
//!
//! Targets receivers that do not compare a term, a number, a version or a boot.

use super::activities::{
    allow_replacements, busy_client, data_move, replacement, snapshots_in_chunks,
};
use crate::feature::Feature;
use crate::kv::load::{Load, Mix};
use crate::messages::{Messages, sent};
use crate::nemesis::{crash, release};
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::{Action, MessageClass, Plan, RuleAction, Selector, Step};

pub(super) const FOCUS: Feature = Feature {
    name: "stale-messages",
    about: "messages of any kind are held across a restart, later writes, or a change of the leader or the members",
    needs: |it| it.ring.is_none() || it.ring_abilities.safe_collection,
    weight: 5,
    install: |builder, plan, duration| {
        snapshots_in_chunks(builder, plan);
        if builder.rng.chance(300_000) {
            allow_replacements(builder, plan);
        }
        let watched = Selector::s(builder.rng.in_range(1..=3) as u32);
        for _ in 0..2 {
            busy_client(builder, plan, (watched.clone(), false), duration);
        }
        if builder.is_store {
            // A steady writer soon outdates each reply.
            let mix = Mix { append: 0, put: 1_000, ..Mix::COURSE };
            let ops = 15 * duration.0.as_secs() as u32;
            let load = Load { mix, pause: SimDuration::millis(160), ..Load::of(1, ops) };
            plan.clients.extend(load.clients(builder, plan.clients.len() + 1));
        }
        // Clients that wait long for a crashed server would miss its next boot.
        plan.knobs.attempt_timeout = SimDuration::millis(800);
        if builder.ring.is_some() {
            plan.knobs.operation_timeout = SimDuration::millis(300);
        }
        if builder.rng.chance(500_000) {
            let much_later = RuleAction::Duplicate(DurationRange::millis(1_000, 8_000));
            plan.act(sent(Selector::All, Selector::All).share(300_000).rule("echo", much_later));
        }
        plan.sleep_millis(1_000);
        for _ in 0..duration.0.as_secs() / 2 {
            let is_any = plan.groups > 1 || builder.rng.chance(200_000);
            plan.bind(
                "stale",
                if is_any { Selector::All.any(plan.groups) } else { watched.clone() },
            );
            match builder.rng.below(10) {
                0..4 => repeat_boot(builder, plan),
                4 if builder.abilities.snapshots && builder.knows_messages() => {
                    repeat_transfer(builder, plan)
                }
                _ => episode(builder, plan),
            }
        }
    },
    ..Feature::FOCUS
};

fn it() -> Selector {
    Selector::bound("stale")
}

fn episode(builder: &mut PlanBuilder, plan: &mut Plan) {
    let event = builder.rng.in_range(1..=5);
    let restart = |builder: &mut PlanBuilder, plan: &mut Plan, who| {
        plan.act(crash(who, builder.rng.chance(500_000))).restart(Selector::All);
    };
    if builder.rng.chance(500_000) {
        // A server that returns gets snapshots, hints and repairs.
        plan.crash(it()).sleep_millis(builder.rng.in_range(300..=900)).restart(it());
    }
    let links = hold(builder, plan);
    plan.sleep_millis(builder.rng.in_range(0..=1_200));
    let may_lead = builder.abilities.transfer && plan.voters.is_none();
    match event {
        1 => restart(builder, plan, it()),
        2 => restart(builder, plan, it().not()),
        3 if may_lead => return disturb_new_leader(plan),
        3 | 4 => {
            let change = plan.voters.map(|_| replacement(builder, plan));
            plan.script.extend(change.into_iter().chain(data_move(builder, plan)).map(Step::Do));
            plan.sleep_millis(500);
        }
        // Only later writes make the messages stale. The server falls behind again.
        _ => _ = plan.crash(it()).sleep_millis(builder.rng.in_range(0..=700)).restart(it()),
    }
    plan.sleep_millis(builder.rng.in_range(0..=150));
    plan.act(links.share(*builder.rng.pick(&[600_000, 900_000])).hold("fresh"));
    plan.sleep_millis(builder.rng.in_range(50..=300)).act(release("stale"));
    plan.sleep_millis(5).release("fresh");
}

/// The server gets the messages of its previous boot. What it counts from its start has the same
/// numbers in both boots.
fn repeat_boot(builder: &mut PlanBuilder, plan: &mut Plan) {
    let hold = |name: &str, share| sent(Selector::All, it()).share(share).hold(name);
    // Each release is one chance, so the messages are held in several lots.
    let lots = ["stale 1", "stale 2", "stale 3"];
    plan.crash(it()).restart(it());
    lots.iter().for_each(|lot| _ = plan.act(hold(lot, 250_000)));
    plan.sleep_millis(1_200).crash(it()).restart(it());
    lots.iter().for_each(|lot| _ = plan.remove_rule(lot));
    for lot in lots {
        plan.sleep_millis(builder.rng.in_range(20..=150)).act(hold("fresh", 1_000_000));
        plan.sleep_millis(builder.rng.in_range(100..=200)).act(release(lot));
        plan.sleep_millis(5).remove_rule("fresh").act(release("fresh"));
    }
}

/// Two transfers of different snapshots stop at the same chunk.
fn repeat_transfer(builder: &mut PlanBuilder, plan: &mut Plan) {
    let skip = builder.rng.in_range(1..=2) as u32;
    // During the longer absence, the leader gives up the first snapshot.
    for (name, absence) in [("stale", 700), ("fresh", 2_500)] {
        plan.crash(it()).sleep_millis(absence);
        plan.act(sent(Selector::All, it()).of([MessageClass::Install]).skip(skip).hold(name));
        plan.restart(it()).sleep_millis(300).remove_rule(name);
    }
    plan.act(release("stale")).sleep_millis(5).act(release("fresh")).sleep_millis(300);
}

/// Holds some messages for a while. Returns the senders and the receivers.
fn hold(builder: &mut PlanBuilder, plan: &mut Plan) -> Messages {
    let all = || Selector::All;
    let links = [(all(), it()), (all(), it()), (all(), it()), (it(), all()), (all(), all())];
    let links = builder.rng.pick(&links.map(|(from, to)| sent(from, to))).clone();
    let share = *builder.rng.pick(&[300_000, 500_000, 700_000]);
    plan.act(links.clone().share(share).hold("stale"));
    plan.sleep_millis(builder.rng.in_range(200..=600));
    if builder.abilities.transfer && builder.rng.chance(300_000) {
        plan.act(Action::Transfer { to: it() }).sleep_millis(20).remove_rule("stale");
        // This ends the term, even if the message of the transfer is held.
        plan.crash(Selector::Leader).restart(all());
    } else {
        plan.remove_rule("stale");
    }
    if plan.clients.iter().any(|client| client.is_kv()) && builder.rng.chance(300_000) {
        let class = *builder.rng.pick(&[MessageClass::ClientRequest, MessageClass::ClientReply]);
        plan.act(sent(all(), all()).of([class]).hold("stale"));
        plan.sleep_millis(100).remove_rule("stale");
    }
    links
}

/// The server becomes the leader. No stale message may then cause an election.
fn disturb_new_leader(plan: &mut Plan) {
    plan.agree(Selector::All).act(Action::Transfer { to: it() });
    plan.sleep(plan.knobs.election.max).agree(Selector::All).act(release("stale"));
    plan.then(Step::ExpectStableTerm { span: plan.knobs.election.max });
}
