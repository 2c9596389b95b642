//! Converts between the released [`Txn`] and its successor.

use crate::action::Action;
use crate::transaction::{KeyOp, StoreClear, Transaction};
use crate::txn::{OpKind, Txn, TxnOp};

impl KeyOp {
    /// The operation that the fields say, for one whose version a user has chosen.
    pub fn literal(TxnOp { key, condition, kind, returns_value }: TxnOp) -> KeyOp {
        let action = match kind {
            OpKind::Read => Action::Read,
            OpKind::Set { value, flags, ttl } => Action::Set { value, flags, ttl },
            OpKind::Append(bytes) => Action::Append(bytes),
            OpKind::Prepend(bytes) => Action::Prepend(bytes),
            OpKind::Delete => Action::Delete,
            OpKind::Touch(ttl) => Action::Touch(ttl),
            OpKind::Incr(by) => Action::Incr(by),
            OpKind::IncrUnsigned(by) => Action::IncrUnsigned(by),
            OpKind::DecrUnsigned(by) => Action::DecrUnsigned(by),
        };
        KeyOp { key, condition, action, returns_value }
    }

    pub(super) fn into_released(self) -> Option<TxnOp> {
        let KeyOp { key, condition, action, returns_value } = self.stand_in().unwrap_or(self);
        let kind = match action {
            Action::Read => OpKind::Read,
            Action::Set { value, flags, ttl } => OpKind::Set { value, flags, ttl },
            Action::Append(bytes) => OpKind::Append(bytes),
            Action::Prepend(bytes) => OpKind::Prepend(bytes),
            Action::Delete => OpKind::Delete,
            Action::Touch(ttl) => OpKind::Touch(ttl),
            Action::Incr(by) => OpKind::Incr(by),
            Action::IncrUnsigned(by) => OpKind::IncrUnsigned(by),
            Action::DecrUnsigned(by) => OpKind::DecrUnsigned(by),
            _ => return None,
        };
        Some(TxnOp { key, condition, kind, returns_value })
    }
}

impl From<TxnOp> for KeyOp {
    fn from(op: TxnOp) -> KeyOp {
        KeyOp::literal(op).decoded()
    }
}

impl From<Txn> for Transaction {
    fn from(Txn { guards, ops }: Txn) -> Transaction {
        Transaction { guards, ops: ops.into_iter().map(KeyOp::from).collect() }
    }
}

impl Transaction {
    /// `None` if release 0.1.2 lacks one of the operations.
    pub fn into_released(self) -> Option<Txn> {
        let ops = self.ops.into_iter().map(KeyOp::into_released).collect::<Option<_>>()?;
        Some(Txn { guards: self.guards, ops })
    }
}

impl Txn {
    /// The number of bytes that count against [`crate::MAX_BATCH_BYTES`].
    pub fn size(&self) -> usize {
        Transaction::from(self.clone()).size()
    }

    #[doc(hidden)]
    pub fn content_bytes(&self) -> usize {
        Transaction::from(self.clone()).content_bytes()
    }

    #[doc(hidden)]
    pub fn has_extended_ops(&self) -> bool {
        Transaction::from(self.clone()).has_extended_ops()
    }

    #[doc(hidden)]
    pub fn as_clear(&self) -> Option<StoreClear> {
        Transaction::from(self.clone()).as_clear()
    }
}
