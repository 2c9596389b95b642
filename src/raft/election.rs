//! Elections (§5.2, §5.4.1; Figure 2, RequestVote and the rules for candidates).

use super::bugs::{self, bug};
use super::core::Raft;
use super::extensions::slow_disk::DiskCheck;
use super::message::{Message, RequestVote, RequestVoteReply};
use super::progress::Progress;
use super::ready::Promise;
use super::types::{Entry, EntryId, HardState, Payload, Role};
use labrpc::{Event, NodeId, Time, VoteRefusal};
use std::time::Duration;

impl Raft {
    // --- starting an election

    /// Figure 2, followers, second rule, and candidates, fourth rule (§5.2): an election timeout
    /// passed without a leader.
    pub(super) fn on_election_timeout(&mut self) {
        let may_campaign = self.may_campaign(); // Extension: membership.
        self.reset_election_timer();
        self.fail_read_requests(Duration::ZERO); // Extension: reads.
        // Extension: repair, slow_elections.
        if !may_campaign || self.waits_for_repair() || self.waits_for_own_disk() {
            // Stop redirecting clients to the old leader, which may be down.
            self.volatile.leader = None;
            return;
        }
        // Figure 2 goes straight to `campaign`. A pre-vote gets there once a majority agrees.
        if self.config.pre_vote { self.start_pre_vote() } else { self.campaign(false) }
    }

    /// Figure 2, candidates, first rule (§5.2): increment the term, vote for self, reset the
    /// election timer, and request the votes of the others.
    pub(super) fn campaign(&mut self, by_transfer: bool) {
        let term = self.term().next();
        self.volatile.leader = None;
        self.set_hard_state(HardState { term, vote: Some(self.config.me) });
        self.set_role(Role::Candidate);
        self.reset_election_timer();
        self.candidate.votes_received.clear();
        self.candidate.replied.clear();
        self.candidate.by_transfer = by_transfer; // Extension: transfer.
        // Extension: slow_elections.
        self.candidate.campaign = Some((self.now, self.candidate.timeout_factor));
        // Like any other vote, the candidate's own counts only once it is durable, so the candidate
        // sends it to itself through the outbox.
        let own_vote = RequestVoteReply { term, granted: true };
        let promise = self.promise_own_vote();
        self.outbox.send_after(promise, self.config.me, Message::RequestVoteReply(own_vote));
        self.request_votes();
    }

    /// Requests the votes of the servers that have not replied.
    fn request_votes(&mut self) {
        let term = self.term();
        let last_log = self.last_log();
        let request = RequestVote { term, last_log, transfer: self.candidate.by_transfer };
        // A request implies the candidate's vote for itself.
        let promise = self.promise_own_vote();
        for peer in self.other_voters() {
            if !self.candidate.replied.contains(&peer) {
                self.outbox.send_after(promise, peer, Message::RequestVote(request.clone()));
            }
        }
        self.candidate.retransmit_deadline = if self.config.retransmit_votes {
            self.now + self.config.heartbeat
        } else {
            Time::NEVER
        };
    }

    /// Retries RequestVote, unless the original requests are still waiting for the disk.
    pub(super) fn retransmit_votes(&mut self) {
        if self.candidate.votes_received.contains(&self.config.me) {
            self.request_votes();
        } else {
            self.candidate.retransmit_deadline = self.now + self.config.heartbeat;
        }
    }

    /// Holds a message back until the current term and the vote for `candidate` are durable.
    fn promise_vote(&self, candidate: NodeId) -> Promise {
        Promise { vote: Some(candidate), ..self.promise_term() }
    }

    fn promise_own_vote(&self) -> Promise {
        let promise = self.promise_vote(self.config.me);
        bug!(self, SelfVoteNotDurable => return Promise::default());
        promise
    }

    pub(super) fn other_voters(&self) -> Vec<NodeId> {
        let voters = &self.membership().voters;
        voters.iter().copied().filter(|&node| node != self.config.me).collect()
    }

    // --- voting

    /// Whether a log that ends with `candidate` is at least as up-to-date as this server's
    /// (§5.4.1). This test ensures that the winner of an election has every committed entry.
    pub(super) fn is_up_to_date(&self, candidate: EntryId) -> bool {
        // This is `last_log()`, unless the disk has lost entries (see `extensions/repair.rs`).
        let own = self.last_log_as_voter();
        // An `EntryId` is ordered by term first and by index second.
        let is_up_to_date = candidate >= own;
        bug!(self, VoteIgnoresLog => return true);
        bug!(self, VoteIndexBeforeTerm => return bugs::compare_index_first(candidate, own));
        bug!(self, VoteRejectsIfEitherGreater => return bugs::compare_separately(candidate, own));
        is_up_to_date
    }

