//! Which commands a store refuses when its disks are nearly full, and how a clerk withdraws one.

use crate::kvraft::machine::Kv;
use crate::kvraft::operation::KvReply;
use bytes::Bytes;
use kvapi::Ttl;
use kvapi::{Action, Transaction};

/// Whether a transaction can write a value. An overwrite counts, because the log keeps both values.
pub fn adds_data(txn: &Transaction) -> bool {
    txn.ops.iter().any(|op| match op.action {
        Action::Read | Action::Delete | Action::Touch(_) => false,
        Action::Require { .. } | Action::Clear { .. } => false,
        Action::Set { ttl, .. } => ttl != Ttl::Millis(0),
        Action::Append(_) | Action::Prepend(_) | Action::SetRange { .. } => true,
        Action::Incr(_) | Action::IncrUnsigned(_) | Action::DecrUnsigned(_) => true,
        Action::AddDecimal(_) | Action::CopyPrevious => true,
    })
}

impl Kv {
    /// Executes a cancellation, which leaves the store unchanged.
    pub(crate) fn cancel(&self, key: &Bytes) -> KvReply {
        // The value is not needed, but the bytes read count towards the next checkpoint, so saved
        // plans would replay differently without this lookup.
        _ = self.slot(key);
        KvReply::cancelled()
    }
}
