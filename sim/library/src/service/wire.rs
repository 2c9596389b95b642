//! The messages between a clerk and a server.

use history::{Call, Expect, Key, Reply, Value};
use labrpc::{Direction, Kind};
use serde::{Deserialize, Serialize};

/// The kind of the calls of clerks.
pub const CLIENT: Kind = Kind::new("kv");

/// Tells an operation from the opaque commands of the runner.
pub(super) const TAG: [u8; 3] = *b"kv:";

/// A request, and also the command in the log.
#[derive(Serialize, Deserialize)]
pub(super) struct ClerkRequest {
    pub tag: [u8; 3],
    pub session: u64,
    pub number: u64,
    #[serde(with = "WireCall")]
    pub call: Call,
}

impl ClerkRequest {
    pub fn decode(bytes: &[u8]) -> Option<ClerkRequest> {
        bytes.starts_with(&TAG).then(|| labgob::decode(bytes).ok())?
    }
}

/// A reply is an `Option` of this. `None`: ask another server.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ServerAnswer(#[serde(with = "WireReply")] pub Reply);

/// The content of a message of the kind [`CLIENT`], for recordings.
pub fn describe_client_message(direction: Direction, body: &[u8]) -> Option<String> {
    if direction == Direction::Request {
        return Some(format!("{:?}", ClerkRequest::decode(body)?.call));
    }
    let answer: Option<ServerAnswer> = labgob::decode(body).ok()?;
    Some(answer.map_or("ask another server".into(), |answer| format!("{:?}", answer.0)))
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Call")]
enum WireCall {
    Get {
        key: Key,
    },
    Put {
        key: Key,
        value: Value,
    },
    Append {
        key: Key,
        value: Value,
    },
    Delete {
        key: Key,
    },
    Cas {
        key: Key,
        #[serde(with = "WireExpect")]
        expect: Expect,
        value: Value,
    },
    Scan {
        prefix: Key,
        limit: u32,
        after: Option<Key>,
    },
    Txn(kvapi::Txn),
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Expect")]
enum WireExpect {
    Value(Option<Value>),
    Version(u64),
    Present,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Reply")]
enum WireReply {
    Value { value: Option<Value>, version: u64 },
    Written { version: u64 },
    Deleted { existed: bool },
    CasFailed { value: Option<Value>, version: u64 },
    Entries { items: Vec<(Key, Value, u64)>, more: bool, index: u64 },
    Txn(kvapi::TxnReply),
}
