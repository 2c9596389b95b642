//! Messages between nodes: each has a kind and a body of bytes.

use crate::id::NodeId;
use bytes::Bytes;
use std::fmt;

/// The kind of a message: `append`, `vote`, and so on. Define one constant for each kind, next to
/// the message type.
///
/// Traces print the name of a kind, and fault rules select messages by this name. The simulated
/// network uses the hash of the name, among other values, to decide whether to lose or delay a
/// message.
#[derive(Clone, Copy)]
pub struct Kind {
    name: &'static str,
    hash: u64,
}

impl Kind {
    /// The kind with this name. Two kinds are equal if their names are.
    pub const fn new(name: &'static str) -> Kind {
        // FNV-1a, because it can be computed at compile time.
        let bytes = name.as_bytes();
        let mut hash = 0xcbf2_9ce4_8422_2325u64;
        let mut at = 0;
        while at < bytes.len() {
            hash = (hash ^ bytes[at] as u64).wrapping_mul(0x0100_0000_01b3);
            at += 1;
        }
        Kind { name, hash }
    }

    /// The kind of a message from a socket. Such a message carries only the hash of the name. The
    /// returned kind still equals the sender's kind, because `==` compares only hashes.
    #[cfg(feature = "net")]
    pub(crate) const fn of_hash(hash: u64) -> Kind {
        Kind { name: "unknown kind", hash }
    }

    /// The name, or a placeholder if the message came from a socket: such a message carries only
    /// the hash. Compare kinds, not names.
    pub const fn name(self) -> &'static str {
        self.name
    }

    /// A hash of the name, the same in every build.
    pub const fn hash(self) -> u64 {
        self.hash
    }
}

impl PartialEq for Kind {
    fn eq(&self, other: &Kind) -> bool {
        self.hash == other.hash
    }
}

impl Eq for Kind {}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name)
    }
}

impl fmt::Debug for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name)
    }
}

/// Whether a message is one-way, a request or a reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    /// A message without a reply ([`crate::Env::send`]).
    OneWay,
    /// The request of a [`crate::Env::call`].
    Request,
    /// The reply to a [`crate::Env::call`].
    Reply,
}

/// A received one-way message.
#[derive(Clone, Debug)]
pub struct OneWayMessage {
    /// The network fills in this id, so `body` need not name the sender.
    pub from: NodeId,
    /// Tells the receiver how to decode `body`.
    pub kind: Kind,
    /// The payload, as the sender passed it.
    pub body: Bytes,
}

/// A received request. Answer it with [`crate::Env::reply`]: without a reply, the call fails at its
/// deadline.
#[derive(Clone, Debug)]
pub struct Request {
    /// The network fills in this id, so `body` need not name the caller.
    pub from: NodeId,
    /// Tells the receiver how to decode `body`.
    pub kind: Kind,
    /// The payload, as the sender passed it.
    pub body: Bytes,
    /// The number of the call, unique within the caller's boot.
    pub(crate) call: u64,
    /// The route of the reply. `None` in the simulator, whose network knows the route.
    #[cfg(feature = "net")]
    pub(crate) reply_path: Option<crate::net::ReplyPath>,
}

#[cfg(feature = "sim")]
impl Request {
    pub(crate) fn simulated(from: NodeId, kind: Kind, body: Bytes, call: u64) -> Request {
        Request {
            from,
            kind,
            body,
            call,
            #[cfg(feature = "net")]
            reply_path: None,
        }
    }
}

/// Why a call returned no reply. The outcome of the call is unknown: the receiver may have executed
/// the request.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CallError {
    /// The request or the reply was lost or late, or the receiver did not reply.
    #[error("no reply before the deadline")]
    Deadline,
}
