//! Test harness for invariants: feeds facts to one invariant and returns its verdicts.

use super::{CheckResult, Fact, GhostState, Invariant};
use bytes::Bytes;
use labrpc::sim::{EventTime, Packet};
use labrpc::{Direction, EntryPayload, Event, Index, Kind, NodeId, Role, Term, Time};
use sim_model::system::{DurableChange, MessageSummary, Recovered};

pub fn node(n: u32) -> NodeId {
    NodeId(n)
}

/// A cluster and the one invariant that checks it.
pub struct Harness<I> {
    pub known: GhostState,
    /// The time of the next fact.
    pub now: Time,
    invariant: I,
}

impl<I: Invariant> Harness<I> {
    /// Starts servers 1 to `n` with empty disks.
    pub fn new(n: u32, invariant: I) -> Harness<I> {
        let mut harness = Harness { known: GhostState::new(n), now: Time::ZERO, invariant };
        for server in 1..=n {
            harness.boot(server);
        }
        harness
    }

    /// Creates servers 1 to `n`, which emit no events.
    pub fn without_events(n: u32, invariant: I) -> Harness<I> {
        Harness { known: GhostState::new(n), now: Time::ZERO, invariant }
    }

    pub fn boot(&mut self, n: u32) {
        let empty = Ok(Recovered::default().summary());
        self.observe(&Fact::Booting {
            node: node(n),
            expected: &empty,
            was_pending: false,
            is_damaged: false,
        })
        .unwrap();
        let nothing = (Index(0), Term(0));
        let recovered =
            Event::Recovered { term: Term(0), vote: None, snapshot: nothing, last: nothing };
        self.emit(n, recovered).unwrap();
    }

    pub fn observe(&mut self, fact: &Fact<'_>) -> CheckResult {
        self.known.stamp = EventTime { at: self.now, nth: self.known.stamp.nth + 1 };
        let watched = self.invariant.info().watches.contains(&fact.kind());
        if watched {
            self.invariant.before(&self.known, fact)?;
        }
        self.known.learn(fact);
        if watched { self.invariant.after(&self.known, fact) } else { Ok(()) }
    }

    pub fn emit(&mut self, n: u32, event: Event) -> CheckResult {
        self.observe(&Fact::Emitted { node: node(n), event: &event })
    }

    pub fn persist(&mut self, n: u32, change: DurableChange) -> CheckResult {
        self.observe(&Fact::Durable { node: node(n), change: &change })
    }

    pub fn send(&mut self, from: u32, to: u32, wire: &MessageSummary) -> CheckResult {
        let packet = packet(from, to);
        self.observe(&Fact::Sent { packet: &packet, wire: Some(wire) })
    }

    pub fn apply(&mut self, n: u32, index: u64, command: &str) -> CheckResult {
        let hash = super::hash_of_payload(&content(command));
        self.observe(&Fact::Applied { node: node(n), index: Index(index), term: None, hash })
    }

    // Common steps. They panic if the invariant fails, except `lead`.

    pub fn enter_term(&mut self, n: u32, term: u64, vote: Option<u32>) {
        let vote = vote.map(NodeId);
        self.emit(n, Event::Term { term: Term(term), vote }).unwrap();
        self.persist(n, DurableChange::HardState { term: Term(term), vote }).unwrap();
    }

    pub fn lead(&mut self, n: u32, term: u64) -> CheckResult {
        self.emit(n, Event::Role { role: Role::Leader, term: Term(term) })
    }

    /// Appends an entry in memory and on disk.
    pub fn append(&mut self, n: u32, index: u64, term: u64, command: &str) {
        self.emit(n, appended(index, term, command)).unwrap();
        self.persist(n, entry(index, term, command)).unwrap();
    }
}

pub fn content(command: &str) -> EntryPayload {
    EntryPayload::Command(Bytes::copy_from_slice(command.as_bytes()))
}

pub fn appended(index: u64, term: u64, command: &str) -> Event {
    Event::Appended { index: Index(index), term: Term(term), content: content(command) }
}

pub fn entry(index: u64, term: u64, command: &str) -> DurableChange {
    DurableChange::Entry { index: Index(index), term: Term(term), content: content(command) }
}

/// An empty AppendEntries request.
pub fn heartbeat(term: u64) -> MessageSummary {
    let (prev, commit) = ((Index(0), Term(0)), Index(0));
    MessageSummary::Append { term: Term(term), prev, entries: 0, commit }
}

pub fn packet(from: u32, to: u32) -> Packet {
    let body = Bytes::from_static(b"body");
    Packet {
        number: 1,
        from: node(from),
        to: node(to),
        kind: Kind::new("test"),
        direction: Direction::OneWay,
        call: 0,
        hash: xxhash_rust::xxh3::xxh3_64(&body),
        body,
        sent: Time::ZERO,
        copy: false,
    }
}
