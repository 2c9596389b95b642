//! Which commands a store refuses when its disks are nearly full, and how a clerk withdraws one.

use super::operation::{KvCommand, KvReply};
use bytes::Bytes;
use kvapi::internal::{Action, Transaction};
use kvapi::{KeyGuard, Ttl, Txn, TxnReply};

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

/// A transaction on this key that aborts, because no key reaches the last revision.
pub(crate) fn cancellation(key: &Bytes) -> KvCommand {
    let guards = vec![KeyGuard { key: key.clone(), revision: u64::MAX }];
    KvCommand::Batch(vec![Txn { guards, ops: Vec::new() }])
}

impl KvReply {
    /// A batch of several transactions never ends after an aborted one, so nothing has changed.
    pub(crate) fn is_cancelled(&self) -> bool {
        matches!(self, KvReply::Batch(replies) if replies[..] == [TxnReply::Aborted])
    }
}
