//! What an operation of a transaction does to its key.

use crate::expiry::Ttl;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The least weight of a small operation that rewrites a value of any size, in bytes. It limits
/// how long one log entry can occupy its group.
const REWRITE_WEIGHT: usize = 64 << 10;

/// What an operation does. An operation that writes a value keeps the flags and the time to live of
/// the key, except for `Set`. A new key has flags 0 and no time to live.
///
/// The variants from `Require` on are the *extended* operations, which a store may lack. Logs
/// contain the position of a variant, so a new one goes last.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum OpKind {
    /// Changes nothing.
    Read,
    /// Replaces the value, the flags and the time to live. With `Ttl::Millis(0)`, equal to
    /// `Delete`.
    Set { value: Bytes, flags: u32, ttl: Ttl },
    /// Adds bytes at the end of the value. An absent key counts as empty.
    Append(Bytes),
    /// Adds bytes at the start of the value. An absent key counts as empty.
    Prepend(Bytes),
    /// Deletes the key. An absent key does not change.
    Delete,
    /// Replaces only the time to live. With `Ttl::Millis(0)`, equal to `Delete`. The key does not
    /// change if it is absent, with `Ttl::Keep`, or with `Ttl::Never` if it has no time to live.
    Touch(Ttl),
    /// Adds to a signed 64-bit counter, as Redis does. An absent key counts as 0. The value must be
    /// exactly the shortest decimal form of an `i64`: no spaces, `+`, leading zeros or `-0`.
    Incr(i64),
    /// Adds to an unsigned 64-bit counter and wraps around, as memcached does. An absent key counts
    /// as 0. The value must be the decimal digits of a `u64`; leading zeros, one leading `+` and
    /// ASCII whitespace at either end are allowed. The new value is the shortest decimal form.
    IncrUnsigned(u64),
    /// Like `IncrUnsigned`, but subtracts, and stops at 0.
    DecrUnsigned(u64),
    /// Changes nothing. Unless the test holds, this operation and the `next` ones after it end with
    /// `ConditionFailed`. A `Require` among them tests nothing.
    Require { test: Requirement, next: u32 },
    /// Overwrites the value from this offset on. A shorter value, or an absent key, is first filled
    /// with zeros up to the offset. The key keeps its flags and its time to live.
    SetRange { offset: u32, bytes: Bytes },
    /// Replaces the value with its [sum](crate::decimal_sum) with this number. An absent key counts
    /// as 0. The key keeps its flags and its time to live.
    AddDecimal(Bytes),
    /// Writes the value and the flags that the key of the previous operation has now. In one store,
    /// both keys then expire at the same tick. In another, the copy gets the rest of the TTL as a
    /// new one. `ConditionFailed` if there is no such key.
    CopyPrevious,
    /// Deletes all keys of the store in their order, each as one change. If there are more than
    /// `listed`, the store keeps neither these changes nor the earlier ones, and so need not read
    /// the keys. `ConditionFailed` unless it is all of its transaction.
    Clear {
        /// The number of stores. With the key, it tells a reader of a history which keys are meant.
        shards: u32,
        listed: u64,
    },
}

/// What [`OpKind::Require`] requires of its key.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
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
    /// The key exists and has a TTL.
    pub const EXPIRES: Requirement = Requirement::TtlBelow(u64::MAX);
    /// The key exists and has no TTL.
    pub const NEVER_EXPIRES: Requirement = Requirement::TtlAbove(u64::MAX);
}

impl OpKind {
    /// Whether a store may lack this operation.
    pub fn is_extended(&self) -> bool {
        use OpKind::*;
        match self {
            Read | Set { .. } | Append(_) | Prepend(_) | Delete | Touch(_) => false,
            Incr(_) | IncrUnsigned(_) | DecrUnsigned(_) => false,
            Require { .. } | SetRange { .. } | AddDecimal(_) | CopyPrevious | Clear { .. } => true,
        }
    }

    /// Whether the operation can give its key a TTL that waits for a tick.
    pub fn may_start_ttl(&self) -> bool {
        use {OpKind::*, Ttl::Millis};
        matches!(self, Set { ttl: Millis(_), .. } | Touch(Millis(_)) | CopyPrevious)
    }

    /// Sets a value without flags or a time to live.
    pub fn set(value: impl Into<Bytes>) -> OpKind {
        OpKind::Set { value: value.into(), flags: 0, ttl: Ttl::Never }
    }

    /// The bytes that count against [`crate::MAX_VALUE`], if the operation contains any.
    pub fn value(&self) -> Option<&Bytes> {
        use {OpKind::*, Requirement::*};
        match self {
            Set { value, .. } | Append(value) | Prepend(value) => Some(value),
            SetRange { bytes: value, .. } | AddDecimal(value) => Some(value),
            Require { test: Equal(value) | Unequal(value), .. } => Some(value),
            Read | Delete | Touch(_) | Incr(_) | IncrUnsigned(_) | DecrUnsigned(_) => None,
            Require { .. } | CopyPrevious | Clear { .. } => None,
        }
    }

    /// The most zeros that the operation can add to a value.
    pub fn padding(&self) -> usize {
        if let OpKind::SetRange { offset, .. } = *self { offset as usize } else { 0 }
    }

    /// The size of the value, or of a long number in its place.
    pub(crate) fn content_bytes(&self) -> usize {
        use {OpKind::*, Requirement::*};
        match self {
            Require { test: TtlBelow(_) | TtlAbove(_), .. } | Clear { .. } => size_of::<u64>(),
            _ => self.value().map_or(0, Bytes::len),
        }
    }

    /// What the operation counts against [`crate::MAX_BATCH_BYTES`] besides its key and content.
    pub(crate) fn weight(&self) -> usize {
        use OpKind::*;
        match self {
            SetRange { .. } | CopyPrevious => REWRITE_WEIGHT.max(self.padding()),
            Read | Set { .. } | Append(_) | Prepend(_) | Delete | Touch(_) => 0,
            Incr(_) | IncrUnsigned(_) | DecrUnsigned(_) => 0,
            Require { .. } | AddDecimal(_) | Clear { .. } => 0,
        }
    }
}
