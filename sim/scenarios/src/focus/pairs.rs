//! Chooses some activities, makes them frequent, and lets each kind of fault strike each of them.
//!
//! Targets mistakes that need two features at once. The marks count these pairs.

use super::activities::{
    allow_replacements, busy_client, data_move, replacement, snapshots_in_chunks,
};
use crate::feature::{Aspect, Feature};
use crate::messages::sent;
use crate::nemesis::{NemesisSteps, crash, it, later, other, remove_rule};
use labrpc::sim::{DiskConditions, DurationRange, SimDuration};
use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::{Action, MessageClass, Plan, RuleAction, Selector, Trigger, TriggerEvent};

pub(super) const FOCUS: Feature = Feature {
    name: "pairs",
    about: "each kind of fault strikes servers in the middle of some of their activities",
    weight: 3,
    percent: 10,
    changes: &[Aspect::Faults, Aspect::Members, Aspect::DataLoss, Aspect::ClockJumps],
    excludes: &[Aspect::Members, Aspect::DataLoss],
    install: |builder, plan, duration| {
        snapshots_in_chunks(builder, plan);
        for stale in [false, true] {
            busy_client(builder, plan, (Selector::s(1), stale), duration);
        }
        // A fault can then strike between a write and its sync.
        plan.disk.sync.max = SimDuration::millis(*builder.rng.pick(&[1, 20]));
        let mut signs = signs(builder, plan);
        builder.rng.shuffle(&mut signs);
        let changes_members = builder.rng.chance(350_000) && allow_replacements(builder, plan);
        signs.into_iter().take(3).for_each(|sign| strike_at_events(builder, plan, sign));
        if changes_members {
            strike_after_requests(builder, plan, duration, 200_000, |builder, plan| {
                (vec![replacement(builder, plan)], Selector::Leader)
            });
        } else if builder.abilities.engines && builder.rng.chance(500_000) {
            strike_after_requests(builder, plan, duration, 4_000, |builder, plan| {
                (fault(builder, plan, DAMAGE, Selector::All.any(1)), victims())
            });
        } else if builder.abilities.transfer {
            strike_after_requests(builder, plan, duration, 3_000, |_, _| {
                (vec![Action::Transfer { to: Selector::Followers.any(1) }], Selector::Leader)
            });
        }
        add_absences(builder, plan, duration);
    },
    ..Feature::FOCUS
};

/// A server that leaves and returns causes elections, transfers, handoffs and repairs. Often it
/// is the server of the busy client, which may lead before, and catches up slowly.
fn add_absences(builder: &mut PlanBuilder, plan: &mut Plan, duration: SimDuration) {
    let absent = || Selector::bound("absent");
    let slowly = RuleAction::Delay(DurationRange::millis(20, 150));
    for at in builder.times(duration, DurationRange::millis(2_000, 3_000)) {
        let after = |millis| later(at, SimDuration::millis(millis));
        let who = if builder.rng.chance(700_000) && plan.groups == 1 {
            Selector::s(1)
        } else {
            Selector::All.any(plan.groups)
        };
        plan.at(at, Action::Bind { name: "absent".into(), who });
        data_move(builder, plan).into_iter().for_each(|action| plan.at(at, action));
        if builder.abilities.transfer && builder.rng.chance(400_000) {
            plan.at(at, Action::Transfer { to: absent() });
        }
        let back = builder.rng.in_range(500..=1_400);
        plan.at(after(100), Action::DisconnectFromServers(absent()));
        plan.at(after(back), Action::Heal);
        plan.at(after(back), sent(absent(), Selector::All).share(1_000_000).rule("slow", slowly));
        plan.at(after(back + 500), remove_rule("slow"));
    }
}

/// The events that show the activities of this system, each with about its number in a run.
fn signs(builder: &PlanBuilder, plan: &Plan) -> Vec<(TriggerEvent, u64)> {
    use MessageClass::*;
    use TriggerEvent::{Appended, Compacted, Delivered, Started};
    let abilities = builder.abilities;
    let message = |class, count| (builder.sends(class), Delivered(class), count);
    let all = [
        (true, Started, 10),
        (plan.clients.iter().any(|client| client.is_kv()), Delivered(ClientRequest), 300),
        message(VoteRequest, 30),
        (builder.sends(Append), Appended, 150),
        (abilities.snapshots, Compacted, 40),
        (abilities.snapshots, Delivered(Install), 20),
        (abilities.follower_reads && builder.is_store, Delivered(ReadIndex), 30),
        (plan.groups > 1, Delivered(ServiceRequest), 20),
        message(Replicate, 100),
        message(ReadRepair, 4),
        message(Handoff, 15),
        message(AntiEntropy, 80),
        message(Collection, 30),
    ];
    all.into_iter().filter(|sign| sign.0).map(|(_, event, count)| (event, count)).collect()
}

