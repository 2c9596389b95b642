//! The server under test: S1 of a cluster. The test plays the other members. The disk and the
//! service of S1 are fast unless the test changes that.

use bytes::Bytes;
use labrpc::{Event, NodeId, Rng, Time};
use shardlab::raft::message::{
    AppendEntries, AppendEntriesReply, AppendOutcome, InstallSnapshot, InstallSnapshotReply,
    Message, RequestVote, RequestVoteReply,
};
use shardlab::raft::{
    Apply, Bug, Config, Drift, Entry, EntryId, HardState, Index, Input, Membership,
    MembershipChange, Outgoing, Payload, ProposeError, Raft, Ready, Saved, SnapshotMeta,
    SnapshotSource, Term, View, storage,
};
use std::time::Duration;

/// The id of the server under test.
pub const ME: u32 = 1;

/// All election timeouts have this length, so that a test can tell when the timer was reset.
pub const TIMEOUT: Duration = Duration::from_millis(300);

/// The default time between heartbeats.
pub const HEARTBEAT: Duration = Duration::from_millis(100);

/// The shortest time, for tests of the last moment before a deadline.
pub const NANOSECOND: Duration = Duration::from_nanos(1);

/// The index and the term of an entry.
pub type Id = (u64, u64);

/// Messages with their receivers.
pub type Sent = Vec<(u32, Message)>;

/// The initial state and the settings of the server. The defaults are the plain Raft of Figure 2.
pub struct Setup {
    config: Config,
    saved: Saved,
}

/// S1 in a cluster of this size, with an empty log, in term 0.
pub fn one_of(servers: u32) -> Setup {
    let config = Config {
        election_timeout: (TIMEOUT, TIMEOUT),
        noop_on_election: false,
        pre_vote: false,
        check_quorum: false,
        retransmit_votes: false,
        ..Config::new(NodeId(ME), (1..=servers).map(NodeId))
    };
    Setup { config, saved: Saved::default() }
}

impl Setup {
    /// Changes the settings.
    pub fn with(mut self, change: impl FnOnce(&mut Config)) -> Setup {
        change(&mut self.config);
        self
    }

    /// Starts with entries of these terms. The server's own term is that of the last entry.
    pub fn log(mut self, terms: &[u64]) -> Setup {
        self.saved.entries = entries(0, terms);
        self.saved.hard_state.term = Term(terms.last().copied().unwrap_or(0));
        self
    }

    /// Starts in this term, without a vote.
    pub fn term(mut self, term: u64) -> Setup {
        self.saved.hard_state = HardState { term: Term(term), vote: None };
        self
    }

    /// Enables leases, with clocks that run at the same rate.
    pub fn leases(mut self) -> Setup {
        self.config.lease = Some(Drift { slowest: 1_000_000, fastest: 1_000_000 });
        self
    }

    /// Starts the server, optionally with a planted bug.
    pub fn start(self, bug: Option<Bug>) -> TestServer {
        let disk = storage::records_of(&self.saved).iter().map(<[u8]>::to_vec).collect();
        let config = Config { bug, ..self.config };
        let core = Raft::new(config.clone(), self.saved, Time::ZERO, rng());
        TestServer {
            config,
            core,
            now: Time::ZERO,
            slow_disk: false,
            slow_service: false,
            unapplied: None,
            unsynced: None,
            disk,
            sent: Vec::new(),
            delivered: Vec::new(),
            snapshots: Vec::new(),
            reads: Vec::new(),
            proposals: Vec::new(),
            events: Vec::new(),
        }
    }
}

fn rng() -> Rng {
    Rng::of_node(0, NodeId(ME), 1, "paper")
}

