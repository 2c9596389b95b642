//! Messages between clients and servers. A request gets at most one response.

use super::machine::TooLarge;
use super::sessions::SessionId;
use crate::raft::types::SnapshotMeta;
use bytes::Bytes;
use labrpc::{Index, Kind, NodeId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The message kind of [`Request::Export`] and [`Request::Barrier`], for every service.
pub const EXPORT: Kind = Kind::new("export");

/// The kind of an empty request for a server's free disk space.
pub const ROOM: Kind = Kind::new("room");

/// The kind of an empty request for the time by a server's wall clock.
pub const CLOCK: Kind = Kind::new("clock");

/// The reply to a command that would add data while a disk is nearly full. The request has no
/// effect. No [`Response`] begins with this byte.
pub(crate) const OUT_OF_SPACE: &[u8] = b"\xffno room";

/// Decodes the reply to a request of this size.
pub(crate) fn decode_response<R: DeserializeOwned, A: DeserializeOwned>(
    reply: &[u8],
    size: usize,
) -> Option<Response<R, A>> {
    match reply {
        OUT_OF_SPACE => Some(Response::TooLarge(TooLarge::out_of_space(size))),
        _ => labgob::decode(reply).ok(),
    }
}

/// How much free disk space a server has.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RoomReport {
    /// The cost of the commands that still fit on its own disk.
    pub spare: u64,
    /// Whether a checkpoint is about to free up space.
    pub may_grow: bool,
    /// Whether it has no space even for the entries of its leader.
    pub is_exhausted: bool,
    /// As the leader, it refuses a command of a higher cost.
    pub refuses_above: u64,
    /// See [`Tables::part_sizes`](super::Tables::part_sizes).
    pub part_sizes: Vec<(u32, u64)>,
}

/// A client's request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Request<C, Q> {
    /// Register a session.
    Register {
        /// Identifies the registration: the same on every retry, unique within the client.
        nonce: u64,
    },
    /// Execute a command of a session. Further copies of this request do not execute it again.
    Operate {
        session: SessionId,
        /// Sequence number of the operation within its session; the same on every retry.
        seq: u64,
        command: C,
    },
    /// Execute an idempotent command, which needs no session.
    ApplyIdempotent(C),
    /// Run a linearizable query.
    Query(Q),
    /// Run a query on this server's local state, which may be stale. For monitoring only.
    LocalRead(Q),
    /// Run a query on this server, whether it leads or not.
    ReplicaQuery { consistency: Consistency, query: Q },
    /// Read a chunk of a checkpoint, for a backup or for a damaged server. At offset 0, the server
    /// chooses a checkpoint that covers `index`. Later chunks name the index of that checkpoint.
    Export { index: Index, offset: u64 },
    /// Commit a new entry without a command, for a server that has lost its log, and for a clerk
    /// that looks for the leader on behalf of a large request.
    Barrier,
}

/// What the answer of any server to a query promises.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum Consistency {
    /// The state includes every command that was acknowledged before the query began. A follower
    /// asks its leader which entries it must have applied (thesis 6.4).
    #[default]
    Linearizable,
    /// The server answers from its state at once, even without a connection to the others. The
    /// state was current once, and a server never shows an older state than before.
    Stale,
}

/// A server's response.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Response<R, A> {
    Registered(SessionId),
    /// The command was executed at `index`, by this request or by an earlier try.
    Done {
        index: Index,
        reply: R,
    },
    /// The service rejected the command, for the reason in the reply. This request has no effect.
    RefusedByState(R),
    /// The answer to a query.
    Read {
        /// The last log entry that the state included.
        index: Index,
        answer: A,
    },
    /// This server does not lead. Contains the leader, if this server knows it. This request has no
    /// effect, but the network may deliver a copy of it later, when this server leads.
    NotLeader(Option<NodeId>),
    /// This server does not know whether the command was executed or will be executed later,
    /// usually because it has lost its leadership. Contains the leader, if this server knows it.
    /// Retry with the same sequence number.
    Unknown(Option<NodeId>),
    /// Too many commands are uncommitted, too many queries wait, or leadership is being
    /// transferred. This request has no effect. Retry after a pause.
    Busy,
    /// The session was evicted, or counts as evicted. This request was not executed; earlier tries
    /// of the same operation may have been.
    Expired,
    /// The session has already executed a later operation.
    Stale,
    /// The command exceeds a limit. This request has no effect.
    TooLarge(TooLarge),
    /// The service does not support this request, or cannot decode it because the sender uses
    /// another version.
    Malformed,
    /// The answer to a query with [`Consistency::Stale`].
    StaleRead {
        /// The server that answered.
        server: NodeId,
        /// The last log entry that the state included.
        index: Index,
        /// [`Staleness::age`] in milliseconds, rounded up.
        age_millis: u64,
        answer: A,
    },
    /// The answer to [`Request::Export`]. Other answers are `Busy` while the server has no such
    /// checkpoint yet, and `Expired` when it no longer has it.
    Exported(Box<ExportedChunk>),
    /// The answer to [`Request::Barrier`]: the index of its entry.
    Committed(Index),
}

/// A part of the [stream](crate::engine::stream) of a checkpoint.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ExportedChunk {
    pub snapshot: SnapshotMeta,
    pub offset: u64,
    pub data: Bytes,
    /// Whether this is the last chunk.
    pub done: bool,
}

/// The answer of any server to a query.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicaAnswer<A> {
    pub answer: A,
    /// The last log entry that the state included.
    pub index: Index,
    /// `None` if the answer is linearizable.
    pub staleness: Option<Staleness>,
}

/// What is known about the age of a stale answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Staleness {
    /// The server that answered. It never shows an older state than before.
    pub server: NodeId,
    /// The state includes everything that was committed this long ago. The server counts from the
    /// arrival of a message from its leader, so writes that were committed while that message was
    /// in transit may be missing too. The same applies to writes of a new leader, while the server
    /// still follows the old one.
    pub age: Duration,
}

impl<R, A> Response<R, A> {
    /// The answer to a [`Request::ReplicaQuery`]; `None` for a response to another request.
    pub fn into_replica_answer(self) -> Option<ReplicaAnswer<A>> {
        match self {
            Response::Read { index, answer } => {
                Some(ReplicaAnswer { answer, index, staleness: None })
            }
            Response::StaleRead { server, index, age_millis, answer } => {
                let staleness = Staleness { server, age: Duration::from_millis(age_millis) };
                Some(ReplicaAnswer { answer, index, staleness: Some(staleness) })
            }
            _ => None,
        }
    }
}

/// The message kinds of a service. A response has the kind of its request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Kinds {
    /// For [`Request::Register`].
    pub register: Kind,
    /// For all requests that execute a command.
    pub operate: Kind,
    /// For all requests that read.
    pub query: Kind,
}

impl Kinds {
    /// The kind with which this request is sent.
    pub fn for_request<C, Q>(&self, request: &Request<C, Q>) -> Kind {
        match request {
            Request::Register { .. } => self.register,
            Request::Operate { .. } | Request::ApplyIdempotent(_) => self.operate,
            Request::Query(_) | Request::LocalRead(_) | Request::ReplicaQuery { .. } => self.query,
            Request::Export { .. } | Request::Barrier => EXPORT,
        }
    }
}
