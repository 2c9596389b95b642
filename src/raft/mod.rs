//! Raft: a replicated log that makes progress while a majority of its servers can communicate.
//!
//! The comments cite these sources:
//!
//! * `§5.4.2`, `Figure 2`: Ongaro and Ousterhout, *In Search of an Understandable Consensus
//!   Algorithm* (extended version);
//! * `thesis 6.4`: Ongaro, *Consensus: Bridging Theory and Practice*;
//! * `Students' Guide`: Gjengset, *Students' Guide to Raft*.
//!
//! # Where to start
//!
//! 1. [`types`] and [`message`]: entries, memberships, and the messages between servers.
//! 2. [`state`]: the state of a server, grouped as in Figure 2.
//! 3. `core`, `election` and `replication`: the rules of Figure 2, with pre-vote and check quorum.
//! 4. `snapshot`, `reads`, `stale_reads`, `transfer` and `membership`: the other extensions, each
//!    in its own file.
//! 5. [`ready`]: the contract between these rules, which are pure, and the driver that does the
//!    work.
//! 6. `driver` and [`Node`]: a running server, and the interface for its service.
//! 7. [`storage`]: the log on disk.
//!
//! `recovery` reads the log when a server starts, and `snapshot_store` keeps the content of
//! snapshots. Everything except these two, `node`, `driver`, `mailbox` and the laboratory's adapter
//! `lab` is pure: the same inputs always give the same outputs. `disk_decoder` belongs to the
//! laboratory too.

pub(crate) mod bugs;
mod config;
mod core;
#[cfg(feature = "sim")]
pub mod disk_decoder;
mod driver;
mod election;
#[cfg(feature = "sim")]
pub mod lab;
mod log;
mod mailbox;
mod membership;
pub mod message;
mod node;
mod progress;
mod quorum;
mod reads;
pub mod ready;
mod recovery;
mod replication;
mod snapshot;
mod snapshot_store;
mod stale_reads;
pub mod state;
pub mod storage;
mod transfer;
pub mod types;

pub use bugs::Bug;
pub use config::{Config, Drift, MAX_COMMAND};
pub use core::{Input, Raft, View};
pub use log::{Log, LogWrite};
pub use mailbox::ReplyFuture;
pub use membership::{ChangeError, MembershipChange};
pub use node::{BootError, Delivery, DriverOptions, Node, Totals};
pub use progress::{CatchUpRound, Mode, Progress};
pub use quorum::Quorum;
pub use ready::{
    Apply, Outgoing, ProposeError, Ready, ReceivedChunk, SnapshotSource, SnapshotWrite, Write,
};
pub use recovery::Recovery;
pub use snapshot::Incoming;
pub use snapshot_store::{PersistSteps, SnapshotStore};
pub use types::{
    Entry, EntryId, HardState, Index, Membership, Payload, Role, Saved, SnapshotMeta, Term,
};

#[doc(hidden)]
pub use crate::compat::api::items::raft::*;
