//! Short runs in which a fault interrupts each change of the voters, and each snapshot transfer.
//!
//! A transition that stops halfway often leaves a server stuck until the next election or change.
//! In a long run, that comes soon and hides the mistake. So these runs have few transitions, and
//! end right after the last one. Their clusters are small, so that single servers matter.

use crate::feature::{Aspect, Feature, Lab};
use crate::nemesis::{NemesisSteps, crash, it, other};
use crate::raft::membership::enable_requirements;
use labrpc::Rng;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::faults;
use sim_model::plan::{Action, MessageClass, Plan, Selector, Trigger, TriggerEvent};

pub(super) const FOCUS: Feature = Feature {
    name: "transitions",
    about: "faults interrupt changes of the voters and transfers of snapshots, and the run ends at once",
    labs: &[Lab::Raft],
    needs: |it| {
        it.abilities.membership && it.abilities.snapshots && it.sends(MessageClass::Install)
    },
    weight: 14,
    excludes: &[Aspect::Cluster],
    install: |builder, plan, _| *plan = draw(builder),
    ..Feature::FOCUS
};

fn draw(builder: &mut PlanBuilder) -> Plan {
    let servers = builder.rng.in_range(3..=6) as u32;
    let mut plan = builder.plan_with_sampled_knobs(servers);
    let rng = &mut builder.rng;
    let voters = rng.in_range(1..=servers.into()) as u32;
    plan.voters = Some(voters);
    enable_requirements(&mut plan);
    plan.knobs.snapshot_every = *rng.pick(&[None, Some(2), Some(5), Some(5), Some(20)]);
    (plan.knobs.chunk, plan.knobs.snapshot_ballast) = (100, *rng.pick(&[0, 300, 1_000]));

    let (count, mut end) = (rng.in_range(1..=4), rng.in_range(100..=1_500));
    for _ in 0..count {
        end = add_transition(rng, &mut plan, end) + rng.in_range(50..=1_000);
    }
    if rng.chance(600_000) {
        interrupt_snapshots(rng, &mut plan);
    }
    if builder.rng.chance(400_000) {
        plan.net = faults::network(builder);
    }
    if builder.rng.chance(400_000) {
        plan.disk = faults::disk(builder);
    }
    // A client at each server keeps asking a leader that the others have replaced.
    let pause = *builder.rng.pick(&[100, 300, 1_000]);
    for talks_to in (1..=servers).map(Selector::s).chain([Selector::All]) {
        let (ops, pause) = ((2 * end / pause) as u32 + 1, SimDuration::millis(pause));
        plan.clients.extend(builder.clients_with_pause(1, ops, pause, talks_to, true));
    }
    plan.sampled.push(format!("{voters} of {servers} servers vote; transitions: {count}"));
    plan.sleep(SimDuration::millis(end));
    plan.final_phase.core = plan.default_core_servers();
    plan
}

/// Adds a fault, and mostly a change at about the same time. Returns the end of the fault. Times
/// are in milliseconds.
fn add_transition(rng: &mut Rng, plan: &mut Plan, from: u64) -> u64 {
    let servers = plan.servers;
    let others = || Selector::Members.and(Selector::Leader.not());
    let voters = |rng: &mut Rng| {
        let some = Selector::All.any(servers.min(rng.in_range(1..=4) as u32));
        let more = Selector::Members.or(Selector::Members.not().any(1));
        let fewer = Selector::Leader.or(others().any(rng.below(3) as u32 + 1));
        rng.pick(&[others(), others().any(1), Selector::Leader, some, more, fewer]).clone()
    };
    let ms = SimDuration::millis;
    if rng.chance(250_000) {
        // A minority logs a change that the operator gives up, and the others move on without it.
        let (name, end) = (format!("minority {from}"), from + rng.in_range(1_500..=3_500));
        let minority = Selector::bound(&name);
        let who = rng.pick(&[Selector::Leader, Selector::Leader.or(others().any(1))]).clone();
        plan.at(ms(from), Action::Bind { name, who });
        plan.at(ms(from + 1), Action::Partition(vec![minority.clone(), minority.not()]));
        plan.at(ms(from + 2), Action::Reconfigure { voters: voters(rng) });
        plan.at(ms(from + 200), Action::Reconfigure { voters: Selector::None });
        plan.at(ms(end), Action::Heal);
        return end;
    }
    if rng.chance(800_000) {
        plan.at(ms(from + 50), Action::Reconfigure { voters: voters(rng) });
    }
    let begin = from + rng.below(300);
    let end = begin + sim_model::kit::builder::size_between(rng, 200, 3_200);
    let mut actions = Vec::new();
    for nth in 0..rng.in_range(1..=2) {
        let victims =
            [Selector::Leader, Selector::Leader, others().any(1), others(), Selector::All.any(2)];
        let (name, who) = (format!("victims {from} {nth}"), rng.pick(&victims).clone());
        let (fault, cure) = fault(rng, Selector::bound(&name), ms(end - begin));
        plan.at(ms(begin), Action::Bind { name, who });
        actions.extend([(begin + 1 + nth * rng.below(190), fault), (end, cure)]);
    }
    // The operator gives up, or wants other voters.
    if rng.chance(500_000) {
        let voters = if rng.chance(500_000) { Selector::None } else { voters(rng) };
        actions.push((rng.in_range(from + 100..=end), Action::Reconfigure { voters }));
    }
    actions.into_iter().for_each(|(at, action)| plan.at(ms(at), action));
    end
}

/// Strikes the sender or the receiver of some chunks.
fn interrupt_snapshots(rng: &mut Rng, plan: &mut Plan) {
    let who = rng.pick(&[it(), it(), other()]).clone();
    let span = SimDuration::millis(*rng.pick(&[10, 200, 1_500]));
    let (fault, cure) = fault(rng, who, span);
    let then = [(DurationRange::millis(0, 3), fault), (DurationRange::of(span, span), cure)];
    let trigger = Trigger::on(TriggerEvent::Delivered(MessageClass::Install), then);
    let (skip, cooldown) = (rng.below(4) as u32, SimDuration::secs(2));
    plan.triggers.push(Trigger { skip, cooldown, ..trigger });
}

/// A fault, and the action that ends it after `span`.
fn fault(rng: &mut Rng, who: Selector, span: SimDuration) -> (Action, Action) {
    let again = who.clone();
    match rng.below(8) {
        0 | 1 => (crash(who, rng.chance(700_000)), Action::Restart(again)),
        2 => (Action::Pause(who), Action::Resume(again)),
        3 => (Action::StallDisk { who, span }, Action::Resume(again)),
        4 => (Action::Cut { from: Selector::All, to: who }, Action::Heal),
        _ => (Action::DisconnectFromServers(who), Action::Connect(again)),
    }
}
