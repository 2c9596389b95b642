//! One Raft server as a pure state machine: inputs go in, [`Ready`] comes out.
//!
//! The state machine has no clock, disk, network or thread. Its only randomness comes from the
//! random number generator that its creator passes in: the election timeouts, and the number of the
//! first [`ReadIndex`](super::message::ReadIndex). With the same generator, the same inputs
//! therefore have the same effects in a simulation, in a unit test and on a real machine.
//!
//! [`Raft::step`] passes each input to its handler in `election.rs`, `replication.rs` or
//! `commit.rs`. Messages go through `on_message`, at the end of this file, which first applies
//! Figure 2's rule for higher terms.

use super::bugs::bug;
use super::catch_up::archive::Segment;
use super::catch_up::errand::Errand;
use super::catch_up::link::Link;
use super::config::Config;
use super::extensions::membership::MembershipChange;
use super::extensions::slow_disk::DiskCheck;
use super::log::Log;
use super::message::Message;
use super::quorum::Quorum;
use super::ready::{Outbox, Promise, Ready};
use super::state::{CandidateState, LeaderState, PersistentState, VolatileState};
use super::types::{
    Entry, EntryId, HardState, Index, Membership, Payload, Role, Saved, SnapshotMeta, Term,
};
use super::writes::Writes;
use bytes::Bytes;
use labrpc::{EntryPayload, Event, NodeId, Rng, Time, Tuning, settings};
use std::collections::{BTreeMap, VecDeque};

/// Something that happened to a server.
#[derive(Clone, Debug)]
pub enum Input {
    /// The clock has reached [`Raft::deadline`]. Before that time, this input has no effect.
    Timeout,
    /// A message arrived.
    Message {
        /// The sender.
        from: NodeId,
        /// The message.
        message: Message,
    },
    /// The driver received a message from the current leader but had to delay or drop it. The
    /// server still resets its election timer.
    LeaderIsAlive {
        /// The sender.
        leader: NodeId,
    },
    /// The service proposes a command. The result is in [`Ready::proposals`].
    Propose {
        /// Chosen by the caller, to identify the result.
        id: u64,
        /// The command.
        command: Bytes,
    },
    /// The service wants to read the committed state without a log entry. The result is in
    /// [`Ready::reads`].
    Read {
        /// Chosen by the caller, to identify the result.
        id: u64,
    },
    /// Like [`Input::Read`], but a follower does not refuse: it asks its leader for the index of
    /// the read.
    FollowerRead {
        /// Chosen by the caller, to identify the result.
        id: u64,
    },
    /// An administrator proposes to add, promote or remove one server. The result is in
    /// [`Ready::proposals`].
    ChangeMembership {
        /// Chosen by the caller, to identify the result.
        id: u64,
        /// The change.
        change: MembershipChange,
    },
    /// An administrator asks this server to transfer its leadership. There is no result, and the
    /// transfer may fail.
    Transfer {
        /// The new leader.
        to: NodeId,
    },
    /// The service has a snapshot of its state at `index`, so the log up to there can be compacted.
    Compact {
        /// The last entry that the snapshot covers.
        index: Index,
    },
    /// A write is durable.
    Durable {
        /// The number of the write, [`Write::seq`](super::Write::seq).
        seq: u64,
    },
    /// The service has applied everything up to `index`.
    Applied {
        /// The index that the service has reached.
        index: Index,
    },
}

/// The part of a server's state that observers see.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct View {
    /// Follower, candidate or leader.
    pub role: Role,
    /// The current term.
    pub term: Term,
    /// The vote of this server in that term.
    pub vote: Option<NodeId>,
    /// The leader of that term, if the server knows it.
    pub leader: Option<NodeId>,
    /// The highest index known to be committed.
    pub commit: Index,
    /// The highest index that the service has applied.
    pub applied: Index,
    /// The last entry that the latest snapshot covers.
    pub snapshot: EntryId,
    /// The last entry of the log.
    pub last: EntryId,
    /// The highest index up to which the log is durable.
    pub durable: Index,
    /// The service has applied everything that was committed at this time, which is initially the
    /// server's start time. It is measured when a message arrives, so it can be too late by that
    /// message's network delay.
    pub current_at: Time,
}

/// One Raft server.
#[derive(Debug)]
pub struct Raft {
    pub(super) config: Config,
    pub(super) tuning: Tuning,
    pub(super) rng: Rng,
    /// The time of the current input, by this server's clock.
    pub(super) now: Time,

    // The state of Figure 2.
    pub(super) persistent: PersistentState,
    pub(super) volatile: VolatileState,
    pub(super) candidate: CandidateState,
    pub(super) leader: LeaderState,

    // Extension: catch_up (both fields).
    pub(super) links: BTreeMap<NodeId, Link>,
    pub(super) archive: VecDeque<Segment>,

