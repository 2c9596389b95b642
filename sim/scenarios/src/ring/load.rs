//! Scenarios of a ring under load: with one kind of fault, and with faults drawn from the seed.

use super::losses::{sample_losses, sample_storage};
use super::story::{SLOPPY, ring_plan};
use labrpc::sim::{DurationRange, SimDuration};
use labrpc::{Rng, settings};
use sim_model::kit::builder::{PlanBuilder, unreliable_network};
use sim_model::kit::dsl::{ScriptSteps, idle_client};
use sim_model::kit::faults;
use sim_model::kit::{FaultProfile, SystemShape};
use sim_model::kit::{Requirement, Scenario, small_limits};
use sim_model::plan::{Action, Client, Fault, KvOp, Op, Plan, RuleAction, Selector};
use sim_model::system::MessageClass;
use sim_model::system::ring::{LWW_PREFIX, RANGES, RingCapabilities, RingKnobs, RingQuorums};
use std::collections::BTreeSet;

/// The clients and the faults are active for this long.
const SECONDS: u64 = 12;
pub(super) const DURATION: SimDuration = SimDuration::secs(SECONDS);

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario::extended(
        "ring-basic",
        "Clients read and write many keys without faults; every operation succeeds.",
        |builder| without_failures(loaded(builder, 5, RingKnobs::default(), 40)),
    ),
    Scenario::extended(
        "ring-unreliable",
        "Clients contend for few keys on a network that loses messages; strict reads are current.",
        |builder| loaded(builder, 5, RingKnobs::default(), 2).with(|it| it.net = unreliable_network()),
    ),
    Scenario::extended(
        "ring-partitions",
        "The network splits again and again under sloppy quorums; no acknowledged write is lost.",
        |builder| {
            let mut plan =
                loaded(builder, 5, RingKnobs { quorums: SLOPPY, ..RingKnobs::default() }, 3);
            faults::add_family(builder, &mut plan, partition, DURATION);
            plan
        },
    ),
    Scenario::extended(
        "ring-two-zones",
        "There are fewer zones than homes; each key is on three servers, and in both zones.",
        |builder| loaded(builder, 6, RingKnobs { zones: 2, ..RingKnobs::default() }, 60),
    ),
    Scenario::extended(
        "ring-join",
        "A server joins a ring of three zones under load; each key ends up in all three zones.",
        |builder| {
            let knobs = RingKnobs { zones: 3, spares: 1, ..RingKnobs::default() };
            without_failures(with_moves(loaded(builder, 7, knobs, 60), &[(2, 7, 32)]))
        },
    )
    .requires(&[Requirement::Moves]),
    Scenario::extended(
        "ring-moves-at-once",
        "Two servers join, one leaves and one gains weight at the same time; strict reads are current.",
        |builder| {
            let plan = loaded(builder, 6, RingKnobs { spares: 2, ..RingKnobs::default() }, 10);
            without_failures(with_moves(plan, &[(2, 6, 16), (2, 5, 16), (2, 1, 0), (2, 2, 48)]))
        },
    )
    .requires(&[Requirement::Moves]),
    Scenario::extended(
        "ring-lost-disks",
        "With W = 3, two servers lose their disks; anti-entropy restores all keys in small rounds.",
        |builder| {
            let quorums = RingQuorums { r: 1, w: 3, sloppy: false };
            let knobs = RingKnobs { quorums, round_bytes: 300, ..RingKnobs::default() };
            let mut plan = loaded(builder, 4, knobs, 200);
            plan.bind("lost", Selector::All.any(2)).power_off(Selector::bound("lost"));
            plan.act(Action::Wipe { who: Selector::bound("lost"), safely: false });
            plan
        },
    ),
    Scenario::swarm(
        "ring-swarm",
        "Faults, quorums, moves and load are drawn from the seed; the ring keeps its promises.",
        swarm,
    ),
];

/// A plan with four clients, which use this many keys. Client 1 is idle: it requests the moves.
fn loaded(builder: &mut PlanBuilder, servers: u32, knobs: RingKnobs, keys: u64) -> Plan {
    let mut plan = ring_plan(builder, servers, knobs);
    let keys: Vec<String> = (0..keys).map(|nth| format!("k{nth}")).collect();
    plan.clients = vec![idle_client(Selector::All)];
    plan.clients.extend((0..4).map(|_| client(&mut builder.rng, &keys, 100_000)));
    plan.sleep(DURATION);
    plan
}

