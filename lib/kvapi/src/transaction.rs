//! Transactions with any [`Action`], as the gateways, the stores and the checks work on them.
//!
//! They succeed [`Txn`](crate::Txn) and [`TxnOp`](crate::TxnOp), which cannot gain operations.
//! Those types specify the fields and methods with the same names.

use crate::action::{Action, Requirement};
use crate::txn::{KeyGuard, Precondition};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Operations that a store executes in order, at one instant.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Default, Serialize, Deserialize)]
pub struct Transaction {
    pub guards: Vec<KeyGuard>,
    pub ops: Vec<KeyOp>,
}

impl Transaction {
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.ops.iter().map(|op| &op.key).chain(self.guards.iter().map(|guard| &guard.key))
    }

    pub fn is_read_only(&self) -> bool {
        self.ops.iter().all(|op| op.action == Action::Read)
    }

    pub fn op_count(&self) -> usize {
        self.ops.len() + self.guards.len()
    }

    pub fn size(&self) -> usize {
        self.content_bytes() + self.ops.iter().map(|op| op.action.weight()).sum::<usize>()
    }

    /// The size of the keys and values alone.
    pub fn content_bytes(&self) -> usize {
        let values = self.ops.iter().map(|op| op.action.content_bytes());
        self.keys().map(Bytes::len).chain(values).sum()
    }

    pub fn has_extended_ops(&self) -> bool {
        self.ops.iter().any(|op| op.action.is_extended())
    }

    /// `None` if the transaction has a guard, or any other operation than one `Clear`.
    pub fn as_clear(&self) -> Option<StoreClear> {
        let ([], [op]) = (&self.guards[..], &self.ops[..]) else { return None };
        let Action::Clear { shards, listed } = op.action else { return None };
        let shard = crate::shard_of_slot(crate::slot_of(&op.key), shards);
        Some(StoreClear { shard, shards, listed })
    }
}

impl From<KeyOp> for Transaction {
    fn from(op: KeyOp) -> Transaction {
        Transaction { guards: Vec::new(), ops: vec![op] }
    }
}

/// An operation on one key. `compat` serializes and hashes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyOp {
    pub key: Bytes,
    pub condition: Precondition,
    pub action: Action,
    pub returns_value: bool,
}

impl KeyOp {
    pub fn new(key: impl Into<Bytes>, action: Action) -> KeyOp {
        KeyOp { key: key.into(), condition: Precondition::Always, action, returns_value: false }
    }

    pub fn get(key: impl Into<Bytes>) -> KeyOp {
        KeyOp::new(key, Action::Read).returning_value()
    }

    /// The test of a key, on which the `next` operations depend.
    pub fn require(key: impl Into<Bytes>, test: Requirement, next: u32) -> KeyOp {
        KeyOp::new(key, Action::Require { test, next })
    }

    #[must_use]
    pub fn only_if(self, condition: Precondition) -> KeyOp {
        KeyOp { condition, ..self }
    }

    #[must_use]
    pub fn returning_value(self) -> KeyOp {
        KeyOp { returns_value: true, ..self }
    }
}

/// A transaction that is one [`Action::Clear`].
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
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
