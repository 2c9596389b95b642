//! A small sharded store for scripts that need to know where each key is.

pub(crate) use super::store::{G2, G3};

use super::{AdministratorSteps, join, move_shard};
use sim_model::kit::bounds::{BoundSteps, LATENCY};
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::idle_client;
use sim_model::plan::{KvOp, Plan, Selector};

const SHARDS: u32 = 4;

/// Client 1 administers the controller. These clients use the store.
pub(crate) const WRITER: u32 = 2;
pub(crate) const READER: u32 = 3;

/// A controller and two groups, each of `servers` servers. [`G2`] owns the shards 0 and 1, and
/// [`G3`] owns 2 and 3. Every message takes a millisecond.
pub(crate) fn two_groups(builder: &mut PlanBuilder, servers: u32) -> Plan {
    let mut plan = builder.plan(servers);
    plan.groups = 3;
    plan.knobs.shards = SHARDS;
    plan.net.delay = LATENCY;
    plan.clients = vec![idle_client(Selector::All); 3];
    let moves = [(0, G2), (1, G2), (2, G3), (3, G3)].map(|(shard, to)| move_shard(shard, to));
    plan.check_one_leader().administer([join(&[G2, G3])]).administer(moves);
    plan.await_done(1).sleep_millis(1_000);
    plan
}

/// A key of this shard, in a store with the hash slots of `kvapi`.
pub(crate) fn key_of(shard: u32) -> String {
    let shard_of = |key: &String| kvapi::shard_of_slot(kvapi::slot_of(key.as_bytes()), SHARDS);
    let mut keys = (0..1_000).map(|nth| format!("k{nth}"));
    keys.find(|key| shard_of(key) == shard).expect("a thousand keys cover four shards")
}

/// Writes the key of a shard.
pub(crate) fn put_in(shard: u32, value: &str) -> KvOp {
    KvOp::Put { key: key_of(shard), value: value.into() }
}

/// Reads the key of a shard.
pub(crate) fn get_in(shard: u32) -> KvOp {
    KvOp::Get { key: key_of(shard) }
}
