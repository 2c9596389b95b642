//! Which commands a store refuses when its disks are nearly full, and how a clerk withdraws one.

use super::operation::{KvCommand, KvReply};
use kvapi::internal::Action;
use kvapi::{KeyGuard, Ttl, Txn, TxnReply};

/// Whether a transaction can write a value. An overwrite counts, because the log keeps both values.
pub fn adds_data(txn: &Txn) -> bool {
    txn.ops.iter().any(|op| match op.action() {
        Action::Read | Action::Delete | Action::Touch(_) => false,
        Action::Require { .. } | Action::Clear { .. } => false,
        Action::Set { ttl, .. } => ttl != Ttl::Millis(0),
        Action::Append(_) | Action::Prepend(_) | Action::SetRange { .. } => true,
        Action::Incr(_) | Action::IncrUnsigned(_) | Action::DecrUnsigned(_) => true,
        Action::AddDecimal(_) | Action::CopyPrevious => true,
    })
}

impl KvCommand {
    pub(crate) fn adds_data(&self) -> bool {
        match self {
            KvCommand::Put { .. } | KvCommand::Append { .. } | KvCommand::Cas { .. } => true,
            KvCommand::Batch(batch) => batch.iter().any(adds_data),
            KvCommand::Delete { .. } | KvCommand::Tick(_) => false,
        }
    }

    /// A transaction on the same key that aborts, because no key reaches the last revision.
    pub(crate) fn cancellation(&self) -> KvCommand {
        let guards = vec![KeyGuard { key: self.key().clone(), revision: u64::MAX }];
        KvCommand::Batch(vec![Txn { guards, ops: Vec::new() }])
    }
}

impl KvReply {
    /// A batch of several transactions never ends after an aborted one, so nothing has changed.
    pub(crate) fn is_cancelled(&self) -> bool {
        matches!(self, KvReply::Batch(replies) if replies[..] == [TxnReply::Aborted])
    }
}
