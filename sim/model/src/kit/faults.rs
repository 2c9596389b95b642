//! Families of random faults, and random networks and disks.

use crate::kit::builder::PlanBuilder;
use crate::kit::table::rhythm::{Rhythm, micros};
use crate::kit::table::{Episode, FaultDraw, FaultProfile, SystemShape, episodes};
use crate::plan::{Action, Fault, Plan, Selector};
use labrpc::Rng;
use labrpc::sim::{DiskConditions, DurationRange, LatencyTail, NetConditions, SimDuration};

/// Samples one fault of a family, and the action that ends the fault. `None` if no action has to
/// end it.
pub type Family = fn(&mut PlanBuilder) -> (Action, Option<Action>);

/// The basic faults for Raft, with their names in [`Plan::sampled`].
pub const FAMILIES: &[(&str, Family)] = &[
    ("partitions", |builder| for_raft(builder, episodes::partition)),
    ("crashes", |builder| for_raft(builder, episodes::crash)),
    ("crashes at any effect", |builder| for_raft(builder, episodes::crash_at)),
    ("pauses", |builder| for_raft(builder, episodes::pause)),
    ("clock jumps", |builder| for_raft(builder, episodes::clock_jump)),
    ("disks that stall", |builder| for_raft(builder, episodes::stall)),
    ("leadership transfers", |builder| for_raft(builder, episodes::transfer)),
];

