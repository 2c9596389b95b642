//! Pre-vote (thesis 9.6): a server starts an election only if it could win.

use crate::raft::bugs::bug;
use crate::raft::core::Raft;
use crate::raft::message::{Message, PreVote, PreVoteReply};
use crate::raft::types::Role;
use labrpc::{Event, NodeId, VoteRefusal};

impl Raft {
    /// Asks the other voters whether they would vote for this server. Its term and vote do not
    /// change, so a server that returns from a minority partition does not depose a leader that it
    /// cannot replace (thesis 9.6).
    pub(crate) fn start_pre_vote(&mut self) {
        self.set_role(Role::PreCandidate);
        self.volatile.leader = None;
        self.candidate.votes_received = vec![self.config.me];
        let request = PreVote { term: self.term().next(), last_log: self.last_log() };
        for peer in self.other_voters() {
            self.outbox.send_now(peer, Message::PreVote(request.clone()));
        }
        if self.has_won() {
            self.campaign(false);
        }
    }

    /// Tells the sender whether this server would vote for it. Changes no state.
    pub(crate) fn on_pre_vote(&mut self, from: NodeId, request: &PreVote) {
        let has_leader = self.hears_leader() || self.may_back_lease();
        let refusal = if has_leader && !bug!(self, PreVoteIgnoresLeader) {
            Some(VoteRefusal::LeaderActive)
        } else if request.term <= self.term() {
            Some(VoteRefusal::StaleTerm)
        } else if !self.is_up_to_date(request.last_log) {
            Some(VoteRefusal::LogBehind)
        } else {
            None
        };
        if let Some(why) = refusal {
            self.output.emit(Event::VoteRefused { to: from, term: request.term, why });
            // Extension: membership.
            self.candidate.outranks_a_candidate |= why == VoteRefusal::LogBehind;
            // The refusal contains the term of this server, so that a sender in an older term
            // catches up.
            let reply = PreVoteReply { term: self.term(), granted: false };
            return self.outbox.send_after(self.promise_term(), from, Message::PreVoteReply(reply));
        }
        // The sender may be a candidate that has given up on a vote which still waits for this
        // disk. It must get that vote before it campaigns again, to learn how slow this server is.
        if self.waits_for_own_disk() {
            return;
        }
        let reply = PreVoteReply { term: request.term, granted: true };
        self.outbox.send_now(from, Message::PreVoteReply(reply));
    }

    pub(crate) fn on_pre_vote_reply(&mut self, from: NodeId, reply: &PreVoteReply) {
        let is_current = reply.term == self.term().next();
        if self.volatile.role == Role::PreCandidate && reply.granted && is_current {
            self.candidate.votes_received.push(from);
            if self.has_won() {
                self.campaign(false);
            }
        }
    }
}
