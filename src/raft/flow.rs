//! Flow control: when a leader sends entries and heartbeats, and how many.

use super::core::Raft;
use super::progress::{Mode, Progress};
use super::types::{Index, Role};
use labrpc::NodeId;

impl Raft {
    /// Sends each follower the entries that it lacks, or a snapshot if these entries are compacted.
    /// `max_inflight` limits the unacknowledged messages. If reads wait for a round of heartbeats,
    /// starts that round first.
    #[inline(always)]
    pub(super) fn replicate(&mut self) {
        if self.volatile.role != Role::Leader {
            return;
        }
        if self.leader.reads.begin_round() {
            self.broadcast_heartbeat();
        }
        let (last, window) = (self.last_log().index, self.config.max_inflight);
        let is_behind = |progress: &Progress| {
            progress.next_index <= last || self.needs_snapshot(progress.next_index)
        };
        let mut behind = Vec::new();
        for (peer, progress) in &self.leader.progress {
            if is_behind(progress) && progress.can_send(window) {
                behind.push(*peer);
            }
        }
        for peer in behind {
            self.replicate_to(peer);
        }
    }

    fn can_send(&self, peer: NodeId, progress: &Progress) -> bool {
        let is_resending =
            self.resending_until.get(&peer).is_some_and(|until| progress.match_index < *until);
        progress.can_send(if is_resending { 1 } else { self.config.max_inflight })
    }

    /// The leader is about to send the entries after `after`, up to `until`, again. Their first
    /// copies may still wait on a narrow link. If each rejection added a whole window of large
    /// messages, the link would soon carry only copies.
    pub(super) fn pace_resending(&mut self, peer: NodeId, after: Index, until: Index) {
        let log = &self.persistent.log;
        let bytes = log.bytes_after(after).saturating_sub(log.bytes_after(until));
        if bytes > self.config.max_bytes as u64 {
            let known = self.resending_until.get_or_insert_with(peer, || until);
            *known = until.max(*known);
        }
    }

    fn replicate_to(&mut self, peer: NodeId) {
        while let Some(progress) = self.leader.progress.get(&peer)
            && self.can_send(peer, progress)
        {
            if self.needs_snapshot(progress.next_index) {
                return self.start_snapshot(peer);
            }
            if progress.next_index > self.last_log().index {
                return;
            }
            self.send_append_entries(peer, self.config.max_entries);
        }
    }

    /// Sends an AppendEntries, which is empty unless the settings allow entries in heartbeats. The
    /// reply also says whether the logs match before `next_index`, so a heartbeat makes up for a
    /// lost probe.
    pub(super) fn send_heartbeat(&mut self, peer: NodeId) {
        let Some(progress) = self.leader.progress.get(&peer) else { return };
        if matches!(progress.mode, Mode::Snapshot { .. }) {
            return self.send_heartbeat_during_snapshot(peer);
        }
        let with_entries = !self.config.empty_heartbeats && self.can_send(peer, progress);
        let count = if with_entries { self.config.max_entries } else { 0 };
        // The entry at `next_index` may have been compacted since the last AppendEntries.
        if self.needs_snapshot(progress.next_index) {
            self.start_snapshot(peer);
        } else {
            self.send_append_entries(peer, count);
        }
    }

    /// Whether the entries up to `index` that the service has not applied take too much memory.
    pub(super) fn has_backlog_up_to(&self, index: Index) -> bool {
        let log = &self.persistent.log;
        let bytes =
            log.bytes_after(self.volatile.last_applied).saturating_sub(log.bytes_after(index));
        bytes > self.config.max_backlog_bytes
    }
}
