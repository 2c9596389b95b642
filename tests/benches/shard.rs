//! Measures the cost of simulating the shard controller and the sharded store with everything
//! enabled: codec, digest, disk, an oracle per group, shard ownership and linearizability check.
//!
//! `cargo bench --bench shard`, or `cargo bench --bench shard -- ROUNDS`

mod common;

use shardlab::rsm::lab::SimAdapter;
use shardlab::shardkv::lab::ShardlabShards;
use shardlab::shardmaster::lab::ShardlabMaster;
use sim::scenario::shard;
use std::sync::Arc;

fn main() {
    common::measure(&[
        shard::master(Arc::new(SimAdapter(ShardlabMaster))),
        shard::kv(Arc::new(SimAdapter(ShardlabShards))),
    ]);
}
