//! kvraft: a linearizable, fault-tolerant key/value store.
//!
//! An operation that succeeds takes effect exactly once, at one instant between its call and its
//! return. An operation that fails takes effect at most once.
//!
//! This folder defines the map and its commands. The server loop, retries and **duplicate
//! detection** are the same for every service, so they live next door in [`crate::rsm`]. The rule
//! that recognizes a duplicate is [`Sessions::check`](crate::rsm::Sessions::check) in
//! `src/rsm/sessions.rs`.
//!
//! # Reading order
//!
//! 1. `operation.rs` defines the commands, the queries and their results.
//! 2. `machine.rs` executes them on the map, [`Kv`].
//! 3. `clerk.rs` is the client, [`Clerk`].
//! 4. `server_config.rs` combines the map with Raft to make a server.
//!
//! You can skip the subfolders on a first reading. `store/` holds storage details and features
//! beyond the course, such as transactions, TTLs and watchers. `lab/` connects the store to the
//! simulator, and `tests/` contains the unit tests. `bugs/` and the `bug!` lines are deliberate
//! mistakes, which run only when they are planted to test the simulator.
//!
//! # The path of a Put
//!
//! | step | file in `src/` | function |
//! |---|---|---|
//! | The application calls the clerk. | `kvraft/clerk.rs` | `Clerk::put` |
//! | A new clerk first registers a session. | `rsm/clerk.rs` | `ServiceClerk::register` |
//! | The Put gets a session id and a sequence number. | `rsm/clerk.rs` | `ServiceClerk::command` |
//! | The leader proposes it to Raft. | `rsm/server.rs` | `Driver::accept_requests` |
//! | Every server applies the committed entry. | `rsm/replica.rs` | `Replica::apply_once` |
//! | The sequence number turns out to be new. | `rsm/sessions.rs` | `Sessions::check` |
//! | The map stores the value. | `kvraft/machine.rs` | `Kv::apply_write` |
//! | The session saves the number and the reply. | `rsm/sessions.rs` | `Sessions::record` |
//! | The leader replies to the clerk. | `rsm/server/replies.rs` | `Driver::reply_up_to` |
//!
//! # Duplicate detection: the path of a retry (§8)
//!
//! If the reply is lost, the clerk cannot know whether its Put was executed, so it sends the same
//! request again. The retry may reach a new leader and enter the log a second time. That is why
//! every server checks for duplicates when it applies an entry, and why the session table must
//! survive log compaction.
//!
//! | rule | file in `src/` | function |
//! |---|---|---|
//! | A retry keeps its sequence number. | `rsm/clerk.rs` | `ServiceClerk::send` |
//! | A number equal to the last one is a duplicate. | `rsm/sessions.rs` | `Sessions::check` |
//! | A lower number is stale, and is not executed. | `rsm/sessions.rs` | `Sessions::check` |
//! | Nor is a command of an evicted session. | `rsm/sessions.rs` | `Sessions::check_unknown` |
//! | A retry of a pending command shares its log entry. | `rsm/server.rs` | `Driver::submit` |
//! | A known duplicate is answered without the log. | `rsm/replica.rs` | `Replica::cached_reply` |
//! | A logged duplicate only gets the saved reply. | `rsm/replica.rs` | `Replica::apply_once` |
//! | Snapshots include the session table. | `rsm/sessions.rs` | `Sessions::save`, `load` |
//!
//! A Get changes nothing, so it needs no duplicate detection. See `src/rsm/server/reads.rs` for how
//! a server makes sure that its answer is up to date.

mod bugs;
pub(crate) mod clerk;
#[cfg(feature = "sim")]
pub mod lab;
pub(crate) mod machine;
pub(crate) mod operation;
mod server_config;
pub(crate) mod store;
#[cfg(test)]
mod tests;

pub use crate::rsm::{
    Bug, Consistency, Failure, Observation, Observer, Reads, ReplicaAnswer, RetryPolicy, Server,
};
pub use clerk::{Clerk, Scanned};
pub use machine::Kv;
pub use operation::{
    Expect, KvAnswer, KvCommand, KvQuery, KvReply, MAX_KEY, MAX_SCAN, MAX_SCAN_BYTES, MAX_VALUE,
};
pub use server_config::{KINDS, KvConfig, digest_of_snapshot};
pub use store::change_log::CHANGE_OVERHEAD;
pub use store::snapshot::StoredKey;
