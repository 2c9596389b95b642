//! Which scenarios each kind of system runs, in the order of its reports.

use crate::{digests, kv, raft, ring, shard, swarm};
use sim_model::kit::{Scenario, Suite};
use sim_model::system::ring::RingSystem;
use sim_model::system::{System, SystemUnderTest};
use std::sync::Arc;

/// The suite of an implementation of Raft.
pub fn raft(system: Arc<dyn SystemUnderTest>) -> Suite {
    Suite::of(system, raft_scenarios())
}

/// All scenarios for Raft.
pub fn raft_scenarios() -> impl Iterator<Item = &'static Scenario> {
    let all = [
        raft::course_2a::SCENARIOS,
        raft::course_2b::SCENARIOS,
        raft::course_2c::SCENARIOS,
        raft::course_2d::SCENARIOS,
        raft::networks::SCENARIOS,
        raft::disks::SCENARIOS,
        raft::membership::SCENARIOS,
        raft::chaos::SCENARIOS,
        swarm::RAFT_SWARMS,
        swarm::OF_EFFICIENT_RAFT,
        raft::targeted::ELECTIONS,
        raft::targeted::REPLICATION,
        raft::targeted::PERSISTENCE,
        raft::targeted::SNAPSHOTS,
        raft::targeted::MEMBERSHIP,
        raft::efficiency::SCENARIOS,
    ];
    all.into_iter().flatten()
}

/// The suite of a key/value service.
pub fn kv(system: Arc<dyn SystemUnderTest>) -> Suite {
    let all = [
        kv::course::SCENARIOS,
        kv::extended::SCENARIOS,
        kv::availability::SCENARIOS,
        swarm::KV_SWARMS,
        kv::targeted::SCENARIOS,
        kv::follower_reads::SCENARIOS,
        kv::transactions::SCENARIOS,
        kv::engines::SCENARIOS,
        kv::limits::SCENARIOS,
        digests::OF_KV,
        kv::efficiency::SCENARIOS,
    ];
    Suite::of(system, all.into_iter().flatten())
}

/// The suite of a shard controller.
pub fn master(system: Arc<dyn SystemUnderTest>) -> Suite {
    let all = [
        shard::master::SCENARIOS,
        swarm::MASTER_SWARMS,
        shard::master_targeted::SCENARIOS,
        shard::limits::MASTER_SCENARIOS,
        digests::OF_MASTER,
    ];
    Suite::of(system, all.into_iter().flatten())
}

/// The suite of a sharded key/value store, whose controller is group 1.
pub fn shards(system: Arc<dyn SystemUnderTest>) -> Suite {
    let all = [
        shard::store::SCENARIOS,
        shard::scale::SCENARIOS,
        shard::migration::SCENARIOS,
        shard::availability::SCENARIOS,
        swarm::SHARD_SWARMS,
        shard::store_targeted::SCENARIOS,
        shard::limits::SCENARIOS,
        digests::OF_SHARDS,
        shard::efficiency::SCENARIOS,
    ];
    Suite::of(system, all.into_iter().flatten())
}

/// The suite of a ring.
pub fn ring(system: Arc<dyn RingSystem>) -> Suite {
    let all = [ring::UNDER_LOAD, swarm::RING_SWARMS, ring::TARGETED];
    Suite::of(System::Ring(system), all.into_iter().flatten())
}