/// Most writes follow a read of their key. `deletes` is their share of the writes, in parts per
/// million.
fn client(rng: &mut Rng, keys: &[String], deletes: u32) -> Client {
    const TURNS: u64 = 20;
    let mut ops = Vec::new();
    for _ in 0..TURNS {
        let key = rng.pick(keys).clone();
        let mut after = SimDuration::micros(rng.below(2_000_000 * SECONDS / TURNS));
        let (reads, writes) =
            *rng.pick(&[(true, true), (true, true), (true, false), (false, true)]);
        if reads {
            ops.push(Op::Kv { after, op: KvOp::Get { key: key.clone() } });
            after = SimDuration::micros(rng.below(20_000));
        }
        if writes && rng.chance(deletes) {
            ops.push(Op::Kv { after, op: KvOp::Delete { key } });
        } else if writes {
            ops.push(Op::Kv { after, op: KvOp::Put { key, value: "v".into() } });
        }
    }
    Client { talks_to: Selector::All, from: SimDuration::millis(50), ops }
}

fn without_failures(mut plan: Plan) -> Plan {
    plan.await_clients().expect_failures(0);
    plan
}

/// Each move is a second, a server, and its new number of virtual nodes.
fn with_moves(mut plan: Plan, moves: &[(u64, u32, u32)]) -> Plan {
    for &(second, server, count) in moves {
        plan.invoke_at(
            SimDuration::secs(second),
            KvOp::SetVirtualNodes { server, count, range: None },
        );
    }
    plan
}

fn swarm(builder: &mut PlanBuilder) -> Plan {
    let mut plan = sample_ring(builder);
    let abilities = builder.ring_abilities;
    sample_clients(&mut builder.rng, &mut plan, abilities);
    sample_storage(builder, &mut plan);
    if crate::focus::install(builder, &mut plan, DURATION) {
        return plan;
    }
    if builder.rng.chance(100_000) && abilities.sloppy_quorums {
        return available_on_both_sides(&mut builder.rng, plan);
    }
    if builder.rng.chance(500_000) {
        plan.net = faults::network(builder);
        plan.sampled.push("an unreliable network".into());
    }
    if builder.rng.chance(500_000) {
        plan.disk = faults::disk(builder);
        plan.sampled.push(format!("disks that sync in at most {}", plan.disk.sync.max));
    }
    add_random_faults(builder, &mut plan, 250_000);
    let rng = &mut builder.rng;
    if plan.knobs.ring.spares > 0 || (rng.chance(150_000) && abilities.moves) {
        sample_moves(rng, &mut plan);
    }
    if rng.chance(300_000) {
        long_outage(rng, &mut plan);
    }
    if rng.chance(300_000) {
        stale_replicas(rng, &mut plan);
    }
    if rng.chance(150_000) {
        lose_disk(rng, &mut plan);
    }
    sample_losses(builder, &mut plan);
    coarsen_clocks(builder, &mut plan);
    small_limits::add_to_some(builder, &mut plan);
    plan.sleep(DURATION);
    plan
}

/// Real clocks seldom give two writes the same timestamp, so most runs with last-writer-wins get
/// coarse ones.
fn coarsen_clocks(builder: &mut PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("coarse clocks");
    let is_lww = |op: &KvOp| matches!(op, KvOp::Put { key, .. } if key.starts_with(LWW_PREFIX));
    let name = settings::RING_CLOCK_STEP_NANOS.name;
    if plan.service_ops().into_iter().any(is_lww) && builder.supports(name) && rng.chance(700_000) {
        plan.set(name, rng.in_range(1..=20) * 100_000_000);
    }
}

pub(super) fn sample_quorums(rng: &mut Rng, n: u32) -> RingQuorums {
    let w = rng.in_range(1..=n.into()) as u32;
    let r = if rng.chance(800_000) { n + 1 - w } else { rng.in_range(1..=n.into()) as u32 };
    RingQuorums { r, w, sloppy: rng.chance(400_000) }
}