    // Extension: slow_disk.
    pub(super) disk_check: DiskCheck,

    // The work for the driver.
    pub(super) outbox: Outbox,
    pub(super) writes: Writes,
    pub(super) errands: Vec<Errand>,
    pub(super) has_errand_runner: bool,
    /// The next [`Ready`], still incomplete.
    pub(super) output: Box<Ready>,
    /// An empty [`Ready`], kept so that its allocations can be reused.
    spare: Option<Box<Ready>>,
}

impl Raft {
    /// Starts a server with the state that it found on its disk.
    ///
    /// # Panics
    /// If an entry is missing from `saved`, or if the longest election timeout is shorter than the
    /// shortest.
    pub fn new(config: Config, saved: Saved, now: Time, rng: Rng) -> Raft {
        let config = config.within_bounds();
        let hard_state = saved.hard_state;
        let initial =
            || SnapshotMeta { last: EntryId::ZERO, membership: config.membership.clone() };
        let snapshot = saved.snapshot.unwrap_or_else(initial);
        let log = Log::restore(snapshot.last, saved.entries);
        let mut raft = Raft {
            now,
            volatile: VolatileState::new(now, &snapshot, &log, &rng),
            tuning: Tuning::default(),
            rng,
            candidate: CandidateState::new(),
            leader: LeaderState::new(),
            links: BTreeMap::new(),
            archive: VecDeque::new(),
            disk_check: DiskCheck::default(),
            errands: Vec::new(),
            has_errand_runner: false,
            outbox: Outbox::new(hard_state),
            writes: Writes::new(hard_state),
            output: Box::default(),
            spare: None,
            persistent: PersistentState {
                hard_state,
                log,
                durable_snapshot: snapshot.clone(),
                snapshot,
            },
            config,
        };
        raft.reset_election_timer();
        let snapshot = raft.persistent.snapshot.last;
        let last = raft.last_log();
        raft.output.emit(Event::Recovered {
            term: hard_state.term,
            vote: hard_state.vote,
            snapshot: (snapshot.index, snapshot.term),
            last: (last.index, last.term),
        });
        raft
    }

    /// Processes one input. Time never goes back: an earlier `now` counts as the time of the last
    /// input.
    ///
    /// # Panics
    /// If a message shows that a safety property of Raft is violated, for example by a second
    /// leader in the same term.
    #[inline]
    pub fn step(&mut self, now: Time, input: Input) {
        self.now = self.now.max(now);
        match input {
            Input::Timeout => self.on_timeout(),
            Input::Message { from, message } => self.on_message(from, message),
            Input::LeaderIsAlive { leader } => self.follow_leader(self.term(), leader),
            Input::Propose { id, command } => self.on_propose(id, command),
            // The next five inputs belong to extensions.
            Input::Read { id } => self.on_read(id),
            Input::FollowerRead { id } => self.on_follower_read(id),
            Input::ChangeMembership { id, change } => self.on_change_membership(id, change),
            Input::Transfer { to } => self.on_transfer(to),
            Input::Compact { index } => self.on_compact(index),
            Input::Durable { seq } => self.on_durable(seq),
            Input::Applied { index } => self.on_applied(index),
        }
    }

    /// Returns the work for the driver. Each piece of work is returned once.
    #[inline]
    pub fn ready(&mut self) -> Box<Ready> {
        self.release_messages();
        self.replicate();
        if let Some(write) = self.take_write() {
            self.output.write = Some(write);
        }
        self.deliver_committed();
        self.outbox.take(&mut self.output.send);
        std::mem::replace(&mut self.output, self.spare.take().unwrap_or_default())
    }

    /// Takes back a [`Ready`] whose work is done, to reuse its memory.
    #[inline]
    pub fn recycle(&mut self, mut done: Box<Ready>) {
        done.clear();
        self.spare = Some(done);
    }

    /// The time at which the driver must step [`Input::Timeout`]. Any input can change it.
    pub fn deadline(&self) -> Time {
        let election = self.volatile.election_deadline;
        match self.volatile.role {
            Role::Leader => {
                let LeaderState { heartbeat_deadline, check_quorum_deadline, transfer, .. } =
                    &self.leader;
                let transfer = transfer.as_ref().map_or(Time::NEVER, |transfer| transfer.deadline);
                transfer.min(*heartbeat_deadline).min(*check_quorum_deadline)
            }
            Role::Candidate => election.min(self.candidate.retransmit_deadline),
            Role::Follower | Role::PreCandidate => election,
        }
    }

    /// Whether this server is waiting for [`Input::Applied`], either to answer a read or because
    /// the service's queue is full.
    pub fn waits_for_service(&self) -> bool {
        let VolatileState { last_delivered, last_applied, .. } = &self.volatile;
        let is_full = last_delivered.0 >= last_applied.0 + self.config.max_unapplied;
        is_full || self.leader.reads.wait_for_service()
    }

