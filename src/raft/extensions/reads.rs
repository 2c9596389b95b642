//! Linearizable reads without log entries (thesis 6.4).
//!
//! A leader may answer a read from its state if it still leads, and if the state includes
//! everything that was committed when the read arrived. So the leader
//!
//! 1. commits an entry of its term, to learn what is committed;
//! 2. records its commit index as the index of the read;
//! 3. confirms its leadership with a round of heartbeats that a majority answers;
//! 4. waits until the service has applied the read's index.
//!
//! A *lease* (thesis 6.4.1) makes step 3 unnecessary for a while: after a majority has answered a
//! heartbeat, the followers that answered deny their votes until the shortest election timeout has
//! passed. This timeout starts when the heartbeat arrives, which is after the leader has sent it.
//! So the leader counts the lease from the time at which it *sent* the heartbeat. The lease ends
//! before the timeout passes on the fastest clock ([`Drift`](crate::raft::config::Drift)).
//!
//! A *follower* can answer a read too. It asks its leader for the index of the read. The leader
//! takes steps 1 to 3 for the follower, and the follower takes step 4. The reply stays valid even
//! if the leader is deposed before the reply arrives: the read began before the leader received the
//! request, and the leader confirmed its leadership after that. So the follower may also repeat a
//! request, even at another leader, and use the first reply. But the reply to an *earlier* request
//! may have an index from before the current read, and miss entries that were committed since.

use crate::raft::bugs::{self, bug};
use crate::raft::core::Raft;
use crate::raft::message::{Message, ReadIndex, ReadIndexReply};
use crate::raft::quorum::reached_by;
use crate::raft::ready::ProposeError;
use crate::raft::types::{Index, Role};
use labrpc::{Event, NodeId, Rng, Time};
use std::collections::VecDeque;
use std::time::Duration;

/// Who waits for the index of a read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReadOrigin {
    /// The service of this server, with the id of its read.
    Service(u64),
    /// A follower, with the number of its request.
    Follower(NodeId, u64),
}

/// The reads that a leader has not answered yet, and its lease.
#[derive(Debug, Default)]
pub struct PendingReads {
    /// The number of the latest round of heartbeats. A reply confirms the reads of its round and of
    /// all earlier rounds.
    round: u64,
    /// New reads wait for a round that has not started.
    needs_round: bool,
    /// Reads that wait for the first committed entry of the term (step 1).
    before_commit: Vec<ReadOrigin>,
    /// Reads that wait for their round (step 3): reader, round, index.
    unconfirmed: Vec<(ReadOrigin, u64, Index)>,
    /// Reads that wait for the service of this server (step 4): id, index, and when the wait began.
    /// A follower has such reads too.
    confirmed: Vec<(u64, Index, Time)>,
    /// The rounds that can still extend the lease, and when each was sent.
    lease_rounds: VecDeque<(u64, Time)>,
    /// Until this time, reads skip step 3.
    lease_end: Time,
    /// Whether this leader has started a transfer in this term. Servers vote for the successor
    /// without waiting, so there is no lease until the term ends.
    is_lease_invalid: bool,
    /// The latest round for a membership change, and when the leader asked for it.
    roll_call: Option<(Time, u64)>,
}

impl PendingReads {
    pub fn round(&self) -> u64 {
        self.round
    }

    /// Starts the next round if reads wait for it. Returns whether it has started one.
    pub fn begin_round(&mut self) -> bool {
        let is_needed = std::mem::take(&mut self.needs_round);
        self.round += u64::from(is_needed);
        is_needed
    }

    /// A round that is not sent before `asked_at`. Starts one if there is none.
    pub(crate) fn round_since(&mut self, asked_at: Time, now: Time) -> u64 {
        let started = self.roll_call.filter(|(at, _)| *at >= asked_at);
        self.needs_round |= started.is_none();
        self.roll_call.insert(started.unwrap_or((now, self.round + 1))).1
    }

