//! The bugs that can be planted in the reference solution. The skeleton contains neither these
//! lists nor the statements that follow a marker for a bug.

// lab 2
mod kvsrv;

// lab 3
mod raft;
// lab 4
mod kvraft;

// lab 5
mod shard;

// lab 5D
mod txn;

use shardlab_labs::PlantedBug;

pub const ALL: &[&[PlantedBug]] = &[
    // lab 2
    kvsrv::BUGS,
    // lab 3
    raft::BUGS,
    // lab 4
    kvraft::BUGS,
    // lab 5
    shard::BUGS,
    // lab 5D
    txn::BUGS,
];
