//! The interface of a service: a state, and commands that change it.

use super::sessions::{ApplyOutcome, SessionId};
use crate::engine::table::AnyTable;
pub use crate::engine::types::Malformed;
use labrpc::{Event, Index, SourceLine, Tuning};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::{self, Debug};
use std::hash::Hash;

/// A deterministic state machine.
///
/// Every server applies the same commands in the same order and must reach the same state (§2).
/// Therefore an outcome may depend only on the state and the command.
pub trait StateMachine: Debug + Send + Sized + 'static {
    /// Identifies the service in the second byte of its snapshots, so that a server rejects the
    /// snapshot of another service.
    const TAG: u8;

    /// Fixed parameters. They must be the same on all servers, since they are not in the log.
    type Settings: Clone + Debug + Default + Send + Sync + 'static;
    type Command: Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static;
    /// The result of a command. The session stores it until the client's next command.
    type Reply: Clone
        + Debug
        + PartialEq
        + Hash
        + Serialize
        + DeserializeOwned
        + Send
        + Sync
        + 'static;
    type Query: Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static;
    type Answer: Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static;

    /// True if [`StateMachine::snapshot`] returns equal bytes for equal states, on any server. A
    /// follower can then continue the transfer of a snapshot with a new or restarted leader.
    const HAS_EQUAL_SNAPSHOTS: bool = false;

    /// The state before the first log entry.
    fn new(settings: &Self::Settings) -> Self;

    /// Lowers the limits that a simulation has set, which are equal on all servers. A server calls
    /// this on each new or restored state, before any command or query.
    fn tune(&mut self, _tuning: &Tuning) {}

    /// Executes the command of the log entry at `index`.
    fn apply(&mut self, index: Index, command: &Self::Command) -> Self::Reply;

    /// Checks the size of a command before it enters the log, and describes it.
    ///
    /// # Errors
    /// [`TooLarge`], if the command exceeds a limit of the service.
    fn admit(_command: &Self::Command) -> Result<CommandInfo, TooLarge> {
        Ok(CommandInfo::default())
    }

    /// Whether the work of a command without a session is proportional to its size. Before any
    /// other one, a real node moves its other tasks to another thread.
    fn is_quick(_command: &Self::Command) -> bool {
        false
    }

    /// The client sessions, if the state machine stores them itself. The replica then neither
    /// stores nor registers sessions.
    fn sessions(&mut self) -> Option<&mut dyn OwnSessions<Self>> {
        None
    }

    /// The tables of the state. A state that is always small needs none.
    fn tables(&mut self) -> Option<&mut dyn Tables> {
        None
    }

    /// Drains the events emitted since the last call. They are not replicated state.
    fn take_events(&mut self) -> Vec<Event> {
        Vec::new()
    }

    /// Like [`take_events`](Self::take_events), with the line that has caused each event. Traces
    /// show these lines.
    fn take_located_events(&mut self) -> Vec<(Event, Option<SourceLine>)> {
        self.take_events().into_iter().map(|event| (event, None)).collect()
    }

    /// Answers a query from the current state.
    fn query(&self, query: &Self::Query) -> Self::Answer;

    /// True if a command would meet a lock that a later command releases. A leader then lets the
    /// command wait for a while before it logs it.
    fn meets_lock(&self, _command: &Self::Command) -> bool {
        false
    }

    /// Whether a lock keeps this state from answering a linearizable query. The query has been
    /// waiting since the entry `began` was applied.
    fn query_meets_lock(
        &self,
        _query: &Self::Query,
        _began: Index,
    ) -> Option<LockedQuery<Self::Answer>> {
        None
    }

    /// The number of transactions that the state still has to finish.
    fn open_transaction_count(&self) -> usize {
        0
    }

    /// Panics if the state exceeds a bound of its settings. Only simulations call this.
    fn check_gauges(&self) {}

    /// True if the answer says that this service cannot answer the query.
    fn is_query_refusal(_answer: &Self::Answer) -> bool {
        false
    }

    /// True if this state has the answer, and no later state can have a different one. The server
    /// then answers at once, without confirming its leadership.
    fn is_immutable(&self, _query: &Self::Query) -> bool {
        false
    }

    /// Encodes the whole state, except for the rows of its [tables](StateMachine::tables).
    fn snapshot(&self) -> Vec<u8>;

    /// Appends [`StateMachine::snapshot`]. A large state can save a copy by overriding this.
    fn append_snapshot(&self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&self.snapshot());
    }

    /// Decodes a state that [`StateMachine::snapshot`] encoded. Its tables get their rows
    /// afterwards.
    ///
    /// # Errors
    /// [`Malformed`], if the bytes are not a snapshot of this version.
    fn restore(settings: &Self::Settings, bytes: &[u8]) -> Result<Self, Malformed>;

    /// A digest that is equal for equal states, whatever commands led to them.
    fn digest(&self) -> u64;

    /// A small command without an effect, for the same session table as `command`. A clerk sends it
    /// under the sequence number of a refused command, so that no late copy of that one is
    /// executed.
    fn cancellation(_command: &Self::Command) -> Option<Self::Command> {
        None
    }

    /// True for the reply to a cancellation. No command that had an effect has this reply.
    fn is_cancelled(_reply: &Self::Reply) -> bool {
        false
    }
}