    /// Starts a round that is sent now and can extend the lease. Forgets the rounds that are too
    /// old for that.
    pub fn begin_lease_round(&mut self, now: Time, length: Duration) {
        while self.lease_rounds.front().is_some_and(|&(_, sent)| sent + length <= now) {
            self.lease_rounds.pop_front();
        }
        self.round += 1;
        self.lease_rounds.push_back((self.round, now));
    }

    /// A new leadership starts without a lease.
    pub fn begin_term(&mut self) {
        self.lease_rounds.clear();
        self.roll_call = None;
        self.lease_end = Time::ZERO;
        self.is_lease_invalid = false;
    }

    /// Ends the lease for the rest of the term, because leadership is being transferred. The
    /// message that tells the successor to campaign may arrive long after the transfer was given
    /// up.
    pub fn invalidate_lease(&mut self) {
        self.lease_end = Time::ZERO;
        self.is_lease_invalid = true;
    }

    /// Whether confirmed reads wait for the service.
    pub fn wait_for_service(&self) -> bool {
        !self.confirmed.is_empty()
    }

    fn register(&mut self, reader: ReadOrigin, index: Index) {
        // All reads since the last `Ready` share the next round.
        self.needs_round = true;
        self.unconfirmed.push((reader, self.round + 1, index));
    }
}

/// The reads for which a follower has asked its leader.
#[derive(Debug)]
pub struct ReadRequests {
    /// The number of the latest request.
    last: u64,
    unanswered: Vec<ReadRequest>,
}

/// A request for the index of a read.
#[derive(Debug)]
struct ReadRequest {
    number: u64,
    /// The id of the read.
    id: u64,
    /// When the service asked for the read.
    began: Time,
    /// When this server last sent the request.
    sent: Time,
}

impl ReadRequests {
    /// Starts with a random number, so that a late reply from before a restart matches no request
    /// of this boot. The number comes from a copy of `rng`. So it does not change the election
    /// timeouts, which come from `rng` itself.
    pub fn new(rng: &Rng) -> ReadRequests {
        ReadRequests { last: rng.clone().below(u64::MAX / 2), unanswered: Vec::new() }
    }
}

/// The leader.
impl Raft {
    /// The service of this server wants to read.
    pub(crate) fn on_read(&mut self, id: u64) {
        self.start_read(ReadOrigin::Service(id));
    }

    /// A follower asks for the index of a read.
    pub(crate) fn on_read_index(&mut self, from: NodeId, request: &ReadIndex) {
        let reader = ReadOrigin::Follower(from, request.number);
        bug!(self, FollowerIndexUnconfirmed => return bugs::grant_unconfirmed(self, reader));
        self.start_read(reader);
    }

    /// Steps 1 and 2. A lease makes step 3 unnecessary.
    fn start_read(&mut self, reader: ReadOrigin) {
        let commit_index = self.volatile.commit_index;
        if self.volatile.role != Role::Leader {
            self.refuse_read(reader, ProposeError::NotLeader(self.volatile.leader));
        } else if self.has_committed_in_term() || bug!(self, ReadIndexBeforeTermCommit) {
            if self.now < self.leader.reads.lease_end {
                let left = self.leader.reads.lease_end.since(self.now);
                self.output.emit(Event::LeaseRead { index: commit_index, left });
                self.grant_read(reader, commit_index);
                return self.answer_reads();
            }
            self.leader.reads.register(reader, commit_index);
            self.confirm_reads();
        } else if self.config.noop_on_election {
            // Step 1: the read waits until the no-op is committed.
            self.leader.reads.before_commit.push(reader);
        } else {
            self.refuse_read(reader, ProposeError::NoEntryOfTerm);
        }
    }

    /// The commit index has advanced. If the entry there is of the current term, the reads that
    /// waited for such an entry continue with step 2.
    pub(crate) fn start_waiting_reads(&mut self) {
        if self.has_committed_in_term() {
            for reader in std::mem::take(&mut self.leader.reads.before_commit) {
                self.leader.reads.register(reader, self.volatile.commit_index);
            }
            self.confirm_reads();
        }
    }