    /// The persistent state in memory. If [`Raft::ready`] has just returned a write, the disk holds
    /// the same state after that write. So instead of executing that write, a driver can replace
    /// the whole log file with this state.
    pub fn persistent_state(&self) -> Saved {
        let PersistentState { hard_state, log, snapshot, .. } = &self.persistent;
        Saved {
            hard_state: *hard_state,
            snapshot: (snapshot.last.index > Index(0)).then(|| snapshot.clone()),
            entries: log.slice(snapshot.last.index.next(), usize::MAX, usize::MAX),
        }
    }

    /// As many entries after `prev` as fit in one message, or none if `prev` is not in the log.
    pub(super) fn entries_after(&self, prev: EntryId) -> Vec<Entry> {
        const BYTES: usize = 256 << 10;
        let log = &self.persistent.log;
        if !log.contains(prev) {
            return Vec::new();
        }
        let bytes = settings::LOG_PAGE_BYTES.limit(&self.tuning, BYTES);
        log.slice(prev.index.next(), self.config.max_entries, bytes)
    }

    /// The state that observers see.
    pub fn view(&self) -> View {
        let HardState { term, vote } = self.persistent.hard_state;
        View {
            role: self.volatile.role,
            term,
            vote,
            leader: self.volatile.leader,
            commit: self.volatile.commit_index,
            applied: self.volatile.last_applied,
            snapshot: self.persistent.snapshot.last,
            last: self.last_log(),
            durable: self.persistent.log.durable(),
            current_at: self.volatile.current_at,
        }
    }