/// A running core, with its disk and its service.
pub struct TestServer {
    config: Config,
    core: Raft,
    now: Time,
    /// Writes wait for [`TestServer::sync`].
    pub slow_disk: bool,
    /// Committed entries wait for [`TestServer::apply`].
    pub slow_service: bool,
    unapplied: Option<Index>,
    unsynced: Option<(u64, Vec<Vec<u8>>)>,
    disk: Vec<Vec<u8>>,
    sent: Sent,
    /// What the service has received.
    delivered: Vec<Apply>,
    /// The snapshots that the server has written.
    snapshots: Vec<SnapshotSource>,
    reads: Vec<Option<u64>>,
    proposals: Vec<Result<u64, ProposeError>>,
    events: Vec<Event>,
}

impl TestServer {
    /// Steps the core. Returns the messages that it sends.
    pub fn step(&mut self, input: Input) -> Sent {
        self.step_all([input])
    }

    /// Steps the core with several inputs before it does any work, as a busy driver does.
    pub fn step_all(&mut self, inputs: impl IntoIterator<Item = Input>) -> Sent {
        inputs.into_iter().for_each(|input| self.core.step(self.now, input));
        self.settle();
        std::mem::take(&mut self.sent)
    }

    /// Delivers a message from another server.
    pub fn receive(&mut self, from: u32, message: Message) -> Sent {
        self.step(Input::Message { from: NodeId(from), message })
    }

    /// Advances the time and wakes the server.
    pub fn wait(&mut self, time: Duration) -> Sent {
        self.now += time;
        self.step(Input::Timeout)
    }

    /// Lets an election timeout pass.
    pub fn time_out(&mut self) -> Sent {
        self.wait(TIMEOUT)
    }

    /// Wins an election with all votes. Returns what the new leader sends.
    pub fn lead(&mut self) -> Sent {
        self.time_out();
        let term = self.view().term.0;
        let voters = self.config.membership.voters.clone();
        voters
            .iter()
            .filter(|node| node.0 != ME)
            .flat_map(|node| self.receive(node.0, vote_reply(term)))
            .collect()
    }

    /// The service proposes a command.
    pub fn propose(&mut self) -> Sent {
        self.propose_command(Bytes::from_static(b"x"))
    }

    /// The service proposes this command.
    pub fn propose_command(&mut self, command: Bytes) -> Sent {
        self.step(Input::Propose { id: 0, command })
    }

    /// An administrator proposes a membership change.
    pub fn change(&mut self, change: MembershipChange) -> Sent {
        self.step(Input::ChangeMembership { id: 0, change })
    }

    /// The voters and the learners in force on the server.
    pub fn members(&self) -> (Vec<u32>, Vec<u32>) {
        let Membership { voters, learners } = self.core.membership();
        let numbers = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect();
        (numbers(voters), numbers(learners))
    }

    /// The results of all proposals: the index of the entry, or the error.
    pub fn proposals(&self) -> &[Result<u64, ProposeError>] {
        &self.proposals
    }

    /// The service wants to read.
    pub fn read(&mut self) -> Sent {
        self.step(Input::Read { id: 0 })
    }

    /// The service requests a read that a follower may also answer.
    pub fn follower_read(&mut self) -> Sent {
        self.step(Input::FollowerRead { id: 0 })
    }

    /// The results of all answered reads: the index, or `None` if the read failed.
    pub fn reads(&self) -> &[Option<u64>] {
        &self.reads
    }

    /// Makes the pending write durable.
    pub fn sync(&mut self) -> Sent {
        let (seq, records) = self.unsynced.take().expect("no write is pending");
        self.disk.extend(records);
        self.step(Input::Durable { seq })
    }

    /// Lets the service apply everything that it has received.
    pub fn apply(&mut self) -> Sent {
        let index = self.unapplied.take().expect("the service has nothing to apply");
        self.step(Input::Applied { index })
    }

    /// Restarts the server after a power failure, which loses the pending write.
    pub fn restart(&mut self) {
        let saved = Saved::recover(self.disk.iter().map(Vec::as_slice))
            .expect("the core writes no log with a gap");
        self.unsynced = None;
        self.delivered.clear();
        self.core = Raft::new(self.config.clone(), saved, self.now, rng());
        self.settle();
    }

    /// The state that observers see.
    pub fn view(&self) -> View {
        self.core.view()
    }