    /// Step 3: confirms the reads whose rounds a majority has answered by now.
    pub(crate) fn confirm_reads(&mut self) {
        self.extend_lease();
        // Rounds increase along the list: if the first is unanswered, so are all others.
        let first = self.leader.reads.unconfirmed.first();
        if !first.is_some_and(|&(_, round, _)| self.is_answered(round)) {
            return;
        }
        let mut unconfirmed = std::mem::take(&mut self.leader.reads.unconfirmed);
        unconfirmed.retain(|&(reader, round, index)| {
            let is_answered = self.is_answered(round);
            if is_answered {
                self.output.emit(Event::ReadIndex { index });
                self.grant_read(reader, index);
            }
            !is_answered
        });
        self.leader.reads.unconfirmed = unconfirmed;
        self.answer_reads();
    }

    /// Whether a majority has answered this round or a later one.
    fn is_answered(&self, round: u64) -> bool {
        bug!(in self.tuning, EarlierRoundConfirms => let round = round - 1);
        let has_answered = |node: NodeId| {
            let progress = self.leader.progress.get(&node);
            node == self.config.me || progress.is_some_and(|progress| progress.round >= round)
        };
        self.quorum().reached(has_answered)
    }

    /// Steps 1 to 3 are done. Step 4 remains for the server whose service reads.
    pub(crate) fn grant_read(&mut self, reader: ReadOrigin, index: Index) {
        match reader {
            ReadOrigin::Service(id) => self.leader.reads.confirmed.push((id, index, self.now)),
            ReadOrigin::Follower(follower, number) => {
                let reply = ReadIndexReply { term: self.term(), number, index };
                self.outbox.send_now(follower, Message::ReadIndexReply(reply));
            }
        }
    }

    /// This server cannot determine the index of a read. A follower gets no reply: it repeats its
    /// request, perhaps at another leader.
    fn refuse_read(&mut self, reader: ReadOrigin, why: ProposeError) {
        if let ReadOrigin::Service(id) = reader {
            self.output.reads.push((id, Err(why)));
        }
    }

    /// Extends the lease for each round that a majority has answered, counted from the time at
    /// which the leader sent that round.
    fn extend_lease(&mut self) {
        let Some(drift) = self.config.lease else { return };
        let timeout = self.config.election_timeout.0;
        let length = drift.lease(timeout);
        bug!(self, LeaseIgnoresDrift => let length = timeout);
        while let Some(&(round, sent)) = self.leader.reads.lease_rounds.front()
            && self.is_answered(round)
        {
            self.leader.reads.lease_rounds.pop_front();
            let start = sent;
            bug!(self, LeaseFromReceipt => let start = self.now);
            if !self.leader.reads.is_lease_invalid || bug!(self, LeaseAfterTransfer) {
                self.leader.reads.lease_end = self.leader.reads.lease_end.max(start + length);
            }
        }
    }

    /// Step 4: answers the confirmed reads whose index the service has applied.
    pub(crate) fn answer_reads(&mut self) {
        let applied = self.volatile.last_applied;
        bug!(self, ReadBeforeApply => let applied = self.volatile.commit_index);
        let answers = &mut self.output.reads;
        self.leader.reads.confirmed.retain(|&(id, index, _)| {
            let is_due = index <= applied;
            if is_due {
                answers.push((id, Ok(index)));
            }
            !is_due
        });
    }

    /// The leadership has ended: the reads that are not confirmed fail. Confirmed reads remain
    /// valid.
    pub(crate) fn fail_reads(&mut self, leader: Option<NodeId>) {
        let reads = &mut self.leader.reads;
        reads.needs_round = false;
        let unconfirmed = std::mem::take(&mut reads.unconfirmed).into_iter();
        let unconfirmed = unconfirmed.map(|(reader, _, _)| reader);
        for reader in std::mem::take(&mut reads.before_commit).into_iter().chain(unconfirmed) {
            self.refuse_read(reader, ProposeError::NotLeader(leader));
        }
    }

