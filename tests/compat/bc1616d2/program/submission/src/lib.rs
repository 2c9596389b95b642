//! A second solution of all labs of the course. A language model wrote it from the directory that
//! students get, without access to the reference solution.

#![forbid(unsafe_code)]

// lab 2
pub mod kvsrv;
pub mod lock;

// lab 3
pub mod raft;
// lab 4
pub mod kvraft;
pub mod rsm;

// lab 5
pub mod shardctrler;
pub mod shardgrp;
pub mod shardkv;

// lab 5D
pub mod leases;
pub mod txn;

use shardlab_labs::Submission;

/// The implementations that the tester runs.
pub fn submission() -> Submission {
    let labs = Submission::EMPTY;
    // lab 2
    let labs = labs.with_single_kv::<kvsrv::SingleServer>().with_lock::<lock::KvLock>();

    // lab 4
    let labs = labs.with_rsm::<rsm::ReplicatedStateMachine>();
    let labs = labs.with_replicated_kv::<kvraft::ReplicatedServer>();

    // lab 5
    let labs = labs.with_shard_group::<shardgrp::ShardGroupServer>();
    let labs = labs.with_controller::<shardctrler::ConfigController>();
    let labs = labs.with_sharded_kv::<shardkv::RoutingClerk>();

    // lab 5D
    let labs = labs.with_leased_kv::<leases::LeasedStore>();
    let labs = labs.with_txn_store::<txn::TwoPhaseStore>();

    labs.with_raft::<raft::RaftServer>()
}
