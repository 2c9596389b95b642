//! One copy of the replicated state: the state machine and its client sessions, driven by the log.

use super::bugs::bug;
use super::config::ServiceConfig;
use super::digest;
use super::machine::{Malformed, StateMachine};
use super::sessions::{ApplyOutcome, DedupResult, SessionId, Sessions};
use labrpc::{Event, Index};
use serde::{Deserialize, Serialize};

/// The version of the snapshot format, stored in the first byte.
const FORMAT: u8 = 3;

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
        /// Serial number within the session, starting at 1.
        seq: u64,
        command: C,
    },
    /// No command. Reads wait until this entry is applied.
    ReadBarrier,
    /// A command that belongs to no session: idempotent, or from the service's reconciler.
    Sessionless(C),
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
}

impl<M: StateMachine> Replica<M> {
    /// The state before the first log entry.
    pub fn new(config: ServiceConfig, settings: M::Settings) -> Replica<M> {
        let machine = M::new(&settings);
        Replica { config, settings, machine, sessions: Sessions::new(config), applied: Index(0) }
    }

    pub fn settings(&self) -> &M::Settings {
        &self.settings
    }

    /// The index of the last applied entry.
    pub fn applied(&self) -> Index {
        self.applied
    }

    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// Applies the log entry at `index`. `command` is empty for entries that Raft created.
    pub fn apply(&mut self, index: Index, command: &[u8]) -> ApplyOutcome<M::Reply> {
        self.applied = index;
        // All servers ignore an entry that does not decode, so their states stay equal.
        match labgob::decode(command) {
            Ok(LogCommand::Register { .. }) if M::MANAGES_SESSIONS => ApplyOutcome::Nothing,
            Ok(LogCommand::Register { capacity }) => {
                ApplyOutcome::Registered(self.sessions.register(index, capacity))
            }
            Ok(LogCommand::Operate { session, seq, command }) if M::MANAGES_SESSIONS => {
                self.machine.apply_once(index, session, seq, &command)
            }
            Ok(LogCommand::Operate { session, seq, command }) => {
                self.apply_once(index, session, seq, &command)
            }
            Ok(LogCommand::Sessionless(command)) => {
                ApplyOutcome::SessionlessDone(index, self.machine.apply(index, &command))
            }
            Ok(LogCommand::ReadBarrier) | Err(_) => ApplyOutcome::Nothing,
        }
    }

    fn apply_once(
        &mut self,
        index: Index,
        id: SessionId,
        seq: u64,
        command: &M::Command,
    ) -> ApplyOutcome<M::Reply> {
        let result = if bug!(self, DedupOnlyAtSubmit) {
            DedupResult::Fresh
        } else {
            self.sessions.check(index, id, seq)
        };
        match result {
            DedupResult::Fresh => {
                let reply = self.machine.apply(index, command);
                self.sessions.record(index, id, seq, reply.clone());
                ApplyOutcome::Executed(index, reply)
            }
            DedupResult::Duplicate(..) if bug!(self, DedupLosesReply) => {
                ApplyOutcome::Executed(index, M::new(&self.settings).apply(index, command))
            }
            DedupResult::Duplicate(at, reply) => ApplyOutcome::Executed(at, reply),
            DedupResult::Stale => ApplyOutcome::Stale,
            // A client learns the id of its session only after the registration, so an unregistered
            // id is not valid.
            DedupResult::Expired | DedupResult::Unregistered => ApplyOutcome::Expired,
        }
    }

    /// The outcome of a command if it is already decided; `None` if the log must decide.
    pub fn cached_reply(
        &self,
        id: SessionId,
        seq: u64,
        command: &M::Command,
        is_leader: bool,
    ) -> Option<ApplyOutcome<M::Reply>> {
        if M::MANAGES_SESSIONS {
            return self.machine.cached_reply(id, seq, command, is_leader);
        }
        match self.sessions.check(self.applied, id, seq) {
            DedupResult::Duplicate(at, reply) => Some(ApplyOutcome::Executed(at, reply)),
            DedupResult::Stale => Some(ApplyOutcome::Stale),
            DedupResult::Expired => Some(ApplyOutcome::Expired),
            DedupResult::Fresh | DedupResult::Unregistered => None,
        }
    }

    /// Drains the events of the service since the last call.
    pub fn take_events(&mut self) -> Vec<Event> {
        let mut events = self.machine.take_events();
        let evicted = self.sessions.take_evicted().into_iter();
        events.extend(evicted.map(|id| Event::SessionEvicted { session: id.0, shard: None }));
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

    /// Encodes the whole state.
    pub fn snapshot(&self) -> Vec<u8> {
        let mut header = vec![FORMAT, M::TAG];
        self.sessions.save(&mut header);
        // The state can be large, and a second buffer would cost more than moving it.
        let mut bytes = self.machine.snapshot();
        bytes.splice(..0, header);
        bytes
    }

    /// Decodes a snapshot that was taken at `index`.
    ///
    /// # Errors
    /// [`Malformed`], if the bytes are not a snapshot of this service and version.
    pub fn restore(
        config: ServiceConfig,
        settings: M::Settings,
        index: Index,
        bytes: &[u8],
    ) -> Result<Replica<M>, Malformed> {
        let ([format, tag], mut rest) = bytes.split_first_chunk().ok_or(Malformed)?;
        if (*format, *tag) != (FORMAT, M::TAG) {
            return Err(Malformed);
        }
        let sessions = Sessions::load(config, &mut rest)?;
        let machine = M::restore(&settings, rest)?;
        Ok(Replica { config, settings, machine, sessions, applied: index })
    }

    /// The digest of the state in a snapshot, as in [`super::Observation`].
    ///
    /// # Errors
    /// As for [`Replica::restore`].
    pub fn digest_of_snapshot(bytes: &[u8]) -> Result<u64, Malformed> {
        let replica = Replica::<M>::restore(
            ServiceConfig::default(),
            M::Settings::default(),
            Index(0),
            bytes,
        )?;
        Ok(replica.digest())
    }
}
