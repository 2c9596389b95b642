//! Transfer of leadership (thesis 3.10).
//!
//! The leader stops accepting commands, replicates its whole log to the chosen successor, and asks
//! the successor to start an election at once. The other servers vote in this election although
//! they hear from a leader (thesis 4.2.3). If no new leader emerges within the shortest election
//! timeout, the old leader accepts commands again.

use crate::raft::bugs::bug;
use crate::raft::core::Raft;
use crate::raft::message::{Message, TimeoutNow};
use crate::raft::types::{Role, Term};
use labrpc::{Event, NodeId, Time};

/// A transfer of leadership in progress.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Transfer {
    /// The successor.
    pub to: NodeId,
    /// When to give up.
    pub deadline: Time,
    /// Whether the leader has sent TimeoutNow to the successor.
    pub is_sent: bool,
}

impl Raft {
    /// Starts a transfer. Has no effect unless this server leads and `to` is another voter.
    pub(crate) fn on_transfer(&mut self, to: NodeId) {
        let leads = self.volatile.role == Role::Leader;
        if !leads || to == self.config.me || !self.quorum().contains(to) {
            return;
        }
        self.output.emit(Event::Transfer { to });
        self.leader.reads.invalidate_lease();
        let deadline = self.now + self.config.election_timeout.0;
        bug!(self, TransferNeverGivenUp => let deadline = Time::NEVER);
        self.leader.transfer = Some(Transfer { to, deadline, is_sent: false });
        self.continue_transfer(to);
    }

    /// Asks `peer` to start an election, if it is the successor and has the whole log.
    pub(crate) fn continue_transfer(&mut self, peer: NodeId) {
        let has_whole_log = self.leader.match_index(peer) == self.last_log().index;
        let term = self.term();
        let Some(transfer) = &mut self.leader.transfer else { return };
        if transfer.to == peer && has_whole_log && !transfer.is_sent {
            transfer.is_sent = true;
            self.outbox.send_now(peer, Message::TimeoutNow(TimeoutNow { term }));
        }
    }

    /// The leader has chosen this server as its successor.
    pub(crate) fn on_timeout_now(&mut self, term: Term) {
        // The message may arrive late, from a leader that was deposed in the meantime.
        let is_current = term == self.term() || bug!(self, StaleTimeoutNowObeyed);
        let may_lead = self.quorum().contains(self.config.me) && !self.lacks_acknowledged_entries();
        if is_current && may_lead && self.volatile.role != Role::Leader {
            self.campaign(true);
        }
    }
}
