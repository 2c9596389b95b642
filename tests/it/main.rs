//! All integration tests of the labs, in one program, because linking dominates the build time of a
//! test.

mod build_guards;
#[cfg(feature = "zoo")]
mod check_sensitivity;
mod common;
mod coverage;
mod efficiency;
mod harness_mistakes;
mod hostile_messages;
mod independent_groups;
mod kvraft_basic;
mod kvraft_reads;
mod kvraft_scenarios;
mod multi_paxos;
mod nemeses;
mod own_checks;
mod paper;
mod pipelines;
#[cfg(feature = "zoo")]
mod raft_bugs;
mod raft_catch_up;
mod raft_course;
mod raft_disk;
mod raft_faults;
mod raft_node;
mod raft_scripts;
mod raft_wire;
mod read_scale;
mod receiver_room;
mod replica_states;
mod ring_mechanisms;
mod ring_scale;
mod ring_scenarios;
mod rsm;
mod script;
mod shard_scale;
mod shard_scenarios;
mod shardkv_basic;
mod shardkv_misconfiguration;
mod shardkv_requests;
mod shardmaster_basic;
mod shardmaster_rebalance;
mod slow_transfers;
mod swarms;
mod triggers;
mod world;

fn repository() -> &'static std::path::Path {
    std::path::Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}
