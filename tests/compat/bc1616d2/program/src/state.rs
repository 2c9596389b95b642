//! The state of Figure 2, and how time, commands, the disk and the service change it.

use crate::bug::Bug;
use crate::log::EntryLog;
use crate::message::LogEntry;
use bytes::Bytes;
use futures::channel::mpsc;
use labrpc::{Index, NodeId, Request, Rng, Term, Time};
use serde::{Deserialize, Serialize};
use sim::system::ApplyMsg;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The settings of a server.
pub struct Config {
    pub me: NodeId,
    /// The number of servers in the cluster.
    pub servers: usize,
    /// The bounds of the random election timeout.
    pub election: (Duration, Duration),
    pub heartbeat: Duration,
    pub bug: Option<Bug>,
}

/// The persistent state of Figure 2, except the snapshot. The log records where the snapshot ends.
#[derive(Default, Serialize, Deserialize)]
pub struct Persistent {
    pub term: Term,
    pub vote: Option<NodeId>,
    pub log: EntryLog,
}

/// One write to the disk.
pub struct Save {
    change: u64,
    pub state: Vec<u8>,
    pub snapshot: Option<Bytes>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Follower,
    Candidate,
    Leader,
}

/// Wakes a task. Several notifications before the task runs count as one.
pub struct Signal(mpsc::Sender<()>);

impl Signal {
    pub fn new() -> (Signal, mpsc::Receiver<()>) {
        // A channel has one slot per sender in addition to its capacity.
        let (sender, receiver) = mpsc::channel(0);
        (Signal(sender), receiver)
    }

    pub fn notify(&mut self) {
        let _ = self.0.try_send(());
    }
}

/// What a candidate or leader knows about another server.
pub struct Peer {
    /// nextIndex and matchIndex of Figure 2.
    pub next_index: Index,
    pub match_index: Index,
    /// The commit index in the last request to this server.
    pub sent_commit: Index,
    /// Whether the last request is unanswered.
    pub awaits_reply: bool,
    /// When to send the next request, even without a reply.
    pub next_heartbeat: Time,
    /// The earliest time to send the next snapshot.
    pub next_snapshot: Time,
    pub signal: Signal,
}

impl Peer {
    pub fn new(signal: Signal) -> Peer {
        let (next_index, none) = (Index(1), Index(0));
        Peer {
            next_index,
            match_index: none,
            sent_commit: none,
            awaits_reply: false,
            next_heartbeat: Time::ZERO,
            next_snapshot: Time::ZERO,
            signal,
        }
    }

    fn reset(&mut self, next: Index) {
        (self.next_index, self.match_index, self.sent_commit) = (next, Index(0), Index(0));
        (self.awaits_reply, self.next_heartbeat, self.next_snapshot) =
            (false, Time::ZERO, Time::ZERO);
        self.signal.notify();
    }
}

/// The state of one server.
pub struct State {
    pub config: Config,
    rng: Rng,
    // Persistent state on all servers. Each change must be followed by a call to `changed`.
    pub term: Term,
    pub vote: Option<NodeId>,
    pub log: EntryLog,
    pub snapshot: Bytes,
    // The number of changes to the persistent state, how many of these are durable, and whether the
    // snapshot is.
    changes: u64,
    saved: u64,
    snapshot_is_saved: bool,
    /// Replies that wait until this number of changes is durable, in ascending order.
    pending_replies: Vec<(u64, Request, Bytes)>,
    // Volatile state on all servers.
    pub role: Role,
    /// When the election timeout elapses.
    deadline: Time,
    pub commit: Index,
    /// The last index that was sent to the service: lastApplied in Figure 2.
    delivered: Index,
    /// Whether the service must restore the snapshot first.
    pub restore: bool,
    // Volatile state on candidates: the change that started the campaign, and the voters.
    campaign: u64,
    pub votes: BTreeSet<NodeId>,
    // Volatile state on leaders.
    pub peers: BTreeMap<NodeId, Peer>,
    saver: Signal,
    applier: Signal,
}

impl State {
    /// The state of a server after it has read its disk.
    pub fn new(
        config: Config,
        (disk, snapshot): (Persistent, Bytes),
        (rng, now): (Rng, Time),
        peers: BTreeMap<NodeId, Peer>,
        (saver, mut applier): (Signal, Signal),
    ) -> State {
        let Persistent { term, vote, mut log } = disk;
        // The log that was read is durable.
        log.begin_save();
        log.end_save();
        let base = log.base().0;
        applier.notify();
        let mut state = State {
            config,
            rng,
            term,
            vote,
            log,
            snapshot,
            changes: 0,
            saved: 0,
            snapshot_is_saved: true,
            pending_replies: Vec::new(),
            role: Role::Follower,
            deadline: now,
            commit: base,
            delivered: Index(0),
            restore: base > Index(0),
            campaign: 0,
            votes: BTreeSet::new(),
            peers,
            saver,
            applier,
        };
        state.reset_timer(now);
        state
    }

    pub fn majority(&self) -> usize {
        self.config.servers / 2 + 1
    }

    pub fn has(&self, bug: Bug) -> bool {
        self.config.bug == Some(bug)
    }

    /// Records a change to the persistent state.
    pub fn changed(&mut self) {
        self.changes += 1;
        self.saver.notify();
    }

    fn notify_peers(&mut self) {
        self.peers.values_mut().for_each(|peer| peer.signal.notify());
    }

    /// Figure 2, all servers: a server that sees a later term becomes a follower in it.
    pub fn observe_term(&mut self, term: Term) {
        if term > self.term {
            (self.term, self.vote, self.role) = (term, None, Role::Follower);
            self.changed();
        }
    }

