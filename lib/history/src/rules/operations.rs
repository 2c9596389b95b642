//! The keys and the size of a transaction, and the store that it clears.

use super::shard_of_key;
use bytes::Bytes;
use kvapi::{Action, KeyOp, Transaction};
use kvapi::{Precondition, Requirement};

/// An operation without a condition that returns no value.
pub fn plain_op(key: Bytes, action: Action) -> KeyOp {
    KeyOp { key, condition: Precondition::Always, action, returns_value: false }
}

/// The bytes that count as the value of an operation.
pub fn written_bytes(op: &KeyOp) -> Option<&Bytes> {
    match &op.action {
        Action::Set { value, .. }
        | Action::Append(value)
        | Action::Prepend(value)
        | Action::Require {
            test: Requirement::Equal(value) | Requirement::Unequal(value), ..
        }
        | Action::SetRange { bytes: value, .. }
        | Action::AddDecimal(value) => Some(value),
        Action::Read | Action::Delete | Action::Touch(_) => None,
        Action::Incr(_) | Action::IncrUnsigned(_) | Action::DecrUnsigned(_) => None,
        Action::Require { .. } | Action::CopyPrevious | Action::Clear { .. } => None,
    }
}

/// The keys of the operations and then of the guards, with repetitions.
pub fn keys_of(Transaction { guards, ops }: &Transaction) -> impl Iterator<Item = &Bytes> {
    (0..ops.len() + guards.len()).map(|at| match at.checked_sub(ops.len()) {
        None => &ops[at].key,
        Some(at) => &guards[at].key,
    })
}

/// Whether a transaction changes no key, whatever the state is.
pub fn only_reads(txn: &Transaction) -> bool {
    !txn.ops.iter().any(|op| op.action != Action::Read)
}

/// The size that counts against [`MAX_BATCH_BYTES`](super::MAX_BATCH_BYTES). An operation that
/// rewrites a value costs at least 64 KiB.
pub fn charged_bytes(txn: &Transaction) -> usize {
    let mut sum = txn.guards.iter().map(|guard| guard.key.len()).sum();
    for op in &txn.ops {
        sum += op.key.len() + written_bytes(op).map_or(0, Bytes::len);
        sum += match op.action {
            Action::SetRange { offset: zeros @ 65_536.., .. } => zeros as usize,
            Action::SetRange { .. } | Action::CopyPrevious => 65_536,
            Action::Require {
                test: Requirement::TtlBelow(_) | Requirement::TtlAbove(_), ..
            }
            | Action::Clear { .. } => 8,
            Action::Read | Action::Set { .. } | Action::Append(_) | Action::Prepend(_) => 0,
            Action::Incr(_) | Action::IncrUnsigned(_) | Action::DecrUnsigned(_) => 0,
            Action::Delete | Action::Touch(_) | Action::Require { .. } | Action::AddDecimal(_) => 0,
        };
    }
    sum
}

/// The store whose keys a transaction deletes.
#[derive(Clone, Copy, Debug)]
pub struct ClearedStore {
    shard: u32,
    shards: u32,
    /// With more keys than this, the store forgets its changes.
    pub listed: u64,
}

impl ClearedStore {
    /// Whether the key belongs to the store.
    pub fn contains(&self, key: &[u8]) -> bool {
        shard_of_key(key, self.shards) == self.shard
    }
}

/// `None` unless the transaction consists of one `Clear`.
pub fn cleared_store(txn: &Transaction) -> Option<ClearedStore> {
    let first = txn.ops.first()?;
    match first.action {
        Action::Clear { shards, listed } if keys_of(txn).count() == 1 => {
            Some(ClearedStore { shard: shard_of_key(&first.key, shards), shards, listed })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvapi::KeyGuard;

    #[test]
    fn the_stores_give_extended_operations_the_same_meaning_and_size() {
        use Requirement::*;
        let (key, value) = (Bytes::from("k"), Bytes::from("12345678"));
        let tests = [Absent, Present, Equal("a".into()), Unequal("".into())];
        let tests = tests.into_iter().chain([TtlBelow(258), TtlAbove(u64::MAX)]);
        let actions = tests.map(|test| Action::Require { test, next: 259 }).chain([
            Action::SetRange { offset: 3, bytes: value.clone() },
            Action::SetRange { offset: 65_537, bytes: value.clone() },
            Action::AddDecimal(value.clone()),
            Action::CopyPrevious,
            Action::Clear { shards: 4, listed: 9 },
        ]);
        for action in actions {
            let op = plain_op(key.clone(), action);
            assert_eq!(written_bytes(&op), op.action.value());
            for guards in [vec![], vec![KeyGuard { key: "other".into(), revision: 1 }]] {
                let txn = Transaction { guards, ops: vec![op.clone()] };
                assert_eq!(charged_bytes(&txn), txn.size());
                assert_eq!(cleared_store(&txn).is_some(), txn.as_clear().is_some());
            }
        }
    }
}
