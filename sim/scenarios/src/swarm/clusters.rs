//! The usual servers, knobs and clients of each lab, to which a swarm adds its features.

use crate::feature::{Aspect, Feature, Lab};
use crate::kv::load::{Load, Mix};
use labrpc::sim::SimDuration;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::idle_client;
use sim_model::plan::{KvOp, Plan, ReadMode, Selector};

/// The longest pause before an operation of a client.
pub(super) const PAUSE: SimDuration = SimDuration::millis(360);
const SERVERS: &[u32] = &[5, 5, 5, 5, 5, 7, 4, 3];

/// Raft takes most of the time of a run, but a mistake between groups does not depend on it.
pub(super) const LONE_SERVERS: Feature = Feature {
    name: "lone-servers",
    about: "each group has only one server, so every crash interrupts its moves and transactions",
    labs: &[Lab::Shards],
    percent: 65,
    excludes: &[Aspect::Members, Aspect::DataLoss],
    install: |_, plan, _| plan.servers = 1,
    ..Feature::FAULT
};

/// A plan whose clients are active for about this long.
pub(super) fn usual(lab: Lab, builder: &mut PlanBuilder, length: SimDuration) -> Plan {
    let ops = 5 * length.0.as_secs() as u32;
    let mut plan = match lab {
        Lab::Raft => raft(builder, ops),
        Lab::Store => store(builder, ops),
        Lab::Controller => {
            let mut plan = service(builder, 5);
            plan.clients = crate::shard::controller_clients(builder, 5, ops, PAUSE);
            plan
        }
        Lab::Shards => shards(builder, ops, length),
        Lab::Ring => return crate::ring::features::usual_ring(builder, length),
    };
    let servers = plan.servers;
    let clients = plan.clients.len();
    let each = if plan.groups > 1 { " in each group" } else { "" };
    plan.sampled.insert(0, format!("{servers} servers{each}, {clients} clients for {length}"));
    plan
}

fn raft(builder: &mut PlanBuilder, ops: u32) -> Plan {
    let servers = *builder.rng.pick(SERVERS);
    let mut plan = builder.plan_with_sampled_knobs(servers);
    if builder.abilities.snapshots && builder.rng.chance(600_000) {
        plan.knobs = plan.knobs.sample_snapshots(&mut builder.rng);
    }
    let clients = builder.rng.in_range(5..=6) as u32;
    plan.clients = builder.clients_with_pause(clients, ops, PAUSE, Selector::All, true);
    plan.clients.extend(builder.clients_with_pause(1, ops, PAUSE, Selector::s(1), true));
    plan
}

fn store(builder: &mut PlanBuilder, ops: u32) -> Plan {
    let servers = *builder.rng.pick(SERVERS);
    let mut plan = service(builder, servers);
    plan.knobs.reads = *builder.rng.pick(&[ReadMode::Index, ReadMode::Index, ReadMode::Log]);
    let load = add_store_clients(builder, &mut plan, ops);
    // Each of these contacts only one server, which may be on the minority side of a partition.
    for node in 1..=builder.rng.below(3) as u32 {
        let own = Load { clients: 1, talks_to: Selector::s(node), ..load.clone() };
        plan.clients.extend(own.clients(builder, plan.clients.len() + 1));
    }
    plan
}

fn shards(builder: &mut PlanBuilder, ops: u32, length: SimDuration) -> Plan {
    let mut plan = service(builder, 3);
    plan.groups = *builder.rng.pick(&[3, 3, 3, 4]);
    plan.knobs.shards = *builder.rng.pick(&[4, 4, 4, 6, 10, 16]);
    plan.knobs.shard_chunk = *builder.rng.pick(&[200, 200, 50, 2_000]);
    plan.clients = vec![idle_client(Selector::All)];
    let groups: Vec<u32> = (2..=plan.groups).collect();
    let (first, rest) = groups.split_at(builder.rng.in_range(1..=groups.len() as u64) as usize);
    // A request may time out, and without a group the run would test nothing.
    for second in 0..4 {
        plan.invoke_at(SimDuration::secs(second), KvOp::Join { groups: first.to_vec() });
    }
    if !rest.is_empty() {
        let at = SimDuration::millis(builder.rng.below(length.0.as_millis() as u64 * 2 / 3));
        plan.invoke_at(at, KvOp::Join { groups: rest.to_vec() });
    }
    let groups = groups.len();
    let shards = plan.knobs.shards;
    plan.sampled.push(format!("a controller and {groups} groups, {shards} shards"));
    add_store_clients(builder, &mut plan, ops);
    plan
}

/// A plan for a service that decides for itself when to take a snapshot.
fn service(builder: &mut PlanBuilder, servers: u32) -> Plan {
    let mut plan = builder.plan_with_sampled_knobs(servers);
    plan.knobs.snapshot_every = None;
    plan.knobs.snapshot_bytes = *builder.rng.pick(&[None, Some(200), Some(1_000), Some(4_000)]);
    plan.knobs.operation_timeout = SimDuration::secs(*builder.rng.pick(&[8, 8, 1]));
    plan
}

fn add_store_clients(builder: &mut PlanBuilder, plan: &mut Plan, ops: u32) -> Load {
    let rng = &mut builder.rng;
    let mix = *rng.pick(&[Mix::COURSE, Mix::ALL, Mix::ALL, Mix::READS]);
    let keys = if plan.groups > 1 { 20 } else { *rng.pick(&[1, 3, 3, 6]) };
    // Even a short run has several waves.
    let wave = (*rng.pick(&[1, 1, 5, 20])).min(ops / 4);
    let pause = SimDuration(PAUSE.0 * wave);
    let clients = rng.in_range(5..=6) as u32;
    let edge_keys = rng.chance(500_000);
    // Only a sharded store recognizes an operation of another clerk.
    let repeated_appends = if plan.groups > 1 && rng.chance(500_000) { 200_000 } else { 0 };
    let load =
        Load { keys, edge_keys, mix, pause, wave, repeated_appends, ..Load::of(clients, ops) };
    plan.clients.extend(load.clients(builder, plan.clients.len() + 1));
    let edges = if edge_keys { ", some of them edge cases for scans" } else { "" };
    plan.sampled.push(format!("{keys} keys{edges}, waves of {wave} operations"));
    load
}
