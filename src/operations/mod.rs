//! The procedures behind the commands for a sharded cluster, and what its servers report to them.
//!
//! A procedure touches only an [`Env`](labrpc::Env) and a few small traits, so the commands and the
//! simulator call the same code. Programs reach the procedures through the client in the package
//! `server`, which also re-exports the types of this module.

mod access;
mod backup;
mod contents;
mod cursor;
mod cut;
mod follower_table;
mod followers;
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
mod shards;
mod status;
mod survivors;
mod watch;

pub use cursor::{InvalidCursor, WatchCursor, WatchEvent};
pub use handover::{HandoverGoal, PendingHandover};
pub use holdings::{DrainState, DrainStates};
pub use node::MembershipChangeReply;
pub use role::NodeRole;
pub use status::{GroupMembers, LogStatus, ServiceStatus};

pub use access::{ClusterAccess, ClusterError, ClusterProcedures};
pub use backup::{BackupSink, SaveError, SavedKey};
pub use followers::ShardFollowers;
pub use holdings::Holdings;
pub use incarnation::Incarnation;
pub use inventory::{CopyChoice, CopyDoubt, CopyVersion, Inventory, SavedCopy};
pub use node::{LogPage, log_page, membership_step, query_server, server_state};
pub use readiness::OwnerChange;
pub use recovery::{LostMajority, RecoveryReport, RecoverySite};
pub use replacement::ReplacementSite;
pub use status::{GroupView, ServerReport, ServerState};
pub use survivors::Survivor;
pub use watch::{ChangeFeed, FeedError, FeedItem, WatchPace, WatchedCluster};
