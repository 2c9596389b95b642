//! What the fields of a transaction mean. Decision 20 specifies the extended operations: each is a
//! `Prepend` whose expected version consists of a mark, a tag and a number.

use super::shard_of_key;
use bytes::Bytes;
use kvapi::internal::Action;
use kvapi::{OpKind, Precondition, Requirement, Txn, TxnOp};

/// An operation without a condition that returns no value.
pub fn plain_op(key: Bytes, kind: OpKind) -> TxnOp {
    TxnOp { key, condition: Precondition::Always, kind, returns_value: false }
}

/// The operation that stands for an extended action.
///
/// # Panics
/// If the action is not an extended one.
pub fn extended_op(key: Bytes, action: &Action<'_>) -> TxnOp {
    let (number, bytes) = match action {
        Action::Require { test, next } => match test {
            Requirement::Absent | Requirement::Present => (*next, Vec::new()),
            Requirement::Equal(value) | Requirement::Unequal(value) => (*next, value.to_vec()),
            Requirement::TtlBelow(millis) | Requirement::TtlAbove(millis) => {
                (*next, millis.to_be_bytes().into())
            }
        },
        Action::SetRange { offset, bytes } => (*offset, bytes.to_vec()),
        Action::AddDecimal(amount) => (0, amount.to_vec()),
        Action::Clear { shards, listed } => (*shards, listed.to_be_bytes().into()),
        _ => (0, Vec::new()),
    };
    let ([a, b, c, d], op) = (number.to_be_bytes(), plain_op(key, OpKind::Prepend(bytes.into())));
    let with_tag = |tag| {
        let version = u64::from_be_bytes([0xff, b'o', b'p', tag, a, b, c, d]);
        TxnOp { condition: Precondition::Version(version), ..op.clone() }
    };
    let fits = |op: &TxnOp| extended_action(op).as_ref() == Some(action);
    (0..=u8::MAX).map(with_tag).find(fits).expect("the action is an extended one")
}

fn extended_action(op: &TxnOp) -> Option<Action<'_>> {
    let (OpKind::Prepend(bytes), Precondition::Version(version)) = (&op.kind, op.condition) else {
        return None;
    };
    let [0xff, b'o', b'p', tag, number @ ..] = version.to_be_bytes() else { return None };
    let number = u32::from_be_bytes(number);
    let long = (bytes.len() == 8).then(|| bytes.iter().fold(0, |sum, it| sum * 256 + *it as u64));
    let test = match (tag, long) {
        (0, _) => Requirement::Absent,
        (1, _) => Requirement::Present,
        (2, _) => Requirement::Equal(bytes.clone()),
        (3, _) => Requirement::Unequal(bytes.clone()),
        (4, Some(millis)) => Requirement::TtlBelow(millis),
        (5, Some(millis)) => Requirement::TtlAbove(millis),
        (6, _) => return Some(Action::SetRange { offset: number, bytes }),
        (7, _) => return Some(Action::AddDecimal(bytes)),
        (8, _) => return Some(Action::CopyPrevious),
        (9, Some(listed)) if number != 0 => return Some(Action::Clear { shards: number, listed }),
        _ => return None,
    };
    Some(Action::Require { test, next: number })
}

/// What an operation does to its key.
pub fn action_of(op: &TxnOp) -> Action<'_> {
    extended_action(op).unwrap_or(match op.kind {
        OpKind::Read => Action::Read,
        OpKind::Set { ref value, flags, ttl } => Action::Set { value, flags, ttl },
        OpKind::Append(ref end) => Action::Append(end),
        OpKind::Prepend(ref start) => Action::Prepend(start),
        OpKind::Delete => Action::Delete,
        OpKind::Touch(ttl) => Action::Touch(ttl),
        OpKind::Incr(amount) => Action::Incr(amount),
        OpKind::IncrUnsigned(amount) => Action::IncrUnsigned(amount),
        OpKind::DecrUnsigned(amount) => Action::DecrUnsigned(amount),
    })
}

/// What must hold for an operation to take effect.
pub fn condition_of(op: &TxnOp) -> Precondition {
    extended_action(op).map_or(op.condition, |_| Precondition::Always)
}

/// The bytes that count as the value of an operation.
pub fn written_bytes(op: &TxnOp) -> Option<&Bytes> {
    let (OpKind::Set { value, .. } | OpKind::Append(value) | OpKind::Prepend(value)) = &op.kind
    else {
        return None;
    };
    Some(value)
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
    !txn.ops.iter().any(|op| action_of(op) != Action::Read)
}

/// The size that counts against [`MAX_BATCH_BYTES`](super::MAX_BATCH_BYTES). An operation that
/// rewrites a value costs at least 64 KiB.
pub fn charged_bytes(txn: &Txn) -> usize {
    let mut sum = txn.guards.iter().map(|guard| guard.key.len()).sum();
    for op in &txn.ops {
        sum += op.key.len() + written_bytes(op).map_or(0, Bytes::len);
        sum += match action_of(op) {
            Action::SetRange { offset: zeros @ 65_536.., .. } => zeros as usize,
            Action::SetRange { .. } | Action::CopyPrevious => 65_536,
            _ => 0,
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
    match action_of(first) {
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
            Action::SetRange { offset: 3, bytes: &value },
            Action::SetRange { offset: 65_537, bytes: &value },
            Action::AddDecimal(&value),
            Action::CopyPrevious,
            Action::Clear { shards: 4, listed: 9 },
        ]);
        for action in actions {
            let op = extended_op(key.clone(), &action);
            assert_eq!((&op, op.action()), (&action.clone().on(key.clone()), action));
            for guards in [vec![], vec![KeyGuard { key: "other".into(), revision: 1 }]] {
                let txn = Txn { guards, ops: vec![op.clone()] };
                assert_eq!(charged_bytes(&txn), txn.size());
                assert_eq!(cleared_store(&txn).is_some(), txn.as_clear().is_some());
            }
        }
    }
}
