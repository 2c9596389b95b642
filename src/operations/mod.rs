//! The procedures behind the commands for a sharded cluster, and what its servers report to them.
//!
//! A procedure touches only an [`Env`](labrpc::Env) and a few small traits, so the commands and the
//! simulator call the same code. Programs reach the procedures through the client in the package
//! `server`, which also re-exports the types of this module.

mod access;
mod backup;
mod contents;
mod cursor;
mod handover;
mod holdings;
mod incarnation;
mod inventory;
#[cfg(feature = "sim")]
pub(crate) mod lab;
mod members;
mod node;
mod readiness;
mod recovery;
mod replacement;
mod role;
mod rollout;
mod shards;
mod shared_changes;
mod status;
mod survivors;
mod watch;

pub use cursor::{InvalidCursor, WatchCursor, WatchEvent};
pub use handover::{HandoverGoal, PendingHandover};
pub use holdings::{DrainState, DrainStates};
pub use node::MembershipChangeReply;
pub use role::NodeRole;
pub use status::{GroupMembers, LogStatus, ServiceStatus};

/// The contents of `internal::cluster`.
pub(crate) mod shared {
    pub use super::access::{ClusterAccess, ClusterError, ClusterProcedures};
    pub use super::backup::{BackupSink, SaveError, SavedKey};
    pub use super::holdings::Holdings;
    pub use super::incarnation::Incarnation;
    pub use super::inventory::{CopyChoice, CopyDoubt, CopyVersion, Inventory, SavedCopy};
    pub use super::node::{LogPage, log_page, membership_step, query_server, server_state};
    pub use super::readiness::OwnerChange;
    pub use super::recovery::{LostMajority, RecoveryReport, RecoverySite};
    pub use super::replacement::ReplacementSite;
    pub use super::rollout::{RolloutPeers, RolloutStage, advance_rollout};
    pub use super::shared_changes::SharedChanges;
    pub use super::status::{GroupView, ServerReport, ServerState};
    pub use super::survivors::Survivor;
    pub use super::watch::{ChangeFeed, FeedError, FeedItem, WatchPace, WatchedCluster};
}