fn sample_ring(builder: &mut PlanBuilder) -> Plan {
    let rng = &mut builder.rng;
    let members = *rng.pick(&[3, 4, 5, 5, 5, 6]);
    let n = *rng.pick(&[3, 3, 3, 2]);
    let knobs = RingKnobs {
        n,
        quorums: sample_quorums(rng, n),
        zones: *rng.pick(&[1, 2, 3, 3]),
        virtual_nodes: *rng.pick(&[1, 4, 16]),
        spares: if builder.ring_abilities.moves { *rng.pick(&[0, 0, 0, 0, 1, 2]) } else { 0 },
        round_bytes: *rng.pick(&[200, 64 << 10]),
        rewrite_bytes: *rng.pick(&[1_000, 64 << 10]),
    };
    let RingKnobs { quorums, zones, spares, .. } = knobs;
    let mut plan = ring_plan(builder, members + spares, knobs);
    plan.sampled
        .push(format!("{members} members, {spares} spares, {zones} zones, N = {n}, {quorums}"));
    plan
}

pub(super) fn sample_clients(rng: &mut Rng, plan: &mut Plan, abilities: RingCapabilities) {
    let prefix = if rng.chance(150_000) && abilities.last_writer_wins { LWW_PREFIX } else { "" };
    let count = *rng.pick(&[1, 2, 4, 16]);
    let first = rng.below(100);
    let keys: Vec<String> = (first..first + count).map(|nth| format!("{prefix}k{nth}")).collect();
    let deletes = *rng.pick(&[0, 100_000, 500_000, 800_000]);
    plan.clients = vec![idle_client(Selector::All)];
    for _ in 0..rng.in_range(2..=4) {
        let mut client = client(rng, &keys, deletes);
        // Such a client stays on its side of a partition.
        if rng.chance(500_000) {
            client.talks_to = Selector::All.any(1);
        }
        if rng.chance(150_000) {
            let op = KvOp::UseQuorums(sample_quorums(rng, plan.knobs.ring.n));
            client.ops.insert(0, Op::Kv { after: SimDuration::ZERO, op });
        }
        plan.clients.push(client);
    }
    let clients = plan.clients.len() - 1;
    let deletes = deletes / 10_000;
    let rule = if prefix.is_empty() { "siblings" } else { "last writer wins" };
    plan.sampled.push(format!("{clients} clients, {count} keys, {deletes} % deletes, {rule}"));
}

/// The spares join, and any server may leave or change its weight.
fn sample_moves(rng: &mut Rng, plan: &mut Plan) {
    let spares = plan.servers - plan.knobs.ring.spares + 1..=plan.servers;
    let mut moves = Vec::from_iter(spares.map(|server| (server, 16)));
    for _ in 0..rng.in_range(1..=3) {
        moves.push((rng.in_range(1..=plan.servers.into()) as u32, *rng.pick(&[0, 0, 2, 32])));
    }
    plan.sampled.push(format!("{} joins, leaves or new weights", moves.len()));
    for (server, count) in moves {
        let at = SimDuration::micros(rng.below(SECONDS * 1_000_000));
        let range = rng.chance(300_000).then(|| rng.below(RANGES.into()) as u32);
        plan.invoke_at(at, KvOp::SetVirtualNodes { server, count, range });
    }
}

/// One server is cut off for so long that it counts as dead, and tombstones have to wait for it.
fn long_outage(rng: &mut Rng, plan: &mut Plan) {
    let at = SimDuration::micros(rng.in_range(1_000_000..=6_000_000));
    let action = Action::DisconnectFromServers(Selector::All.any(1));
    plan.faults.push(Fault { at, action });
    plan.faults.push(Fault { at: SimDuration::secs(SECONDS + 4), action: Action::Heal });
    plan.sampled.push("faults: a long outage".into());
}

/// Some servers answer, but miss most objects. They still coordinate writes.
pub(super) fn stale_replicas(rng: &mut Rng, plan: &mut Plan) {
    use MessageClass::{AntiEntropy, Handoff, ReadRepair, Replicate};
    let action = Action::Rule {
        name: "stale".into(),
        from: Selector::All,
        to: Selector::All.any(rng.in_range(1..=2) as u32),
        classes: vec![Replicate, ReadRepair, Handoff, AntiEntropy],
        chance: Some(*rng.pick(&[900_000, 1_000_000])),
        skip: 0,
        take: None,
        action: RuleAction::Drop,
    };
    plan.faults.push(Fault { at: SimDuration::micros(rng.below(4_000_000)), action });
    plan.sampled.push("faults: stale replicas".into());
}

