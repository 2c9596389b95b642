//! Which commands a store refuses when its disks are nearly full, and how a clerk withdraws one.

use crate::kvraft::machine::Kv;
use crate::kvraft::operation::KvReply;
use bytes::Bytes;
use kvapi::{OpKind, Ttl, Txn};

/// Whether a transaction can write a value. An overwrite counts, because the log keeps both values.
pub fn adds_data(txn: &Txn) -> bool {
    txn.ops.iter().any(|op| match op.kind {
        OpKind::Read | OpKind::Delete | OpKind::Touch(_) => false,
        OpKind::Require { .. } | OpKind::Clear { .. } => false,
        OpKind::Set { ttl, .. } => ttl != Ttl::Millis(0),
        OpKind::Append(_) | OpKind::Prepend(_) | OpKind::SetRange { .. } => true,
        OpKind::Incr(_) | OpKind::IncrUnsigned(_) | OpKind::DecrUnsigned(_) => true,
        OpKind::AddDecimal(_) | OpKind::CopyPrevious => true,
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
