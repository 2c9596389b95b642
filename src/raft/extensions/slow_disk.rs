//! A leader whose disk falls behind hands its leadership to a server whose disk keeps up.
//!
//! A leader can commit entries without its own copy (thesis 10.2.1), but it applies only what is on
//! its disk. If that disk hangs, the leader answers no read and no write, yet its heartbeats
//! prevent an election.
//!
//! The rule compares the leader's disk with those of the others instead of with a fixed time. So if
//! all disks are equally slow, the leader stays.

use crate::raft::bugs::bug;
use crate::raft::core::Raft;
use crate::raft::types::Index;
use labrpc::{NodeId, Time};

/// What was committed when the leader last looked at its disk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskCheck {
    at: Time,
    committed: Index,
}

impl Raft {
    /// Starts a transfer if this disk still lacks an entry that a majority of the other servers
    /// stored at least the longest election timeout ago.
    pub(crate) fn hand_over_if_disk_lags(&mut self) {
        let DiskCheck { at, committed } = self.disk_check;
        if !self.config.check_quorum || self.now < at + self.config.election_timeout.1 {
            return;
        }
        self.disk_check = DiskCheck { at: self.now, committed: self.volatile.commit_index };
        bug!(self.tuning, syncs::HUNG_LEADER_STAYS => return);
        if self.persistent.log.durable() >= committed || self.leader.transfer.is_some() {
            return;
        }
        let stored = |voter: &NodeId| self.leader.match_index(*voter);
        let keeps_up = |voter: &NodeId| self.is_active(*voter) && stored(voter) >= committed;
        if let Some(successor) = self.other_voters().into_iter().filter(keeps_up).max_by_key(stored)
        {
            self.on_transfer(successor);
        }
    }
}
