//! Histories of client operations, the only input to a linearizability checker.
//!
//! Events are ordered by their numbers in the run and never by time, because the clocks of nodes
//! differ. An operation with an unknown outcome stays open: it may take effect at any time after
//! its invocation, or never.
//!
//! This crate depends neither on a checker nor on the system under test.
//!
//! ```
//! use history::{At, Call, History, Outcome, Reply};
//!
//! let mut history = History::new();
//! let put = Call::Put { key: "x".into(), value: "1".into() };
//! let op = history.invoke(1, put, At { nth: 0, nanos: 0 });
//! let reply = Reply::Written { version: 1 };
//! history.ret(op, Outcome::Ok { reply, at: At { nth: 1, nanos: 500 } });
//! assert_eq!(history.to_lines().lines().count(), 2);
//! ```

mod describe;
mod edn;
mod escape;
pub mod file;
mod parse;
mod recorder;
mod rules;
mod txn;
mod txn_json;
mod version;
mod write;

pub use describe::{describe, request_and_reply};
pub use parse::{ObjectModel, ParseError};
pub use recorder::{OperationError, Recorder};
pub use txn::{ReportedKey, txn_reply_text, txn_text};
pub use write::text as json_text;

pub use escape::{escaped, escaped_if, is_control};
pub use rules::{
    ClearedStore, MAX_BATCH_BYTES, MAX_KEY, MAX_TICK, MAX_TTL_MILLIS, MAX_VALUE, add_decimals,
    charged_bytes, cleared_store, keys_of, only_reads, plain_op, shard_of_key, written_bytes,
};

use bytes::Bytes;
use kvapi::{Txn, TxnReply};
use std::fmt;

/// A key of the store under test.
pub type Key = Bytes;
/// A value of the store under test.
pub type Value = Bytes;

/// The key of a transaction without keys.
static NO_KEY: Key = Key::new();

/// The position and time of an event.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub struct At {
    /// The number of the event in the run. An operation precedes another one if its return has a
    /// smaller number than the invocation of the other.
    pub nth: u64,
    /// Time since the start of the run in nanoseconds: virtual time in the simulator. Checkers
    /// ignore the time.
    pub nanos: u64,
}

/// The precondition of a compare-and-set.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Expect {
    /// The key has this value. `None`: the key does not exist.
    Value(Option<Value>),
    /// The key has this version. 0: the key does not exist.
    Version(u64),
    /// The key exists, with any value.
    Present,
}

/// An operation that a client requests.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(missing_docs)]
pub enum Call {
    /// Read the value of a key.
    Get { key: Key },
    /// Set the value of a key.
    Put { key: Key, value: Value },
    /// Append to the value of a key. A missing key counts as empty.
    Append { key: Key, value: Value },
    /// Delete a key. If it is created again, its version restarts at 1.
    Delete { key: Key },
    /// Set the value of a key if the precondition holds.
    Cas { key: Key, expect: Expect, value: Value },
    /// Read the keys with this prefix and their values, in order, and at most `limit` of them. To
    /// continue an earlier scan, set `after`: the scan then starts after this key.
    Scan { prefix: Key, limit: u32, after: Option<Key> },
    /// Execute operations on one or more keys at one instant.
    Txn(Txn),
}

impl Call {
    /// The key, the prefix of a scan, or the first key of a transaction. A transaction without keys
    /// has the empty key.
    pub fn key(&self) -> &Key {
        match self {
            Call::Get { key }
            | Call::Put { key, .. }
            | Call::Append { key, .. }
            | Call::Delete { key }
            | Call::Cas { key, .. }
            | Call::Scan { prefix: key, .. } => key,
            Call::Txn(_) => self.keys().next().unwrap_or(&NO_KEY),
        }
    }

    /// All keys of a transaction, with repetitions. For any other call, [`Call::key`].
    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        let (single, txn) = match self {
            Call::Txn(txn) => (None, Some(txn)),
            call => (Some(call.key()), None),
        };
        single.into_iter().chain(txn.into_iter().flat_map(rules::keys_of))
    }

    /// Whether the call changes no key, whatever its reply is.
    pub fn is_read(&self) -> bool {
        match self {
            Call::Txn(txn) => rules::only_reads(txn),
            call => matches!(call, Call::Get { .. } | Call::Scan { .. }),
        }
    }

    /// The transaction; `None` for any other call.
    pub fn txn(&self) -> Option<&Txn> {
        if let Call::Txn(txn) = self { Some(txn) } else { None }
    }

    /// Whether the call is a transaction on the keys of several shards.
    pub fn spans_shards(&self, shard_of: impl Fn(&Key) -> Option<u32>) -> bool {
        let Call::Txn(txn) = self else { return false };
        let mut shards = rules::keys_of(txn).map(shard_of);
        shards.next().is_some_and(|first| shards.any(|shard| shard != first))
    }
}

