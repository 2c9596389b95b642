//! What the swarm of a ring draws: its usual servers and clients, and the features of rings alone.

use super::load::client;
use super::losses::{damage_checkpoint, lose_disk, lose_member, restore_late, sample_storage};
use super::story::ring_plan;
use crate::feature::{Aspect, Feature, Lab};
use crate::messages::sent;
use crate::nemesis::{NemesisSteps, later};
use labrpc::sim::SimDuration;
use labrpc::{Rng, settings};
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{ScriptSteps, idle_client};
use sim_model::plan::{Action, KvOp, Op, Plan, Selector};
use sim_model::system::MessageClass;
use sim_model::system::ring::{LWW_PREFIX, RANGES, RingKnobs, RingQuorums};
use std::collections::BTreeSet;

const FAULT: Feature = Feature { labs: &[Lab::Ring], percent: 30, ..Feature::FAULT };
const LOSS: Feature = Feature {
    changes: &[Aspect::Faults, Aspect::DataLoss],
    excludes: &[Aspect::DataLoss],
    ..FAULT
};

pub(crate) const FEATURES: &[Feature] = &[
    Feature {
        name: "both-sides",
        about: "a partition leaves R and W members on each side, and every operation must succeed",
        labs: &[Lab::Ring],
        needs: |it| it.ring_abilities.sloppy_quorums,
        weight: 6,
        install: available_on_both_sides,
        ..Feature::FOCUS
    },
    Feature {
        name: "ring-moves",
        about: "the spares join, and any server may leave or change its weight",
        needs: |it| it.ring_abilities.moves,
        percent: 45,
        install: add_moves,
        ..FAULT
    },
    Feature {
        name: "long-outage",
        about: "a server is cut off until it counts as dead, and tombstones have to wait for it",
        install: |builder, plan, length| {
            let at = in_first_half(&mut builder.rng, length);
            plan.at(at, Action::DisconnectFromServers(Selector::All.any(1)));
            plan.at(later(at, SimDuration::secs(10)), Action::Heal);
        },
        percent: 20,
        ..FAULT
    },
    Feature {
        name: "stale-replicas",
        about: "some servers answer and coordinate writes, but miss most objects",
        install: stale_replicas,
        ..FAULT
    },
    Feature {
        name: "lost-ring-disk",
        about: "a server returns with an old or empty disk",
        percent: 15,
        install: lose_disk,
        ..FAULT
    },
    Feature {
        name: "lost-member",
        about: "a member is lost, and the others remove it if they can spare it",
        needs: |it| it.supports(settings::RING_LOST_SERVER.name),
        percent: 35,
        install: lose_member,
        ..LOSS
    },
    Feature {
        name: "damaged-checkpoint",
        about: "the checkpoint of a member is damaged",
        needs: |it| it.supports(settings::RING_ENGINES.name),
        percent: 25,
        install: damage_checkpoint,
        ..LOSS
    },
    Feature {
        name: "late-old-disk",
        about: "a member returns with an old disk when few clients are left to overwrite its data",
        needs: |it| it.supports(settings::RING_OLD_COPIES.name),
        percent: 15,
        install: restore_late,
        ..LOSS
    },
];

pub(super) fn in_first_half(rng: &mut Rng, length: SimDuration) -> SimDuration {
    SimDuration(rng.duration_between(length.0 / 8, length.0 / 2))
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

pub(crate) fn usual_ring(builder: &mut PlanBuilder, length: SimDuration) -> Plan {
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
    sample_clients(builder, &mut plan, length);
    sample_storage(builder, &mut plan);
    coarsen_clocks(builder, &mut plan);
    plan
}

pub(super) fn sample_clients(builder: &mut PlanBuilder, plan: &mut Plan, length: SimDuration) {
    let rng = &mut builder.rng;
    let abilities = builder.ring_abilities;
    let prefix = if rng.chance(150_000) && abilities.last_writer_wins { LWW_PREFIX } else { "" };
    let count = *rng.pick(&[1, 2, 4, 16]);
    let first = rng.below(100);
    let keys: Vec<String> = (first..first + count).map(|nth| format!("{prefix}k{nth}")).collect();
    let deletes = *rng.pick(&[0, 100_000, 500_000, 800_000]);
    plan.clients = vec![idle_client(Selector::All)];
    for _ in 0..rng.in_range(2..=4) {
        let mut client = client(rng, &keys, deletes, length.0.as_secs() * 5 / 3);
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

fn add_moves(builder: &mut PlanBuilder, plan: &mut Plan, length: SimDuration) {
    let rng = &mut builder.rng;
    let spares = plan.servers - plan.knobs.ring.spares + 1..=plan.servers;
    let mut moves = Vec::from_iter(spares.map(|server| (server, 16)));
    for _ in 0..rng.in_range(1..=3) {
        moves.push((rng.in_range(1..=plan.servers.into()) as u32, *rng.pick(&[0, 0, 2, 32])));
    }
    for (server, count) in moves {
        let at = SimDuration::micros(rng.below(length.0.as_micros() as u64));
        let range = rng.chance(300_000).then(|| rng.below(RANGES.into()) as u32);
        plan.invoke_at(at, KvOp::SetVirtualNodes { server, count, range });
    }
}

pub(super) fn stale_replicas(builder: &mut PlanBuilder, plan: &mut Plan, length: SimDuration) {
    use MessageClass::{AntiEntropy, Handoff, ReadRepair, Replicate};
    let rng = &mut builder.rng;
    let action = sent(Selector::All, Selector::All.any(rng.in_range(1..=2) as u32))
        .of([Replicate, ReadRepair, Handoff, AntiEntropy])
        .share(*rng.pick(&[900_000, 1_000_000]))
        .lose("stale");
    plan.at(SimDuration::micros(rng.below(length.0.as_micros() as u64 / 3)), action);
}

/// The partition begins before the first operation, because a fault in the middle of a write may
/// leave its outcome unknown.
fn available_on_both_sides(builder: &mut PlanBuilder, plan: &mut Plan, _: SimDuration) {
    let rng = &mut builder.rng;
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
    plan.act(Action::Partition(vec![cut])).await_clients().expect_failures(0);
}
