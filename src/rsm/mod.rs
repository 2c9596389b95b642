//! The replicated state machine: the part that every service on Raft shares.
//!
//! A service implements [`StateMachine`], which is deterministic and does no I/O. This module
//! executes the service's commands in the same order on every server and replies to the clients. It
//! also detects duplicates, so a command is executed only once even if its client retries. See
//! [`crate::kvraft`] for a walk through one Put and its retry.
//!
//! # Reading order
//!
//! | file | what it does | start at |
//! |---|---|---|
//! | `machine.rs` | defines the interface of a service | [`StateMachine::apply`] |
//! | `message.rs` | defines what clients and servers exchange | [`Request`] |
//! | `clerk.rs` | numbers commands, finds the leader and retries | [`ServiceClerk::command`] |
//! | `sessions.rs` | detects duplicates (§8, thesis 6.3) | [`Sessions::check`] |
//! | `replica.rs` | applies log entries and builds snapshots | `Replica::apply_once` |
//! | `server.rs` | connects a replica to Raft and to clients | `Driver::accept_requests` |
//!
//! The remaining files can wait until you need them:
//!
//! * `pending_replies.rs` lets retries wait for the log entry that is already in progress.
//! * `storage/` manages a server's checkpoints, which serve as Raft's snapshots.
//! * `download.rs` reads a checkpoint from a server, for a backup or a repair.
//! * `reconciler.rs` defines [`Reconciler`], the interface for a leader's background work.
//! * `servers.rs` defines [`SharedServers`], the list of a service's addresses.
//! * `writes.rs` lets the key/value stores add commands without changing their public types.
//!
//! Only `server`, `storage`, `download`, `servers`, `reconciler`, `clerk` and the simulator's
//! adapter `lab` do I/O or hold locks. The other files are pure.

pub(crate) mod bugs;
pub mod clerk;
pub(crate) mod config;
pub mod digest;
pub mod download;
#[cfg(feature = "sim")]
pub mod lab;
pub(crate) mod machine;
pub mod message;
mod observation;
pub(crate) mod pending_replies;
pub mod reconciler;
pub(crate) mod replica;
pub mod server;
pub mod servers;
pub(crate) mod sessions;
pub mod snapshot_codec;
pub mod storage;
pub mod wall_clock;

pub use crate::bugs::Bug;
pub use clerk::{Failure, RetryPolicy, ServiceClerk};
pub use config::{EngineConfig, EngineKind, Reads, ServiceConfig};
pub use machine::{
    CommandInfo, LockedQuery, Malformed, OwnSessions, StateMachine, Tables, TooLarge,
};
pub use message::{Consistency, Kinds, ReplicaAnswer, Request, Response, Staleness};
pub use observation::{Observation, Observer};
pub use reconciler::Reconciler;
pub use replica::{LogCommand, Replica, UnknownOperation};
pub use server::{Server, ServerConfig, ServerParts};
pub use servers::SharedServers;
pub use sessions::{ApplyOutcome, DedupResult, SessionId, Sessions};
