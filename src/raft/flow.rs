//! Flow control: when a leader sends entries and heartbeats, and how many.

use super::core::Raft;
use super::message::{AppendEntries, Message};
use super::progress::{Mode, Progress};
use super::types::{Entry, EntryId, Index, Role, Term};
use crate::pacing::pace::SMALLEST_PIECE;
use labrpc::NodeId;

impl Raft {
    /// Figure 2, leaders, third rule (§5.3): if the last log index is at least a follower's
    /// `nextIndex`, send it the missing entries, or a snapshot if they have been compacted.
    ///
    /// [`Raft::ready`] calls this after every batch of inputs, so it also retries after a
    /// rejection. At most `max_inflight` messages to a follower can be unacknowledged.
    #[inline]
    pub(super) fn replicate(&mut self) {
        if self.volatile.role != Role::Leader {
            return;
        }
        // Extension: reads.
        if self.leader.reads.begin_round() {
            self.broadcast_heartbeat();
        }
        let last = self.last_log().index;
        let window = self.config.max_inflight;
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
        let most = self.config.max_inflight;
        // Extension: catch_up.
        let link = self.links.get(&peer);
        progress.can_send(link.map_or(most, |link| link.window(progress.match_index, most)))
    }

    /// Whether the entry at `next_index` is neither in the log nor in a loaded segment.
    #[inline]
    fn is_out_of_reach(&self, peer: NodeId, next_index: Index) -> bool {
        self.needs_snapshot(next_index) && self.loaded_segment(peer, next_index).is_none()
    }

    fn replicate_to(&mut self, peer: NodeId) {
        while let Some(progress) = self.leader.progress.get(&peer)
            && self.can_send(peer, progress)
        {
            // Extension: snapshot, catch_up.
            if self.is_out_of_reach(peer, progress.next_index) {
                if !self.load_segment(peer, progress.next_index) {
                    self.start_snapshot(peer);
                }
                return;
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
        // Extension: snapshot.
        if matches!(progress.mode, Mode::Snapshot { .. }) {
            self.send_bare_heartbeat(peer, Term(0));
            return self.repeat_chunk(peer);
        }
        let with_entries = !self.config.empty_heartbeats && self.can_send(peer, progress);
        let count = if with_entries { self.config.max_entries } else { 0 };
        // The entry at `next_index` may have been compacted since the last AppendEntries.
        if !self.is_out_of_reach(peer, progress.next_index) {
            self.send_append_entries(peer, count);
        } else if self.load_segment(peer, progress.next_index) {
            self.send_bare_heartbeat(peer, Term(0));
        } else {
            self.start_snapshot(peer);
        }
    }

    // Extension: catch_up.
    /// Warns the follower if the next message starts with an entry large enough to delay
    /// heartbeats. See [`super::driver::keepalive`].
    #[inline]
    pub(super) fn announce_if_large(&mut self, peer: NodeId, first: &Entry) {
        let size = first.payload.size() as u64;
        if size > 2 * SMALLEST_PIECE
            && self.has_errand_runner
            && !self.links.get(&peer).is_some_and(|link| link.is_quick_for(size, self.now))
        {
            self.send_bare_heartbeat(peer, self.term());
        }
    }

    /// This heartbeat refers to the position before the first entry. Every log matches there, so
    /// the reply says nothing about the follower's log.
    fn send_bare_heartbeat(&mut self, peer: NodeId, match_term: Term) {
        let heartbeat = AppendEntries {
            term: self.term(),
            prev_log: EntryId::ZERO,
            leader_commit: Index(0),
            round: self.leader.reads.round(),
            match_index: Index(0),
            entries: Vec::new(),
            match_term,
        };
        self.outbox.send_now(peer, Message::AppendEntries(heartbeat));
    }

    /// Whether the entries up to `index` that the service has not applied take too much memory.
    pub(super) fn has_backlog_up_to(&self, index: Index) -> bool {
        let log = &self.persistent.log;
        let bytes =
            log.bytes_after(self.volatile.last_applied).saturating_sub(log.bytes_after(index));
        bytes > self.config.max_backlog_bytes
    }
}

// Extension: catch_up.
impl AppendEntries {
    /// Whether this heartbeat announces a large entry. The flag is encoded in `match_term`, which
    /// is otherwise unused when `match_index` is 0.
    #[inline]
    pub(super) fn is_announcement(&self) -> bool {
        self.match_index == Index(0)
            && (self.prev_log, self.match_term) == (EntryId::ZERO, self.term)
            && self.entries.is_empty()
    }
}
