//! shardkv: a key/value store whose shards move between replica groups while clients use them.
//!
//! Each group is a replicated state machine ([`crate::rsm`]) that adopts the configurations of the
//! [`crate::shardmaster`] one at a time. When it adopts a configuration, it freezes the shards that
//! it loses and fetches each shard that it gains, independently of the others. Because a shard
//! takes its client sessions along, a command that succeeds takes effect exactly once, even if its
//! shard moves at the same time.
//!
//! # Reading order
//!
//! 1. `operation.rs` defines a group's commands, its queries and their results.
//! 2. `shard.rs` defines a [`Shard`], which is a [`crate::kvraft`] map with its own sessions.
//! 3. `machine.rs` defines a group's state, [`ShardKv`], and `commands.rs` dispatches log entries.
//! 4. `serving.rs` executes the clients' requests, and `spanning.rs` those for several shards.
//! 5. `handoff.rs` applies each step of a shard's move to the replicated state.
//! 6. `migration.rs` is the leader's background work, which proposes those steps.
//! 7. `clerk.rs` is the client, and `settings.rs` and `server_config.rs` set up a server.
//! 8. `transaction/` runs transactions across groups, with two-phase commit.
//!
//! You can skip the subfolders on a first reading. `store/` holds storage details and features
//! beyond the course, `lab/` connects the store to the simulator, and `tests/` contains the unit
//! tests. `bugs/` and the `bug!` lines are deliberate mistakes, which run only when they are
//! planted to test the simulator.
//!
//! # Where each rule is implemented
//!
//! | rule | file | function |
//! |---|---|---|
//! | A group serves only the shards that it owns. | `serving.rs` | `ShardKv::refusal` |
//! | A refused clerk looks for the new owner. | `clerk.rs` | `Clerk::request` |
//! | A retry is detected even after a move. | `shard.rs` | `Shard::execute_once` |
//! | The leader asks for configurations and shards. | `migration.rs` | `Migration::start` |
//! | Configurations are adopted in order. | `handoff.rs` | `ShardKv::adopt` |
//! | The old owner stops serving a lost shard. | `handoff.rs` | `ShardKv::freeze` |
//! | Only a frozen shard is handed out. | `handoff.rs` | `ShardKv::pull` |
//! | Each shard is served as soon as it is complete. | `handoff.rs` | `ShardKv::install` |
//! | The old copy is deleted after the move commits. | `handoff.rs` | `ShardKv::delete` |

pub(crate) mod bugs;
mod clerk;
mod commands;
mod handoff;
#[cfg(feature = "sim")]
pub mod lab;
mod listing;
pub(crate) mod machine;
mod migration;
pub(crate) mod operation;
mod server_config;
mod serving;
pub(crate) mod settings;
pub(crate) mod shard;
mod spanning;
pub(crate) mod store;
#[cfg(test)]
mod tests;
pub(crate) mod transaction;

pub use crate::bugs::Bug;
pub use crate::rsm::{Consistency, Failure, Observation, Observer, Reads, RetryPolicy, Server};
pub use clerk::{Clerk, ReplicaRead, ScanCursor, Scanned};
pub use listing::{ListPage, ListQuery};
pub use machine::ShardKv;
pub use migration::Timing;
pub use operation::{
    GroupAnswer, GroupCommand, GroupQuery, GroupReply, GroupStatus, LogPosition, PartRead,
};
pub use server_config::{GroupConfig, KINDS, MIGRATION_KINDS, digest_of_snapshot};
pub use settings::{GroupSettings, MAX_PIECE};
pub use shard::{Executed, Shard, ShardSource};
pub use store::forgotten::TOKEN_LIFETIME;
pub use store::receipts::{MAX_RECEIPTS, MAX_TOKEN, Receipts};
pub use transaction::message::{Part, PartReply, TxnCommand, TxnId, TxnPlan, TxnStep, Verdict};
