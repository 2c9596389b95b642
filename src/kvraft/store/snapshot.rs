//! Saves and loads a store, both for snapshots and for moving a shard to another group.

use super::change_log::{ChangeLog, KindRef};
use super::edits::Totals;
use super::expiry::Deadline;
use super::slot::Slot;
use crate::engine::table::{AnyTable, RowValue};
use crate::engine::types::TableId;
use crate::kvraft::machine::Kv;
use crate::rsm::machine::Malformed;
use crate::rsm::snapshot_codec as codec;
use bytes::Bytes;
use kvapi::{OpKind, OpResult, Ttl};
use std::collections::BTreeMap;
use std::ops::Bound;

/// A key with its value, as [`Kv::decode_row`] returns it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredKey {
    pub value: Bytes,
    pub flags: u32,
    /// The remaining time to live; `None` if the key never expires.
    pub ttl_millis: Option<u64>,
    /// Whether that time counts from the store's last tick. Otherwise it begins with the next one.
    pub is_running: bool,
}

impl StoredKey {
    /// The operation that writes a copy of the key in another store.
    pub(crate) fn into_write(self) -> OpKind {
        let ttl = self.ttl_millis.map_or(Ttl::Never, Ttl::Millis);
        OpKind::Set { value: self.value, flags: self.flags, ttl }
    }
}

impl Kv {
    /// A key as a backup stores it.
    pub(crate) fn stored_key(&self, key: &[u8]) -> Option<StoredKey> {
        self.slot(key).map(|slot| self.describe_slot(&slot))
    }

    fn describe_slot(&self, slot: &Slot) -> StoredKey {
        StoredKey {
            value: Bytes::copy_from_slice(slot.value()),
            flags: slot.flags,
            ttl_millis: slot.deadline.map(|deadline| self.remaining_millis(deadline)),
            is_running: matches!(slot.deadline, Some(Deadline::At(_))),
        }
    }

    /// Appends the state of the store, except for its rows.
    pub(crate) fn save(&self, bytes: &mut Vec<u8>) {
        codec::put(bytes, &(self.clock, self.totals, self.deadlines.first()));
        self.changes.save(bytes);
    }

    /// The approximate number of bytes that [`Kv::save`] appends.
    pub(crate) fn saved_size(&self) -> usize {
        self.changes.saved_size()
    }

    /// Reads into an empty store what [`Kv::save`] has appended.
    pub(crate) fn load(self, mut bytes: &[u8]) -> Result<Kv, Malformed> {
        self.take(&mut bytes).and_then(|kv| bytes.is_empty().then_some(kv).ok_or(Malformed))
    }

    /// Like [`Kv::load`], but advances `bytes` past the store.
    pub(crate) fn take(mut self, bytes: &mut &[u8]) -> Result<Kv, Malformed> {
        let first;
        (self.clock, self.totals, first) = codec::take(bytes)?;
        self.deadlines.restore_first(first);
        self.changes = ChangeLog::load(bytes)?;
        self.last_removal = self.changes.revision();
        Ok(self)
    }

    /// The encoded slots from this key on.
    pub(crate) fn rows(&self, from: Bytes) -> impl Iterator<Item = (Bytes, Bytes)> {
        self.map.encoded(Bound::Included(from))
    }

    /// The size of all [`Kv::rows`] in a stream.
    pub(crate) fn size_of_rows(&self) -> u64 {
        self.totals.bytes
    }

    /// The approximate size of the changes that the store keeps for watchers.
    pub(crate) fn size_of_changes(&self) -> u64 {
        self.changes.size()
    }

    /// Prepares a loaded store whose rows are not in this engine, for [`Kv::insert_row`].
    pub(crate) fn forget_rows(&mut self) {
        self.totals = Totals::default();
        self.deadlines.restore_first(None);
    }

    /// Adds one of the [`Kv::rows`] of another store.
    pub(crate) fn insert_row(&mut self, key: &[u8], row: &[u8]) -> Result<(), Malformed> {
        let key = Bytes::copy_from_slice(key);
        let slot = Slot::decode(row)?;
        if slot.version == 0 || self.map.get(&key).is_some() {
            return Err(Malformed);
        }
        self.edit(&key, |empty| *empty = slot);
        Ok(())
    }

    /// Adds a key that another store has written `version` times. Watchers see no change.
    pub(crate) fn import(&mut self, key: &Bytes, value: &[u8], version: u64) {
        self.changes.record(key, version, KindRef::Touch, 0);
        let revision = self.changes.revision();
        self.edit(key, |slot| {
            slot.replace(value);
            slot.version = version;
            slot.revision = revision;
            slot.value_revision = revision;
        });
    }

    /// A store with the keys that these reads have found, to try operations on.
    pub(crate) fn with_copies(reads: &BTreeMap<Bytes, OpResult>) -> Kv {
        let mut kv = Kv::default();
        // No write in this store may get a revision that a condition expects.
        kv.changes.skip(u64::MAX / 2);
        for (key, OpResult { before, value, .. }) in reads {
            let Some(info) = before else { continue };
            let deadline = kv.deadline(key, info.ttl_millis.map_or(Ttl::Never, Ttl::Millis));
            kv.edit(key, |slot| {
                slot.replace(value.as_deref().unwrap_or_default());
                slot.version = info.version;
                slot.revision = info.revision;
                slot.value_revision = info.value_revision;
                slot.flags = info.flags;
                slot.deadline = deadline;
            });
        }
        kv
    }

    /// Decodes a row of a checkpoint. Returns `None` if the row is not one of this store's keys.
    ///
    /// # Errors
    /// [`Malformed`].
    pub fn decode_row(&self, table: TableId, row: &[u8]) -> Result<Option<StoredKey>, Malformed> {
        if table != self.map.id() {
            return Ok(None);
        }
        Ok(Some(self.describe_slot(&Slot::decode(row)?)))
    }
}
