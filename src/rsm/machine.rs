//! The interface of a service: a state, and commands that change it.

use super::sessions::{ApplyOutcome, SessionId};
use crate::engine::table::AnyTable;
pub use crate::engine::types::Malformed;
use labrpc::{Event, Index, Tuning};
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

    /// True if the state machine stores the client sessions itself.
    ///
    /// A sharded service needs this: when a shard moves to another group's log, its sessions move
    /// with it. The replica then neither stores nor registers sessions.
    const MANAGES_SESSIONS: bool = false;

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

    /// Executes a command of a session and records the reply. Does not execute the command if the
    /// session has already executed it or a later one, or if the session counts as evicted.
    ///
    /// Called only if [`StateMachine::MANAGES_SESSIONS`] is true.
    fn apply_once(
        &mut self,
        index: Index,
        _session: SessionId,
        _seq: u64,
        command: &Self::Command,
    ) -> ApplyOutcome<Self::Reply> {
        ApplyOutcome::Executed(index, self.apply(index, command))
    }

    /// The outcome of a command if it is already decided; `None` if the log must decide.
    ///
    /// Called only if [`StateMachine::MANAGES_SESSIONS`] is true. `is_leader` tells whether this
    /// server believes that it leads: the state of a follower may lag behind.
    fn cached_reply(
        &self,
        _session: SessionId,
        _seq: u64,
        _command: &Self::Command,
        _is_leader: bool,
    ) -> Option<ApplyOutcome<Self::Reply>> {
        None
    }

    /// True if the command has the same effect when it is executed twice or late. Such a command
    /// needs no session.
    fn is_idempotent(_command: &Self::Command) -> bool {
        false
    }

    /// True if only the service's reconciler may propose the command, and no client.
    fn is_internal(_command: &Self::Command) -> bool {
        false
    }

    /// Drains the events emitted since the last call. They are not replicated state.
    fn take_events(&mut self) -> Vec<Event> {
        Vec::new()
    }

    /// Answers a query from the current state.
    fn query(&self, query: &Self::Query) -> Self::Answer;

    /// True if the answer says that this service cannot answer the query.
    fn is_query_refusal(_answer: &Self::Answer) -> bool {
        false
    }

    /// True if this state has the answer, and no later state can have a different one. The server
    /// then answers at once, without confirming its leadership.
    fn is_immutable(&self, _query: &Self::Query) -> bool {
        false
    }

    /// Encodes the whole state, except for the rows of its [tables](StateMachine::visit_tables).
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

    /// Calls `visit` for each [`crate::engine::Table`] of the state. The server keeps their rows in
    /// its engine, and removes a table from the engine when it is no longer visited. A state that
    /// is always small needs no tables.
    fn visit_tables(&mut self, _visit: &mut dyn FnMut(&mut dyn AnyTable)) {}

    /// Reads all rows, and compares them with what the rest of the state says about them, such as
    /// their digest.
    ///
    /// # Errors
    /// [`Malformed`], if they differ.
    fn verify_tables(&self) -> Result<(), Malformed> {
        Ok(())
    }

    /// A digest that is equal for equal states, whatever commands led to them.
    fn digest(&self) -> u64;

    /// The most bytes that a command writes without containing or reading them. They count towards
    /// the next checkpoint, so that small commands cannot overfill the write buffers.
    fn generated_bytes(_command: &Self::Command) -> u64 {
        0
    }

    /// True if the command can make the state larger. A leader refuses it if a disk of its group is
    /// nearly full. The service must then have a [`StateMachine::cancellation`] for it.
    #[doc(hidden)]
    fn adds_data(_command: &Self::Command) -> bool {
        false
    }

    /// The number and the bytes of each part of the state that can move to another group.
    #[doc(hidden)]
    fn part_sizes(&self) -> Vec<(u32, u64)> {
        Vec::new()
    }

    /// A small command without an effect, for the same session table as `command`. A clerk sends it
    /// under the sequence number of a refused command, so that no late copy of that one is
    /// executed.
    #[doc(hidden)]
    fn cancellation(_command: &Self::Command) -> Option<Self::Command> {
        None
    }

    /// True for the reply to a cancellation. No command that had an effect has this reply.
    #[doc(hidden)]
    fn is_cancelled(_reply: &Self::Reply) -> bool {
        false
    }

    /// Checks the size of a command before it enters the log.
    ///
    /// # Errors
    /// [`TooLarge`], if the command exceeds a limit of the service.
    fn check_size(_command: &Self::Command) -> Result<(), TooLarge> {
        Ok(())
    }
}

/// A request exceeds a limit, in bytes or in items. The request has no effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, serde::Deserialize)]
pub struct TooLarge {
    pub size: u64,
    /// A store whose disks are nearly full accepts no data at all, so its limit is 0.
    pub limit: u64,
}

/// The two reasons that a [`TooLarge`] can stand for.
#[derive(Clone, Copy)]
pub(crate) enum SizeRefusal {
    OverLimit { size: u64, limit: u64 },
    OutOfSpace { size: u64 },
}

impl TooLarge {
    /// Whether the store is out of disk space, in which case the same request can succeed later.
    pub fn is_lack_of_room(&self) -> bool {
        matches!(SizeRefusal::from_released(*self), SizeRefusal::OutOfSpace { .. })
    }
}

impl fmt::Display for TooLarge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match SizeRefusal::from_released(*self) {
            SizeRefusal::OutOfSpace { .. } => f.write_str(kvapi::NO_ROOM),
            SizeRefusal::OverLimit { size, limit } => {
                write!(f, "too large: {size} exceeds the limit of {limit}")
            }
        }
    }
}

impl std::error::Error for TooLarge {}