    /// The snapshots whose bytes the driver must keep: the latest, the latest durable one, one that
    /// the service has yet to restore, and those that this leader is sending.
    pub fn needed_snapshots(&self) -> impl Iterator<Item = EntryId> + '_ {
        let own = [self.persistent.snapshot.last, self.persistent.durable_snapshot.last];
        let pending = self.volatile.pending_restore.as_ref().map(|meta| meta.last);
        own.into_iter().chain(pending).chain(self.snapshots_in_transfer())
    }

    /// The current membership, which is the latest one in the log, committed or not (thesis 4.1).
    /// If the log has none, it comes from the snapshot or the initial configuration.
    pub fn membership(&self) -> &Membership {
        let memberships = &self.volatile.memberships;
        let (_, latest) = memberships.latest();
        bug!(self, MembershipAfterCommit => return memberships.at(self.volatile.commit_index));
        latest
    }

    // --- shared by all rules

    /// `currentTerm`.
    pub(super) fn term(&self) -> Term {
        self.persistent.hard_state.term
    }

    /// The last entry of the log.
    pub(super) fn last_log(&self) -> EntryId {
        self.persistent.log.last()
    }

    pub(super) fn quorum(&self) -> Quorum<'_> {
        Quorum::of(self.membership())
    }

    /// The other members.
    pub(super) fn peers(&self) -> Vec<NodeId> {
        self.membership().members().filter(|&node| node != self.config.me).collect()
    }

    /// Whether the entry at the commit index is of the current term. Only then does a leader know
    /// which entries are committed (§8).
    pub(super) fn has_committed_in_term(&self) -> bool {
        self.persistent.log.term_at(self.volatile.commit_index) == Some(self.term())
    }

    /// Becomes a follower. In a later term, this server has not voted yet (§5.1). In the same term
    /// it keeps its vote, because a server votes only once in a term (§5.2).
    #[track_caller]
    pub(super) fn become_follower(&mut self, term: Term, leader: Option<NodeId>) {
        if term > self.term() || bug!(self, VoteClearedSameTerm) {
            self.set_hard_state(HardState { term, vote: None });
        }
        if self.volatile.role == Role::Leader {
            self.leader.transfer = None; // Extension: transfer.
            // Extension: catch_up.
            for (peer, _) in std::mem::take(&mut self.links) {
                self.ask_driver(Errand::Abandon(peer));
            }
            self.remove_segments_up_to(self.last_log().index); // Extension: catch_up.
            self.fail_reads(leader); // Extension: reads.
            self.reset_election_timer();
        }
        self.set_role(Role::Follower);
        self.volatile.leader = leader;
    }

    /// Sets `currentTerm` and `votedFor` in memory. The next write makes them durable.
    #[track_caller]
    pub(super) fn set_hard_state(&mut self, hard_state: HardState) {
        if hard_state.term > self.term() {
            self.outbox.drop_waiting();
        }
        if hard_state != self.persistent.hard_state {
            self.persistent.hard_state = hard_state;
            let HardState { term, vote } = hard_state;
            self.output.emit(Event::Term { term, vote });
        }
    }

    #[track_caller]
    pub(super) fn set_role(&mut self, role: Role) {
        if role != self.volatile.role {
            self.volatile.role = role;
            self.output.emit(Event::Role { role, term: self.term() });
        }
    }

    /// Restarts the election timer with a new random timeout (§5.2).
    pub(super) fn reset_election_timer(&mut self) {
        let (min, max) = self.election_timeouts(); // Extension: slow_elections.
        self.volatile.election_deadline = self.now + self.rng.duration_between(min, max);
        self.candidate.outranks_a_candidate = false; // Extension: membership.
    }

    /// Holds a message back until the current term is durable.
    pub(super) fn promise_term(&self) -> Promise {
        Promise { term: self.term(), ..Promise::default() }
    }

    /// Appends an entry that this server has created or received from its leader.
    #[track_caller]
    pub(super) fn append(&mut self, entry: Entry) {
        let EntryId { term, index } = entry.id;
        let content = match &entry.payload {
            Payload::Noop => EntryPayload::Noop,
            Payload::Command(command) => EntryPayload::Command(command.clone()),
            Payload::Membership(membership) => {
                EntryPayload::Membership(Box::new(membership.clone().into()))
            }
        };
        self.output.emit(Event::Appended { index, term, content });
        self.volatile.memberships.record(&entry); // Extension: membership.
        let changes_membership = matches!(entry.payload, Payload::Membership(_));
        self.persistent.log.append(entry);
        // Extension: membership.
        if changes_membership && self.volatile.role == Role::Leader {
            self.track_members();
        }
    }

    /// Removes the entry at `from` and all entries after it, with the memberships that they
    /// contain.
    ///
    /// # Panics
    /// If the entry is committed. Then a safety property of Raft is already violated, and
    /// continuing would hide that.
    #[track_caller]
    pub(super) fn truncate(&mut self, from: Index) {
        // If any bug is planted, `bug!(self)` skips this assertion so that the simulator's own
        // checks have to find the violation.
        let is_uncommitted = from > self.volatile.commit_index || bug!(self);
        assert!(is_uncommitted, "entry {from} is committed and must not be truncated");
        self.persistent.log.truncate(from);
        self.output.emit(Event::Truncated { from });
        bug!(self, CutMembershipInForce => return);
        self.volatile.memberships.truncate(from); // Extension: membership.
    }

    fn on_timeout(&mut self) {
        if self.volatile.role == Role::Leader {
            return self.on_leader_timeout();
        }
        if self.now >= self.volatile.election_deadline {
            self.on_election_timeout();
        } else if self.volatile.role == Role::Candidate
            && self.now >= self.candidate.retransmit_deadline
        {
            self.retransmit_votes();
        }
    }

    /// Handles the timers of a leader.
    fn on_leader_timeout(&mut self) {
        let now = self.now;
        // Extension: transfer.
        if let Some(failed) = self.leader.transfer.take_if(|transfer| now >= transfer.deadline) {
            self.output.emit(Event::TransferFailed { to: failed.to });
        }
        // Extension: check_quorum.
        if self.now >= self.leader.check_quorum_deadline {
            self.check_quorum();
        }
        self.hand_over_if_disk_lags(); // Extension: slow_disk.
        if self.volatile.role == Role::Leader && self.now >= self.leader.heartbeat_deadline {
            self.broadcast_heartbeat();
        }
    }

    /// Figure 2, followers, first rule: respond to RPCs. Every request and reply arrives here,
    /// whatever the role of this server.
    pub(super) fn on_message(&mut self, from: NodeId, message: Message) {
        // Extension: check_quorum.
        if self.is_disruptive(&message) {
            let term = message.term().unwrap_or_default();
            return self.output.emit(Event::Ignored { from, term });
        }
        // Figure 2, all servers, second rule (§5.1): a message with a later term makes this server
        // a follower in that term.
        if let Some(term) = message.term()
            && term > self.term()
        {
            self.become_follower(term, None);
        }
        match message {
            Message::RequestVote(request) => self.on_request_vote(from, &request),
            Message::RequestVoteReply(reply) => self.on_request_vote_reply(from, &reply),
            Message::AppendEntries(request) => self.on_append_entries(from, request),
            Message::AppendEntriesReply(reply) => self.on_append_entries_reply(from, &reply),
            // The remaining messages belong to extensions.
            Message::PreVote(request) => self.on_pre_vote(from, &request),
            Message::PreVoteReply(reply) => self.on_pre_vote_reply(from, &reply),
            Message::InstallSnapshot(request) => self.on_install_snapshot(from, request),
            Message::InstallSnapshotReply(reply) => self.on_install_snapshot_reply(from, &reply),
            Message::TimeoutNow(request) => self.on_timeout_now(request.term),
            Message::ReadIndex(request) => self.on_read_index(from, &request),
            Message::ReadIndexReply(reply) => self.on_read_index_reply(from, &reply),
        }
    }
}
