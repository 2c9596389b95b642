//! Reports from services and clients to the monitor.
//!
//! Each report is one event of the run. The simulator adds the report's hash to the run's digest.

pub mod display;
mod operators;

pub(crate) use operators::{OperatorReport, OperatorStep};

use bytes::Bytes;
use history::Call;
use labrpc::sim::Observed;
use labrpc::{Index, NodeId, Term};
use sim_model::system::controller::{ControllerReply, ControllerRequest};
use sim_model::system::kv::{CallError, ChangesReply, ChangesRequest, ClerkReply, ReplicaReply};

/// A step of the service on a server.
#[derive(Clone, Debug, Hash)]
pub(super) enum ServiceReport {
    /// The runner's own service applied an entry.
    Applied {
        index: Index,
        /// `None`: the system under test does not report terms.
        term: Option<Term>,
        /// The hash of the entry's content.
        hash: u64,
    },
    /// A system with its own state machine applied an entry.
    StateMachineApplied {
        index: Index,
        term: Option<Term>,
        /// `None`: the entry carries no command.
        command: Option<Bytes>,
        /// False if the command is a duplicate, or never takes effect.
        executed: bool,
        /// The digest of the state after the entry.
        state: u64,
    },
    /// A snapshot replaced the state of the service.
    Restored {
        /// The last entry that the snapshot covers.
        index: Index,
        /// The digest of the commands up to `index`.
        digest: u64,
    },
    /// The state of a system with its own state machine, after it restored a snapshot.
    State { index: Index, state: u64 },
    /// The service refused a request because of its state, for example because it does not own the
    /// shard.
    Refused {
        /// The last entry that the service had applied.
        index: Index,
        /// A command or a query, as the system under test encodes it.
        request: Bytes,
        is_query: bool,
    },
    /// The server counts by this configuration.
    Uses(labrpc::Members),
}

/// A step of a client. Its `process` is the process id in the history.
#[derive(Clone, Debug, Hash)]
pub(super) enum ClientReport {
    /// An operation on a key/value service begins.
    Invoked { process: u32, call: Call },
    /// An operation on a key/value service ends.
    Returned {
        process: u32,
        /// `None`: the run stopped its clients before a reply arrived.
        result: Option<Result<ClerkReply, CallError>>,
    },
    /// A request to the shard controller begins.
    ControllerInvoked { process: u32, ask: ControllerRequest },
    /// A request to the shard controller ends.
    ControllerReturned { process: u32, result: Option<Result<ControllerReply, CallError>> },
    /// A client that proposes directly to Raft learned that its command is committed.
    Acknowledged {
        /// The server that confirmed it.
        node: NodeId,
        index: Index,
        /// The hash of the command.
        hash: u64,
    },
    /// A client received an index at which it may read.
    ReadIndex {
        /// The server that returned it.
        node: NodeId,
        index: Index,
        /// The highest index that any service of the group had applied when the client asked.
        floor: Index,
        /// The index that the service on `node` has applied.
        applied: Index,
    },
    /// A client received a value that may be out of date. Such a read is not part of the history.
    StaleRead {
        /// The number of the client, from 1.
        client: u32,
        call: Call,
        reply: ReplicaReply,
    },
    /// A watcher asks for changes. Such a read is not part of the history.
    ChangesRequested { process: u32, request: ChangesRequest },
    /// A watcher received changes.
    ChangesReceived { process: u32, request: ChangesRequest, reply: ChangesReply },
    /// A client sent a command of Redis or memcached, and received the output of the connection.
    #[cfg_attr(not(feature = "protocols"), allow(dead_code))]
    Conversed {
        /// The number of the client, from 1.
        client: u32,
        request: Bytes,
        output: Bytes,
        /// What the connection did wrong.
        flaw: Option<String>,
    },
    /// A clerk gave up an operation that it should have retried.
    GaveUp {
        /// A description of the client, the operation and its outcome.
        failure: String,
        /// Whether the operation needs a session.
        is_write: bool,
    },
    /// The service executed an operation that it should have rejected.
    LimitExceeded { detail: String },
    /// A client of a black box begins an operation that is not part of the history.
    Began { client: u32, operation: String },
    /// This operation ends.
    Ended { client: u32, result: String },
    /// The operation that has just begun is the `nth` of a batch with a log entry, from 0.
    #[cfg_attr(not(feature = "protocols"), allow(dead_code))]
    Batched { process: u32, nth: usize },
}

impl ClientReport {
    /// The report that an event carries, if the report comes from a client.
    pub fn of<'a>(seen: &Observed<'a>) -> Option<&'a ClientReport> {
        match seen {
            Observed::Reported { node: None, report } => report.downcast_ref(),
            _ => None,
        }
    }
}
