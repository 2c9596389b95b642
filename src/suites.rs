//! The labs for the simulator, each with its scenarios.

use crate::kvraft::lab::ShardlabKv;
use crate::raft::lab::ShardlabRaft;
use crate::ring::lab::ShardlabRing;
use crate::rsm::lab::SimAdapter;
use crate::shardkv::lab::ShardlabShards;
use crate::shardmaster::lab::ShardlabMaster;
use sim_scenarios::{Suite, suites, swarm};
use std::sync::Arc;

/// This repository's Raft and its scenarios.
pub fn raft() -> Suite {
    suites::raft(Arc::new(ShardlabRaft))
}

/// This repository's key/value service and its scenarios.
pub fn kvraft() -> Suite {
    let mut suite = suites::kv(Arc::new(SimAdapter(ShardlabKv)));
    suite.scenarios.extend(swarm::KV_INTERNALS);
    suite
}

/// This repository's shard controller and its scenarios.
pub fn shardmaster() -> Suite {
    suites::master(Arc::new(SimAdapter(ShardlabMaster)))
}

/// This repository's sharded store and its scenarios.
pub fn shardkv() -> Suite {
    let mut suite = suites::shards(Arc::new(SimAdapter(ShardlabShards)));
    suite.scenarios.extend(swarm::SHARD_INTERNALS);
    suite
}

/// This repository's ring and its scenarios.
pub fn ring() -> Suite {
    let mut suite = suites::ring(Arc::new(ShardlabRing));
    suite.scenarios.extend(swarm::RING_INTERNALS);
    suite
}

/// The suites of the four labs that use Raft.
pub fn on_raft() -> [Suite; 4] {
    [raft(), kvraft(), shardmaster(), shardkv()]
}

/// The suites of all five labs.
pub fn all() -> [Suite; 5] {
    [raft(), kvraft(), shardmaster(), shardkv(), ring()]
}
