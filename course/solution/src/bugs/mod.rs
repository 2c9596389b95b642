//! The bugs that can be planted in the reference solution. The skeleton contains neither these
//! lists nor the statements that follow a marker for a bug.

mod kvraft;
mod kvsrv;
mod mapreduce;
mod raft;
mod shard;
mod txn;

pub(crate) use mapreduce::skips_missing_files;

use shardlab_labs::PlantedBug;

pub const ALL: &[&[PlantedBug]] =
    &[mapreduce::BUGS, kvsrv::BUGS, raft::BUGS, kvraft::BUGS, shard::BUGS, txn::BUGS];