    /// The latest time by which a majority has replied to this leader.
    pub(crate) fn majority_contact(&self) -> Option<Time> {
        // Only the leader itself is not in `progress`.
        let contact = |node: NodeId| {
            self.leader.progress.get(&node).map_or(self.now, |progress| progress.last_contact)
        };
        let contacts = self.membership().voters.iter().map(|&voter| contact(voter));
        reached_by(self.quorum().majority(), contacts)
    }
}

/// The follower.
impl Raft {
    /// The service of this server wants to read, even if this server follows another.
    pub(crate) fn on_follower_read(&mut self, id: u64) {
        let Some(leader) = self.volatile.leader.filter(|&leader| leader != self.config.me) else {
            return self.on_read(id);
        };
        let now = self.now;
        let requests = &mut self.volatile.read_requests;
        requests.last += 1;
        let number = requests.last;
        bug!(in self.tuning, ReadNumbersRestart => let number = id);
        requests.unanswered.push(ReadRequest { number, id, began: now, sent: now });
        self.request_read_index(leader, number);
    }

    fn request_read_index(&mut self, leader: NodeId, number: u64) {
        let request = ReadIndex { term: self.term(), number };
        self.outbox.send_after(self.promise_term(), leader, Message::ReadIndex(request));
    }

    /// A leader has taken steps 1 to 3 for this server. Step 4 remains.
    pub(crate) fn on_read_index_reply(&mut self, from: NodeId, reply: &ReadIndexReply) {
        let answers = |request: &ReadRequest| {
            request.number == reply.number || bug!(self, EarlierReadIndexAccepted)
        };
        let unanswered = &self.volatile.read_requests.unanswered;
        let Some(at) = unanswered.iter().position(answers) else { return };
        let ReadRequest { id, began, .. } = self.volatile.read_requests.unanswered.remove(at);
        self.output.emit(Event::FollowerRead { leader: from, index: reply.index });
        let index = reply.index;
        bug!(self, FollowerReadBeforeApply => let index = self.volatile.last_applied);
        self.leader.reads.confirmed.push((id, index, began));
        self.answer_reads();
    }

    /// This server has heard from its leader. Repeats the requests that have had no reply for a
    /// heartbeat interval: a message may be lost, or the leader may be new. Gives up after the
    /// shortest election timeout: the leader may be unable to hear this server, or to send it the
    /// missing entries.
    pub(crate) fn repeat_read_requests(&mut self, leader: NodeId) {
        if self.volatile.read_requests.unanswered.is_empty()
            && !self.leader.reads.wait_for_service()
        {
            return;
        }
        self.fail_read_requests(self.config.election_timeout.0);
        let now = self.now;
        let interval = self.config.heartbeat;
        let mut repeated = Vec::new();
        for request in &mut self.volatile.read_requests.unanswered {
            if now >= request.sent + interval {
                request.sent = now;
                repeated.push(request.number);
            }
        }
        for number in repeated {
            self.request_read_index(leader, number);
        }
    }

    /// Fails the reads that have waited at least this long for their index, or for the leader to
    /// send the entries up to their index. A read whose index is committed on this server waits
    /// only for the service, so it does not fail.
    pub(crate) fn fail_read_requests(&mut self, least: Duration) {
        let now = self.now;
        let commit_index = self.volatile.commit_index;
        let answers = &mut self.output.reads;
        let unanswered = &mut self.volatile.read_requests.unanswered;
        for request in unanswered.extract_if(.., |request| now >= request.began + least) {
            answers.push((request.id, Err(ProposeError::NotLeader(None))));
        }
        let lacks_entries = |&mut (_, index, began): &mut (u64, Index, Time)| {
            index > commit_index && now >= began + least
        };
        for (id, _, _) in self.leader.reads.confirmed.extract_if(.., lacks_entries) {
            answers.push((id, Err(ProposeError::NotLeader(None))));
        }
    }

    /// This server has become the leader, and determines the indexes that it has asked for.
    pub(crate) fn answer_own_read_requests(&mut self) {
        for request in std::mem::take(&mut self.volatile.read_requests.unanswered) {
            self.on_read(request.id);
        }
    }
}
