//! The features that aim at nothing in particular: bad networks and disks, and random faults.

use crate::feature::Feature;
use crate::messages::sent;
use crate::nemesis::{NemesisSteps, draw_clock_rates};
use labrpc::settings;
use labrpc::sim::{DiskConditions, DurationRange, NetConditions, SimDuration};
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::{FaultKind, FaultProfile, SystemShape, faults};
use sim_model::plan::{Action, MessageClass, Plan, ReadMode, Selector};

pub(crate) const NETWORK: Feature = Feature {
    name: "network",
    about: "messages are slow, lost or duplicated throughout the run",
    percent: 60,
    install: |builder, plan, _| {
        plan.net = faults::network(builder);
        let NetConditions { delay, drop, duplicate, ref tails, bandwidth, .. } = plan.net;
        let tails = if tails.is_empty() { "no" } else { "some" };
        let band = bandwidth.map_or("unlimited".into(), |rate| format!("{rate} bytes/s"));
        let lost = format!("{} % dropped, {} % duplicated", drop / 10_000, duplicate / 10_000);
        let delays = format!("{} to {}", delay.min, delay.max);
        plan.sampled.push(format!("{delays}, {lost}, {tails} long delays, bandwidth {band}"));
    },
    ..Feature::FAULT
};

pub(crate) const DISKS: Feature = Feature {
    name: "disks",
    about: "writes and syncs are slow, and a power failure tears them",
    percent: 60,
    install: |builder, plan, _| {
        plan.disk = faults::disk(builder);
        let DiskConditions { write, sync, tear, .. } = plan.disk;
        let write = write.max;
        let sync = sync.max;
        let torn = tear / 10_000;
        plan.sampled.push(format!("writes up to {write}, syncs up to {sync}, {torn} % torn"));
    },
    ..Feature::FAULT
};

pub(crate) const CLOCK_RATES: Feature = Feature {
    name: "clock-rates",
    about: "clocks run at 0.7 to 1.5 times the true rate",
    percent: 30,
    install: |builder, plan, _| draw_clock_rates(builder, plan, 700_000..=1_500_000),
    ..Feature::NEMESIS
};

pub(crate) const RANDOM_FAULTS: Feature = Feature {
    name: "random-faults",
    about: "some kinds of fault strike at random times",
    percent: 100,
    install: |builder, plan, length| add_random_faults(builder, plan, length, 250_000, &[]),
    ..Feature::FAULT
};

/// Adds features that last for the whole run, each to this percentage of the plans.
pub(crate) fn add_conditions<const N: usize>(
    builder: &mut PlanBuilder,
    plan: &mut Plan,
    conditions: [(Feature, u32); N],
) {
    for (feature, percent) in conditions {
        if builder.rng.chance(percent * 10_000) {
            (feature.install)(builder, plan, SimDuration::ZERO);
        }
    }
}

/// The kinds of fault after which a server may stay down, or that strike before any script.
pub(crate) const STOPPING: &[FaultKind] =
    &[FaultKind::FailedWrites, FaultKind::FailedSyncs, FaultKind::FullDisks, FaultKind::FirstStart];

/// Adds some kinds of fault, but not those in `except`. `ppm` is the usual chance of each.
pub(crate) fn add_random_faults(
    builder: &mut PlanBuilder,
    plan: &mut Plan,
    length: SimDuration,
    ppm: u32,
    except: &[FaultKind],
) {
    let shape = if builder.ring.is_some() { SystemShape::Ring } else { SystemShape::Raft };
    // Leases require clocks that never jump.
    let jumps = (plan.knobs.reads == ReadMode::Lease).then_some(FaultKind::Clocks);
    let mut profile = FaultProfile::all_except(shape, &[except, jumps.as_slice()].concat());
    profile.survives_stale_cache = builder.supports(settings::FAILED_SYNC_KEEPS_CACHE.name);
    profile.add_some(plan, &mut builder.rng, length, ppm);
    if builder.ring_abilities.safe_collection && builder.rng.chance(ppm) {
        faults::add_family(builder, plan, late_objects, length);
        plan.sampled.push("faults: late objects".into());
    }
}

pub(crate) const BUSY_SERVERS: Feature = Feature {
    name: "busy-servers",
    about: "one server or all of them handle their messages one by one, and slowly",
    percent: 15,
    install: |builder, plan, _| {
        let who = builder.rng.pick(&[Selector::All, Selector::All.any(1), Selector::s(1)]).clone();
        let each = SimDuration::micros(builder.rng.in_range(50..=1_000));
        plan.at(SimDuration::micros(1), Action::Busy { who, each, classes: Vec::new() });
    },
    ..Feature::NEMESIS
};

pub(crate) const SLOW_SERVICES: Feature = Feature {
    name: "slow-services",
    about: "services apply entries slowly, so that snapshots overtake them",
    // A system with its own state machine controls the speed at which it applies entries.
    needs: |it| !it.abilities.own_state,
    percent: 30,
    install: slow_services,
    ..Feature::NEMESIS
};

fn slow_services(builder: &mut PlanBuilder, plan: &mut Plan, length: SimDuration) {
    let rng = &mut builder.rng;
    let ms = SimDuration::millis;
    let mut at = rng.in_range(100..=3_000);
    while ms(at) < length {
        let victims = [Selector::Followers.any(1), Selector::All.any(1), Selector::Leader];
        let lag = DurationRange::millis(10, rng.in_range(20..=200));
        let mut fast = at + rng.in_range(500..=4_000);
        let name = format!("slow {}", plan.faults.len());
        let slow = Selector::bound(&name);
        plan.at(ms(at), Action::Bind { name, who: rng.pick(&victims).clone() });
        plan.at(ms(at), Action::SlowService { who: slow.clone(), lag });
        if rng.chance(500_000) {
            // The service should still have entries to apply when its server is disconnected, and
            // when the server returns and receives a snapshot.
            let leaves = at + rng.in_range(100..=1_000);
            let back = leaves + rng.in_range(300..=1_500);
            plan.at(ms(leaves), Action::DisconnectFromServers(slow.clone()));
            plan.at(ms(back), Action::Connect(slow));
            fast = fast.max(back + 500);
        }
        plan.at(ms(fast), Action::SlowService { who: Selector::All, lag: plan.knobs.apply_lag });
        at = fast + rng.in_range(100..=2_000);
    }
}

/// Some messages with objects take seconds, so that later writes and collections overtake them.
fn late_objects(builder: &mut PlanBuilder) -> (Action, Option<Action>) {
    use MessageClass::{AntiEntropy, Collection, Handoff, ReadRepair, Replicate};
    let classes = [Replicate, Replicate, ReadRepair, Handoff, AntiEntropy, Collection];
    let objects = sent(Selector::All, Selector::All.any(2)).of([*builder.rng.pick(&classes)]);
    let action = objects.share(500_000).delay("late", DurationRange::millis(100, 4_000));
    (action, Some(Action::RemoveRule("late".into())))
}
