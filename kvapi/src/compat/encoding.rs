//! Converts between an [`Action`] and the fields of a [`TxnOp`], which logs and messages contain.
//!
//! Programs match on [`OpKind`], so it cannot gain a variant. An extended operation is stored as a
//! `Prepend` that expects a version which no key reaches. A store that does not know this would
//! misread the transaction, so a sender must ask first
//! (`docs/internals/decisions/0020-extended-operations.md`).

use crate::action::{Action, Requirement};
use crate::txn::{OpKind, Precondition, TxnOp};
use bytes::Bytes;

/// The first 3 bytes of the version. A tag of 1 byte and a number of 4 bytes follow.
const MARK: u64 = 0xff_6f_70;

impl Action<'_> {
    /// The operation on this key, without a condition, that returns no value.
    pub fn on(self, key: impl Into<Bytes>) -> TxnOp {
        let plain = |kind| (kind, Precondition::Always);
        // Logs contain the tags, so they never change.
        let tagged = |tag: u64, number: u32, bytes| {
            let version = (MARK << 40) | (tag << 32) | u64::from(number);
            (OpKind::Prepend(bytes), Precondition::Version(version))
        };
        let long = |number: u64| Bytes::copy_from_slice(&number.to_be_bytes());
        let (kind, condition) = match self {
            Action::Read => plain(OpKind::Read),
            Action::Set { value, flags, ttl } => {
                plain(OpKind::Set { value: value.clone(), flags, ttl })
            }
            Action::Append(bytes) => plain(OpKind::Append(bytes.clone())),
            Action::Prepend(bytes) => plain(OpKind::Prepend(bytes.clone())),
            Action::Delete => plain(OpKind::Delete),
            Action::Touch(ttl) => plain(OpKind::Touch(ttl)),
            Action::Incr(by) => plain(OpKind::Incr(by)),
            Action::IncrUnsigned(by) => plain(OpKind::IncrUnsigned(by)),
            Action::DecrUnsigned(by) => plain(OpKind::DecrUnsigned(by)),
            Action::Require { test, next } => match test {
                Requirement::Absent => tagged(0, next, Bytes::new()),
                Requirement::Present => tagged(1, next, Bytes::new()),
                Requirement::Equal(value) => tagged(2, next, value),
                Requirement::Unequal(value) => tagged(3, next, value),
                Requirement::TtlBelow(millis) => tagged(4, next, long(millis)),
                Requirement::TtlAbove(millis) => tagged(5, next, long(millis)),
            },
            Action::SetRange { offset, bytes } => tagged(6, offset, bytes.clone()),
            Action::AddDecimal(amount) => tagged(7, 0, amount.clone()),
            Action::CopyPrevious => tagged(8, 0, Bytes::new()),
            Action::Clear { shards, listed } => tagged(9, shards, long(listed)),
        };
        TxnOp::new(key, kind).only_if(condition)
    }
}

/// The extended operation that a `Prepend` with this condition stands for, if there is one.
fn decode(bytes: &Bytes, condition: Precondition) -> Option<Action<'_>> {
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
        6 => Action::SetRange { offset: number, bytes },
        7 => Action::AddDecimal(bytes),
        8 => Action::CopyPrevious,
        9 if number > 0 => Action::Clear { shards: number, listed: long()? },
        _ => return None,
    })
}

impl TxnOp {
    #[doc(hidden)]
    #[inline]
    pub fn action(&self) -> Action<'_> {
        match &self.kind {
            OpKind::Read => Action::Read,
            OpKind::Set { value, flags, ttl } => Action::Set { value, flags: *flags, ttl: *ttl },
            OpKind::Append(bytes) => Action::Append(bytes),
            OpKind::Prepend(bytes) => {
                decode(bytes, self.condition).unwrap_or(Action::Prepend(bytes))
            }
            OpKind::Delete => Action::Delete,
            OpKind::Touch(ttl) => Action::Touch(*ttl),
            OpKind::Incr(by) => Action::Incr(*by),
            OpKind::IncrUnsigned(by) => Action::IncrUnsigned(*by),
            OpKind::DecrUnsigned(by) => Action::DecrUnsigned(*by),
        }
    }

    /// What must hold for [`TxnOp::action`] to take effect.
    #[doc(hidden)]
    #[inline]
    pub fn precondition(&self) -> Precondition {
        if self.action().is_extended() { Precondition::Always } else { self.condition }
    }

    /// The operation that the fields say, for one whose version a user has chosen. If that version
    /// is an encoding, another one that no key reaches replaces it.
    #[doc(hidden)]
    #[must_use]
    pub fn literal(self) -> TxnOp {
        if self.action().is_extended() {
            self.only_if(Precondition::Version(u64::MAX))
        } else {
            self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ExtendedOp;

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
            assert_eq!(encoded.action().on("k"), encoded);
            assert_eq!(encoded.precondition(), Precondition::Always);
            let literal = encoded.clone().literal();
            assert_eq!(literal.action(), Action::Prepend(&bytes.into()));
            assert_eq!(literal.precondition(), Precondition::Version(u64::MAX));
            // Clients of HTTP choose the version of a write.
            assert_eq!(TxnOp { kind: OpKind::set(bytes), ..encoded }.extended(), None);
        }
    }
}
