//! Families of random faults, and random networks and disks.

use crate::kit::builder::PlanBuilder;
use crate::kit::table::rhythm::{Rhythm, micros};
use crate::kit::table::{Episode, SystemShape};
use crate::plan::{Action, Fault, Plan, Selector};
use labrpc::sim::{DiskConditions, DurationRange, LatencyTail, NetConditions, SimDuration};

/// Samples one fault of a family, and the action that ends the fault. `None` if no action has to
/// end it.
pub type Family = fn(&mut PlanBuilder) -> (Action, Option<Action>);

/// Adds faults of one family, which begin at sampled times within `duration`.
pub fn add_family(
    builder: &mut PlanBuilder,
    plan: &mut Plan,
    family: Family,
    duration: SimDuration,
) {
    let mut rhythm = Rhythm::draw(&mut builder.rng, SystemShape::Raft, 0..micros(duration));
    while !rhythm.is_over() {
        let (action, undo) = family(builder);
        let episode = Episode { begin: vec![action], end: Vec::from_iter(undo) };
        episode.add_to(plan, rhythm.next_span(&mut builder.rng));
    }
}

/// Returns one outage for each interval of length `every`: the leader, a follower or the most
/// divergent server is disconnected or crashes. The server returns in less than `every`.
pub fn outages(builder: &mut PlanBuilder, rounds: u32, every: SimDuration) -> Vec<Fault> {
    let mut faults = Vec::new();
    let every = every.nanos() / 1_000;
    for round in 0..rounds {
        let at = u64::from(round) * every + builder.rng.below(every);
        let targets = [Selector::Leader, Selector::Followers.any(1), Selector::MostDivergent];
        let who = builder.rng.pick(&targets).clone();
        let back = at + builder.rng.below(every);
        let (out, again) = match builder.rng.below(3) {
            0 => (Action::DisconnectFromServers(who), Action::Heal),
            1 => (Action::Crash { who, power: false }, Action::Restart(Selector::All)),
            _ => (Action::Crash { who, power: true }, Action::Restart(Selector::All)),
        };
        faults.push(Fault { at: SimDuration::micros(at), action: out });
        faults.push(Fault { at: SimDuration::micros(back), action: again });
    }
    faults
}

/// Returns a function that adds a fault a number of microseconds after the one that it added last.
pub fn in_sequence(faults: &mut Vec<Fault>) -> impl FnMut(u64, Action) {
    let mut at = 0;
    move |after, action| {
        at += after;
        faults.push(Fault { at: SimDuration::micros(at), action });
    }
}

/// Draws the conditions of the network.
pub fn network(builder: &mut PlanBuilder) -> NetConditions {
    let tail = |ppm, from, to| LatencyTail { ppm, delay: DurationRange::millis(from, to) };
    let mut net = NetConditions {
        delay: DurationRange::of(
            SimDuration::micros(200),
            SimDuration::millis(*builder.rng.pick(&[1, 2, 2, 10, 27])),
        ),
        drop: *builder.rng.pick(&[0, 0, 10_000, 100_000, 200_000]),
        duplicate: *builder.rng.pick(&[0, 0, 20_000, 200_000]),
        bandwidth: *builder.rng.pick(&[None, None, None, Some(200_000)]),
        ..NetConditions::default()
    };
    if builder.rng.chance(500_000) {
        net.tails =
            vec![tail(10_000, 50, 300), tail(10_000, 300, 1_000), tail(5_000, 1_000, 8_000)];
    }
    net.drop_reply = net.drop;
    net
}

/// Draws the conditions of the disks.
pub fn disk(builder: &mut PlanBuilder) -> DiskConditions {
    DiskConditions {
        write: *builder.rng.pick(&[
            DurationRange::ZERO,
            DurationRange::ZERO,
            DurationRange::of(SimDuration::ZERO, SimDuration::millis(2)),
        ]),
        sync: DurationRange::of(
            SimDuration::micros(50),
            SimDuration::millis(*builder.rng.pick(&[1, 1, 10, 40])),
        ),
        keep: *builder.rng.pick(&[300_000, 0, 700_000]),
        tear: *builder.rng.pick(&[300_000, 0, 1_000_000]),
        ..DiskConditions::default()
    }
}
