//! Transactions: operations on any keys that take effect together.

use crate::op_kind::{OpKind, Requirement};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Maximum number of operations and guards in a transaction, or in a batch of transactions.
pub const MAX_BATCH_OPS: usize = 1 << 12;
/// Maximum size of the keys and values in a transaction, or in a batch of transactions, in bytes.
/// It also limits the values in a reply: see [`OpStatus::ReplyTooLarge`].
pub const MAX_BATCH_BYTES: usize = 4 << 20;

/// Operations that a store executes in order, at one instant. Each sees the effects of the earlier
/// ones. As in Redis, an operation that fails does not stop or undo the others.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Default, Serialize, Deserialize)]
pub struct Txn {
    /// If any guard fails, no operation is executed.
    pub guards: Vec<KeyGuard>,
    pub ops: Vec<TxnOp>,
}

impl Txn {
    /// The keys of all operations and guards, with repetitions.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.ops.iter().map(|op| &op.key).chain(self.guards.iter().map(|guard| &guard.key))
    }

    /// True if no operation can change a key. Such a transaction needs no log entry.
    pub fn is_read_only(&self) -> bool {
        self.ops.iter().all(|op| op.kind == OpKind::Read)
    }

    /// True if an operation can give a key a TTL that waits for a tick.
    pub fn may_start_ttl(&self) -> bool {
        self.ops.iter().any(|op| op.kind.may_start_ttl())
    }

    /// The number that counts against [`MAX_BATCH_OPS`].
    pub fn op_count(&self) -> usize {
        self.ops.len() + self.guards.len()
    }

    /// The number of bytes that count against [`MAX_BATCH_BYTES`].
    pub fn size(&self) -> usize {
        self.content_bytes() + self.ops.iter().map(|op| op.kind.weight()).sum::<usize>()
    }

    /// The size of the keys and values alone.
    pub fn content_bytes(&self) -> usize {
        let values = self.ops.iter().map(|op| op.kind.content_bytes());
        self.keys().map(Bytes::len).chain(values).sum()
    }

    /// Whether any operation [is extended](OpKind::is_extended).
    pub fn has_extended_ops(&self) -> bool {
        self.ops.iter().any(|op| op.kind.is_extended())
    }

    /// `None` if the transaction has a guard, or any other operation than one `Clear`.
    pub fn as_clear(&self) -> Option<StoreClear> {
        let ([], [op]) = (&self.guards[..], &self.ops[..]) else { return None };
        let OpKind::Clear { shards, listed } = op.kind else { return None };
        let shard = crate::shard_of_slot(crate::slot_of(&op.key), shards);
        Some(StoreClear { shard, shards, listed })
    }
}

impl From<TxnOp> for Txn {
    fn from(op: TxnOp) -> Txn {
        Txn { guards: Vec::new(), ops: vec![op] }
    }
}

/// Demands that a key has not changed since a client read it.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct KeyGuard {
    pub key: Bytes,
    /// The expected [`KeyInfo::revision`]; 0: the key is absent. So a key that was created and
    /// deleted again counts as unchanged, as in etcd.
    pub revision: u64,
}

/// An operation on one key. `encoding.rs` serializes and hashes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TxnOp {
    pub key: Bytes,
    /// Must be `Always` unless the kind [takes a condition](OpKind::takes_condition).
    pub condition: Precondition,
    pub kind: OpKind,
    /// Whether the result includes the value that the key had before the operation.
    pub returns_value: bool,
}

impl TxnOp {
    /// An operation without a condition that returns no value.
    pub fn new(key: impl Into<Bytes>, kind: OpKind) -> TxnOp {
        TxnOp { key: key.into(), condition: Precondition::Always, kind, returns_value: false }
    }

    /// Reads a key with its value.
    pub fn get(key: impl Into<Bytes>) -> TxnOp {
        TxnOp::new(key, OpKind::Read).returning_value()
    }

    /// The test of a key, on which the `next` operations depend.
    pub fn require(key: impl Into<Bytes>, test: Requirement, next: u32) -> TxnOp {
        TxnOp::new(key, OpKind::Require { test, next })
    }

    #[must_use]
    pub fn only_if(self, condition: Precondition) -> TxnOp {
        TxnOp { condition, ..self }
    }

    #[must_use]
    pub fn returning_value(self) -> TxnOp {
        TxnOp { returns_value: true, ..self }
    }
}

/// A transaction that is one [`OpKind::Clear`].
#[derive(Clone, Copy, Debug)]
pub struct StoreClear {
    shard: u32,
    shards: u32,
    pub listed: u64,
}

impl StoreClear {
    /// Whether the key belongs to the store.
    pub fn covers(&self, key: &[u8]) -> bool {
        crate::shard_of_slot(crate::slot_of(key), self.shards) == self.shard
    }
}

/// What must hold for an operation to take effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum Precondition {
    Always,
    Absent,
    Present,
    /// The key has this [`KeyInfo::version`]; 0: the key is absent.
    Version(u64),
    /// The key exists and has this [`KeyInfo::value_revision`].
    ValueRevision(u64),
}

/// The result of a transaction.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum TxnReply {
    /// The result of each operation.
    Committed(Vec<OpResult>),
    /// A guard failed. Nothing has changed.
    Aborted,
}

/// The result of an operation. Only `Done` and `Counted` can have changed the key.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct OpResult {
    pub status: OpStatus,
    /// The key before the operation; `None` if it was absent.
    pub before: Option<KeyInfo>,
    /// The value before the operation, if the key existed and the operation returns its value, even
    /// if the operation failed. `None` with [`OpStatus::ReplyTooLarge`].
    pub value: Option<Bytes>,
}

/// How an operation ended. A store tests for `ReplyTooLarge` first, and then for `ConditionFailed`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum OpStatus {
    Done,
    /// The counter has this value now.
    Counted(#[serde(with = "halves")] i128),
    ConditionFailed,
    /// The value is not a counter of the required form.
    NotANumber,
    /// The result of [`OpKind::Incr`] does not fit into an `i64`.
    Overflow,
    /// The value would exceed [`crate::MAX_VALUE`].
    ValueTooLarge,
    /// The operation would return a value, but the earlier results of its transaction already have
    /// [`MAX_BATCH_BYTES`] of values or more. Never the status if the key does not exist.
    ReplyTooLarge,
}

/// Encodes an `i128` as its high and its low half, because the codec has no 128-bit integers.
mod halves {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub fn serialize<S: Serializer>(number: &i128, serializer: S) -> Result<S::Ok, S::Error> {
        ((number >> 64) as i64, *number as u64).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i128, D::Error> {
        let (high, low) = <(i64, u64)>::deserialize(deserializer)?;
        Ok((i128::from(high) << 64) | i128::from(low))
    }
}

/// What a store knows about an existing key, besides its value.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct KeyInfo {
    /// The size of the value, in bytes.
    pub len: u64,
    /// Bits that the store keeps for memcached's clients.
    pub flags: u32,
    /// Starts at 1 when the key is created, and increases by 1 with every write of the value.
    pub version: u64,
    /// The revision of the key's last change. In contrast to a version, it never repeats.
    pub revision: u64,
    /// The revision of the last write of the value: [`OpKind::Touch`] does not count.
    pub value_revision: u64,
    /// The remaining time to live by the store's clock, rounded up; `None` if the key never
    /// expires.
    pub ttl_millis: Option<u64>,
}
