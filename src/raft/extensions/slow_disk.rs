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
use crate::raft::types::{Index, Role};
use labrpc::{NodeId, Time};
use std::time::Duration;

/// What the others had stored when the leader last looked at its disk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskCheck {
    at: Time,
    stored: Index,
    /// An entry that the others have yet to store, and when the leader noticed it.
    timed: Option<(Index, Time)>,
    /// How long they took to store the last such entry.
    others_take: Duration,
    /// What they had stored at the last timeout, and when that was.
    seen: (Index, Time),
}

impl Raft {
    /// Starts a transfer if this disk still lacks an entry that the other servers stored at least
    /// the longest election timeout ago, or longer ago if they are slow too. Call this at each
    /// timeout, because frequent reads postpone the one for heartbeats.
    pub(crate) fn hand_over_if_disk_lags(&mut self) {
        if !self.config.check_quorum || self.volatile.role != Role::Leader {
            return;
        }
        let stored_now = self.stored_by_others();
        self.time_others(stored_now);
        let DiskCheck { at, stored, others_take, .. } = self.disk_check;
        if self.now < at + self.allowance_for(others_take).max(self.config.election_timeout.1) {
            return;
        }
        self.disk_check = DiskCheck { at: self.now, stored: stored_now, ..self.disk_check };
        bug!(in self.tuning, HungLeaderStays => return);
        if self.persistent.log.durable() >= stored || self.leader.transfer.is_some() {
            return;
        }
        let matched = |voter: &NodeId| self.leader.match_index(*voter);
        let keeps_up = |voter: &NodeId| self.is_active(*voter) && matched(voter) >= stored;
        let successor = self.other_voters().into_iter().filter(keeps_up).max_by_key(matched);
        if let Some(successor) = successor {
            self.on_transfer(successor);
        }
    }

    fn time_others(&mut self, stored: Index) {
        let last = self.last_log().index;
        let check = &mut self.disk_check;
        if let Some((_, since)) = check.timed.take_if(|(index, _)| *index <= stored) {
            check.others_take = self.now.since(since);
        } else if check.timed.is_none() && stored > check.seen.0 {
            // They are so quick that no timeout sees them at work.
            check.others_take = check.others_take.min(self.now.since(check.seen.1));
        }
        check.seen = (stored, self.now);
        check.timed = check.timed.or((last > stored).then_some((last, self.now)));
    }

    /// The commit index, unless a voter waits for a snapshot or for the archive. Both come from
    /// this disk, so the others may then be unable to commit anything, and the entries of any one
    /// of them count.
    fn stored_by_others(&self) -> Index {
        let active = self.other_voters().into_iter().filter(|it| self.is_active(*it));
        let all = Vec::from_iter(active.filter_map(|it| self.leader.progress.get(&it)));
        let waits = all.iter().any(|it| it.pending_snapshot().is_some())
            || self.links.values().any(|link| link.loading.is_some());
        let matched = all.iter().filter(|_| waits).map(|it| it.match_index);
        matched.fold(self.volatile.commit_index, Index::max)
    }
}
