//! One copy of the replicated state: the state machine and its client sessions, driven by the log.

use super::bugs::{bug, guess_reply};
use super::config::ServiceConfig;
use super::digest;
use super::machine::{Malformed, StateMachine};
use super::sessions::{ApplyOutcome, DedupResult, SessionId, Sessions};
use crate::engine::memory;
use crate::engine::stream::Encoder;
use crate::engine::table::AnyTable;
use crate::engine::types::{Batch, Checkpoint, Label, TableId};
use crate::engine::view::ReadView;
use bytes::Bytes;
use labrpc::{Event, Index, SourceLine, Term, Tuning};
use serde::{Deserialize, Serialize};
use std::ops::Bound;
use std::sync::Arc;

/// The version of the snapshot format, stored in the first byte of the head.
const FORMAT: u8 = 4;
/// The first byte of an encoded [`LogCommand::Sessionless`].
pub(super) const SESSIONLESS: u8 = 3;

/// The content of a log entry that the service has created.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum LogCommand<C> {
    /// Registers a session.
    Register {
        /// The maximum number of sessions. The entry contains this number, so that all servers
        /// evict the same sessions.
        capacity: u64,
    },
    /// A client's command.
    Operate {
        session: SessionId,
        /// Sequence number within the session, starting at 1.
        seq: u64,
        command: C,
    },
    /// No command. Reads wait until this entry is applied.
    ReadBarrier,
    /// A command that belongs to no session: idempotent, or from the service's reconciler.
    Sessionless(C),
}

/// A log entry contains an operation that the state machine cannot decode. A replica that skipped
/// it would diverge from the replicas that know the operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("log entry {} contains an operation that this version does not know", index.0)]
#[non_exhaustive]
pub struct UnknownOperation {
    /// The index of the entry.
    pub index: Index,
}

/// Whether an entry begins like an operation of a service. Other entries mean nothing to any
/// version, so all replicas ignore them: the empty ones of Raft itself, and the filler that a plan
/// proposes directly to Raft, which begins with a small number in eight bytes.
fn is_operation(entry: &[u8]) -> bool {
    match labgob::decode_prefix::<LogCommand<()>>(entry) {
        Ok(LogCommand::Operate { seq, .. }) => seq > 0,
        Ok(LogCommand::Sessionless(())) => {
            !entry.starts_with(&u64::from(SESSIONLESS).to_le_bytes())
        }
        _ => false,
    }
}

/// The replicated state of a service.
#[derive(Debug)]
pub struct Replica<M: StateMachine> {
    /// Only planted bugs read these settings.
    config: ServiceConfig,
    settings: M::Settings,
    machine: M,
    sessions: Sessions<M::Reply>,
    /// The index of the last applied entry.
    applied: Index,
    /// The view that the tables of the machine read.
    view: ReadView,
    /// The sum of [`StateMachine::generated_bytes`]; not replicated state.
    generated_bytes: u64,
}

