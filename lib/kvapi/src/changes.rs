//! The changes of a store, which watchers read.
//!
//! A store keeps its latest changes as replicated state: they are in its snapshots, and move with
//! a shard. A watcher asks for the changes after the last revision that it has seen. So the store
//! keeps nothing for a watcher, and a slow watcher costs no memory.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// One change of one key.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct KeyChange {
    /// The revision of the store after the change.
    pub revision: u64,
    pub key: Bytes,
    /// The version of the key after the change; 0 if the key is absent then.
    pub version: u64,
    pub kind: ChangeKind,
}

/// What has happened to a key.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum ChangeKind {
    /// The key has this value now. Also for counters.
    Put(Bytes),
    /// These bytes were added at the end of the value, or created the key.
    Append(Bytes),
    /// These bytes were added at the start of the value, or created the key.
    Prepend(Bytes),
    /// Only the time to live has changed.
    Touch,
    Delete,
    /// The time to live has ended, and the key is absent now.
    Expire,
}

/// The answer to a request for the changes after a revision, to keys with a prefix.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum ChangePage {
    Changes {
        /// All matching changes after the requested revision and up to `until`, in order.
        changes: Vec<KeyChange>,
        /// The revision after which the next request continues.
        until: u64,
        /// The current revision of the store. If it exceeds `until`, the page was full. If it is
        /// below the requested revision, the request belongs to another store.
        latest: u64,
    },
    /// The store no longer has all changes after the requested revision.
    Compacted {
        /// The earliest revision that a request can name.
        oldest: u64,
    },
}
