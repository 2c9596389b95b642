//! Raft: a replicated log that makes progress while a majority of its servers can communicate.
//!
//! The comments cite these sources:
//!
//! * `§5.4.2`, `Figure 2`: Ongaro and Ousterhout, *In Search of an Understandable Consensus
//!   Algorithm* (extended version);
//! * `thesis 6.4`: Ongaro, *Consensus: Bridging Theory and Practice*;
//! * `Students' Guide`: Gjengset, *Students' Guide to Raft*.
//!
//! # Figure 2
//!
//! 1. [`state`]: the state of a server. [`types`] and [`message`] have entries and messages.
//! 2. `election`: RequestVote, and the rules for candidates.
//! 3. `replication`: AppendEntries, at the leader and at the follower.
//! 4. `commit`: when an entry is committed and applied.
//! 5. `core`: passes each input to its rule.
//!
//! Each `bug!` is false unless that bug is planted. For a lecture, `cargo xtask strip-bugs --out
//! DIR` writes these files without the bugs. `course/solution/src/raft.rs` is a smaller Raft in
//! one file.
//!
//! # Beyond Figure 2
//!
//! * Each extension has its file: `pre_vote`, `check_quorum`, `flow`, `snapshot`, `reads`,
//!   `stale_reads`, `transfer`, `membership` and `repair`.
//! * `link`, `keepalive`, `archive` and `errand`: how a follower keeps up over a slow link.
//! * [`ready`] and `writes`: the work that the rules leave to the driver.
//! * `driver` and [`Node`]: a running server, and the interface for its service.
//! * [`storage`], `recovery` and `snapshot_store`: the log and the snapshots on disk.
//! * `lab`: the adapter for the laboratory, with the oracle's decoder of disks.
//!
//! Everything except `driver`, `errand_runner`, `keepalive`, `node`, `mailbox`, `recovery`,
//! `snapshot_store` and `lab` is pure: the same inputs always give the same outputs.

mod archive;
pub(crate) mod bugs;
mod check_quorum;
mod commit;
mod config;
mod core;
mod driver;
mod election;
mod errand;
mod errand_runner;
mod flow;
mod keepalive;
#[cfg(feature = "sim")]
pub mod lab;
mod link;
mod log;
mod mailbox;
mod membership;
pub mod message;
mod node;
mod pre_vote;
mod progress;
mod quorum;
mod reads;
pub mod ready;
mod recovery;
mod repair;
mod replication;
mod snapshot;
mod snapshot_store;
mod stale_reads;
pub mod state;
pub mod storage;
mod transfer;
pub mod types;
mod writes;

pub use bugs::Bug;
pub use config::{Config, Drift, MAX_COMMAND};
pub use core::{Input, Raft, View};
#[cfg(feature = "sim")]
pub use lab::disk_decoder;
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
