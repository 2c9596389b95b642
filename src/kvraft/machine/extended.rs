//! How the store executes the operations that [`ExtendedOp`] specifies.

use super::expiry::Deadlines;
use super::{Kv, Totals};
use crate::engine::table::{AnyTable, Table};
use crate::kvraft::change_log::KindRef;
use crate::rsm::bugs::bug;
use bytes::Bytes;
use kvapi::{ExtendedOp, MAX_VALUE, OpStatus, Requirement, Ttl, Txn, decimal_sum};
use std::ops::Bound;

impl Kv {
    /// Executes `op`, which is the `nth` operation of its transaction.
    pub(super) fn execute_extended(
        &mut self,
        op: &ExtendedOp,
        txn: &Txn,
        nth: usize,
    ) -> Result<(), OpStatus> {
        let key = &txn.ops[nth].key;
        let executed = match op {
            ExtendedOp::SetRange { offset, bytes } => {
                return self.rewrite(key, |old| overwritten(old, *offset as usize, bytes));
            }
            ExtendedOp::AddDecimal(amount) => {
                let sum = |old: Option<&[u8]>| decimal_sum(old.unwrap_or(b"0"), amount);
                return self.rewrite(key, |old| sum(old).map(Bytes::from));
            }
            ExtendedOp::Require { test, .. } => self.meets(key, test).then_some(()),
            ExtendedOp::CopyPrevious => {
                txn.ops[..nth].last().and_then(|previous| self.copy(&previous.key, key))
            }
            ExtendedOp::Clear { .. } => txn.as_clear().map(|clear| self.clear(clear.listed)),
        };
        executed.ok_or(OpStatus::ConditionFailed)
    }

    fn meets(&self, key: &Bytes, test: &Requirement) -> bool {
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
    ) -> Result<(), OpStatus> {
        let slot = self.slot(key);
        let value = new(slot.as_ref().map(|slot| slot.value()))?;
        let flags = slot.map_or(0, |slot| slot.flags);
        self.set(key, &value, flags, Ttl::Keep);
        Ok(())
    }

    fn copy(&mut self, from: &Bytes, to: &Bytes) -> Option<()> {
        let source = self.slot(from)?;
        let (value, flags) = (Bytes::copy_from_slice(source.value()), source.flags);
        let deadline = if bug!(self.tuning, commands::RENAME_KEEPS_TARGET_TTL) {
            self.deadline(to, Ttl::Keep)
        } else {
            source.deadline
        };
        self.change(to, KindRef::Put(&value), |slot| {
            slot.replace(&value);
            (slot.flags, slot.deadline) = (flags, deadline);
        });
        Some(())
    }

    fn clear(&mut self, listed: u64) {
        if self.totals.keys <= listed {
            let keys: Vec<Bytes> = self.map.range(Bound::Unbounded).map(|(key, _)| key).collect();
            return keys.iter().for_each(|key| _ = self.remove(key, KindRef::Delete));
        }
        if !bug!(self.tuning, commands::FLUSH_HIDDEN_FROM_WATCHERS) {
            self.changes.skip(self.totals.keys);
        }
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
