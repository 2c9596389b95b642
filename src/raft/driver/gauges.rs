//! Shows a simulation what a server holds: within its bounds at all times, and nothing at rest.

use super::Driver;
use super::mailbox::lock;
use crate::gauge;
use crate::raft::core::Raft;
use crate::raft::progress::Mode;
use crate::raft::types::Role;

impl Driver {
    #[cold]
    pub(super) fn show_queues(&self) {
        let shown = &mut lock(&self.shared.queue_lengths).of_driver;
        shown.clear();
        shown.extend([
            ("calls of Raft", self.calls.proposals.len() + self.calls.reads.len()),
            ("chunks", self.reading.len() + self.waiting_chunk.iter().len()),
            ("archived segments", self.raft.archive.len()),
        ]);
    }
}

impl Raft {
    #[inline(never)]
    pub(super) fn check_gauges(&self) {
        let Raft { config, persistent, volatile, .. } = self;
        let applied = volatile.last_applied.max(persistent.snapshot.last.index);
        let unapplied = volatile.last_delivered.0.saturating_sub(applied.0);
        gauge::check("entries that wait for the service", unapplied, config.max_unapplied);
        self.check_kept_entries();
        if volatile.role == Role::Leader {
            self.check_leader_gauges();
        }
    }

    /// Counts the entries that stay in memory although a snapshot covers them.
    fn check_kept_entries(&self) {
        let log = &self.persistent.log;
        // A limit in bytes may end within the first entry.
        let first = log.last_compacted().index.next();
        let covered = self.persistent.durable_snapshot.last.index;
        let is_limited_in_bytes = self.config.transfer_log_bytes.is_some();
        let uncounted = if is_limited_in_bytes { 0 } else { self.config.max_uncommitted };
        if first.0 + uncounted < covered.0 {
            let bytes = log.bytes_after(first) - log.bytes_after(covered);
            let bound = self.config.retained_bytes.max(self.config.transfer_log_bytes.unwrap_or(0));
            gauge::check("bytes of compacted entries in memory", bytes, bound);
        }
    }

    fn check_leader_gauges(&self) {
        let last = self.last_log();
        let commit = self.volatile.commit_index;
        if last.term == self.term() && last.index.0 > commit.0 + self.config.max_uncommitted {
            let inherited = self.persistent.log.first_of_term_at(last.index).prev();
            let own = last.index.0 - commit.max(inherited).0;
            gauge::check("uncommitted entries of its term", own, self.config.max_uncommitted);
        }
        for progress in self.leader.progress.values() {
            if let Mode::Replicate { inflight } = &progress.mode {
                let bound = self.config.max_inflight as u64;
                gauge::check("messages in flight to a follower", inflight.len() as u64, bound);
            }
        }
    }
}