    /// Figure 2, RequestVote, receiver. Rule 1 (§5.1): refuse an older term. Rule 2 (§5.2, §5.4.1):
    /// grant the vote if this server has not voted for another candidate, and if the candidate's
    /// log is at least as up-to-date as the log of this server.
    pub(super) fn on_request_vote(&mut self, from: NodeId, request: &RequestVote) {
        let HardState { term, vote } = self.persistent.hard_state;
        let refusal = if request.term < term {
            Some(VoteRefusal::StaleTerm)
        } else if vote.is_some_and(|vote| vote != from) {
            Some(VoteRefusal::AlreadyVoted)
        } else if !self.is_up_to_date(request.last_log)
            || (bug!(self, VoteForMembersOnly) && !self.membership().contains(from))
        {
            Some(VoteRefusal::LogBehind)
        } else {
            None
        };
        let reply =
            Message::RequestVoteReply(RequestVoteReply { term, granted: refusal.is_none() });
        if let Some(why) = refusal {
            self.output.emit(Event::VoteRefused { to: from, term: request.term, why });
            bug!(self, TimerResetByRefusal => self.reset_election_timer());
            // Extension: membership.
            self.candidate.outranks_a_candidate |= why == VoteRefusal::LogBehind;
            self.wait_for_unknown_candidate(from, request);
            return self.outbox.send_after(self.promise_term(), from, reply);
        }
        self.set_hard_state(HardState { term, vote: Some(from) });
        // Figure 2, followers: a granted vote resets the election timer, a denied one does not.
        if !bug!(self, TimerKeptAfterVote) {
            self.reset_election_timer();
        }
        let promise = self.promise_vote(from);
        bug!(self, VoteNotDurable => let promise = Promise::default());
        self.outbox.send_after(promise, from, reply);
    }

    // --- counting votes

    /// Figure 2, candidates, second rule (§5.2): become leader on receiving a majority of the
    /// votes.
    pub(super) fn on_request_vote_reply(&mut self, from: NodeId, reply: &RequestVoteReply) {
        // A vote counts only in its own term (Students' Guide: term confusion).
        let is_current = reply.term == self.term() || bug!(self, StaleVoteCounted);
        // Extension: slow_elections.
        if is_current {
            self.time_vote_reply(from);
        }
        if self.volatile.role != Role::Candidate || !is_current {
            return;
        }
        self.candidate.replied.insert(from);
        if reply.granted {
            self.candidate.votes_received.push(from);
            if self.has_won() {
                self.become_leader();
            }
        }
    }

    /// Whether a majority has voted for this server.
    pub(super) fn has_won(&self) -> bool {
        let votes = &self.candidate.votes_received;
        let has_majority = self.quorum().reached(|node| votes.contains(&node));
        bug!(self, DuplicateVoteCounted => return votes.len() >= self.quorum().majority());
        bug!(self, ElectionQuorumEven => return bugs::has_half_of_the_votes(self));
        has_majority
    }

    /// Figure 2, leaders, first rule (§5.2): upon election, send AppendEntries to each server.
    fn become_leader(&mut self) {
        self.set_role(Role::Leader);
        self.volatile.leader = Some(self.config.me);
        self.leader.reads.begin_term(); // Extension: reads.
        self.disk_check = DiskCheck::default(); // Extension: slow_disk.
        self.reset_progress();
        self.track_members(); // Extension: membership.
        // Extension: check_quorum, slow_elections. The first replies take as long as the votes did.
        let campaign = self.end_slow_election();
        self.leader.check_quorum_deadline = self.now + self.allowance_for(campaign);
        // Extension: stale_reads. The votes count as recent contact with a majority.
        self.learn_commit_index(self.volatile.commit_index, self.now);
        if self.config.noop_on_election {
            // The no-op is sent to all servers at once, so it also serves as the first heartbeat.
            let id = EntryId::new(self.term(), self.last_log().index.next());
            self.append(Entry { id, payload: Payload::Noop });
            self.leader.heartbeat_deadline = self.now + self.config.heartbeat;
        } else {
            self.broadcast_heartbeat();
        }
        self.advance_commit_index();
        self.answer_own_read_requests(); // Extension: reads.
    }

    /// Figure 2, volatile state on leaders, reinitialized after election: `nextIndex` is a guess,
    /// the index after the leader's last entry. `matchIndex` is 0, because the leader knows nothing
    /// about the followers' logs yet.
    fn reset_progress(&mut self) {
        let next_index = self.last_log().index.next();
        let start = |peer| (peer, Progress::new(next_index, self.now));
        let progress = self.peers().into_iter().map(start).collect();
        bug!(self, LeaderStateNotReset => return bugs::keep_old_match_indexes(self, progress));
        self.leader.progress = progress;
        bug!(self, MatchGuessOnElection => bugs::assume_logs_match(self, next_index.prev()));
    }
}
