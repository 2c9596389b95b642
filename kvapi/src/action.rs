//! All operations of a transaction, as one enum.
//!
//! Code that executes, checks or prints an operation matches on [`TxnOp::action`], and takes its
//! condition from [`TxnOp::precondition`]. The fields of a [`TxnOp`] are the form in which logs and
//! messages contain it, which only `compat` knows.

use crate::expiry::Ttl;
use crate::txn::{Txn, TxnOp};
use bytes::Bytes;

/// The least weight of a small operation that rewrites a value of any size, in bytes. It limits
/// how long one log entry can occupy its group.
const REWRITE_WEIGHT: usize = 64 << 10;

/// What an operation does to its key. [`crate::OpKind`] specifies the variants that it has too. The
/// others are the *extended* operations: they have no condition, and a store may lack them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action<'a> {
    Read,
    Set {
        value: &'a Bytes,
        flags: u32,
        ttl: Ttl,
    },
    Append(&'a Bytes),
    Prepend(&'a Bytes),
    Delete,
    Touch(Ttl),
    Incr(i64),
    IncrUnsigned(u64),
    DecrUnsigned(u64),
    /// Changes nothing. Unless the test holds, this operation and the `next` ones after it end with
    /// `ConditionFailed`. A `Require` among them tests nothing.
    Require {
        test: Requirement,
        next: u32,
    },
    /// Overwrites the value from this offset on. A shorter value, or an absent key, is first filled
    /// with zeros up to the offset. The key keeps its flags and its time to live.
    SetRange {
        offset: u32,
        bytes: &'a Bytes,
    },
    /// Replaces the value with its [sum](crate::decimal_sum) with this number. An absent key counts
    /// as 0. The key keeps its flags and its time to live.
    AddDecimal(&'a Bytes),
    /// Writes the value and the flags that the key of the previous operation has now. Both keys
    /// then expire at the same tick. `ConditionFailed` if there is no such key.
    CopyPrevious,
    /// Deletes all keys of the store in their order, each as one change. If there are more than
    /// `listed`, the store keeps neither these changes nor the earlier ones, and so need not read
    /// the keys. `ConditionFailed` unless it is all of its transaction: see [`Txn::as_clear`].
    Clear {
        /// The number of stores. With the key, it tells a reader of a history which keys are meant.
        shards: u32,
        listed: u64,
    },
}

/// What [`Action::Require`] demands of its key.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(hidden)]
pub enum Requirement {
    Absent,
    Present,
    /// The key exists with this value.
    Equal(Bytes),
    /// The key is absent, or has another value.
    Unequal(Bytes),
    /// The key has a [`crate::KeyInfo::ttl_millis`] below this one.
    TtlBelow(u64),
    /// The key exists, and never expires or has a `ttl_millis` above this one.
    TtlAbove(u64),
}

impl Requirement {
    pub const EXPIRES: Requirement = Requirement::TtlBelow(u64::MAX);
    pub const NEVER_EXPIRES: Requirement = Requirement::TtlAbove(u64::MAX);

    /// The test of a key, on which the `next` operations depend.
    pub fn of(self, key: impl Into<Bytes>, next: u32) -> TxnOp {
        Action::Require { test: self, next }.on(key)
    }
}

impl Action<'_> {
    pub fn is_extended(&self) -> bool {
        use Action::*;
        match self {
            Read | Set { .. } | Append(_) | Prepend(_) | Delete | Touch(_) => false,
            Incr(_) | IncrUnsigned(_) | DecrUnsigned(_) => false,
            Require { .. } | SetRange { .. } | AddDecimal(_) | CopyPrevious | Clear { .. } => true,
        }
    }
}

impl TxnOp {
    /// The most zeros that the operation can add to a value.
    #[doc(hidden)]
    pub fn padding(&self) -> usize {
        match self.action() {
            Action::SetRange { offset, .. } => offset as usize,
            _ => 0,
        }
    }

    /// What [`Txn::size`] charges for the operation besides its key and its value.
    pub(crate) fn weight(&self) -> usize {
        match self.action() {
            Action::SetRange { offset, .. } => REWRITE_WEIGHT.max(offset as usize),
            Action::CopyPrevious => REWRITE_WEIGHT,
            _ => 0,
        }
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

impl Txn {
    #[doc(hidden)]
    pub fn has_extended_ops(&self) -> bool {
        self.ops.iter().any(|op| op.action().is_extended())
    }

    /// `None` if the transaction has a guard, or any other operation than one `Clear`.
    #[doc(hidden)]
    pub fn as_clear(&self) -> Option<StoreClear> {
        let ([], [op]) = (&self.guards[..], &self.ops[..]) else { return None };
        let Action::Clear { shards, listed } = op.action() else { return None };
        let shard = crate::shard_of_slot(crate::slot_of(&op.key), shards);
        Some(StoreClear { shard, shards, listed })
    }
}
