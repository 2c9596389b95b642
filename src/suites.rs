//! The labs for the simulator, each with its scenarios.

use crate::kvraft::lab::ShardlabKv;
use crate::raft::lab::ShardlabRaft;
use crate::ring::lab::ShardlabRing;
use crate::rsm::lab::SimAdapter;
use crate::shardkv::lab::ShardlabShards;
use crate::shardmaster::lab::ShardlabMaster;
use sim_scenarios::Suite;
use std::sync::Arc;

/// This repository's Raft and its scenarios.
pub fn raft() -> Suite {
    sim_scenarios::suites::raft(Arc::new(ShardlabRaft))
}

/// This repository's key/value service and its scenarios.
pub fn kvraft() -> Suite {
    sim_scenarios::suites::kv(Arc::new(SimAdapter(ShardlabKv)))
}

/// This repository's shard controller and its scenarios.
pub fn shardmaster() -> Suite {
    sim_scenarios::suites::master(Arc::new(SimAdapter(ShardlabMaster)))
}

/// This repository's sharded store and its scenarios.
pub fn shardkv() -> Suite {
    sim_scenarios::suites::shards(Arc::new(SimAdapter(ShardlabShards)))
}

/// This repository's ring and its scenarios.
pub fn ring() -> Suite {
    sim_scenarios::suites::ring(Arc::new(ShardlabRing))
}

/// The suites of the four labs that use Raft.
pub fn on_raft() -> [Suite; 4] {
    [raft(), kvraft(), shardmaster(), shardkv()]
}

/// The suites of all five labs.
pub fn all() -> [Suite; 5] {
    [raft(), kvraft(), shardmaster(), shardkv(), ring()]
}

pub(crate) mod operated {
    //! The suites of the command. Programs turn each scenario of the public suites into a `Plan`,
    //! which cannot hold operators. So only these suites have the scenarios with operators.

    use sim_scenarios::Suite;
    use sim_scenarios::{
        CLUSTER_OPERATIONS, KV_DISKS, KV_MIXED, KV_REPLICAS, RING_DISKS, RING_OPERATIONS,
        RING_REPLICAS, SHARD_DISKS, SHARD_MIXED,
    };

    /// [`all`](super::all), with the scenarios that have operators.
    pub fn suites_with_operators() -> [Suite; 5] {
        let [raft, mut kvraft, shardmaster, mut shardkv, mut ring] = super::all();
        kvraft.scenarios.extend(KV_DISKS.iter().chain(KV_REPLICAS).chain(KV_MIXED));
        shardkv.scenarios.extend(CLUSTER_OPERATIONS.iter().chain(SHARD_DISKS).chain(SHARD_MIXED));
        ring.scenarios.extend(RING_DISKS.iter().chain(RING_REPLICAS));
        ring.scenarios.extend(RING_OPERATIONS);
        [raft, kvraft, shardmaster, shardkv, ring]
    }
}