/// The only fault is a partition that leaves R and W members on each side. It begins before the
/// first operation, because a fault in the middle of a write may leave its outcome unknown.
fn available_on_both_sides(rng: &mut Rng, mut plan: Plan) -> Plan {
    let members = plan.servers - plan.knobs.ring.spares;
    let side = rng.in_range(1..=(members / 2).into()) as u32;
    let count = side.min(plan.knobs.ring.n);
    let quorums = RingQuorums { r: count, w: count, sloppy: true };
    (plan.servers, plan.knobs.ring.spares) = (members, 0);
    let mut servers = Vec::from_iter((1..=members).map(Selector::s));
    rng.shuffle(&mut servers);
    let cut = servers.into_iter().take(side as usize).reduce(Selector::or).expect("one is cut off");
    for (nth, client) in plan.clients[1..].iter_mut().enumerate() {
        client.talks_to = if nth % 2 == 0 { cut.clone() } else { cut.clone().not() };
        // Only homes can tell that a key is absent. So a client reads only what its side has.
        let mut written = BTreeSet::new();
        client.ops.retain(|op| match op {
            Op::Kv { op: KvOp::UseQuorums(_) | KvOp::Delete { .. }, .. } => false,
            Op::Kv { op: KvOp::Get { key }, .. } => written.contains(key),
            Op::Kv { op: KvOp::Put { key, .. }, .. } => {
                written.insert(key.clone());
                true
            }
            _ => true,
        });
    }
    plan.knobs.ring.quorums = quorums;
    plan.sampled.push(format!("instead: no spares, {quorums}, and {side} servers are cut off"));
    plan.act(Action::Partition(vec![cut]));
    without_failures(plan)
}

fn lose_disk(rng: &mut Rng, plan: &mut Plan) {
    let who = Selector::s(rng.in_range(1..=plan.servers.into()) as u32);
    let (loss, what) = if rng.chance(500_000) {
        (Action::Wipe { who: who.clone(), safely: false }, "an empty")
    } else {
        (Action::RollBack { who: who.clone(), to: "old".into(), safely: false }, "an old")
    };
    plan.sampled.push(format!("faults: {who} returns with {what} disk"));
    let mut then = faults::in_sequence(&mut plan.faults);
    then(
        rng.in_range(500_000..=4_000_000),
        Action::TakeImage { who: who.clone(), name: "old".into() },
    );
    then(rng.below(6_000_000), Action::Crash { who: who.clone(), power: true });
    then(0, loss);
    then(rng.below(1_000_000), Action::Restart(who));
}

/// Adds some of the common faults, and late objects. `ppm` is the usual chance of each.
pub(super) fn add_random_faults(builder: &mut PlanBuilder, plan: &mut Plan, ppm: u32) {
    let profile = FaultProfile::all_except(SystemShape::Ring, &[]);
    profile.add_some(plan, &mut builder.rng, DURATION, ppm);
    if builder.rng.chance(ppm) && builder.ring_abilities.safe_collection {
        faults::add_family(builder, plan, late_objects, DURATION);
        plan.sampled.push("faults: late objects".into());
    }
}

pub(super) fn partition(builder: &mut PlanBuilder) -> (Action, Option<Action>) {
    let some = Selector::All.any(builder.rng.in_range(1..=2) as u32);
    let action = match builder.rng.below(4) {
        0 => Action::Cut { from: some, to: Selector::All.any(2) },
        _ => Action::Partition(vec![some]),
    };
    (action, Some(Action::Heal))
}

/// Some messages with objects take seconds, so that later writes and collections overtake them.
fn late_objects(builder: &mut PlanBuilder) -> (Action, Option<Action>) {
    use MessageClass::{AntiEntropy, Collection, Handoff, ReadRepair, Replicate};
    let action = Action::Rule {
        name: "late".into(),
        from: Selector::All,
        to: Selector::All.any(2),
        classes: vec![*builder.rng.pick(&[
            Replicate,
            Replicate,
            ReadRepair,
            Handoff,
            AntiEntropy,
            Collection,
        ])],
        chance: Some(500_000),
        skip: 0,
        take: None,
        action: RuleAction::Delay(DurationRange::millis(100, 4_000)),
    };
    (action, Some(Action::RemoveRule("late".into())))
}
