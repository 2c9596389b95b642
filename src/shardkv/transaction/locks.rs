//! The open transactions of a shard, and the keys that they have locked.
//!
//! All locks are exclusive. Even a read must wait for one, because the transaction may already be
//! committed, and visible in other shards.

use super::message::{Part, TxnId, TxnPlan};
use crate::replicated_debug::replicated_debug;
use crate::rsm::digest;
use crate::rsm::machine::Malformed;
use crate::rsm::snapshot_codec as codec;
use crate::shardkv::operation::LogPosition;
use bytes::Bytes;
use kvapi::Txn;
use labrpc::Index;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Bound;

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// The keys of the part are locked. A part that clears the shard locks all its keys.
    Prepared(Part),
    /// The home has executed its part, and keeps the verdict for the other shards.
    Committed,
    /// No transaction, but a backup: see `operations/cut.rs`. With the entry that has set the
    /// fence.
    Fence(LogPosition),
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Record {
    pub plan: TxnPlan,
    pub stage: Stage,
    /// The entry that has added the record, or 0 if this server has not applied that entry.
    #[serde(skip)]
    since: Index,
    #[serde(skip)]
    digest: u64,
}

replicated_debug!(Record: plan, stage);

#[derive(Clone, Debug, Default)]
pub(crate) struct Locks {
    records: BTreeMap<TxnId, Record>,
    /// The holder of each locked key. Like the next fields, it is derived from `records`.
    keys: BTreeMap<Bytes, TxnId>,
    /// The holder of the lock on all keys.
    all_keys: Option<TxnId>,
    fences: usize,
    /// The sum of the digests of all records.
    sum: u64,
}

impl Locks {
    pub(crate) fn records(&self) -> &BTreeMap<TxnId, Record> {
        &self.records
    }

    pub(crate) fn insert(&mut self, id: TxnId, plan: TxnPlan, stage: Stage, since: Index) {
        self.remove(id);
        match &stage {
            Stage::Prepared(part) if part.txn.as_clear().is_some() => self.all_keys = Some(id),
            Stage::Prepared(part) => self.keys.extend(part.txn.keys().map(|key| (key.clone(), id))),
            Stage::Committed => {}
            Stage::Fence(_) => self.fences += 1,
        }
        let digest = digest::of(&(id, &plan, &stage));
        self.sum = self.sum.wrapping_add(digest);
        self.records.insert(id, Record { plan, stage, since, digest });
    }

    pub(crate) fn remove(&mut self, id: TxnId) -> Option<Record> {
        let record = self.records.remove(&id)?;
        match &record.stage {
            Stage::Prepared(_) if self.all_keys == Some(id) => self.all_keys = None,
            Stage::Prepared(part) => part.txn.keys().for_each(|key| _ = self.keys.remove(key)),
            Stage::Committed => {}
            Stage::Fence(_) => self.fences -= 1,
        }
        self.sum = self.sum.wrapping_sub(record.digest);
        Some(record)
    }

    /// Whether a transaction names this key, and holds its lock.
    pub(crate) fn holds(&self, key: &[u8]) -> bool {
        self.keys.contains_key(key)
    }

    pub(crate) fn is_fenced(&self) -> bool {
        self.fences > 0
    }

    pub(crate) fn blocks_read(&self, key: &[u8]) -> bool {
        self.all_keys.is_some() || self.holds(key)
    }

    pub(crate) fn blocks_write(&self, key: &[u8]) -> bool {
        self.is_fenced() || self.blocks_read(key)
    }

    /// Whether a transaction must wait before it writes one of its keys in this shard.
    pub(crate) fn blocks_txn(&self, txn: &Txn, key: &[u8]) -> bool {
        self.blocks_write(key) || !self.keys.is_empty() && txn.as_clear().is_some()
    }

    /// Whether a key with this prefix has been locked since the entry `began` or longer. A later
    /// lock does not matter, because its transaction was not committed when the scan began. So a
    /// steady stream of transactions cannot starve a scan.
    pub(crate) fn blocks_scan(&self, prefix: &[u8], began: Index) -> bool {
        let from = self.keys.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
        let holders = from.take_while(|(key, _)| key.starts_with(prefix)).map(|(_, id)| id);
        holders.chain(&self.all_keys).any(|id| self.records[id].since <= began)
    }

    /// A digest that is equal for equal records, and 0 if there are none.
    pub(crate) fn digest(&self) -> u64 {
        self.sum
    }

    /// Appends the records to a snapshot. Appends nothing if there are none.
    pub(crate) fn save(&self, bytes: &mut Vec<u8>) {
        self.records.iter().for_each(|record| codec::put(bytes, &record));
    }

    /// Decodes the bytes that [`Locks::save`] has appended.
    pub(crate) fn load(mut bytes: &[u8]) -> Result<Locks, Malformed> {
        let mut locks = Locks::default();
        while !bytes.is_empty() {
            let (id, Record { plan, stage, since, .. }) = codec::take(&mut bytes)?;
            locks.insert(id, plan, stage, since);
        }
        Ok(locks)
    }
}
