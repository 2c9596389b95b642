//! Repair of a follower whose disk has lost acknowledged entries. The paper has no such rules:
//! with a reliable disk, none of them has an effect.

use crate::raft::bugs::bug;
use crate::raft::core::Raft;
use crate::raft::message::{AppendEntries, AppendOutcome};
use crate::raft::types::{EntryId, Index};
use labrpc::{Event, NodeId};

impl Raft {
    // --- the follower

    /// Whether the leader has an acknowledgement for an entry that this log lacks. `conflicts` says
    /// that this log does not contain the request's `prev_log`.
    pub(crate) fn reveals_lost_entries(&self, request: &AppendEntries, conflicts: bool) -> bool {
        let is_acknowledged = request.prev_log.index <= request.match_index;
        request.match_index > self.last_log().index || (is_acknowledged && conflicts)
    }

    /// This server's disk has lost entries that the server acknowledged in this term. Raft assumes
    /// that this never happens (thesis 3.8): the leader may have committed them because of this
    /// server, and perhaps only these two have them. Until it has received them again, the server
    /// votes as if it still had them, and does not campaign.
    pub(crate) fn report_lost_entries(&mut self, leader: NodeId, request: &AppendEntries) {
        // If the leader has compacted the acknowledged entry, `match_term` may be later than the
        // term of that entry. That does no harm: every later leader has the last compacted entry,
        // which is committed.
        let acknowledged = EntryId::new(request.match_term, request.match_index);
        let last = self.last_log().index.min(request.match_index.prev());
        if self.volatile.lost < Some(acknowledged) {
            self.volatile.lost = Some(acknowledged);
            let server = self.config.me;
            let acknowledged = request.match_index;
            self.output.emit(Event::EntriesLost { server, last, acknowledged });
        }
        self.reply_to_append(leader, request.round, AppendOutcome::EntriesLost { last });
    }

    /// Whether entries that this server acknowledged are still missing.
    pub(crate) fn lacks_acknowledged_entries(&self) -> bool {
        self.volatile.lost > Some(self.last_log())
    }

    /// Whether lost entries keep this server from starting an election.
    pub(crate) fn waits_for_repair(&self) -> bool {
        self.lacks_acknowledged_entries() && !bug!(self, CampaignWithoutLostEntries)
    }

    /// The last entry of the log, as if the disk had lost nothing.
    pub(crate) fn last_log_as_voter(&self) -> EntryId {
        let last = self.last_log().max(self.volatile.lost.unwrap_or(EntryId::ZERO));
        bug!(self, VoteForgetsLostEntries => return self.last_log());
        last
    }

    /// Forgets the loss if the entries are back. A later leader may replace them, like any
    /// uncommitted entries.
    pub(crate) fn end_repair_if_complete(&mut self) {
        if !self.lacks_acknowledged_entries() || bug!(self, LossForgottenTooEarly) {
            self.volatile.lost = None;
        }
    }

    // --- the leader

    /// The follower has lost entries that it acknowledged. They no longer count towards a majority,
    /// and the leader sends them again. Entries that are already committed stay committed: the
    /// leader has them. If this reply arrives late, the leader only sends a few entries twice.
    pub(crate) fn on_follower_lost_entries(&mut self, from: NodeId, last: Index) {
        bug!(self, LostEntriesStillCounted => return);
        let acknowledged = self.leader.match_index(from);
        let Some(progress) = self.leader.progress.get_mut(&from) else { return };
        if progress.forget_lost_entries(last) {
            self.output.emit(Event::EntriesLost { server: from, last, acknowledged });
            self.report_progress(from);
        }
    }
}
