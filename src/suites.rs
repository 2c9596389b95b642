//! The labs for the simulator, each with its scenarios.

use crate::kvraft::lab::ShardlabKv;
use crate::raft::lab::ShardlabRaft;
use crate::ring::lab::ShardlabRing;
use crate::rsm::lab::SimAdapter;
use crate::shardkv::lab::ShardlabShards;
use crate::shardmaster::lab::ShardlabMaster;
use sim::scenario::Suite;
use std::sync::Arc;

/// This repository's Raft and its scenarios.
pub fn raft() -> Suite {
    sim::scenario::raft::suite(Arc::new(ShardlabRaft))
}

/// This repository's key/value service and its scenarios.
pub fn kvraft() -> Suite {
    sim::scenario::kv::suite(Arc::new(SimAdapter(ShardlabKv)))
}

/// This repository's shard controller and its scenarios.
pub fn shardmaster() -> Suite {
    sim::scenario::shard::master(Arc::new(SimAdapter(ShardlabMaster)))
}

/// This repository's sharded store and its scenarios.
pub fn shardkv() -> Suite {
    sim::scenario::shard::kv(Arc::new(SimAdapter(ShardlabShards)))
}

/// This repository's ring and its scenarios.
pub fn ring() -> Suite {
    sim::scenario::ring::suite(Arc::new(ShardlabRing))
}

/// The suites of the four labs that use Raft.
pub fn on_raft() -> [Suite; 4] {
    [raft(), kvraft(), shardmaster(), shardkv()]
}

/// The suites of all five labs.
pub fn all() -> [Suite; 5] {
    [raft(), kvraft(), shardmaster(), shardkv(), ring()]
}