    /// Appends a client's command if this server leads (Figure 2, leaders).
    pub fn start(&mut self, command: Bytes) -> Option<(Index, Term)> {
        if self.role != Role::Leader {
            return None;
        }
        self.log.push(LogEntry { term: self.term, command });
        self.changed();
        self.notify_peers();
        Some((self.log.last(), self.term))
    }

    // --- time

    pub fn deadline(&self) -> Time {
        self.deadline
    }

    /// Resets the election timer. The timeout is random so that split votes are rare (§5.2).
    pub fn reset_timer(&mut self, now: Time) {
        let (min, max) = self.config.election;
        self.deadline = now + self.rng.duration_between(min, max);
    }

    /// Starts an election if the timeout has elapsed (Figure 2, followers and candidates).
    pub fn tick(&mut self, now: Time) {
        if now < self.deadline {
            return;
        }
        self.reset_timer(now);
        if self.role == Role::Leader {
            return;
        }
        (self.term, self.vote, self.role) =
            (self.term.next(), Some(self.config.me), Role::Candidate);
        self.votes.clear();
        self.changed();
        self.campaign = self.changes;
    }

    /// Whether the candidate's term and its vote for itself are durable. Until then, the candidate
    /// sends no requests and does not count its own vote.
    pub fn may_campaign(&self) -> bool {
        self.role == Role::Candidate && self.saved >= self.campaign
    }

    /// Figure 2, candidates: become leader with the votes of a majority.
    pub fn count_votes(&mut self) {
        if self.role == Role::Candidate && self.votes.len() >= self.majority() {
            self.role = Role::Leader;
            let next = self.log.last().next();
            self.peers.values_mut().for_each(|peer| peer.reset(next));
        }
    }

    /// Figure 2, leaders, last rule: commit an entry of the current term that a majority stores,
    /// and all entries before it (§5.3, §5.4.2). The leader's own copy counts once it is durable.
    pub fn advance_commit_index(&mut self) {
        if self.role != Role::Leader {
            return;
        }
        let mut copies: Vec<Index> = self.peers.values().map(|peer| peer.match_index).collect();
        copies.push(self.log.stable());
        copies.sort_unstable_by(|one, other| other.cmp(one));
        let index = copies[self.majority() - 1];
        if index > self.commit && self.log.term_at(index) == Some(self.term) {
            self.commit_to(index);
            self.notify_peers();
        }
    }

    pub fn commit_to(&mut self, index: Index) {
        self.commit = self.commit.max(index);
        self.applier.notify();
    }

    // --- the disk

    /// The unsaved changes, if there are any.
    pub fn begin_save(&mut self) -> Option<Save> {
        if self.saved == self.changes {
            return None;
        }
        self.log.begin_save();
        let is_new = !std::mem::replace(&mut self.snapshot_is_saved, true);
        // Encodes the same bytes as a `Persistent`, without copying the log.
        let state = labgob::encode(&(self.term, self.vote, &self.log))
            .expect("the log is below the codec's size limit");
        Some(Save { change: self.changes, state, snapshot: is_new.then(|| self.snapshot.clone()) })
    }

    /// Marks a write as durable. Returns the replies that waited for it.
    pub fn end_save(&mut self, save: &Save) -> Vec<(Request, Bytes)> {
        self.saved = save.change;
        self.log.end_save();
        self.applier.notify();
        if self.may_campaign() {
            let is_first = self.votes.insert(self.config.me);
            self.peers.values_mut().filter(|_| is_first).for_each(|peer| peer.reset(Index(1)));
            self.count_votes();
        }
        self.advance_commit_index();
        let still_waiting =
            self.pending_replies.iter().position(|(change, _, _)| *change > self.saved);
        let still_waiting = still_waiting.unwrap_or(self.pending_replies.len());
        self.pending_replies
            .drain(..still_waiting)
            .map(|(_, request, body)| (request, body))
            .collect()
    }

    /// Figure 2: persistent state is updated on stable storage before responding. Returns the reply
    /// if the server can send it at once. If not, [`State::end_save`] returns it later.
    pub fn reply_when_durable(
        &mut self,
        request: Request,
        body: Bytes,
    ) -> Option<(Request, Bytes)> {
        if self.saved == self.changes || self.has(Bug::AnswersBeforeDurable) {
            return Some((request, body));
        }
        self.pending_replies.push((self.changes, request, body));
        None
    }

    // --- the service

    /// The next message for the service (Figure 2, all servers): entries that are committed and
    /// durable on this server.
    pub fn next_apply(&mut self) -> Option<ApplyMsg> {
        if std::mem::take(&mut self.restore) {
            self.delivered = self.log.base().0;
            return Some(ApplyMsg::Snapshot {
                index: self.delivered,
                content: self.snapshot.clone(),
            });
        }
        let index = self.delivered.next();
        if index > self.commit.min(self.log.stable()) {
            return None;
        }
        let LogEntry { term, command } = self.log.get(index)?.clone();
        self.delivered = index;
        Some(ApplyMsg::Command { index, term: Some(term), command })
    }

    /// Compacts the log up to `index` with a snapshot from the service. A newer snapshot from the
    /// leader takes precedence.
    pub fn compact(&mut self, index: Index, content: Bytes) {
        if index <= self.log.base().0 || index > self.delivered {
            return;
        }
        let term =
            self.log.term_at(index).expect("a delivered entry is in the log or in the snapshot");
        self.cover(index, term, content);
    }

    /// Replaces the log up to `index` with a snapshot.
    pub fn cover(&mut self, index: Index, term: Term, content: Bytes) {
        self.log.cover(index, term);
        (self.snapshot, self.snapshot_is_saved) = (content, false);
        self.changed();
    }
}
