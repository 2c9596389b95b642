//! Many groups and shards: correctness while configurations change, and throughput of several
//! groups in parallel.
//!
//! The scenarios check correctness. [`throughput`] and [`one_move`] build plans for measurements in
//! virtual time.

use super::store::{FIRST_GROUP, G2, G3, Storm};
use super::{AdministratorSteps, QUERY_LATEST, join, move_shard};
use crate::kv::add_client;
use labrpc::sim::{DiskConditions, DurationRange, NetConditions, RunLimits, SimDuration};
use sim_model::kit::Scenario;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::idle_client;
use sim_model::plan::{Action, Client, Knobs, KvOp, Op, Plan, Selector};
use sim_model::system::MessageClass;

pub const SCENARIOS: &[Scenario] = &[
    Scenario::extended(
        "shard-scale-4",
        "Configurations with 4 groups and 64 shards change under load; the history must be linearizable.",
        |builder| of_many(builder, 4),
    ),
    Scenario::extended(
        "shard-scale-8",
        "Configurations with 8 groups and 64 shards change under load; the history must be linearizable.",
        |builder| of_many(builder, 8),
    ),
    Scenario::extended(
        "shard-scale-16",
        "Configurations with 16 groups and 64 shards change under load; the history must be linearizable.",
        |builder| of_many(builder, 16),
    ),
];

/// Number of shards, except in [`one_move`].
const SHARDS: u32 = 64;

fn of_many(builder: &mut PlanBuilder, groups: u32) -> Plan {
    Storm { shards: SHARDS, keys: 200, ..Storm::new(groups) }.plan(builder)
}

/// Enough clients to keep every group busy. With fewer, a group would sometimes be idle although it
/// has capacity.
const CLIENTS: u32 = 64;
/// Number of operations of each client.
const OPS: u64 = 100;
/// Processing time of a client request on a server. It dominates the latency of an operation.
const EACH: SimDuration = SimDuration::millis(20);

/// A plan that measures throughput: `groups` groups of three servers share 64 shards. The clients
/// do not depend on the number of groups. Half of the operations are reads.
///
/// Each server processes client requests sequentially, for 20 ms each, which limits the capacity of
/// a group. Without this limit, a single simulated group would be as fast as many. Messages between
/// servers cost nothing: under load servers send fewer messages for each request, so a cost would
/// make underused groups look slower than they are.
pub fn throughput(groups: u32, seed: u64) -> Plan {
    let mut plan = Plan::new("shard-throughput", seed, 3);
    plan.suite = "shardkv".into();
    plan.groups = groups + 1;
    plan.knobs.shards = SHARDS;
    // At times all clients wait for the same server.
    plan.knobs.attempt_timeout = SimDuration::secs(20);
    plan.knobs.operation_timeout = SimDuration::secs(60);
    let rng = &mut Plan::rng("shard-throughput", seed);
    let mut op = |client: u32, nth: u64| {
        // With this many keys, all shards get about the same load.
        let key = format!("k{}", rng.below(100_000));
        let op = if rng.chance(500_000) {
            KvOp::Put { key, value: format!("{client}.{nth}") }
        } else {
            KvOp::Get { key }
        };
        Op::Kv { after: SimDuration::ZERO, op }
    };
    let work = |client| Client {
        talks_to: Selector::All,
        from: SimDuration::secs(4),
        ops: (0..OPS).map(|nth| op(client, nth)).collect(),
    };
    plan.clients =
        std::iter::once(idle_client(Selector::All)).chain((2..2 + CLIENTS).map(work)).collect();
    plan.administer([join(&(FIRST_GROUP..FIRST_GROUP + groups).collect::<Vec<_>>()), QUERY_LATEST])
        .sleep(SimDuration::secs(3));
    let (who, classes) = (Selector::Group(1).not(), vec![MessageClass::ClientRequest]);
    plan.act(Action::Busy { who, each: EACH, classes });
    plan.await_clients();
    plan
}

/// Time at which the shard of [`one_move`] moves. The initial writes should be complete by then.
pub const MOVES_AT: SimDuration = SimDuration::secs(40);

/// A plan that measures one migration: shard 0 with the keys `heavy` moves from one group to
/// another, while clients of both groups use the keys `light` of other shards. Initial values have
/// `bytes` bytes.
///
/// Messages take 1 ms in each direction, links carry 125 MB/s, and disks take no time. The
/// remaining latency is that of the protocol.
pub fn one_move(heavy: &[String], light: &[String], bytes: usize) -> Plan {
    let mut plan = Plan::new("shard-one-move", 0, 3);
    plan.suite = "shardkv".into();
    plan.groups = 3;
    plan.knobs = Knobs { shard_chunk: 64 << 10, ..Knobs::default() };
    plan.net = NetConditions {
        delay: DurationRange::millis(1, 1),
        bandwidth: Some(125_000_000),
        ..NetConditions::default()
    };
    plan.disk = DiskConditions {
        write: DurationRange::ZERO,
        sync: DurationRange::ZERO,
        ..DiskConditions::default()
    };
    plan.limits = RunLimits { events: 1_000_000_000, bytes: 1 << 36, ..RunLimits::default() };
    let value = "v".repeat(bytes);
    let puts = |keys: &[String]| -> Vec<Op> {
        let put = |key: &String| KvOp::Put { key: key.clone(), value: value.clone() };
        keys.iter().map(|key| Op::Kv { after: SimDuration::ZERO, op: put(key) }).collect()
    };
    let writes = |keys: &[String]| Client {
        talks_to: Selector::All,
        from: SimDuration::secs(4),
        ops: puts(keys),
    };
    plan.clients = vec![idle_client(Selector::All)];
    plan.clients.extend(heavy.chunks(heavy.len().div_ceil(60).max(1)).map(writes));
    let rng = &mut Plan::rng("shard-one-move", 0);
    for client in 0..8 {
        let op = |nth| {
            let key = rng.pick(light).clone();
            let value = format!("{client}.{nth};");
            let op =
                if rng.chance(500_000) { KvOp::Append { key, value } } else { KvOp::Get { key } };
            Op::Kv { after: SimDuration::micros(rng.below(5_000)), op }
        };
        let from = SimDuration(MOVES_AT.0.saturating_sub(SimDuration::secs(3).0));
        add_client(&mut plan, from, (0..800).map(op).collect());
    }
    plan.administer([join(&[G2, G3]), move_shard(0, G2)]);
    plan.invoke_at(MOVES_AT, move_shard(0, G3));
    plan.await_clients();
    plan
}
