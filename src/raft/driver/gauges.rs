//! Shows a simulation what a server holds: within its bounds at all times, and nothing at rest.

use super::Driver;
use super::mailbox::lock;
use crate::gauge;
use crate::raft::core::Raft;
use crate::raft::message::{AppendEntries, Message};
use crate::raft::progress::Mode;
use crate::raft::types::{Payload, Role};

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
        gauge::check(
            "max_unapplied",
            "entries that wait for the service",
            unapplied,
            config.max_unapplied,
        );
        self.check_kept_entries();
        if volatile.role == Role::Leader {
            self.check_leader_gauges();
        }
    }

    #[inline(never)]
    pub(super) fn check_size_of(&self, message: &Message) {
        let config = &self.config;
        match message {
            Message::AppendEntries(AppendEntries { entries, .. }) => {
                let count = entries.len() as u64;
                let sizes = entries.iter().map(|it| it.payload.size() as u64);
                // A single command may have any size.
                let bytes = if sizes.clone().skip(1).all(|it| it == 0) { 0 } else { sizes.sum() };
                gauge::check(
                    "max_entries",
                    "entries in a message",
                    count,
                    config.max_entries as u64,
                );
                gauge::check("max_bytes", "bytes in a message", bytes, config.max_bytes as u64);
            }
            Message::InstallSnapshot(chunk) => {
                gauge::check("chunk", "bytes in a chunk", chunk.data.len() as u64, config.chunk);
            }
            _ => {}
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
            let what = "bytes of compacted entries in memory";
            match self.config.transfer_log_bytes.filter(|it| *it > self.config.retained_bytes) {
                Some(bound) => gauge::check("transfer_log_bytes", what, bytes, bound),
                None => gauge::check("retained_bytes", what, bytes, self.config.retained_bytes),
            }
        }
    }

    fn check_leader_gauges(&self) {
        let last = self.last_log();
        let commit = self.volatile.commit_index;
        if last.term == self.term() && last.index.0 > commit.0 + self.config.max_uncommitted {
            let inherited = self.persistent.log.first_of_term_at(last.index).prev();
            let own = last.index.0 - commit.max(inherited).0;
            gauge::check(
                "max_uncommitted",
                "uncommitted entries of its term",
                own,
                self.config.max_uncommitted,
            );
        }
        let log = &self.persistent.log;
        // The last command may cross the bound, and the first of a term is exempt from it.
        if log.entry(last.index).is_some_and(|it| matches!(it.payload, Payload::Command(_)))
            && log.id_at(last.index.prev()).is_some_and(|it| it.term == self.term())
        {
            let unapplied = log.bytes_after(self.volatile.last_applied);
            let bytes = unapplied.saturating_sub(log.bytes_after(last.index.prev()));
            let bound = self.config.max_backlog_bytes;
            gauge::check("max_backlog_bytes", "bytes of unapplied entries", bytes, bound);
        }
        for progress in self.leader.progress.values() {
            if let Mode::Replicate { inflight } = &progress.mode {
                let bound = self.config.max_inflight as u64;
                gauge::check(
                    "max_inflight",
                    "messages in flight to a follower",
                    inflight.len() as u64,
                    bound,
                );
            }
        }
    }
}
