//! The keys and the size of a transaction, and the store that it clears.

use super::shard_of_key;
use bytes::Bytes;
use kvapi::{OpKind, Precondition, Requirement, Txn, TxnOp};

/// An operation without a condition that returns no value.
pub fn plain_op(key: Bytes, kind: OpKind) -> TxnOp {
    TxnOp { key, condition: Precondition::Always, kind, returns_value: false }
}

/// The bytes that count as the value of an operation.
pub fn written_bytes(op: &TxnOp) -> Option<&Bytes> {
    match &op.kind {
        OpKind::Set { value, .. }
        | OpKind::Append(value)
        | OpKind::Prepend(value)
        | OpKind::Require {
            test: Requirement::Equal(value) | Requirement::Unequal(value), ..
        }
        | OpKind::SetRange { bytes: value, .. }
        | OpKind::AddDecimal(value) => Some(value),
        OpKind::Read | OpKind::Delete | OpKind::Touch(_) => None,
        OpKind::Incr(_) | OpKind::IncrUnsigned(_) | OpKind::DecrUnsigned(_) => None,
        OpKind::Require { .. } | OpKind::CopyPrevious | OpKind::Clear { .. } => None,
    }
}

/// The keys of the operations and then of the guards, with repetitions.
pub fn keys_of(Txn { guards, ops }: &Txn) -> impl Iterator<Item = &Bytes> {
    (0..ops.len() + guards.len()).map(|at| match at.checked_sub(ops.len()) {
        None => &ops[at].key,
        Some(at) => &guards[at].key,
    })
}

/// Whether a transaction changes no key, whatever the state is.
pub fn only_reads(txn: &Txn) -> bool {
    !txn.ops.iter().any(|op| op.kind != OpKind::Read)
}

/// The size that counts against [`MAX_BATCH_BYTES`](super::MAX_BATCH_BYTES). An operation that
/// rewrites a value costs at least 64 KiB.
pub fn charged_bytes(txn: &Txn) -> usize {
    let mut sum = txn.guards.iter().map(|guard| guard.key.len()).sum();
    for op in &txn.ops {
        sum += op.key.len() + written_bytes(op).map_or(0, Bytes::len);
        sum += match op.kind {
            OpKind::SetRange { offset: zeros @ 65_536.., .. } => zeros as usize,
            OpKind::SetRange { .. } | OpKind::CopyPrevious => 65_536,
            OpKind::Require {
                test: Requirement::TtlBelow(_) | Requirement::TtlAbove(_), ..
            }
            | OpKind::Clear { .. } => 8,
            OpKind::Read | OpKind::Set { .. } | OpKind::Append(_) | OpKind::Prepend(_) => 0,
            OpKind::Incr(_) | OpKind::IncrUnsigned(_) | OpKind::DecrUnsigned(_) => 0,
            OpKind::Delete | OpKind::Touch(_) | OpKind::Require { .. } | OpKind::AddDecimal(_) => 0,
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
pub fn cleared_store(txn: &Txn) -> Option<ClearedStore> {
    let first = txn.ops.first()?;
    match first.kind {
        OpKind::Clear { shards, listed } if keys_of(txn).count() == 1 => {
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
        let kinds = tests.map(|test| OpKind::Require { test, next: 259 }).chain([
            OpKind::SetRange { offset: 3, bytes: value.clone() },
            OpKind::SetRange { offset: 65_537, bytes: value.clone() },
            OpKind::AddDecimal(value.clone()),
            OpKind::CopyPrevious,
            OpKind::Clear { shards: 4, listed: 9 },
        ]);
        for kind in kinds {
            let op = plain_op(key.clone(), kind);
            assert_eq!(written_bytes(&op), op.kind.value());
            for guards in [vec![], vec![KeyGuard { key: "other".into(), revision: 1 }]] {
                let txn = Txn { guards, ops: vec![op.clone()] };
                assert_eq!(charged_bytes(&txn), txn.size());
                assert_eq!(cleared_store(&txn).is_some(), txn.as_clear().is_some());
            }
        }
    }
}
