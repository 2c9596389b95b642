//! What a server stores for a key: a causal history, which lists writes instead of counting them.
//! It is simpler than a version vector, but grows with each write until the key is deleted.

use bytes::Bytes;
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A client, and the number of its write. A repeated request has the same id, so it changes
/// nothing, and a server that loses its disk cannot reuse an id.
pub type WriteId = (NodeId, u64);

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CausalObject {
    /// Empty in a tombstone.
    pub siblings: BTreeMap<WriteId, Bytes>,
    pub replaced: BTreeSet<WriteId>,
}

impl CausalObject {
    /// The order of merges does not matter, and neither does a repetition.
    pub fn merge(&mut self, other: CausalObject) {
        self.replaced.extend(other.replaced);
        self.siblings.extend(other.siblings);
        self.siblings.retain(|id, _| !self.replaced.contains(id));
    }

    /// All writes that a reader of this object has seen.
    pub fn context(&self) -> BTreeSet<WriteId> {
        self.siblings.keys().chain(&self.replaced).copied().collect()
    }

    pub fn values(&self) -> Vec<Bytes> {
        self.siblings.values().cloned().collect()
    }
}
