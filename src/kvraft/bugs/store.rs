//! Planted bugs in the state machine.

use crate::kvraft::machine::Kv;
use crate::kvraft::store::change_log::KindRef;
use crate::kvraft::store::expiry::Deadline;
use crate::kvraft::store::slot::Slot;
use crate::kvraft::store::txn::{Stores, run_batch};
use bytes::Bytes;
use kvapi::{Ttl, Txn, TxnReply};

impl Kv {
    /// `ExpiredKeyResurrects`: hides an expired key, but leaves its value in the map.
    pub(crate) fn keep_expired_value(&mut self, key: &Bytes, kind: KindRef<'_>, mut slot: Slot) {
        if kind == KindRef::Expire {
            slot.version = 0;
            slot.deadline = None;
            self.map.insert(key.clone(), slot);
        }
    }

    /// `BATCH_READS_OLD_STATE`: answers read-only transactions from the state before the batch.
    pub(crate) fn run_reads_first(&mut self, batch: &[Txn]) -> Vec<TxnReply> {
        let mut early_replies = self.read_batch(batch).into_iter();
        run_batch(batch, |txn| match early_replies.next() {
            Some(reply) if txn.is_read_only() => reply,
            _ => self.execute_txn(txn),
        })
    }

    /// `ExecHalfApplied`: executes the first operation of a transaction that aborts.
    pub(crate) fn execute_first_op(&mut self, txn: &Txn) {
        if let Some(op) = txn.ops.first() {
            _ = self.execute(op, txn);
        }
    }

    /// `RENAME_KEEPS_TARGET_TTL`: returns the deadline of the key that is being overwritten.
    pub(crate) fn old_ttl(&self, target: &Bytes) -> Option<Deadline> {
        self.deadline(target, Ttl::Keep)
    }
}

/// `ScanEndOverflows`: finds the end of a scan by incrementing the last byte of the prefix, which
/// wraps around at 0xff.
pub(crate) fn is_before_end(key: &[u8], prefix: &[u8]) -> bool {
    let Some((last, rest)) = prefix.split_last() else { return true };
    let mut end = rest.to_vec();
    end.push(last.wrapping_add(1));
    key < end.as_slice()
}
