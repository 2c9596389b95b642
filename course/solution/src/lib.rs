//! The labs. The grader takes the other files of this directory, and brings its own copy of this
//! one.

#![forbid(unsafe_code)]

//~ bug
mod bugs;
pub mod kvraft;
pub mod kvsrv;
pub mod leases;
pub mod lock;
pub mod mapreduce;
pub mod raft;
pub mod rsm;
pub mod shardctrler;
pub mod shardgrp;
pub mod shardkv;
pub mod txn;

use shardlab_labs::Submission;

/// The implementations that the tester runs.
pub fn submission() -> Submission {
    let labs = Submission::EMPTY;
    //~ bug
    let labs = Submission { bugs: bugs::ALL, ..labs };
    let labs = labs.with_map_reduce::<mapreduce::JobCoordinator, mapreduce::JobWorker>();
    let labs = labs.with_single_kv::<kvsrv::SingleServer>().with_lock::<lock::KvLock>();
    let labs = labs.with_rsm::<rsm::ReplicatedStateMachine>();
    let labs = labs.with_replicated_kv::<kvraft::ReplicatedServer>();
    let labs = labs.with_shard_group::<shardgrp::ShardGroupServer>();
    let labs = labs.with_controller::<shardctrler::ConfigController>();
    let labs = labs.with_sharded_kv::<shardkv::RoutingClerk>();
    let labs = labs.with_leased_kv::<leases::LeasedStore>();
    let labs = labs.with_txn_store::<txn::TwoPhaseStore>();
    labs.with_raft::<raft::RaftServer>()
}
