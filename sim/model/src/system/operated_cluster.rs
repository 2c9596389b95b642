//! The interface of a sharded store that has the procedures of an operator.

use super::operations::{Machines, ProcedureFailure};
use crate::plan::Knobs;
use crate::plan::cluster_procedure::ClusterProcedure;
use bytes::Bytes;
use futures::future::BoxFuture;
use history::escaped;
use labrpc::{Env, NodeId};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A simulated gateway reports progress this often.
pub const WATCH_PROGRESS: Duration = Duration::from_secs(1);
/// A watcher must learn of a change within this time, or get an error.
pub const WATCH_BOUND: Duration = Duration::from_secs(6);

/// See [`KvSystem::operated`](super::kv::KvSystem::operated).
pub trait OperatedCluster: Send + Sync {
    /// Runs one attempt of a procedure.
    fn run(&self, call: ClusterCall)
    -> BoxFuture<'static, Result<ClusterResult, ProcedureFailure>>;
}

/// One attempt of a procedure.
pub struct ClusterCall {
    /// The operator's machine.
    pub env: Env,
    /// What to do.
    pub procedure: ClusterProcedure,
    /// The `--timeout` of the command.
    pub timeout: Duration,
    /// The settings of the plan.
    pub knobs: Knobs,
    /// The servers of each group, with the spares. The first group is the controller.
    pub groups: Vec<Vec<NodeId>>,
    /// The processes of the servers.
    pub machines: Arc<dyn Machines>,
    /// Whether a connection to a server would be refused at once.
    pub is_stopped: Box<dyn Fn(NodeId) -> bool + Send + Sync>,
    /// What outlasts an attempt.
    pub files: Arc<Mutex<ClusterFiles>>,
    /// Tells the oracle.
    pub report: Box<dyn Fn(ClusterStep) + Send + Sync>,
}

/// The files that a real cluster has beside the states of its servers.
#[derive(Default)]
pub struct ClusterFiles {
    /// The servers in the registry.
    pub listed: BTreeSet<NodeId>,
    /// The completed backups, oldest first.
    pub backups: Vec<Bytes>,
}

/// Keys with their values.
pub type ClusterListing = Vec<(Bytes, Bytes)>;

/// A key in a backup, with all that a restore must bring back.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(missing_docs)] // of the fields
pub struct BackupKey {
    pub key: Bytes,
    pub value: Bytes,
    pub flags: u32,
    /// The part of its TTL that was left.
    pub ttl_millis: Option<u64>,
}

/// What a successful procedure says.
#[derive(Clone, Debug)]
#[allow(missing_docs)] // of the fields
pub enum ClusterResult {
    /// Nothing but its success.
    Done,
    /// The change that has created this configuration is complete.
    HandedOver(u64),
    /// The servers that the controller lists for the group after a change of its members.
    Announced(Vec<NodeId>),
    /// The keys of a scan.
    Listed(ClusterListing),
    /// The keys of a backup, except those of the `missing` shards. `file` is its position in
    /// [`ClusterFiles::backups`].
    Saved { keys: Vec<BackupKey>, missing: BTreeSet<u32>, file: usize },
    /// Like `Saved`. The file admits that it is `partial` in some shards, and that `doubtful` ones
    /// may lack the latest writes. The network delivered the statuses of the `answered` servers.
    Recovered {
        keys: ClusterListing,
        partial: BTreeSet<u32>,
        doubtful: BTreeSet<u32>,
        answered: Vec<NodeId>,
        file: usize,
    },
    /// The keys that were taken from these `files`, and what a scan has found after their
    /// restoration. In the store, each begins with the `prefix`.
    Restored { saved: Vec<BackupKey>, found: ClusterListing, files: Vec<usize>, prefix: String },
}

/// What happens during a procedure.
#[derive(Clone, Debug, Hash)]
pub enum ClusterStep {
    /// A step of the watcher with this number.
    Watcher(u32, WatcherStep),
}

/// What a watcher sees.
#[derive(Clone, Debug, Hash)]
pub enum WatcherStep {
    /// Its stream begins, or begins again at its cursor.
    Opened,
    /// It reads its stream again, after a pause of its own.
    Resumed,
    /// A key gets this value, or none.
    Changed(Bytes, Option<Bytes>),
    /// It has seen all changes.
    Progress,
    /// Its stream ends with this error.
    Failed(String),
    /// It ends its stream.
    Closed,
}

impl std::fmt::Display for ClusterStep {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let ClusterStep::Watcher(nth, step) = self;
        match step {
            WatcherStep::Opened => write!(f, "opens watch {nth}"),
            WatcherStep::Resumed => write!(f, "reads watch {nth} again after a pause"),
            WatcherStep::Changed(key, _) => {
                write!(f, "gets a change of `{}` in watch {nth}", escaped(key))
            }
            WatcherStep::Progress => write!(f, "gets progress in watch {nth}"),
            WatcherStep::Failed(why) => write!(f, "gets an error in watch {nth}: {why}"),
            WatcherStep::Closed => write!(f, "closes watch {nth}"),
        }
    }
}
