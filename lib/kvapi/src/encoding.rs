//! The form of a [`TxnOp`] in logs, messages and digests.
//!
//! An operation is stored as its fields, except for the five kinds from `Require` to `Clear`. Each
//! of those is stored as a `Prepend` that expects a version which no key reaches, so it cannot have
//! a condition. Receipts contain hashes of this form, which therefore cannot change. A new kind of
//! operation needs no code here.

use crate::op_kind::{OpKind, Requirement};
use crate::txn::{Precondition, TxnOp};
use bytes::Bytes;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::hash::{Hash, Hasher};

/// The first 3 bytes of the version. A tag of 1 byte and a number of 4 bytes follow.
const MARK: u64 = 0xff_6f_70;

/// The version and the bytes of the `Prepend` that stands for an operation, if one does.
fn encode(kind: &OpKind) -> Option<(u64, Bytes)> {
    let long = |number: u64| Bytes::copy_from_slice(&number.to_be_bytes());
    let (tag, number, bytes) = match *kind {
        OpKind::Require { ref test, next } => match test {
            Requirement::Absent => (0, next, Bytes::new()),
            Requirement::Present => (1, next, Bytes::new()),
            Requirement::Equal(value) => (2, next, value.clone()),
            Requirement::Unequal(value) => (3, next, value.clone()),
            Requirement::TtlBelow(millis) => (4, next, long(*millis)),
            Requirement::TtlAbove(millis) => (5, next, long(*millis)),
        },
        OpKind::SetRange { offset, ref bytes } => (6, offset, bytes.clone()),
        OpKind::AddDecimal(ref amount) => (7, 0, amount.clone()),
        OpKind::CopyPrevious => (8, 0, Bytes::new()),
        OpKind::Clear { shards, listed } => (9, shards, long(listed)),
        _ => return None,
    };
    Some(((MARK << 40) | (tag << 32) | u64::from(number), bytes))
}

/// The extended operation that a `Prepend` with this condition stands for, if there is one.
fn decode(bytes: &Bytes, condition: Precondition) -> Option<OpKind> {
    let version = match condition {
        Precondition::Version(version) if version >> 40 == MARK => version,
        _ => return None,
    };
    let (tag, number) = ((version >> 32) as u8, version as u32);
    let long = || bytes[..].try_into().ok().map(u64::from_be_bytes);
    let require = |test| OpKind::Require { test, next: number };
    Some(match tag {
        0 => require(Requirement::Absent),
        1 => require(Requirement::Present),
        2 => require(Requirement::Equal(bytes.clone())),
        3 => require(Requirement::Unequal(bytes.clone())),
        4 => require(Requirement::TtlBelow(long()?)),
        5 => require(Requirement::TtlAbove(long()?)),
        6 => OpKind::SetRange { offset: number, bytes: bytes.clone() },
        7 => OpKind::AddDecimal(bytes.clone()),
        8 => OpKind::CopyPrevious,
        9 if number > 0 => OpKind::Clear { shards: number, listed: long()? },
        _ => return None,
    })
}

impl OpKind {
    /// Whether the operation can have a condition.
    pub fn takes_condition(&self) -> bool {
        encode(self).is_none()
    }
}

impl TxnOp {
    /// The operation that is stored in place of this one, if they differ.
    fn stand_in(&self) -> Option<TxnOp> {
        let (version, bytes) = match (&self.kind, self.condition) {
            (kind, Precondition::Always) => encode(kind)?,
            // A user has chosen a marked version. No key reaches the last version either.
            (OpKind::Prepend(bytes), condition) if decode(bytes, condition).is_some() => {
                (u64::MAX, bytes.clone())
            }
            _ => return None,
        };
        let condition = Precondition::Version(version);
        let kind = OpKind::Prepend(bytes);
        Some(TxnOp { key: self.key.clone(), condition, kind, ..*self })
    }

    /// The operation that this stored one stands for.
    fn decoded(self) -> TxnOp {
        if let OpKind::Prepend(bytes) = &self.kind
            && let Some(kind) = decode(bytes, self.condition)
        {
            return TxnOp { condition: Precondition::Always, kind, ..self };
        }
        self
    }

    fn fields(&self) -> (&Bytes, Precondition, &OpKind, bool) {
        (&self.key, self.condition, &self.kind, self.returns_value)
    }
}

impl Serialize for TxnOp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.stand_in().as_ref().unwrap_or(self).fields().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for TxnOp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TxnOp, D::Error> {
        let (key, condition, kind, returns_value) = Deserialize::deserialize(deserializer)?;
        // Each operation has one encoding, and these have none with a condition.
        if encode(&kind).is_some() {
            return Err(D::Error::custom(
                "this operation must be a `Prepend`, without a condition",
            ));
        }
        Ok(TxnOp { key, condition, kind, returns_value }.decoded())
    }
}

/// A shard stores the hashes of commands in its receipts.
impl Hash for TxnOp {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.stand_in().as_ref().unwrap_or(self).fields().hash(state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_operation_keeps_the_encoding_that_logs_contain() {
        let require = |test| OpKind::Require { test, next: 3 };
        let long = "\0\0\0\0\0\0\0\x07";
        let all = [
            (require(Requirement::Absent), 3, ""),
            (require(Requirement::Present), 3, ""),
            (require(Requirement::Equal("v".into())), 3, "v"),
            (require(Requirement::Unequal("v".into())), 3, "v"),
            (require(Requirement::TtlBelow(7)), 3, long),
            (require(Requirement::TtlAbove(7)), 3, long),
            (OpKind::SetRange { offset: 3, bytes: "v".into() }, 3, "v"),
            (OpKind::AddDecimal("1.5".into()), 0, "1.5"),
            (OpKind::CopyPrevious, 0, ""),
            (OpKind::Clear { shards: 3, listed: 7 }, 3, long),
        ];
        for ((op, number, bytes), tag) in all.into_iter().zip(0_u64..) {
            let version = Precondition::Version(0xff6f_7000_0000_0000 + (tag << 32) + number);
            let encoded = TxnOp::new("k", OpKind::Prepend(bytes.into())).only_if(version);
            let op = TxnOp::new("k", op);
            assert_eq!(op.stand_in().as_ref(), Some(&encoded));
            assert_eq!(encoded.clone().decoded(), op);
            // A user's own `Prepend` with this version must not turn into another operation.
            let never = encoded.clone().only_if(Precondition::Version(u64::MAX));
            assert_eq!(encoded.stand_in(), Some(never));
            let set = TxnOp { kind: OpKind::set(bytes), ..encoded };
            assert_eq!((set.stand_in(), set.clone().decoded()), (None, set));
        }
    }
}