/// What a server does with a query that meets a lock.
pub struct LockedQuery<A> {
    /// Whether the query waits for a while.
    pub waits: bool,
    /// The answer if the lock remains.
    pub answer: A,
}

/// What a server needs to know about a command without executing it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CommandInfo {
    /// The command has the same effect when it is executed twice or late, so it needs no session.
    pub is_idempotent: bool,
    /// Only the service's reconciler may propose the command, and no client.
    pub is_internal: bool,
    /// The command can make the state larger. A leader refuses it if a disk of its group is nearly
    /// full. The service must then have a [`StateMachine::cancellation`] for it.
    pub adds_data: bool,
    /// The most bytes that the command writes without containing or reading them. They count
    /// towards the next checkpoint, so that small commands cannot overfill the write buffers.
    pub generated_bytes: u64,
}

/// Client sessions that are part of a state. A sharded service needs this: when a shard moves to
/// another group's log, its sessions move with it.
pub trait OwnSessions<M: StateMachine> {
    /// Executes a command of a session and records the reply. Does not execute the command if the
    /// session has already executed it or a later one, or if the session counts as evicted.
    fn apply_once(
        &mut self,
        index: Index,
        session: SessionId,
        seq: u64,
        command: &M::Command,
    ) -> ApplyOutcome<M::Reply>;

    /// The outcome of a command if it is already decided; `None` if the log must decide.
    /// `is_leader` tells whether this server believes that it leads: the state of a follower may
    /// lag behind.
    fn cached_reply(
        &self,
        session: SessionId,
        seq: u64,
        command: &M::Command,
        is_leader: bool,
    ) -> Option<ApplyOutcome<M::Reply>>;
}

/// A state whose rows the server keeps in its engine.
pub trait Tables {
    /// Calls `visit` for each [`crate::engine::Table`] of the state. The server removes a table
    /// from the engine when it is no longer visited.
    fn visit_tables(&mut self, visit: &mut dyn FnMut(&mut dyn AnyTable));

    /// Reads all rows, and compares them with what the rest of the state says about them, such as
    /// their digest.
    ///
    /// # Errors
    /// [`Malformed`], if they differ.
    fn verify_tables(&self) -> Result<(), Malformed>;

    /// The number and the bytes of each part of the state that can move to another group.
    fn part_sizes(&self) -> Vec<(u32, u64)> {
        Vec::new()
    }
}

/// A request exceeds a limit, in bytes or in items. The request has no effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, serde::Deserialize)]
pub struct TooLarge {
    pub size: u64,
    /// A store whose disks are nearly full accepts no data at all, so its limit is 0.
    pub limit: u64,
}

impl TooLarge {
    /// The refusal of a request of this size by a store whose disks are nearly full.
    pub(crate) fn out_of_space(size: usize) -> TooLarge {
        TooLarge { size: size as u64, limit: 0 }
    }

    /// Whether the store is out of disk space, in which case the same request can succeed later.
    pub fn is_lack_of_room(&self) -> bool {
        self.limit == 0
    }
}

impl fmt::Display for TooLarge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_lack_of_room() {
            return f.write_str(kvapi::NO_ROOM);
        }
        write!(f, "too large: {} exceeds the limit of {}", self.size, self.limit)
    }
}

impl std::error::Error for TooLarge {}
