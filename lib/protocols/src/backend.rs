//! What the protocols need from a store and from the node that serves them.

use bytes::Bytes;
use futures::future::BoxFuture;
use kvapi::{Txn, TxnReply};
use std::collections::{BTreeMap, BTreeSet};

/// What has become of one transaction.
pub type TxnResult = Result<TxnReply, BackendError>;

/// The result of [`Backend::execute`].
pub type BatchFuture<'a> = BoxFuture<'a, BatchOutcome>;

/// What has become of a batch.
pub struct BatchOutcome {
    /// The results of the first transactions, at least one.
    pub results: Vec<TxnResult>,
    /// The other transactions. They have not been executed, so the caller can submit them again.
    pub rest: Vec<Txn>,
    /// The backend counts the memory of the results until this is dropped.
    pub reservation: Option<Box<dyn Send>>,
}

impl BatchOutcome {
    /// The outcome of `batch` if its first transactions have these results.
    pub fn new(mut batch: Vec<Txn>, results: Vec<TxnResult>) -> BatchOutcome {
        batch.drain(..results.len());
        BatchOutcome { results, rest: batch, reservation: None }
    }
}

/// A key/value store, as seen from one node.
pub trait Backend: Sync {
    /// The number of shards: see [`kvapi::shard_of_slot`].
    fn shards(&self) -> u32;

    /// Executes the first transactions of a batch in order, each atomically and at most once.
    ///
    /// The batch is not empty, and is within the limits of [`kvapi`]. Each transaction has at least
    /// one key, and the keys may be in any shards. Batches that are in progress at the same time
    /// take effect in any order.
    fn execute(&self, batch: Vec<Txn>) -> BatchFuture<'_>;

    /// Whether a simulation plants the bug with this name.
    fn plants(&self, _bug: &str) -> bool {
        false
    }

    /// The first keys with a prefix that come after `after`, in order, and whether there are more.
    /// Returns at most `limit` keys, and at least one if there are more.
    fn keys(
        &self,
        prefix: Bytes,
        after: Option<Bytes>,
        limit: u64,
    ) -> BoxFuture<'_, Result<(Vec<Bytes>, bool), BackendError>>;

    /// Tells this store from a restored one. It is known once [`Backend::keys`] has succeeded.
    fn incarnation(&self) -> u64 {
        0
    }

    /// The number of keys in all shards.
    fn count(&self) -> BoxFuture<'_, Result<u64, BackendError>>;

    /// The wall clock, in milliseconds since 1970. It only converts an absolute expiry time into a
    /// time to live.
    fn unix_millis(&self) -> u64;

    /// What a client with this password may do. `None`: the client has given no password.
    fn permission(&self, password: Option<&[u8]>) -> Permission;

    /// Whether there is a password, even if this client needs none.
    fn has_password(&self) -> bool {
        self.permission(None) != Permission::Write
    }

    /// The owner of each shard in the latest known configuration, shard 0 first.
    fn owners(&self) -> Vec<Option<ShardOwner>>;

    /// How the groups and nodes of [`Backend::owners`] are. By default, all are well.
    fn health(&self) -> ClusterHealth {
        ClusterHealth::default()
    }

    /// Whether the owner of a shard is [`Availability::Down`].
    fn is_down(&self, _shard: u32) -> bool {
        false
    }

    /// Whether the nodes may disagree about the owner of a shard. A redirection could then lead
    /// back to this node, so the node forwards the commands for the shard.
    fn is_moving(&self, _shard: u32) -> bool {
        false
    }

    /// Where clients should use a shard; `None` if this node's group owns it, or the owner is
    /// unknown.
    fn redirection(&self, shard: u32) -> Option<Endpoint>;
}

/// Why a request has no result.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BackendError {
    /// The request has no effect and never will. Contains the reason, in one line.
    #[error("not executed: {0}")]
    NotExecuted(String),
    /// Like [`BackendError::NotExecuted`], but a retry would fail in the same way.
    #[error("not executed: {0}")]
    Refused(String),
    /// The connection must report this error and end: the write could overtake later commands.
    #[error("outcome unknown: the command may have been executed, or may be executed later")]
    Unknown,
}

impl BackendError {
    /// The refusal of a store that lacks disk space. Each protocol has its own error for it.
    pub fn no_room() -> BackendError {
        BackendError::NotExecuted(kvapi::NO_ROOM.into())
    }

    /// Whether this is [`BackendError::no_room`], possibly followed by the names of the disks.
    pub(crate) fn is_out_of_space(&self) -> bool {
        matches!(self, BackendError::NotExecuted(why) if why.starts_with(kvapi::NO_ROOM))
    }
}

/// What a client may do.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Permission {
    Nothing,
    Read,
    Write,
}

/// The group that owns a shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShardOwner {
    pub group: u64,
    /// The nodes of the group that serve Redis clients, at least one. Each accepts all requests.
    /// Clients should prefer the first.
    pub nodes: Vec<Endpoint>,
}

/// Whether a group serves requests.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Availability {
    #[default]
    Available,
    /// No leader replies, but the group may elect one.
    Doubtful,
    /// Too many nodes are down to elect a leader.
    Down,
}

/// How the cluster is, as seen from one node. Groups and nodes that it does not mention are well.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct ClusterHealth {
    /// The number of the configuration.
    pub epoch: u64,
    pub controller: Availability,
    pub groups: BTreeMap<u64, Availability>,
    /// The nodes that clients should avoid.
    pub failed: BTreeSet<u32>,
    /// The failed nodes that do not reply.
    pub disconnected: BTreeSet<u32>,
    /// The last log entry that each node has applied.
    pub offsets: BTreeMap<u32, u64>,
}

impl ClusterHealth {
    pub fn of_group(&self, group: u64) -> Availability {
        self.groups.get(&group).copied().unwrap_or_default()
    }
}

/// Where a node serves Redis clients.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Endpoint {
    /// The id of the node in its cluster.
    pub node: u32,
    pub host: String,
    pub port: u16,
    /// True for the node that this backend belongs to.
    pub is_own: bool,
}