fn strike_at_events(
    builder: &mut PlanBuilder,
    plan: &mut Plan,
    (event, count): (TriggerEvent, u64),
) {
    // The first starts of all nodes are no restarts.
    let first = if event == TriggerEvent::Started { plan.spare_node().0 } else { 0 };
    let both = it().or(other()).and(Selector::All);
    for kind in 0..FAULTS {
        let victims = [it(), both.clone().any(1), both.clone(), Selector::bound("group")];
        let who = builder.rng.pick(&victims).clone();
        let delays =
            [DurationRange::millis(0, 4), DurationRange::ZERO, DurationRange::millis(5, 600)];
        let delays = delays.into_iter().chain([DurationRange::ZERO]);
        let skip = first + builder.rng.below(count) as u32;
        let trigger = Trigger::on(event, delays.zip(fault(builder, plan, kind, who)));
        plan.triggers.push(Trigger { skip, take: Some(1), ..trigger });
    }
}

/// Each fault strikes at most `within` microseconds after the actions that start an activity on
/// some servers.
fn strike_after_requests(
    builder: &mut PlanBuilder,
    plan: &mut Plan,
    duration: SimDuration,
    within: u64,
    request: fn(&mut PlanBuilder, &Plan) -> (Vec<Action>, Selector),
) {
    let first = builder.rng.below(FAULTS);
    for (mut at, nth) in
        builder.times(duration, DurationRange::millis(1_000, 2_000)).into_iter().zip(first..)
    {
        let (actions, active) = request(builder, plan);
        actions.into_iter().for_each(|action| plan.at(at, action));
        let delays = [0, 1 + builder.rng.below(within), builder.rng.in_range(5_000..=600_000), 0];
        for (delay, action) in delays.into_iter().zip(fault(builder, plan, nth % FAULTS, active)) {
            at = later(at, SimDuration::micros(delay));
            plan.at(at, action);
        }
    }
}

/// The number of kinds in [`fault`].
const FAULTS: u64 = 10;
const DAMAGE: u64 = 9;

fn victims() -> Selector {
    Selector::bound("victims")
}

/// Damage to the disk of one victim, if the system can recover from it.
fn damage(builder: &mut PlanBuilder, plan: &Plan) -> Option<Action> {
    let (who, rng) = (victims().any(1), &mut builder.rng);
    if builder.ring.is_some() {
        // A ring that loses many disks promises little.
        return rng.chance(400_000).then_some(Action::Wipe { who, safely: false });
    }
    let (file, offset) = ("log-".into(), rng.below(40));
    // If the members change, the other servers may not be a majority.
    (builder.abilities.engines && plan.voters.is_none()).then_some(Action::Corrupt {
        who,
        file,
        offset,
        safely: true,
    })
}

/// The choice of the victims, the fault, and the actions that end it.
fn fault(builder: &mut PlanBuilder, plan: &Plan, kind: u64, who: Selector) -> Vec<Action> {
    let span = SimDuration::millis(builder.rng.in_range(100..=1_000));
    let disk = |conditions| Action::Disk { who: victims(), conditions };
    let failing = DiskConditions { write_error: 300_000, sync_error: 700_000, ..plan.disk.clone() };
    let name = format!("pair {}", plan.triggers.len() + plan.faults.len());
    let links =
        builder.rng.pick(&[sent(victims(), Selector::All), sent(Selector::All, victims())]).clone();
    let rule = |action| vec![links.share(900_000).rule(&name, action), remove_rule(&name)];
    let mut actions = match kind {
        0 | 1 => vec![crash(victims(), kind == 1), Action::Restart(victims())],
        2 => vec![Action::Pause(victims()), Action::Resume(victims())],
        3 => vec![Action::ClockJump { who: victims(), by: span }],
        4 => vec![Action::StallDisk { who: victims(), span }],
        5 => vec![disk(failing), disk(plan.disk.clone()), Action::Restart(victims())],
        6 => vec![Action::DisconnectFromServers(victims()), Action::Connect(victims())],
        DAMAGE => {
            let actions = [crash(victims(), true)].into_iter().chain(damage(builder, plan));
            actions.chain([Action::Restart(victims())]).collect()
        }
        7 => rule(RuleAction::Drop),
        _ => rule(RuleAction::Delay(DurationRange::millis(100, 2_000))),
    };
    actions.insert(0, Action::Bind { name: "victims".into(), who });
    actions
}
