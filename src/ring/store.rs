//! The objects of a node, and the records from which it recovers them.

use super::membership::MemberTable;
use super::merkle::KeyRange;
use super::placement::position;
use super::version::Object;
use bytes::Bytes;
use labrpc::Time;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A change in the log of a node. Each record replaces the earlier ones for the same subject.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum StoreRecord {
    /// A key has this object.
    Put(Bytes, Object),
    /// The node has forgotten a key.
    Remove(Bytes),
    /// The node knows these members.
    Members(MemberTable),
}

/// An object, and what the node knows about it only until it restarts or forgets the key.
#[derive(Default)]
pub struct StoredObject {
    pub object: Object,
    pub digest: u64,
    /// The epoch in which this node has coordinated writes of the key.
    pub epoch: Option<u64>,
    pub pin: Option<TombstonePin>,
}

/// Proves to a collection of tombstones that a node has kept an object.
#[derive(Clone, Copy)]
pub struct TombstonePin {
    pub collection: u64,
    pub receipt: u64,
    /// Handoff waits until this time.
    pub until: Time,
}

/// The objects, ordered by their positions.
#[derive(Default)]
pub struct ObjectStore(BTreeMap<(u64, Bytes), StoredObject>);

fn locate(key: &Bytes) -> (u64, Bytes) {
    (position(key), key.clone())
}

impl ObjectStore {
    pub fn get(&self, key: &Bytes) -> Option<&StoredObject> {
        self.0.get(&locate(key))
    }

    pub fn get_mut(&mut self, key: &Bytes) -> Option<&mut StoredObject> {
        self.0.get_mut(&locate(key))
    }

    /// A copy of the object of a key. An absent key has the object that has seen nothing.
    pub fn object(&self, key: &Bytes) -> Object {
        self.get(key).map(|stored| stored.object.clone()).unwrap_or_default()
    }

    pub fn digest(&self, key: &Bytes) -> Option<u64> {
        self.get(key).map(|stored| stored.digest)
    }

    pub fn put(&mut self, key: &Bytes, object: Object) {
        let stored = self.0.entry(locate(key)).or_default();
        (stored.digest, stored.object) = (object.digest(key), object);
    }

    pub fn remove(&mut self, key: &Bytes) {
        self.0.remove(&locate(key));
    }

    pub fn in_range(&self, range: KeyRange) -> impl Iterator<Item = (&Bytes, &StoredObject)> {
        let (first, last) = range.positions().into_inner();
        let from_first = self.0.range((first, Bytes::new())..);
        from_first.take_while(move |((at, _), _)| *at <= last).map(|((_, key), it)| (key, it))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Bytes, &StoredObject)> {
        self.in_range(KeyRange::ROOT)
    }
}
