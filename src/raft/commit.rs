//! When an entry is committed, and when the service applies it (§5.3, §5.4.2; Figure 2).

use super::bugs::bug;
use super::core::Raft;
use super::quorum::reached_by;
use super::ready::Apply;
use super::state::VolatileState;
use super::types::Index;
use labrpc::Event;

impl Raft {
    /// Figure 2, leaders, last rule (§5.3, §5.4.2): commit the highest entry that a majority stores
    /// durably, if that entry is of the current term. All entries before it commit with it. An
    /// entry of an older term is not safe even if a majority stores it: another leader can still
    /// overwrite it (Figure 8).
    pub(super) fn advance_commit_index(&mut self) {
        let Some(index) = self.stored_by_majority() else { return };
        let term = self.persistent.log.term_at(index);
        let is_current = term == Some(self.term()) || bug!(self, CommitOldTerm);
        let before = self.volatile.commit_index;
        if index > before && is_current {
            self.commit(index);
            self.start_waiting_reads(); // Extension: reads.
            // Extension: membership.
            if self.commits_membership(before, index) {
                self.on_membership_committed();
            }
        }
    }

    /// The highest index that a majority of the voters stores durably.
    fn stored_by_majority(&self) -> Option<Index> {
        let quorum = self.quorum();
        let own = self.persistent.log.durable();
        bug!(self, LeaderCountsUndurableSelf => let own = self.last_log().index);
        // A leader that removes itself does not count its own copy (thesis 4.2.2).
        let counts_itself =
            quorum.contains(self.config.me) || bug!(self, RemovedLeaderCountsItself);
        let voters = self
            .leader
            .progress
            .iter()
            .filter(|(node, _)| quorum.contains(**node) || bug!(self, LearnersCounted));
        let match_indexes = voters.map(|(_, progress)| progress.match_index);
        let majority = quorum.majority();
        bug!(self, CommitQuorumShort => let majority = (majority - 1).max(1));
        let stored = match_indexes.chain(counts_itself.then_some(own));
        reached_by(majority, stored)
    }

    /// Raises the commit index to `index`, unless the commit index is already higher.
    #[track_caller]
    pub(super) fn commit(&mut self, index: Index) {
        if index > self.volatile.commit_index {
            self.volatile.commit_index = index;
            self.output.emit(Event::Committed { index });
        }
    }

    /// Figure 2, all servers, first rule (§5.3): if `commitIndex > lastApplied`, apply.
    ///
    /// Entries are handed to the service in order, once they are both committed and durable on this
    /// server. To bound the queue, at most `max_unapplied` entries are outstanding.
    #[inline]
    pub(super) fn deliver_committed(&mut self) {
        let VolatileState { commit_index, last_delivered, last_applied, pending_restore, .. } =
            &mut self.volatile;
        let apply = &mut self.output.apply;
        // Extension: snapshot (down to the `return`). A snapshot is delivered once it is durable.
        // `log.durable()` cannot tell us that, because the entries may reach the disk first.
        let durable = self.persistent.durable_snapshot.last.index;
        if let Some(meta) = pending_restore.take_if(|meta| meta.last.index <= durable) {
            *last_delivered = meta.last.index;
            apply.push(Apply::Snapshot(meta));
        }
        if pending_restore.is_some() {
            return;
        }
        let log = &self.persistent.log;
        let last = log.durable().min(*commit_index);
        bug!(self, ApplyUncommitted => let last = log.last().index);
        let limit = (last_applied.0 + self.config.max_unapplied).saturating_sub(last_delivered.0);
        let count = last.0.saturating_sub(last_delivered.0).min(limit);
        for _ in 0..count {
            let Some(entry) = log.entry(last_delivered.next()) else { break };
            *last_delivered = entry.id.index;
            apply.push(Apply::Entry(entry.clone()));
        }
    }

    /// Advances `lastApplied` when the service reports that it has applied the log up to `index`.
    pub(super) fn on_applied(&mut self, index: Index) {
        self.volatile.last_applied = self.volatile.last_applied.max(index);
        self.output.emit(Event::Applied { index });
        self.update_current_at(); // Extension: stale_reads.
        self.answer_reads(); // Extension: reads.
    }
}
