//! Shows a simulation the queues that must be empty when a server has no work.

use super::Driver;
use crate::rsm::machine::StateMachine;
use futures::FutureExt;
use labrpc::{Env, Sleep, settings};
use std::task::Context;
use std::time::Duration;

/// Raft and the storage shorten some queues without waking the service.
const INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn first_showing(env: &Env) -> Option<Sleep> {
    settings::EXPECT_REST.get(&env.tuning()).map(|_| env.sleep(INTERVAL))
}

impl<M: StateMachine> Driver<M> {
    #[cold]
    pub(super) fn show_queues(&mut self, context: &mut Context<'_>) {
        while let Some(timer) = &mut self.next_showing
            && timer.poll_unpin(context).is_ready()
        {
            *timer = self.env.sleep(INTERVAL);
        }
        let reads = self.reads.count + self.follower_reads.count;
        labrpc::lock(self.node.queue_lengths()).extend([
            ("pending replies", self.pending_replies.operation_count()),
            ("proposals", self.proposals.len() + self.waiters.len()),
            ("reads", reads + self.queued_barrier_reads.len()),
            ("admitted commands", self.admission.unapplied.len()),
            ("background commands", self.reconciling.in_log + self.reconciling.waiting.len()),
            ("reservations of room", self.admission.room.has_claim().into()),
            ("exports", self.checkpoints.exports.len()),
            ("earlier checkpoints", self.checkpoints.storage.earlier_checkpoints()),
        ]);
    }
}
