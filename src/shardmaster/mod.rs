//! The shard controller, which decides which group of servers is responsible for each shard.
//!
//! Whenever groups join or leave, the controller rebalances the shards with as few moves as
//! possible and publishes the result as a new, numbered configuration. It keeps all old
//! configurations, because a group has to adopt them one at a time and move its data in between.
//! Replication and duplicate detection come from [`crate::rsm`], just as in [`crate::kvraft`].
//!
//! # Reading order
//!
//! 1. `types.rs` defines shards, groups and [`ShardConfig`].
//! 2. `operation.rs` defines the commands, the query and their results.
//! 3. `machine.rs` executes them in the state machine, [`ShardMaster`].
//! 4. `rebalance.rs` assigns the shards, and proves that it needs the fewest moves.
//! 5. `history.rs` stores the configurations.
//! 6. `clerk.rs` is the client, and `settings.rs` and `server_config.rs` set up a server.
//!
//! You can skip the subfolders on a first reading. `lab/` connects the controller to the simulator,
//! and `tests/` contains the unit tests. `bugs/` and the `bug!` lines are deliberate mistakes,
//! which run only when they are planted to test the simulator.
//!
//! # Where each rule is implemented
//!
//! | rule | file | function |
//! |---|---|---|
//! | Every key belongs to one shard. | `types.rs` | [`shard_of`] |
//! | Join adds groups and rebalances. | `machine.rs` | `ShardMaster::join` |
//! | Leave removes groups and rebalances. | `machine.rs` | `ShardMaster::leave` |
//! | Move reassigns one shard and no others. | `machine.rs` | `ShardMaster::move_shard` |
//! | Query returns an old or the latest configuration. | `history.rs` | `History::get` |
//! | Rebalancing is even, minimal and deterministic. | `rebalance.rs` | [`rebalance()`] |

pub(crate) mod bugs;
mod clerk;
mod history;
mod incarnation;
#[cfg(feature = "sim")]
pub mod lab;
pub(crate) mod machine;
pub(crate) mod operation;
mod rebalance;
mod server_config;
pub(crate) mod settings;
#[cfg(test)]
mod tests;
pub(crate) mod types;

pub use crate::bugs::Bug;
pub use crate::rsm::{Failure, Observation, Observer, Reads, RetryPolicy, Server};
pub use clerk::MasterClerk;
pub use machine::ShardMaster;
pub use operation::{
    MAX_GROUPS, MAX_GROUPS_AT_ONCE, MAX_SERVERS, MasterCommand, MasterQuery, MasterReply, Refusal,
};
pub use rebalance::rebalance;
pub use server_config::{KINDS, MasterConfig, digest_of_snapshot};
pub use settings::{MAX_SHARDS, MasterSettings};
pub use types::{ConfigNum, GroupId, ShardConfig, ShardId, shard_of};
