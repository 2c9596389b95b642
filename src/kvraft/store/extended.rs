//! How the store executes the extended operations of [`kvapi::OpKind`].

use super::change_log::KindRef;
use super::edits::Totals;
use super::expiry::Deadlines;
use crate::engine::table::{AnyTable, Table};
use crate::kvraft::machine::Kv;
use crate::rsm::bugs::bug;
use bytes::Bytes;
use kvapi::{MAX_VALUE, OpStatus, Requirement, Ttl, decimal_sum};
use std::ops::Bound;

impl Kv {
    pub(super) fn set_range(&mut self, key: &Bytes, offset: u32, bytes: &[u8]) -> OpStatus {
        self.rewrite(key, |old| overwritten(old, offset as usize, bytes))
    }

    pub(super) fn add_decimal(&mut self, key: &Bytes, amount: &[u8]) -> OpStatus {
        self.rewrite(key, |old| decimal_sum(old.unwrap_or(b"0"), amount).map(Bytes::from))
    }

    pub(crate) fn meets(&self, key: &Bytes, test: &Requirement) -> bool {
        let Some(slot) = self.slot(key) else {
            return matches!(test, Requirement::Absent | Requirement::Unequal(_));
        };
        let ttl = slot.deadline.map(|deadline| self.remaining_millis(deadline));
        match test {
            Requirement::Absent => false,
            Requirement::Present => true,
            Requirement::Equal(value) => slot.value() == value,
            Requirement::Unequal(value) => slot.value() != value,
            Requirement::TtlBelow(millis) => ttl.is_some_and(|ttl| ttl < *millis),
            Requirement::TtlAbove(millis) => ttl.is_none_or(|ttl| ttl > *millis),
        }
    }

    /// Replaces only the value of a key, with a function of its old value.
    fn rewrite(
        &mut self,
        key: &Bytes,
        new: impl FnOnce(Option<&[u8]>) -> Result<Bytes, OpStatus>,
    ) -> OpStatus {
        let slot = self.slot(key);
        let value = match new(slot.as_ref().map(|slot| slot.value())) {
            Ok(value) => value,
            Err(status) => return status,
        };
        let flags = slot.map_or(0, |slot| slot.flags);
        self.set(key, &value, flags, Ttl::Keep);
        OpStatus::Done
    }

    pub(super) fn copy_key(&mut self, from: &Bytes, to: &Bytes) -> Option<()> {
        let source = self.slot(from)?;
        let value = Bytes::copy_from_slice(source.value());
        let flags = source.flags;
        let deadline = source.deadline;
        bug!(in self.tuning, RenameKeepsTargetTtl => let deadline = self.old_ttl(to));
        self.change(to, KindRef::Put(&value), |slot| {
            slot.replace(&value);
            slot.flags = flags;
            slot.deadline = deadline;
        });
        Some(())
    }

    pub(super) fn clear(&mut self, listed: u64) {
        if self.totals.keys <= listed {
            let keys: Vec<Bytes> = self.map.range(Bound::Unbounded).map(|(key, _)| key).collect();
            return keys.iter().for_each(|key| _ = self.remove(key, KindRef::Delete));
        }
        bug!(in self.tuning, FlushHiddenFromWatchers => return self.drop_tables());
        self.changes.skip(self.totals.keys);
        self.last_removal = self.changes.revision();
        self.drop_tables();
    }

    fn drop_tables(&mut self) {
        // A new table hides the rows in the engine, and the next checkpoint drops them.
        self.map = Table::new(self.map.id());
        self.deadlines = Deadlines::new(self.deadlines.table().id());
        self.totals = Totals::default();
    }
}

fn overwritten(old: Option<&[u8]>, offset: usize, bytes: &[u8]) -> Result<Bytes, OpStatus> {
    let end = offset.saturating_add(bytes.len());
    if end > MAX_VALUE {
        return Err(OpStatus::ValueTooLarge);
    }
    let mut value = old.unwrap_or_default().to_vec();
    value.resize(value.len().max(end), 0);
    value[offset..end].copy_from_slice(bytes);
    Ok(value.into())
}
