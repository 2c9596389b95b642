//! Flow control: when a leader sends entries and heartbeats, and how many.

use super::core::Raft;
use super::progress::{Mode, Progress};
use super::types::{Index, Role};
use labrpc::NodeId;

impl Raft {
    /// Sends each follower the entries that it lacks, or a snapshot if these entries are compacted.
    /// `max_inflight` limits the unacknowledged messages. If reads wait for a round of heartbeats,
    /// starts that round first.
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

    fn replicate_to(&mut self, peer: NodeId) {
        while let Some(progress) = self.leader.progress.get(&peer)
            && progress.can_send(self.config.max_inflight)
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
        let with_entries =
            !self.config.empty_heartbeats && progress.can_send(self.config.max_inflight);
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
