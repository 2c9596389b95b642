//! The shard controller: assigns shards of the key space to groups of servers, in numbered
//! configurations.
//!
//! Groups join and leave, and the controller rebalances the shards with the fewest possible moves.
//! The controller keeps every configuration, so that a group can adopt one after another and move
//! its data in between.
//!
//! * `types`: shards, groups and [`ShardConfig`]; [`shard_of`] maps a key to its shard;
//! * `operation`: commands, queries and their results;
//! * [`rebalance()`] in `rebalance`: the assignment, with a proof that it needs the fewest moves;
//! * `history`: the storage of all configurations;
//! * [`ShardMaster`] in `machine`: the state machine;
//! * `server_config`: the configuration of a server; `clerk`: the client. Both use [`crate::rsm`].

pub(crate) mod bugs;
mod clerk;
mod history;
#[cfg(feature = "sim")]
pub mod lab;
pub(crate) mod machine;
#[cfg(test)]
mod machine_tests;
pub(crate) mod operation;
mod rebalance;
mod server_config;
pub(crate) mod settings;
pub(crate) mod types;

pub use crate::rsm::{Failure, Observation, Observer, Reads, RetryPolicy, Server};
pub use bugs::Bug;
pub use clerk::MasterClerk;
pub use machine::ShardMaster;
pub use operation::{
    MAX_GROUPS, MAX_GROUPS_AT_ONCE, MAX_SERVERS, MasterCommand, MasterQuery, MasterReply, Refusal,
};
pub use rebalance::rebalance;
pub use server_config::{KINDS, MasterConfig, digest_of_snapshot};
pub use settings::{MAX_SHARDS, MasterSettings};
pub use types::{ConfigNum, GroupId, ShardConfig, ShardId, shard_of};

#[doc(hidden)]
pub use crate::compat::api::items::shardmaster::*;
