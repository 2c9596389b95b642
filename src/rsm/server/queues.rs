//! Shows a simulation what a server holds: within its bounds at all times, and nothing at rest.

use super::Driver;
use crate::gauge;
use crate::rsm::config::{EngineKind, ServiceConfig};
use crate::rsm::machine::StateMachine;
use futures::FutureExt;
use std::task::Context;
use std::time::Duration;

/// Raft and the storage shorten some queues without waking the service.
const INTERVAL: Duration = Duration::from_secs(1);

impl<M: StateMachine> Driver<M> {
    #[inline(never)]
    pub(super) fn check_gauges(&self) {
        let reads = self.reads.count + self.follower_reads.count;
        let bound = self.config.max_waiting_reads as u64;
        gauge::check("max_waiting_reads", "waiting reads", reads as u64, bound);
        let locked = self.locked.len() as u64;
        gauge::check("max_waiting_reads", "requests for locked keys", locked, bound);
        let exports = self.checkpoints.exports.len();
        gauge::check("exports", "exports", exports as u64, self.max_exports() as u64);
        self.pending_replies.check_gauge();
    }

    /// Checks what applying entries can enlarge. The entry that is next may cross a bound.
    #[inline(never)]
    pub(super) fn check_gauges_before_entry(&self) {
        let ServiceConfig { max_sessions, engine, .. } = self.config;
        let sessions = self.replica.session_count() as u64;
        gauge::check("max_sessions", "sessions", sessions, max_sessions.max(1));
        self.replica.machine().check_gauges();
        if engine.kind == EngineKind::Disk {
            let cached = self.checkpoints.storage.cache_stats().bytes;
            gauge::check("cache_bytes", "bytes in its cache", cached, engine.cache_bytes);
            let changed = self.checkpoints.bytes_that_could_be_saved();
            gauge::check("buffer_bytes", "bytes of unsaved changes", changed, engine.buffer_bytes);
        }
    }

    #[inline]
    pub(super) fn show_queues(&mut self, context: &mut Context<'_>) {
        let Some(shown) = self.node.shown_queues() else { return };
        let timer = self.next_showing.get_or_insert_with(|| self.env.sleep(INTERVAL));
        while timer.poll_unpin(context).is_ready() {
            *timer = self.env.sleep(INTERVAL);
        }
        let reads = self.reads.count + self.follower_reads.count;
        // A server that was removed from its group never learns how a transaction has ended.
        let (_, is_leader) = self.node.state();
        let open = if is_leader { self.replica.machine().open_transaction_count() } else { 0 };
        let shown = &mut labrpc::lock(shown).of_service;
        shown.clear();
        shown.extend([
            ("pending replies", self.pending_replies.operation_count()),
            ("proposals", self.proposals.len() + self.waiters.len()),
            ("reads", reads + self.queued_barrier_reads.len()),
            ("held requests", self.held.len() + self.locked.len()),
            ("open transactions", open),
            ("admitted commands", self.admission.unapplied.len()),
            ("background commands", self.reconciling.in_log + self.reconciling.waiting.len()),
            ("reservations of room", self.admission.room.has_claim().into()),
            ("exports", self.checkpoints.exports.len()),
            ("earlier checkpoints", self.checkpoints.storage.earlier_checkpoints()),
        ]);
    }
}
