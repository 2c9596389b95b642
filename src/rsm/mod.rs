//! The replicated state machine: the part that every service on Raft shares.
//!
//! A service implements [`StateMachine`], which is pure. This module executes the service's
//! commands in the same order on every server, and replies to the clients. It executes a command of
//! a session only once, even if the client sends the command again.
//!
//! Read the files in this order:
//!
//! * `machine`: [`StateMachine`], the interface of a service;
//! * `writes`: how the key/value stores gain commands, although their public types cannot;
//! * `sessions`: [`Sessions`], duplicate detection (§8, thesis 6.3);
//! * `replica`: [`Replica`], a state machine with its sessions, driven by the log;
//! * `message`: requests and responses between clients and servers;
//! * `pending_replies`: the requests that wait for a command, so that all retries share one log
//!   entry;
//! * `server`: the driver between a replica, its [`crate::raft::Node`] and its clients;
//! * `storage`: the checkpoints of a server, which are Raft's snapshots;
//! * `download`: reads a checkpoint from a server, for a backup or a repair;
//! * `reconciler`: [`Reconciler`], background work of the leader;
//! * `clerk`: the client, which finds the leader and retries;
//! * `servers`: [`SharedServers`], the shared list of a service's addresses.
//!
//! Only `server`, `storage`, `download`, `servers`, `reconciler`, `clerk` and the laboratory's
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
pub(crate) mod writes;

pub use bugs::Bug;
pub use clerk::{Failure, RetryPolicy, ServiceClerk};
pub use config::{EngineConfig, EngineKind, Reads, ServiceConfig};
pub use machine::{Malformed, StateMachine, TooLarge};
pub use message::{Consistency, Kinds, ReplicaAnswer, Request, Response, Staleness};
pub use observation::{Observation, Observer};
pub use reconciler::Reconciler;
pub use replica::{LogCommand, Replica, UnknownOperation};
pub use server::{Server, ServerConfig, ServerParts};
pub use servers::SharedServers;
pub use sessions::{ApplyOutcome, DedupResult, SessionId, Sessions};

#[doc(hidden)]
pub use crate::compat::api::items::rsm::*;