/// Draws from a row of the table that needs no plan, and begins each fault with one action.
fn for_raft(
    builder: &mut PlanBuilder,
    sample: fn(&mut FaultDraw<'_>) -> Episode,
) -> (Action, Option<Action>) {
    let profile = &FaultProfile::all_except(SystemShape::Raft, &[]);
    let kinds = profile.survives.clone();
    let plan = &mut Plan::default();
    let mut episode = sample(&mut FaultDraw { profile, plan, rng: &mut builder.rng, kinds });
    (episode.begin.remove(0), episode.end.pop())
}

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

/// For 4 % of the seeds, one server returns with an old image of its disk or with an empty disk, or
/// a second process runs on the old image. The runner skips such a fault if the other servers may
/// still need the disk, or could take the second process for the restarted server. Nothing is added
/// if the membership changes, or if the system does not refuse outdated peers.
///
/// Call this function last, because the faults depend on the other choices. They have their own
/// random numbers, so all other choices of a seed stay the same.
pub fn lose_disk(builder: &PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("lost disk");
    // If the membership changes, the other servers may not be a majority.
    if !rng.chance(40_000) || !builder.abilities.outdated_peers || plan.voters.is_some() {
        return;
    }
    let (_, victim) = choose_victim(&mut rng, plan);
    plan.sampled.push(format!("faults: an old or empty disk, or a second process of {victim}"));
    let who = || victim.clone();
    let change = match rng.below(3) {
        0 => Action::RollBack { who: who(), to: "old".into(), safely: true },
        1 => Action::Wipe { who: who(), safely: true },
        _ => Action::Clone {
            who: who(),
            from: "old".into(),
            near: Selector::All.any(2),
            lasts: SimDuration::millis(rng.in_range(100..=3_000)),
        },
    };
    let mut then = in_sequence(&mut plan.faults);
    let image = Action::TakeImage { who: who(), name: "old".into() };
    then(rng.in_range(1_000_000..=5_000_000), image);
    // After this restart, the other servers know a later boot than that of the image.
    then(rng.in_range(0..=1_000_000), Action::Crash { who: who(), power: true });
    then(rng.in_range(10_000..=500_000), Action::Restart(who()));
    for _ in 0..3 {
        then(rng.in_range(500_000..=3_000_000), Action::Crash { who: who(), power: true });
        then(rng.in_range(0..=300_000), change.clone());
        then(rng.in_range(0..=100_000), Action::Restart(who()));
    }
}

/// Chooses a server that may never come back, and returns it with its group. It is the last server
/// of the group, because some clients contact only one of the first servers. It is not among the
/// servers that have to make progress in the final phase.
fn choose_victim(rng: &mut Rng, plan: &mut Plan) -> (u32, Selector) {
    let group = rng.in_range(1..=u64::from(plan.groups)) as u32;
    let victim = Selector::s(group * plan.servers);
    if plan.final_phase.core.is_some() {
        let others = |group| Selector::Group(group).and(victim.clone().not()).any(plan.majority());
        plan.final_phase.core = (1..=plan.groups).map(others).reduce(Selector::or);
    }
    (group, victim)
}

/// Returns a function that adds a fault a number of microseconds after the one that it added last.
pub fn in_sequence(faults: &mut Vec<Fault>) -> impl FnMut(u64, Action) {
    let mut at = 0;
    move |after, action| {
        at += after;
        faults.push(Fault { at: SimDuration::micros(at), action });
    }
}

/// Whether a plan removes durable data. A second loss could take the copies that made the first one
/// safe.
fn already_removes_data(plan: &Plan) -> bool {
    let loses =
        |action: &Action| matches!(action, Action::TakeImage { .. } | Action::TruncateLog { .. });
    plan.faults.iter().any(|fault| loses(&fault.action))
}

/// For 5 % of the seeds, the log of one server is damaged several times. The faults aim at entries
/// that only a bare majority stores, and cut off the rest of that majority when the server returns.
/// The runner skips the damage unless the group can spare the server. Nothing is added if the
/// membership changes, or if the system has no engines and therefore cannot repair a log.
pub fn damage_logs(builder: &PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("damaged logs");
    if !rng.chance(50_000)
        || !builder.abilities.engines
        || plan.voters.is_some()
        || already_removes_data(plan)
    {
        return;
    }
    let (group, victim) = choose_victim(&mut rng, plan);
    plan.sampled.push(format!("faults: damage to the log of {victim}"));
    let others = Selector::Group(group).and(victim.clone().not());
    let minority = others.clone().and(Selector::Leader.not()).any(plan.servers - plan.majority());
    let behind = || Selector::bound("behind");
    let ahead = || others.clone().and(behind().not());
    let mut then = in_sequence(&mut plan.faults);
    for _ in 0..3 {
        let choose = Action::Bind { name: "behind".into(), who: minority.clone() };
        then(rng.in_range(1_000_000..=2_500_000), choose);
        then(0, Action::DisconnectFromServers(behind()));
        then(rng.in_range(0..=1_000_000), Action::Crash { who: victim.clone(), power: true });
        // The first bytes of a log are sealed, so the damage never looks like a torn write.
        let (who, file, offset) = (victim.clone(), "log-".into(), rng.below(40));
        then(rng.in_range(0..=100_000), Action::Corrupt { who, file, offset, safely: true });
        then(0, Action::Connect(behind()));
        then(0, Action::DisconnectFromServers(ahead()));
        then(rng.in_range(0..=100_000), Action::Restart(victim.clone()));
        then(rng.in_range(0..=3_000_000), Action::Connect(ahead()));
    }
}

/// For 10 % of the seeds, followers restart without the last entries that they have acknowledged.
/// The runner skips such a fault unless a majority still has the entries. Nothing is added if the
/// membership changes, or if the system does not repair logs.
pub fn truncate_logs(builder: &PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("truncated logs");
    if !rng.chance(100_000)
        || !builder.abilities.log_repair
        || plan.voters.is_some()
        || already_removes_data(plan)
    {
        return;
    }
    plan.sampled.push("faults: followers lose the end of their logs".into());
    let who = || Selector::bound("truncated");
    let mut then = in_sequence(&mut plan.faults);
    for _ in 0..6 {
        let choose = Action::Bind { name: "truncated".into(), who: Selector::Followers.any(1) };
        then(rng.in_range(2_500_000..=3_100_000), choose);
        then(0, Action::Crash { who: who(), power: true });
        let records = rng.in_range(1..=3) as u32;
        then(rng.in_range(0..=100_000), Action::TruncateLog { who: who(), records, safely: true });
        then(rng.in_range(0..=100_000), Action::Restart(who()));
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
