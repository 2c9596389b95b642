//! The form of a [`KeyOp`] in logs, messages and digests.
//!
//! An operation is stored as its fields, except for the five that release 0.1.2 has added. That
//! release reads each of them as a `Prepend` that expects a version which no key reaches, so they
//! cannot have a condition. No further operation gets such a form
//! (`docs/internals/decisions/0020-extended-operations.md`).

use crate::action::{Action, Requirement};
use crate::transaction::KeyOp;
use crate::txn::Precondition;
use bytes::Bytes;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::hash::{Hash, Hasher};

/// The first 3 bytes of the version. A tag of 1 byte and a number of 4 bytes follow.
const MARK: u64 = 0xff_6f_70;

/// The version and the bytes of the `Prepend` that stands for an operation of release 0.1.2.
fn encode(action: &Action) -> Option<(u64, Bytes)> {
    let long = |number: u64| Bytes::copy_from_slice(&number.to_be_bytes());
    let (tag, number, bytes) = match *action {
        Action::Require { ref test, next } => match test {
            Requirement::Absent => (0, next, Bytes::new()),
            Requirement::Present => (1, next, Bytes::new()),
            Requirement::Equal(value) => (2, next, value.clone()),
            Requirement::Unequal(value) => (3, next, value.clone()),
            Requirement::TtlBelow(millis) => (4, next, long(*millis)),
            Requirement::TtlAbove(millis) => (5, next, long(*millis)),
        },
        Action::SetRange { offset, ref bytes } => (6, offset, bytes.clone()),
        Action::AddDecimal(ref amount) => (7, 0, amount.clone()),
        Action::CopyPrevious => (8, 0, Bytes::new()),
        Action::Clear { shards, listed } => (9, shards, long(listed)),
        _ => return None,
    };
    Some(((MARK << 40) | (tag << 32) | u64::from(number), bytes))
}

/// The extended operation that a `Prepend` with this condition stands for, if there is one.
fn decode(bytes: &Bytes, condition: Precondition) -> Option<Action> {
    let version = match condition {
        Precondition::Version(version) if version >> 40 == MARK => version,
        _ => return None,
    };
    let (tag, number) = ((version >> 32) as u8, version as u32);
    let long = || bytes[..].try_into().ok().map(u64::from_be_bytes);
    let require = |test| Action::Require { test, next: number };
    Some(match tag {
        0 => require(Requirement::Absent),
        1 => require(Requirement::Present),
        2 => require(Requirement::Equal(bytes.clone())),
        3 => require(Requirement::Unequal(bytes.clone())),
        4 => require(Requirement::TtlBelow(long()?)),
        5 => require(Requirement::TtlAbove(long()?)),
        6 => Action::SetRange { offset: number, bytes: bytes.clone() },
        7 => Action::AddDecimal(bytes.clone()),
        8 => Action::CopyPrevious,
        9 if number > 0 => Action::Clear { shards: number, listed: long()? },
        _ => return None,
    })
}

impl Action {
    /// Whether the operation can have a condition.
    pub fn takes_condition(&self) -> bool {
        encode(self).is_none()
    }
}

impl KeyOp {
    /// The operation that is stored in place of this one, if they differ.
    pub(super) fn stand_in(&self) -> Option<KeyOp> {
        let (version, bytes) = match (&self.action, self.condition) {
            (action, Precondition::Always) => encode(action)?,
            // A user has chosen a marked version. No key reaches the last version either.
            (Action::Prepend(bytes), condition) if decode(bytes, condition).is_some() => {
                (u64::MAX, bytes.clone())
            }
            _ => return None,
        };
        let (condition, action) = (Precondition::Version(version), Action::Prepend(bytes));
        Some(KeyOp { key: self.key.clone(), condition, action, ..*self })
    }

    /// The operation that this stored one stands for.
    pub(super) fn decoded(self) -> KeyOp {
        if let Action::Prepend(bytes) = &self.action
            && let Some(action) = decode(bytes, self.condition)
        {
            return KeyOp { condition: Precondition::Always, action, ..self };
        }
        self
    }

    fn fields(&self) -> (&Bytes, Precondition, &Action, bool) {
        (&self.key, self.condition, &self.action, self.returns_value)
    }
}

impl Serialize for KeyOp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.stand_in().as_ref().unwrap_or(self).fields().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for KeyOp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<KeyOp, D::Error> {
        let (key, condition, action, returns_value) = Deserialize::deserialize(deserializer)?;
        // Release 0.1.2 would skip an entry with this form, so no server may accept it.
        if encode(&action).is_some() {
            return Err(D::Error::custom(
                "this operation must be a `Prepend`, without a condition",
            ));
        }
        Ok(KeyOp { key, condition, action, returns_value }.decoded())
    }
}

/// A shard stores the hashes of commands in its receipts.
impl Hash for KeyOp {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.stand_in().as_ref().unwrap_or(self).fields().hash(state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ExtendedOp, OpKind, TxnOp};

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
            let decoded = KeyOp::from(encoded.clone());
            assert_eq!(decoded.condition, Precondition::Always);
            assert_eq!(decoded.into_released().as_ref(), Some(&encoded));
            let literal = KeyOp::literal(encoded.clone());
            assert_eq!(literal.action, Action::Prepend(bytes.into()));
            let never = encoded.clone().only_if(Precondition::Version(u64::MAX));
            assert_eq!(literal.into_released(), Some(never));
            // Clients of HTTP choose the version of a write.
            assert_eq!(TxnOp { kind: OpKind::set(bytes), ..encoded }.extended(), None);
        }
    }
}