impl<M: StateMachine> Replica<M> {
    /// The replicated state by its parts, for people.
    pub(super) fn parts(&self) -> [(&'static str, &dyn std::fmt::Debug); 2] {
        [("machine", &self.machine), ("sessions", &self.sessions)]
    }

    /// The state that a server would restore from the batch that this one has just taken.
    pub(super) fn reopened(&self, batch: &Batch) -> Result<Replica<M>, Malformed> {
        let checkpoint = Checkpoint {
            label: batch.label,
            head: batch.head.clone().ok_or(Malformed)?,
            view: self.view.clone(),
        };
        Replica::open(self.config, self.settings.clone(), &checkpoint)
    }

    /// The state before the first log entry.
    pub fn new(config: ServiceConfig, settings: M::Settings) -> Replica<M> {
        let machine = M::new(&settings);
        let sessions = Sessions::new(config);
        Replica {
            config,
            settings,
            machine,
            sessions,
            applied: Index(0),
            view: ReadView::default(),
            generated_bytes: 0,
        }
    }

    pub(crate) fn tuned(mut self, tuning: &Tuning) -> Replica<M> {
        self.machine.tune(tuning);
        self
    }

    pub fn settings(&self) -> &M::Settings {
        &self.settings
    }

    /// The index of the last applied entry.
    pub fn applied(&self) -> Index {
        self.applied
    }

    pub(super) fn session_count(&self) -> usize {
        self.sessions.len()
    }

    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// Applies the log entry at `index`. `command` is empty for entries that Raft created.
    ///
    /// # Panics
    /// If the entry contains an unknown operation. [`Replica::try_apply`] returns an error instead.
    pub fn apply(&mut self, index: Index, command: &[u8]) -> ApplyOutcome<M::Reply> {
        self.try_apply(index, command).unwrap_or_else(|error| panic!("{error}"))
    }

    /// Like [`Replica::apply`], for a log that a newer version may have written.
    ///
    /// # Errors
    /// [`UnknownOperation`]. The state is unchanged, and the caller must not apply later entries.
    pub fn try_apply(
        &mut self,
        index: Index,
        command: &[u8],
    ) -> Result<ApplyOutcome<M::Reply>, UnknownOperation> {
        let decoded = labgob::decode(command);
        if decoded.is_err() && is_operation(command) {
            return Err(UnknownOperation { index });
        }
        self.applied = index;
        Ok(match decoded {
            Ok(LogCommand::Register { .. }) if self.has_own_sessions() => ApplyOutcome::Nothing,
            Ok(LogCommand::Register { capacity }) => {
                ApplyOutcome::Registered(self.sessions.register(index, capacity))
            }
            Ok(LogCommand::Operate { session, seq, command }) => {
                self.generated_bytes += M::admit(&command).map_or(0, |it| it.generated_bytes);
                // shardkv keeps its sessions with its shards. kvraft uses the replica's table.
                match self.machine.sessions() {
                    Some(own) => own.apply_once(index, session, seq, &command),
                    None => self.apply_once(index, session, seq, &command),
                }
            }
            Ok(LogCommand::Sessionless(command)) => {
                self.generated_bytes += M::admit(&command).map_or(0, |it| it.generated_bytes);
                ApplyOutcome::SessionlessDone(index, self.machine.apply(index, &command))
            }
            Ok(LogCommand::ReadBarrier) | Err(_) => ApplyOutcome::Nothing,
        })
    }

    /// Duplicate detection (§8, thesis 6.3): executes a client's command only if its sequence
    /// number is new. A retry gets the reply that the session table has kept from the first
    /// execution.
    fn apply_once(
        &mut self,
        index: Index,
        id: SessionId,
        seq: u64,
        command: &M::Command,
    ) -> ApplyOutcome<M::Reply> {
        let result = self.sessions.check(index, id, seq);
        bug!(self, DedupOnlyAtSubmit => let result = DedupResult::Fresh);
        match result {
            DedupResult::Fresh => {
                let reply = self.machine.apply(index, command);
                self.sessions.record(index, id, seq, reply.clone());
                ApplyOutcome::Executed(index, reply)
            }
            DedupResult::Duplicate(at, reply) => {
                bug!(self, DedupLosesReply => return guess_reply(self, index, command));
                ApplyOutcome::Executed(at, reply)
            }
            DedupResult::Stale => ApplyOutcome::Stale,
            // A client learns the id of its session only after the registration, so an unregistered
            // id is not valid.
            DedupResult::Expired | DedupResult::Unregistered => ApplyOutcome::Expired,
        }
    }

    /// Whether the sessions are [part of the state](StateMachine::sessions).
    pub(crate) fn has_own_sessions(&mut self) -> bool {
        self.machine.sessions().is_some()
    }

    /// See [`Tables::verify_tables`](super::Tables::verify_tables).
    ///
    /// # Errors
    /// [`Malformed`], if the rows differ from what the rest of the state says about them.
    pub fn verify_tables(&mut self) -> Result<(), Malformed> {
        self.machine.tables().map_or(Ok(()), |tables| tables.verify_tables())
    }

    pub(crate) fn part_sizes(&mut self) -> Vec<(u32, u64)> {
        self.machine.tables().map_or_else(Vec::new, |tables| tables.part_sizes())
    }

    /// The outcome of a command if it is already decided; `None` if the log must decide.
    pub fn cached_reply(
        &mut self,
        id: SessionId,
        seq: u64,
        command: &M::Command,
        is_leader: bool,
    ) -> Option<ApplyOutcome<M::Reply>> {
        if let Some(own) = self.machine.sessions() {
            return own.cached_reply(id, seq, command, is_leader);
        }
        match self.sessions.check(self.applied, id, seq) {
            DedupResult::Duplicate(at, reply) => Some(ApplyOutcome::Executed(at, reply)),
            DedupResult::Stale => Some(ApplyOutcome::Stale),
            DedupResult::Expired => Some(ApplyOutcome::Expired),
            DedupResult::Fresh | DedupResult::Unregistered => None,
        }
    }

    /// Drains the events of the service since the last call.
    pub fn take_events(&mut self) -> Vec<(Event, Option<SourceLine>)> {
        let mut events = self.machine.take_located_events();
        let evicted = self.sessions.take_evicted().into_iter();
        events
            .extend(evicted.map(|id| (Event::SessionEvicted { session: id.0, shard: None }, None)));
        events
    }

    pub fn query(&self, query: &M::Query) -> M::Answer {
        self.machine.query(query)
    }

    /// A digest that is equal for equal states, including the sessions. It does not include the
    /// index: an entry without a command leaves the digest unchanged.
    pub fn digest(&self) -> u64 {
        digest::mix(self.machine.digest(), self.sessions.digest())
    }

    // --- checkpoints

    /// The rows that the state reads. [`ReadView::check`] tells whether the state is still correct.
    pub fn view(&self) -> &ReadView {
        &self.view
    }

    /// Grows by the bytes of rows that commands read or generate.
    pub(crate) fn row_bytes(&self) -> u64 {
        self.view.bytes_read() + self.generated_bytes
    }

    /// The tables of the view that the state has removed or replaced.
    pub(super) fn dropped_tables(&mut self) -> Vec<TableId> {
        let mut dropped = self.view.tables();
        visit_tables(&mut self.machine, &mut |table| {
            if let (false, Ok(at)) = (table.is_new(), dropped.binary_search(&table.id())) {
                dropped.remove(at);
            }
        });
        dropped
    }

    /// Moves all changes since the last call into a batch for the engine. `term` is the term of the
    /// last applied entry. The state reads them from the batch until [`Replica::attach`].
    pub fn take_batch(&mut self, term: Term) -> Arc<Batch> {
        self.take_batch_reusing(term, Vec::new())
    }

    /// Like [`Replica::take_batch`], and encodes the head into this buffer.
    pub(super) fn take_batch_reusing(&mut self, term: Term, buffer: Vec<u8>) -> Arc<Batch> {
        let label = Label { index: self.applied, term, received: None };
        let dropped = self.dropped_tables();
        bug!(self, DeletedShardLeavesKeys => let dropped = Vec::new());
        let mut batch = Batch { label, head: Some(self.head(buffer)), dropped, ..Batch::default() };
        visit_tables(&mut self.machine, &mut |table| table.move_changes(&mut batch));
        let batch = Arc::new(batch);
        if !bug!(self, ReadsMissOpenBatch) {
            self.view = self.view.with(batch.clone());
        }
        visit_tables(&mut self.machine, &mut |table| table.attach(&self.view));
        batch
    }

    /// The engine has committed the last batch, with this result.
    pub fn attach(&mut self, view: &ReadView) {
        self.view = view.clone();
        // A table that was created meanwhile is not part of this checkpoint.
        visit_tables(&mut self.machine, &mut |table| {
            if !table.is_new() {
                table.attach(view);
            }
        });
    }

    /// Encodes the state without the rows of its tables.
    fn head(&self, mut bytes: Vec<u8>) -> Bytes {
        bytes.clear();
        bytes.extend([FORMAT, M::TAG]);
        self.sessions.save(&mut bytes);
        self.machine.append_snapshot(&mut bytes);
        bytes.into()
    }

    /// The state in a checkpoint. Reads none of its rows.
    ///
    /// # Errors
    /// [`Malformed`], if the checkpoint belongs to another service or version.
    pub fn open(
        config: ServiceConfig,
        settings: M::Settings,
        Checkpoint { label, head, view }: &Checkpoint,
    ) -> Result<Replica<M>, Malformed> {
        let ([format, tag], mut rest) = head.split_first_chunk().ok_or(Malformed)?;
        if (*format, *tag) != (FORMAT, M::TAG) {
            return Err(Malformed);
        }
        let sessions = Sessions::load(config, &mut rest)?;
        let mut machine = M::restore(&settings, rest)?;
        visit_tables(&mut machine, &mut |table| table.attach(view));
        Ok(Replica {
            config,
            settings,
            machine,
            sessions,
            applied: label.index,
            view: view.clone(),
            generated_bytes: 0,
        })
    }

    // --- whole snapshots, for tests and tools

    /// A replica with this state and no sessions, to write the first snapshot of a group.
    pub fn with_state(settings: M::Settings, machine: M) -> Replica<M> {
        Replica { machine, ..Replica::new(ServiceConfig::default(), settings) }
    }

    /// Encodes the whole state as a [stream](crate::engine::stream).
    pub fn snapshot(&mut self) -> Vec<u8> {
        let mut rows = Vec::new();
        visit_tables(&mut self.machine, &mut |table| {
            rows.extend(table.encoded(Bound::Unbounded).map(|(key, row)| (table.id(), key, row)));
        });
        rows.sort_unstable();
        Encoder::new(self.head(Vec::new())).read((0, u64::MAX), |_, _| rows.into_iter()).0.into()
    }

    /// Decodes a snapshot that was taken at `index`, and verifies all its rows.
    ///
    /// # Errors
    /// [`Malformed`], if the bytes are not a snapshot of this service and version.
    pub fn restore(
        config: ServiceConfig,
        settings: M::Settings,
        index: Index,
        bytes: &[u8],
    ) -> Result<Replica<M>, Malformed> {
        let checkpoint = memory::decode(Label { index, ..Label::default() }, bytes)?;
        let mut replica = Replica::<M>::open(config, settings, &checkpoint)?;
        let mut unused = checkpoint.view.tables();
        visit_tables(&mut replica.machine, &mut |table| unused.retain(|id| *id != table.id()));
        replica.verify_tables()?;
        if unused.is_empty() && replica.view.check().is_ok() { Ok(replica) } else { Err(Malformed) }
    }

    /// The digest of the state in a snapshot, as in [`super::Observation`].
    ///
    /// # Errors
    /// As for [`Replica::restore`].
    pub fn digest_of_snapshot(bytes: &[u8]) -> Result<u64, Malformed> {
        let (config, settings) = Default::default();
        Ok(Replica::<M>::restore(config, settings, Index(0), bytes)?.digest())
    }
}

/// A copy of a state machine that has gone through a snapshot, and that snapshot.
#[cfg(test)]
pub(crate) fn through_snapshot<M: StateMachine + Clone>(
    machine: &M,
    settings: M::Settings,
) -> (M, Vec<u8>) {
    let config = ServiceConfig::default();
    let snapshot = Replica::with_state(settings.clone(), machine.clone()).snapshot();
    let restored = Replica::<M>::restore(config, settings, Index(0), &snapshot);
    (restored.expect("the snapshot is valid").machine, snapshot)
}

fn visit_tables(machine: &mut impl StateMachine, visit: &mut dyn FnMut(&mut dyn AnyTable)) {
    if let Some(tables) = machine.tables() {
        tables.visit_tables(visit);
    }
}
