//! Lets a state machine gain commands, although its [`StateMachine::Command`] is released.
//!
//! Such a machine works on *writes*, the successors of its commands. A command and its write have
//! the same bytes. Servers, clerks and readers of logs use the machine as a [`WithWrites`].

use super::machine::{Malformed, StateMachine, TooLarge};
use super::sessions::{ApplyOutcome, SessionId};
use crate::engine::table::AnyTable;
use labrpc::{Event, Index, Tuning};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::ops::Deref;

/// [`StateMachine`] specifies each method, under the same name.
pub trait LoggedWrite:
    Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static
{
    fn is_idempotent(&self) -> bool {
        false
    }
    fn is_internal(&self) -> bool {
        false
    }
    fn generated_bytes(&self) -> u64;
    fn adds_data(&self) -> bool;
    fn cancellation(&self) -> Option<Self>;
    fn check_size(&self) -> Result<(), TooLarge>;
}

/// A machine that executes writes. As a [`StateMachine`], it converts each command to a write.
pub trait AppliesWrites: StateMachine {
    type Write: LoggedWrite + From<Self::Command>;

    /// See [`StateMachine::apply`].
    fn apply_write(&mut self, write: &Self::Write) -> Self::Reply;

    /// See [`StateMachine::apply_once`].
    fn apply_write_once(
        &mut self,
        index: Index,
        _by: (SessionId, u64),
        write: &Self::Write,
    ) -> ApplyOutcome<Self::Reply> {
        ApplyOutcome::Executed(index, self.apply_write(write))
    }

    /// See [`StateMachine::cached_reply`].
    fn cached_outcome(
        &self,
        _by: (SessionId, u64),
        _write: &Self::Write,
        _is_leader: bool,
    ) -> Option<ApplyOutcome<Self::Reply>> {
        None
    }
}

/// The machine `M`, with its writes as commands.
#[derive(Debug)]
pub struct WithWrites<M>(M);

impl<M> Deref for WithWrites<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.0
    }
}

// A default would silently replace a method of `M`.
#[deny(clippy::missing_trait_methods)]
impl<M: AppliesWrites> StateMachine for WithWrites<M> {
    const TAG: u8 = M::TAG;
    const MANAGES_SESSIONS: bool = M::MANAGES_SESSIONS;
    const HAS_EQUAL_SNAPSHOTS: bool = M::HAS_EQUAL_SNAPSHOTS;

    type Settings = M::Settings;
    type Command = M::Write;
    type Reply = M::Reply;
    type Query = M::Query;
    type Answer = M::Answer;

    fn apply(&mut self, _: Index, write: &M::Write) -> M::Reply {
        self.0.apply_write(write)
    }

    fn apply_once(
        &mut self,
        index: Index,
        session: SessionId,
        seq: u64,
        write: &M::Write,
    ) -> ApplyOutcome<M::Reply> {
        self.0.apply_write_once(index, (session, seq), write)
    }

    fn cached_reply(
        &self,
        session: SessionId,
        seq: u64,
        write: &M::Write,
        is_leader: bool,
    ) -> Option<ApplyOutcome<M::Reply>> {
        self.0.cached_outcome((session, seq), write, is_leader)
    }

    fn is_idempotent(write: &M::Write) -> bool {
        write.is_idempotent()
    }

    fn is_internal(write: &M::Write) -> bool {
        write.is_internal()
    }

    fn generated_bytes(write: &M::Write) -> u64 {
        write.generated_bytes()
    }

    fn adds_data(write: &M::Write) -> bool {
        write.adds_data()
    }

    fn cancellation(write: &M::Write) -> Option<M::Write> {
        write.cancellation()
    }

    fn check_size(write: &M::Write) -> Result<(), TooLarge> {
        write.check_size()
    }

    fn new(settings: &M::Settings) -> Self {
        WithWrites(M::new(settings))
    }

    fn tune(&mut self, tuning: &Tuning) {
        self.0.tune(tuning);
    }

    fn take_events(&mut self) -> Vec<Event> {
        self.0.take_events()
    }

    fn query(&self, query: &M::Query) -> M::Answer {
        self.0.query(query)
    }

    fn is_query_refusal(answer: &M::Answer) -> bool {
        M::is_query_refusal(answer)
    }

    fn is_immutable(&self, query: &M::Query) -> bool {
        self.0.is_immutable(query)
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.snapshot()
    }

    fn append_snapshot(&self, bytes: &mut Vec<u8>) {
        self.0.append_snapshot(bytes);
    }

    fn restore(settings: &M::Settings, bytes: &[u8]) -> Result<Self, Malformed> {
        M::restore(settings, bytes).map(WithWrites)
    }

    fn visit_tables(&mut self, visit: &mut dyn FnMut(&mut dyn AnyTable)) {
        self.0.visit_tables(visit);
    }

    fn verify_tables(&self) -> Result<(), Malformed> {
        self.0.verify_tables()
    }

    fn digest(&self) -> u64 {
        self.0.digest()
    }

    fn part_sizes(&self) -> Vec<(u32, u64)> {
        self.0.part_sizes()
    }

    fn is_cancelled(reply: &M::Reply) -> bool {
        M::is_cancelled(reply)
    }
}
