//! The operations that [`OpKind`] lacks, and their encoding as a [`TxnOp`].
//!
//! Programs match on `OpKind`, so it cannot gain a variant. An extended operation travels as a
//! `Prepend` that expects a version which no key reaches. Only this file knows the encoding. A
//! store that does not know it would misread the transaction, so a sender must ask first
//! (`docs/internals/decisions/0020-extended-operations.md`).

use crate::txn::{OpKind, Precondition, Txn, TxnOp};
use bytes::Bytes;

/// The first 3 bytes of the version. A tag of 1 byte and a number of 4 bytes follow.
const MARK: u64 = 0xff_6f_70;
/// The least weight of a small operation that rewrites a value of any size, in bytes. It limits
/// how long one log entry can occupy its group.
const REWRITE_WEIGHT: usize = 64 << 10;

/// An operation on the key of its [`TxnOp`]. Its result describes the key as for any other.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(hidden)]
pub enum ExtendedOp {
    /// Changes nothing. Unless the test holds, this operation and the `next` ones after it end with
    /// `ConditionFailed`. A `Require` among them tests nothing.
    Require { test: Requirement, next: u32 },
    /// Overwrites the value from this offset on. A shorter value, or an absent key, is first filled
    /// with zeros up to the offset. The key keeps its flags and its time to live.
    SetRange { offset: u32, bytes: Bytes },
    /// Replaces the value with its [sum](crate::decimal_sum) with this number. An absent key counts
    /// as 0. The key keeps its flags and its time to live.
    AddDecimal(Bytes),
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

/// What [`ExtendedOp::Require`] demands of its key.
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
        ExtendedOp::Require { test: self, next }.on(key)
    }
}

impl ExtendedOp {
    /// Encodes the operation. Logs contain the tags, so they never change.
    pub fn on(self, key: impl Into<Bytes>) -> TxnOp {
        let long = |number: u64| Bytes::copy_from_slice(&number.to_be_bytes());
        let (tag, number, bytes) = match self {
            ExtendedOp::Require { test, next } => match test {
                Requirement::Absent => (0, next, Bytes::new()),
                Requirement::Present => (1, next, Bytes::new()),
                Requirement::Equal(value) => (2, next, value),
                Requirement::Unequal(value) => (3, next, value),
                Requirement::TtlBelow(millis) => (4, next, long(millis)),
                Requirement::TtlAbove(millis) => (5, next, long(millis)),
            },
            ExtendedOp::SetRange { offset, bytes } => (6, offset, bytes),
            ExtendedOp::AddDecimal(amount) => (7, 0, amount),
            ExtendedOp::CopyPrevious => (8, 0, Bytes::new()),
            ExtendedOp::Clear { shards, listed } => (9, shards, long(listed)),
        };
        let version = (MARK << 40) | (tag << 32) | u64::from(number);
        TxnOp::new(key, OpKind::Prepend(bytes)).only_if(Precondition::Version(version))
    }

    fn decode(tag: u8, number: u32, bytes: &Bytes) -> Option<ExtendedOp> {
        let long = || bytes[..].try_into().ok().map(u64::from_be_bytes);
        let require = |test| ExtendedOp::Require { test, next: number };
        Some(match tag {
            0 => require(Requirement::Absent),
            1 => require(Requirement::Present),
            2 => require(Requirement::Equal(bytes.clone())),
            3 => require(Requirement::Unequal(bytes.clone())),
            4 => require(Requirement::TtlBelow(long()?)),
            5 => require(Requirement::TtlAbove(long()?)),
            6 => ExtendedOp::SetRange { offset: number, bytes: bytes.clone() },
            7 => ExtendedOp::AddDecimal(bytes.clone()),
            8 => ExtendedOp::CopyPrevious,
            9 if number > 0 => ExtendedOp::Clear { shards: number, listed: long()? },
            _ => return None,
        })
    }
}

impl TxnOp {
    /// The extended operation that this one encodes. If there is one, `condition` and `kind` have
    /// no meaning of their own.
    #[doc(hidden)]
    #[inline]
    pub fn extended(&self) -> Option<ExtendedOp> {
        match (&self.kind, self.condition) {
            (OpKind::Prepend(bytes), Precondition::Version(version)) if version >> 40 == MARK => {
                ExtendedOp::decode((version >> 32) as u8, version as u32, bytes)
            }
            _ => None,
        }
    }

    /// The most zeros that the operation can add to a value.
    #[doc(hidden)]
    pub fn padding(&self) -> usize {
        match self.extended() {
            Some(ExtendedOp::SetRange { offset, .. }) => offset as usize,
            _ => 0,
        }
    }

    /// What [`Txn::size`] charges for the operation besides its key and its value.
    pub(crate) fn weight(&self) -> usize {
        match self.extended() {
            Some(ExtendedOp::SetRange { offset, .. }) => REWRITE_WEIGHT.max(offset as usize),
            Some(ExtendedOp::CopyPrevious) => REWRITE_WEIGHT,
            _ => 0,
        }
    }
}

/// A transaction that is one [`ExtendedOp::Clear`].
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
        self.ops.iter().any(|op| op.extended().is_some())
    }

    /// `None` if the transaction has a guard, or any other operation than one `Clear`.
    #[doc(hidden)]
    pub fn as_clear(&self) -> Option<StoreClear> {
        let ([], [op]) = (&self.guards[..], &self.ops[..]) else { return None };
        let ExtendedOp::Clear { shards, listed } = op.extended()? else { return None };
        let shard = crate::shard_of_slot(crate::slot_of(&op.key), shards);
        Some(StoreClear { shard, shards, listed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_operation_keeps_the_encoding_that_logs_contain() {
        let require = |test| ExtendedOp::Require { test, next: 3 };
        let long = "\0\0\0\0\0\0\0\x07";
        let all = [
            (require(Requirement::Absent), 3, ""),
            (require(Requirement::Present), 3, ""),
            (require(Requirement::Equal("v".into())), 3, "v"),
            (require(Requirement::Unequal("v".into())), 3, "v"),
            (require(Requirement::TtlBelow(7)), 3, long),
            (require(Requirement::TtlAbove(7)), 3, long),
            (ExtendedOp::SetRange { offset: 3, bytes: "v".into() }, 3, "v"),
            (ExtendedOp::AddDecimal("1.5".into()), 0, "1.5"),
            (ExtendedOp::CopyPrevious, 0, ""),
            (ExtendedOp::Clear { shards: 3, listed: 7 }, 3, long),
        ];
        for ((op, number, bytes), tag) in all.into_iter().zip(0_u64..) {
            let version = Precondition::Version(0xff6f_7000_0000_0000 + (tag << 32) + number);
            let encoded = TxnOp::new("k", OpKind::Prepend(bytes.into())).only_if(version);
            assert_eq!(op.clone().on("k"), encoded);
            assert_eq!(encoded.extended(), Some(op));
            // Clients of HTTP choose the version of a write.
            assert_eq!(TxnOp { kind: OpKind::set(bytes), ..encoded }.extended(), None);
        }
    }
}
