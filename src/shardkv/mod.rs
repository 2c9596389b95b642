//! shardkv: the key/value store, sharded over replica groups. Shards move between groups while
//! clients use them.
//!
//! Each group is a replicated state machine and adopts the configurations of the
//! [`crate::shardmaster`] one by one. When a group adopts a configuration, it freezes the shards
//! that it loses and fetches the shards that it gains, each independently. A command that succeeds
//! takes effect exactly once, even if its shard moves at the same time.
//!
//! * `operation`: commands and queries of a group, and their results;
//! * `write`: the same commands, as servers and clerks work on them;
//! * `shard`: [`Shard`], keys with their client sessions, which move together;
//! * `receipts`: [`Receipts`], which detect a command that several clients have sent;
//! * `machine`: [`ShardKv`], the state machine of a group;
//! * `digest_table`: the tables of that state, with incremental digests;
//! * `migration`: the leader reads configurations, fetches shards and has old copies deleted;
//! * `reconciler`: joins the migration with the ticks that make keys expire;
//! * `server_config`: the configuration of a server; `clerk`: the client. Both use [`crate::rsm`].

pub(crate) mod bugs;
mod clerk;
mod digest_table;
#[cfg(test)]
mod expiry_tests;
#[cfg(feature = "sim")]
pub mod lab;
pub(crate) mod machine;
#[cfg(test)]
mod machine_tests;
mod migration;
mod moving;
pub(crate) mod operation;
#[cfg(test)]
mod random_migration_tests;
pub(crate) mod receipts;
mod reconciler;
mod server_config;
pub(crate) mod settings;
pub(crate) mod shard;
pub(crate) mod write;

pub use crate::rsm::{Consistency, Failure, Observation, Observer, Reads, RetryPolicy, Server};
pub use bugs::Bug;
pub use clerk::{Clerk, LogPosition, ReplicaRead, ScanCursor, Scanned};
pub use machine::ShardKv;
pub use migration::Timing;
pub use operation::{GroupAnswer, GroupCommand, GroupQuery, GroupReply, GroupStatus};
pub use receipts::{MAX_RECEIPTS, MAX_TOKEN, Receipts};
pub use server_config::{GroupConfig, KINDS, MIGRATION_KINDS, digest_of_snapshot};
pub use settings::{GroupSettings, MAX_PIECE};
pub use shard::{Executed, Shard, ShardSource};

#[doc(hidden)]
pub use crate::compat::api::items::shardkv::*;
