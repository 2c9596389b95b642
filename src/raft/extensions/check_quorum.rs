//! Check quorum: a leader without a majority steps down (thesis 6.2), and the followers of a live
//! leader ignore candidates (thesis 4.2.3).

use crate::raft::bugs::bug;
use crate::raft::core::Raft;
use crate::raft::message::Message;
use crate::raft::progress::Progress;
use crate::raft::types::Role;
use labrpc::{NodeId, Time};

impl Raft {
    /// Steps down if no majority has replied within the shortest election timeout. Another server
    /// may already lead, and clients should look for that server (thesis 6.2).
    pub(crate) fn check_quorum(&mut self) {
        self.leader.check_quorum_deadline = self.now + self.config.election_timeout.0;
        let has_quorum = self.quorum().reached(|node| self.is_active(node));
        if self.config.check_quorum && !has_quorum && !bug!(self, LeaderStaysWithoutQuorum) {
            self.become_follower(self.term(), None);
        }
    }

    /// Whether a member has replied within the shortest election timeout. The leader itself counts
    /// as active.
    pub(crate) fn is_active(&self, node: NodeId) -> bool {
        let min = self.config.election_timeout.0;
        let has_replied = |progress: &Progress| self.now < progress.last_contact + min;
        node == self.config.me || self.leader.progress.get(&node).is_some_and(has_replied)
    }

    /// Whether to ignore this message. With check quorum, a server that heard from a leader within
    /// the shortest election timeout ignores a request for its vote, unless that leader asked for
    /// the election (thesis 4.2.3). So does a server on whose reply a lease may still depend.
    pub(crate) fn is_disruptive(&self, message: &Message) -> bool {
        match message {
            Message::RequestVote(request) if !request.transfer => {
                let is_later = request.term > self.term();
                let has_leader = self.config.check_quorum && is_later && self.hears_leader();
                has_leader || self.may_back_lease()
            }
            _ => false,
        }
    }

    /// Whether this server leads, or heard from its leader within the shortest election timeout.
    pub(crate) fn hears_leader(&self) -> bool {
        let min = self.config.election_timeout.0;
        let is_recent = self.volatile.last_leader_contact.is_some_and(|at| self.now < at + min);
        self.volatile.role == Role::Leader || (self.volatile.leader.is_some() && is_recent)
    }

    /// Whether the lease of a leader may still depend on a reply from this server. After a restart,
    /// a server does not know to which leaders it has replied. So its start counts as a contact
    /// with a leader.
    pub(crate) fn may_back_lease(&self) -> bool {
        let started = self.volatile.started;
        bug!(self, RestartedVoterVotes => let started = Time::ZERO);
        let contact = self.volatile.last_leader_contact.map_or(started, |at| at.max(started));
        self.config.lease.is_some() && self.now < contact + self.config.election_timeout.0
    }
}
