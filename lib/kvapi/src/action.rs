//! All operations of a transaction, as one enum.

use crate::expiry::Ttl;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The least weight of a small operation that rewrites a value of any size, in bytes. It limits
/// how long one log entry can occupy its group.
const REWRITE_WEIGHT: usize = 64 << 10;

/// What an operation does to its key. [`crate::OpKind`] specifies the variants that it has too. The
/// others are the *extended* operations, which a store may lack. A server refuses those from
/// `Require` to `Clear` if they have a condition.
///
/// Logs contain the position of a variant, so a new one goes last.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum Action {
    Read,
    Set {
        value: Bytes,
        flags: u32,
        ttl: Ttl,
    },
    Append(Bytes),
    Prepend(Bytes),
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
        bytes: Bytes,
    },
    /// Replaces the value with its [sum](crate::decimal_sum) with this number. An absent key counts
    /// as 0. The key keeps its flags and its time to live.
    AddDecimal(Bytes),
    /// Writes the value and the flags that the key of the previous operation has now. Both keys
    /// then expire at the same tick. `ConditionFailed` if there is no such key.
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

/// What [`Action::Require`] demands of its key.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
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
}

impl Action {
    pub fn is_extended(&self) -> bool {
        use Action::*;
        match self {
            Read | Set { .. } | Append(_) | Prepend(_) | Delete | Touch(_) => false,
            Incr(_) | IncrUnsigned(_) | DecrUnsigned(_) => false,
            Require { .. } | SetRange { .. } | AddDecimal(_) | CopyPrevious | Clear { .. } => true,
        }
    }

    /// Sets a value without flags or a time to live.
    pub fn set(value: impl Into<Bytes>) -> Action {
        Action::Set { value: value.into(), flags: 0, ttl: Ttl::Never }
    }

    /// The bytes that count against [`crate::MAX_VALUE`], if the operation contains any.
    pub fn value(&self) -> Option<&Bytes> {
        use {Action::*, Requirement::*};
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
        if let Action::SetRange { offset, .. } = *self { offset as usize } else { 0 }
    }

    /// The size of the value, or of a long number in its place.
    pub(crate) fn content_bytes(&self) -> usize {
        use {Action::*, Requirement::*};
        match self {
            Require { test: TtlBelow(_) | TtlAbove(_), .. } | Clear { .. } => size_of::<u64>(),
            _ => self.value().map_or(0, Bytes::len),
        }
    }

    /// What the operation counts against [`crate::MAX_BATCH_BYTES`] besides its key and content.
    pub(crate) fn weight(&self) -> usize {
        use Action::*;
        match self {
            SetRange { .. } | CopyPrevious => REWRITE_WEIGHT.max(self.padding()),
            Read | Set { .. } | Append(_) | Prepend(_) | Delete | Touch(_) => 0,
            Incr(_) | IncrUnsigned(_) | DecrUnsigned(_) => 0,
            Require { .. } | AddDecimal(_) | Clear { .. } => 0,
        }
    }
}
