//! kvraft: a linearizable, fault-tolerant key/value store.
//!
//! An operation that succeeds takes effect exactly once, at one instant between its call and its
//! return. An operation that fails takes effect at most once.
//!
//! * `operation`: commands, queries and their results;
//! * `write`: the same commands, as servers and clerks work on them;
//! * [`Kv`] in `machine`: the map, a pure state machine;
//! * `server_config`: the configuration of a server; `clerk`: the client. Both use [`crate::rsm`].
//!
//! Beyond the course, the store has transactions, time to live and watchers, as [`kvapi`]
//! specifies:
//!
//! * `machine/txn` and `machine/expiry` execute transactions and ticks of the store's clock;
//! * `ticker`: the leader's reconciler, which proposes the ticks;
//! * `change_log`: the latest changes, for watchers.

mod change_log;
mod clerk;
pub(crate) mod growth;
#[cfg(feature = "sim")]
pub mod lab;
pub(crate) mod machine;
#[cfg(test)]
mod machine_tests;
pub(crate) mod operation;
mod server_config;
pub(crate) mod ticker;
#[cfg(test)]
mod txn_tests;
pub(crate) mod write;

pub use crate::rsm::{
    Bug, Consistency, Failure, Observation, Observer, Reads, ReplicaAnswer, RetryPolicy, Server,
};
pub use change_log::CHANGE_OVERHEAD;
pub use clerk::{Clerk, Scanned};
pub use machine::{Kv, StoredKey};
pub use operation::{
    Expect, KvAnswer, KvCommand, KvQuery, KvReply, MAX_KEY, MAX_SCAN, MAX_SCAN_BYTES, MAX_VALUE,
};
pub use server_config::{KINDS, KvConfig, digest_of_snapshot};

#[doc(hidden)]
pub use crate::compat::api::items::kvraft::*;
