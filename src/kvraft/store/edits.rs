//! The basic steps from which every command is built.
//!
//! Commands change keys through these methods, so that the totals, the index of deadlines and the
//! change log stay consistent with the map.

use super::change_log::KindRef;
use super::expiry::Deadline;
use super::slot::Slot;
use crate::engine::stream;
use crate::engine::types::TableId;
use crate::kvraft::machine::Kv;
use crate::rsm::bugs::bug;
use bytes::Bytes;
use kvapi::Ttl;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// What a store knows about all its slots without reading them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Totals {
    pub(crate) keys: u64,
    /// The size of [`Kv::rows`] in a stream.
    pub(crate) bytes: u64,
    /// The sum of the digests of all slots.
    pub(crate) digest: u64,
}

impl Totals {
    /// Adds a slot if `sign` is 1, or subtracts it if `sign` is -1.
    pub(crate) fn count(&mut self, sign: i64, key: &Bytes, slot: &Slot) {
        let add = |total: &mut u64, part: u64| {
            *total = total.wrapping_add(part.wrapping_mul(sign as u64));
        };
        add(&mut self.keys, 1);
        add(&mut self.bytes, stream::row_size(TableId::default(), key.len() as u64, slot.size()));
        add(&mut self.digest, slot.digest(key));
    }
}

impl Kv {
    pub(crate) fn slot(&self, key: &[u8]) -> Option<Cow<'_, Slot>> {
        let slot = self.map.get(key);
        bug!(self, ExpiredKeyResurrects => return slot.filter(|slot| slot.version > 0));
        slot
    }

    /// A revision since which the key has not changed, even if it is absent.
    pub(crate) fn unchanged_since(&self, key: &[u8]) -> u64 {
        self.slot(key).map_or(self.last_removal, |slot| slot.revision)
    }

    /// Edits the slot of a key, which is empty if the key is absent. Keeps the totals and the index
    /// of deadlines current. Returns the version of the key.
    pub(crate) fn edit(&mut self, key: &Bytes, edit: impl FnOnce(&mut Slot)) -> u64 {
        let slot = self.map.entry(key).get_or_insert_default();
        if slot.version > 0 {
            slot.remember_digest();
            self.totals.count(-1, key, slot);
        }
        let before = slot.deadline;
        edit(slot);
        self.totals.count(1, key, slot);
        if slot.deadline != before {
            if let Some(deadline) = before
                && !(bug!(self, OverwriteKeepsDeadline) && matches!(deadline, Deadline::At(_)))
            {
                self.deadlines.remove(deadline, key);
            }
            if let Some(deadline) = slot.deadline {
                self.deadlines.insert(deadline, key);
            }
        }
        slot.version
    }

    /// Edits a key as one change of the store. Returns the version of the key.
    pub(crate) fn change(
        &mut self,
        key: &Bytes,
        kind: KindRef<'_>,
        edit: impl FnOnce(&mut Slot),
    ) -> u64 {
        let revision = self.changes.revision() + 1;
        let version = self.edit(key, |slot| {
            edit(slot);
            slot.revision = revision;
            if kind != KindRef::Touch {
                slot.version += 1;
                slot.value_revision = revision;
            }
        });
        self.changes.record(key, version, kind, self.config.change_log_bytes);
        version
    }

    pub(crate) fn set(&mut self, key: &Bytes, value: &Bytes, flags: u32, ttl: Ttl) -> u64 {
        let deadline = self.deadline(key, ttl);
        self.change(key, KindRef::Put(value), |slot| {
            slot.replace(value);
            slot.flags = flags;
            slot.deadline = deadline;
        })
    }

    pub(crate) fn size_after_adding(&self, key: &Bytes, more: &Bytes) -> usize {
        self.slot(key).map_or(0, |slot| slot.value().len()) + more.len()
    }

    pub(super) fn prepend(&mut self, key: &Bytes, more: &Bytes) {
        self.change(key, KindRef::Prepend(more), |slot| {
            slot.replace(&[more, slot.value()].concat());
        });
    }

    pub(super) fn touch(&mut self, key: &Bytes, ttl: Ttl) {
        let Some(slot) = self.slot(key) else { return };
        if ttl != Ttl::Keep && (ttl, slot.deadline) != (Ttl::Never, None) {
            let deadline = self.deadline(key, ttl);
            self.change(key, KindRef::Touch, |slot| slot.deadline = deadline);
        }
    }

    /// Removes a key. Returns whether the key existed.
    pub(crate) fn remove(&mut self, key: &Bytes, kind: KindRef<'_>) -> bool {
        let Some(slot) = self.map.remove(key) else { return false };
        self.totals.count(-1, key, &slot);
        if let Some(deadline) = slot.deadline {
            self.deadlines.remove(deadline, key);
        }
        bug!(self, ExpiredKeyResurrects => self.keep_expired_value(key, kind, slot));
        self.changes.record(key, 0, kind, self.config.change_log_bytes);
        self.last_removal = self.changes.revision();
        true
    }
}
