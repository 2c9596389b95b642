//! How old the state of a server can be, for reads that may be stale.
//!
//! Each AppendEntries contains the commit index of the leader. When the service of a follower has
//! applied everything up to that index, its state includes everything that the leader had committed
//! when it sent the message. Until then, the message proves nothing: after a partition, a follower
//! receives heartbeats long before it has caught up.
//!
//! A new leader does not know yet which entries are committed (§8). So the service must also have
//! applied an entry of the leader's term. Without no-ops, this takes until the next command.
//!
//! The time of a message is the time at which it *arrives*, by the clock of the receiver. So the
//! state can be older than this file says, by
//!
//! * the delay of one message, and
//! * the time for which a deposed leader still sends heartbeats. Check quorum limits that time to
//!   two election timeouts.

use crate::raft::bugs::bug;
use crate::raft::core::Raft;
use crate::raft::types::{Index, Term};
use labrpc::Time;

/// The commit index of a leader, and when this server learned of it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KnownCommit {
    /// The term of the leader.
    term: Term,
    index: Index,
    learned: Time,
}

impl Raft {
    /// A follower learns the commit index of its leader from an AppendEntries.
    pub(crate) fn learn_leader_commit(&mut self, index: Index) {
        // A late message has an old commit index. During the transfer of a snapshot, it is 0.
        if index < self.volatile.commit_index.max(Index(1)) {
            return;
        }
        bug!(in self.tuning, AgeFromOwnCommitIndex => let index = self.view().commit);
        self.learn_commit_index(index, self.now);
    }

    /// This server learns that the commit index of the current leader was `index` at the time
    /// `learned`.
    ///
    /// If the service has not reached an earlier commit index yet, this server ignores the new one.
    /// Otherwise a service that is always a little behind would never reach the latest one.
    pub(crate) fn learn_commit_index(&mut self, index: Index, learned: Time) {
        let commit = KnownCommit { term: self.term(), index, learned };
        self.volatile.unapplied_commit.get_or_insert(commit);
        self.update_current_at();
    }

    /// Checks whether the service has reached the commit index that it lacked.
    pub(crate) fn update_current_at(&mut self) {
        let applied = self.persistent.log.id_at(self.volatile.last_applied);
        let is_applied = |commit: &mut KnownCommit| {
            applied.is_some_and(|last| last.index >= commit.index && last.term >= commit.term)
        };
        if let Some(commit) = self.volatile.unapplied_commit.take_if(is_applied) {
            self.volatile.current_at = self.volatile.current_at.max(commit.learned);
        }
    }
}