/// The response to an operation that was executed.
///
/// A key has version 1 when it is created, and each write increments the version. Version 0 of a
/// present value or of a write means that the version is unknown: the checker does not compare it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(missing_docs)]
pub enum Reply {
    /// Response to a `Get`: the value and its version.
    Value { value: Option<Value>, version: u64 },
    /// Response to a `Put`, an `Append` or a successful `Cas`: the new version.
    Written { version: u64 },
    /// Response to a `Delete`: whether the key existed.
    Deleted { existed: bool },
    /// Response to a failed `Cas`: the current value and its version.
    CasFailed { value: Option<Value>, version: u64 },
    /// Response to a `Scan`: keys with values and versions, whether later keys also have the
    /// prefix, and the log index of the state that was read (0 if unknown).
    Entries { items: Vec<(Key, Value, u64)>, more: bool, index: u64 },
    /// Response to a `Txn`. If the client learned only a part of a result, see [`ReportedKey`].
    Txn(TxnReply),
}

/// The outcome of an operation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// The operation was executed.
    Ok {
        /// The response.
        reply: Reply,
        /// When the client received the response.
        at: At,
    },
    /// The operation was not executed and never will be.
    Fail {
        /// When the client learned this.
        at: At,
    },
    /// The outcome is unknown. The operation may still take effect at any later time.
    Unknown,
}

/// Identifies a client, which executes one operation at a time.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ProcessId {
    /// The clients of this project have numbers.
    Number(u32),
    /// A recorder of another system may use names.
    Name(Box<str>),
}

impl fmt::Display for ProcessId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProcessId::Number(number) => write!(f, "{number}"),
            ProcessId::Name(name) => f.write_str(name),
        }
    }
}

/// An operation of a client, with its outcome.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Operation {
    /// The client that invoked the operation.
    pub process: ProcessId,
    /// The requested operation.
    pub call: Call,
    /// When it was invoked.
    pub invoked: At,
    /// Its outcome.
    pub outcome: Outcome,
}

impl Operation {
    /// Returns when the outcome became known, if it did.
    pub fn returned(&self) -> Option<At> {
        match self.outcome {
            Outcome::Ok { at, .. } | Outcome::Fail { at } => Some(at),
            Outcome::Unknown => None,
        }
    }
}

/// Identifies an operation in its history by position.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct OpId(pub usize);

/// The beginning or the end of a fault. Checkers ignore annotations.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Annotation {
    /// When it happened.
    pub at: At,
    /// The kind of fault, for example `crash`.
    pub what: String,
    /// The affected nodes, or other details.
    pub detail: String,
}

/// All operations of a run, in the order of their invocation.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct History {
    /// The operations. The outcome of an open operation is [`Outcome::Unknown`].
    pub operations: Vec<Operation>,
    /// Faults during the run. Checkers ignore them.
    pub annotations: Vec<Annotation>,
    /// The value that clients read from an absent key, if the system has no other reply for it.
    /// Checkers then treat this value and an absent key as the same state, and ignore versions.
    pub absent: Option<Value>,
}

impl History {
    /// An empty history.
    pub fn new() -> History {
        History::default()
    }

    /// The operation with this id.
    ///
    /// # Panics
    /// If `op` is not an operation of this history.
    pub fn operation(&self, op: OpId) -> &Operation {
        &self.operations[op.0]
    }

    /// Adds an operation when a client invokes it. Its outcome is unknown until [`History::ret`].
    pub fn invoke(&mut self, process: u32, call: Call, at: At) -> OpId {
        let process = ProcessId::Number(process);
        self.operations.push(Operation { process, call, invoked: at, outcome: Outcome::Unknown });
        OpId(self.operations.len() - 1)
    }

    /// Sets the outcome of an operation.
    ///
    /// # Panics
    /// If `op` is not an operation of this history.
    pub fn ret(&mut self, op: OpId, outcome: Outcome) {
        self.operations[op.0].outcome = outcome;
    }

    /// Adds a fault, or the end of one.
    pub fn annotate(&mut self, at: At, what: impl Into<String>, detail: impl Into<String>) {
        self.annotations.push(Annotation { at, what: what.into(), detail: detail.into() });
    }
}

/// Bytes as readable text: quoted, with escapes for unprintable characters.
pub fn quoted(bytes: &[u8]) -> String {
    format!("\"{}\"", escape::escaped(bytes))
}