    /// The events since the last call.
    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    /// The core, for its getters.
    pub fn core(&self) -> &Raft {
        &self.core
    }

    pub fn commit(&self) -> u64 {
        self.view().commit.0
    }

    /// The terms of the entries after the snapshot.
    pub fn log(&self) -> Vec<u64> {
        self.core.persistent_state().entries.iter().map(|entry| entry.id.term.0).collect()
    }

    pub fn now(&self) -> Time {
        self.now
    }

    pub fn deadline(&self) -> Time {
        self.core.deadline()
    }

    /// The indexes of the entries and of the snapshots that the service has received.
    pub fn delivered(&self) -> (Vec<u64>, Vec<u64>) {
        let (entries, snapshots): (Vec<&Apply>, _) =
            self.delivered.iter().partition(|item| matches!(item, Apply::Entry(_)));
        let indexes = |items: Vec<&Apply>| items.into_iter().map(|item| item.index().0).collect();
        (indexes(entries), indexes(snapshots))
    }

    /// The sources of the snapshots that the server has written.
    pub fn snapshots_written(&self) -> &[SnapshotSource] {
        &self.snapshots
    }

    fn settle(&mut self) {
        loop {
            let ready = self.core.ready();
            if !self.carry_out(*ready) {
                return;
            }
        }
    }

    /// Sends, writes and applies what the core asks for. Returns whether the core may have new work
    /// now.
    fn carry_out(&mut self, ready: Ready) -> bool {
        self.events.extend(ready.events);
        self.sent.extend(ready.send.into_iter().map(sent));
        self.reads
            .extend(ready.reads.into_iter().map(|(_, answer)| answer.ok().map(|index| index.0)));
        self.proposals
            .extend(ready.proposals.into_iter().map(|(_, answer)| answer.map(|id| id.index.0)));
        let mut inputs = Vec::new();
        if let Some(write) = ready.write {
            self.snapshots.extend(write.snapshot.iter().map(|snapshot| snapshot.source));
            let records = storage::records(&write).iter().map(<[u8]>::to_vec).collect();
            if self.slow_disk {
                self.unsynced = Some((write.seq, records));
            } else {
                self.disk.extend(records);
                inputs.push(Input::Durable { seq: write.seq });
            }
        }
        if let Some(index) = ready.apply.last().map(Apply::index) {
            if self.slow_service {
                self.unapplied = Some(index);
            } else {
                inputs.push(Input::Applied { index });
            }
        }
        self.delivered.extend(ready.apply);
        let more = !inputs.is_empty();
        inputs.into_iter().for_each(|input| self.core.step(self.now, input));
        more
    }
}

/// Snapshots have no bytes here, so each is a single chunk.
fn sent(outgoing: Outgoing) -> (u32, Message) {
    match outgoing {
        Outgoing::Message { to, message } => (to.0, message),
        Outgoing::Chunk { to, term, snapshot, offset, .. } => (
            to.0,
            Message::InstallSnapshot(InstallSnapshot {
                term,
                snapshot,
                offset,
                done: true,
                data: Bytes::new(),
            }),
        ),
    }
}

// --- messages

fn entry_id((index, term): Id) -> EntryId {
    EntryId::new(Term(term), Index(index))
}

/// Entries of these terms, after `prev`.
fn entries(prev: u64, terms: &[u64]) -> Vec<Entry> {
    let ids = terms.iter().zip(prev + 1..).map(|(&term, index)| entry_id((index, term)));
    ids.map(|id| Entry { id, payload: Payload::Noop }).collect()
}

/// Returns an AppendEntries with entries of these terms, after `prev`.
pub fn append(term: u64, prev: Id, terms: &[u64], commit: u64) -> Message {
    let (prev_log, entries) = (entry_id(prev), entries(prev.0, terms));
    let (term, leader_commit) = (Term(term), Index(commit));
    Message::AppendEntries(AppendEntries {
        term,
        prev_log,
        leader_commit,
        round: 0,
        match_index: Index(0),
        entries,
        match_term: Term(0),
    })
}

