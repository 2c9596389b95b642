//! Transactions of clients, as data.
//!
//! A plan cannot contain the revisions and versions that a transaction expects, because they are
//! unknown before the run. The client uses those that its earlier transactions have reported.

use labrpc::sim::SimDuration;
use serde::{Deserialize, Serialize};

/// Operations on the keys of one store that take effect together. In a sharded store, the keys need
/// the same hash tag, as in `k` and `{k}.count`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedTxn {
    /// Abort if one of these keys has changed since a transaction of this client last saw it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guards: Vec<String>,
    /// The operations, at least one.
    pub ops: Vec<PlannedOp>,
    /// Send the transaction through this protocol, if the protocol can express it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub via: Option<ClientProtocol>,
}

/// The protocol of a client that has no clerk of its own.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClientProtocol {
    /// Version 2 of the Redis protocol.
    Redis,
    /// The text protocol of memcached.
    Memcached,
}

/// One operation of a transaction.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedOp {
    /// The key.
    pub key: String,
    /// What the operation does.
    #[serde(rename = "do")]
    pub verb: Verb,
    /// What must hold for the operation to take effect.
    #[serde(rename = "if", default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<PlannedCondition>,
    /// Return the value that the key had before the operation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub get: bool,
}

/// What an operation does: see [`kvapi::OpKind`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Verb {
    /// Report the flags, the version, the revisions and the time to live.
    Read,
    /// Replace the value, the flags and the time to live.
    Set {
        /// The new value.
        value: String,
        /// The new flags.
        #[serde(default)]
        flags: u32,
        /// The new time to live.
        #[serde(default)]
        expire: PlannedTtl,
    },
    /// Add bytes at the end of the value.
    Append(String),
    /// Add bytes at the start of the value.
    Prepend(String),
    /// Delete the key.
    Delete,
    /// Replace only the time to live.
    Touch(PlannedTtl),
    /// Add to a signed counter.
    Incr(i64),
    /// Add to an unsigned counter, which wraps around.
    IncrUnsigned(u64),
    /// Subtract from an unsigned counter, which stops at 0.
    DecrUnsigned(u64),
}

/// When a key expires.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PlannedTtl {
    /// The key does not expire.
    #[default]
    Never,
    /// The key keeps its time to live, or has none.
    AsBefore,
    /// The key expires after this time, in whole milliseconds.
    After(SimDuration),
}

/// What must hold for an operation to take effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PlannedCondition {
    /// The key does not exist.
    Absent,
    /// The key exists.
    Present,
    /// The key has the version that a transaction of this client last saw.
    SameVersion,
    /// The key exists, and its value was not written since a transaction of this client last saw
    /// the key.
    SameValue,
}

impl PlannedOp {
    /// An operation without a condition that returns no value.
    pub fn new(key: &str, verb: Verb) -> PlannedOp {
        PlannedOp { key: key.into(), verb, condition: None, get: false }
    }

    /// Reads a key with its value.
    pub fn get(key: &str) -> PlannedOp {
        PlannedOp { get: true, ..PlannedOp::new(key, Verb::Read) }
    }

    /// Sets a value without flags.
    pub fn set(key: &str, value: &str, expire: PlannedTtl) -> PlannedOp {
        PlannedOp::new(key, Verb::Set { value: value.into(), flags: 0, expire })
    }

    /// The same operation with a condition.
    #[must_use]
    pub fn only_if(self, condition: PlannedCondition) -> PlannedOp {
        PlannedOp { condition: Some(condition), ..self }
    }
}

impl PlannedTtl {
    /// The key expires after this many milliseconds.
    pub fn millis(millis: u64) -> PlannedTtl {
        PlannedTtl::After(SimDuration::millis(millis))
    }
}