/// Returns an AppendEntries with one entry after `prev`: a configuration with these voters.
pub fn append_members(term: u64, prev: Id, voters: &[u32]) -> Message {
    let mut message = append(term, prev, &[term], 0);
    if let Message::AppendEntries(request) = &mut message {
        let membership = Membership::of(voters.iter().copied().map(NodeId));
        request.entries[0].payload = Payload::Membership(membership);
    }
    message
}

/// Returns the reply of a follower whose log matches up to `match_index`.
pub fn accepted(term: u64, match_index: u64) -> Message {
    append_reply(term, 0, AppendOutcome::Accepted { match_index: Index(match_index) })
}

/// Returns the reply of a follower whose log ends before `prev`.
pub fn rejected(term: u64, prev: u64, log_ends_at: u64) -> Message {
    let (prev, conflict) = (Index(prev), Index(log_ends_at + 1));
    append_reply(term, 0, AppendOutcome::Rejected { prev, conflict, conflict_term: None })
}

/// Returns a reply to an AppendEntries of this round.
pub fn append_reply(term: u64, round: u64, outcome: AppendOutcome) -> Message {
    Message::AppendEntriesReply(AppendEntriesReply { term: Term(term), round, outcome })
}

pub fn request_vote(term: u64, last: Id) -> Message {
    Message::RequestVote(RequestVote {
        term: Term(term),
        last_log: entry_id(last),
        transfer: false,
    })
}

/// Returns a reply that grants a vote.
pub fn vote_reply(term: u64) -> Message {
    Message::RequestVoteReply(RequestVoteReply { term: Term(term), granted: true })
}

/// Returns an InstallSnapshot with a chunk of four bytes.
pub fn install(term: u64, last: Id, offset: u64, done: bool) -> Message {
    let snapshot =
        SnapshotMeta { last: entry_id(last), membership: Membership::of([1, 2, 3].map(NodeId)) };
    Message::InstallSnapshot(InstallSnapshot {
        term: Term(term),
        snapshot,
        offset,
        done,
        data: Bytes::from_static(b"four"),
    })
}

// --- sent messages

/// The outcomes in the replies to AppendEntries.
pub fn outcomes(sent: &Sent) -> Vec<AppendOutcome> {
    let outcome = |(_, message): &(u32, Message)| match message {
        Message::AppendEntriesReply(reply) => Some(reply.outcome.clone()),
        _ => None,
    };
    sent.iter().filter_map(outcome).collect()
}

/// Whether each reply to RequestVote grants the vote.
pub fn votes(sent: &Sent) -> Vec<bool> {
    let vote = |(_, message): &(u32, Message)| match message {
        Message::RequestVoteReply(reply) => Some(reply.granted),
        _ => None,
    };
    sent.iter().filter_map(vote).collect()
}

/// The next offset in each reply to InstallSnapshot; `None` if the snapshot is installed.
pub fn next_offsets(sent: &Sent) -> Vec<Option<u64>> {
    let next_offset = |(_, message): &(u32, Message)| match message {
        Message::InstallSnapshotReply(InstallSnapshotReply { done, next, .. }) => {
            Some((!done).then_some(*next))
        }
        _ => None,
    };
    sent.iter().filter_map(next_offset).collect()
}

/// The AppendEntries to one server: the previous entry, and the number of new entries.
pub fn appends_to(to: u32, sent: &Sent) -> Vec<(Id, usize)> {
    let append = |(receiver, message): &(u32, Message)| match message {
        Message::AppendEntries(append) if *receiver == to => {
            Some(((append.prev_log.index.0, append.prev_log.term.0), append.entries.len()))
        }
        _ => None,
    };
    sent.iter().filter_map(append).collect()
}

/// The receivers of all messages of this kind.
pub fn receivers(kind: &str, sent: &Sent) -> Vec<u32> {
    sent.iter().filter(|(_, message)| message.kind().name() == kind).map(|(to, _)| *to).collect()
}
