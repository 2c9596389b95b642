//! Finishes the transactions whose clerk has disappeared, so that no key stays locked.
//!
//! A shard that has voted to commit must not abort alone, because the clerk may have committed at
//! the home. So its leader asks the home to abort, and then acts on the home's verdict. The timeout
//! only decides when that happens: a wrong clock can abort a transaction, but cannot tear one.

use super::coordinator::Replies;
use super::locks::{Record, Stage};
use super::message::{TxnId, TxnStep, Verdict};
use crate::rsm::{RetryPolicy, SharedServers};
use crate::shardkv::bugs::bug;
use crate::shardkv::clerk::Clerk;
use crate::shardkv::machine::ShardKv;
use futures::future::{AbortHandle, Abortable, BoxFuture};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use labrpc::{Env, Sleep, Time};
use std::collections::BTreeMap;
use std::task::{Context, Poll};
use std::time::Duration;

/// How often a leader looks for overdue transactions while any is open.
const INTERVAL: Duration = Duration::from_millis(100);
/// The time for one try. Afterwards, the transactions that have waited for a turn come first.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The most transactions that a leader finishes at the same time.
const MAX_RUNNING: usize = 64;

/// The part of a group's reconciler that finishes transactions.
pub(in crate::shardkv) struct Recovery {
    env: Env,
    masters: SharedServers,
    retry_policy: RetryPolicy,
    timer: Option<Sleep>,
    /// When this leader first saw each open transaction, and the task that is finishing it.
    open: BTreeMap<TxnId, (Time, Option<AbortHandle>)>,
    running: FuturesUnordered<Abortable<BoxFuture<'static, TxnId>>>,
}

impl Recovery {
    pub(crate) fn new(env: Env, masters: SharedServers, retry_policy: RetryPolicy) -> Recovery {
        let running = FuturesUnordered::new();
        Recovery { env, masters, retry_policy, timer: None, open: BTreeMap::new(), running }
    }

    /// The steps reach the log as requests, like those of a clerk, even in the leader's own group.
    pub(crate) fn poll(&mut self, context: &mut Context<'_>, machine: &ShardKv, is_leader: bool) {
        bug!(in self.env.tuning(), AbandonedLocksStay => return);
        if !is_leader || machine.open_transactions().next().is_none() && self.timer.is_none() {
            self.timer = None;
            self.open.clear();
            // Each poll of an idle server comes here, and `clear` allocates.
            if !self.running.is_empty() {
                self.running.clear();
            }
            return;
        }
        while self
            .timer
            .get_or_insert_with(|| self.env.sleep(INTERVAL))
            .poll_unpin(context)
            .is_ready()
        {
            self.timer = None;
            self.start_overdue(machine);
            if self.open.is_empty() {
                return self.running.clear();
            }
        }
        while let Poll::Ready(Some(ended)) = self.running.poll_next_unpin(context) {
            ended.into_iter().for_each(|id| _ = self.open.remove(&id));
        }
    }

    fn start_overdue(&mut self, machine: &ShardKv) {
        let now = self.env.now();
        let records = BTreeMap::from_iter(machine.open_transactions());
        for (_, (_, task)) in self.open.extract_if(.., |id, _| !records.contains_key(id)) {
            task.iter().for_each(AbortHandle::abort);
        }
        for (id, record) in records {
            let (since, task) = self.open.entry(id).or_insert((now, None));
            if task.is_none()
                && now.since(*since) >= record.plan.patience
                && self.running.len() < MAX_RUNNING
            {
                let mut clerk =
                    Clerk::new(self.env.clone(), self.masters.clone(), self.retry_policy);
                // The controller may be down.
                clerk.config = Some(machine.current().clone());
                let mut record = record.clone();
                if let Stage::Fence(_) = record.stage {
                    record.plan.shards = machine.shards_with_record(id);
                }
                let (handle, registration) = AbortHandle::new_pair();
                let finishing = clerk.finish_abandoned(id, record, now + TIMEOUT).boxed();
                self.running.push(Abortable::new(finishing, registration));
                *task = Some(handle);
            }
        }
    }
}

impl Clerk {
    async fn finish_abandoned(mut self, id: TxnId, record: Record, deadline: Time) -> TxnId {
        let needs_verdict = !matches!(record.stage, Stage::Fence(_));
        if needs_verdict && !bug!(in self.env.tuning(), ParticipantAbortsAlone) {
            self.settle(id, &record.plan, Verdict::Abort, deadline).await;
        } else {
            let abort = |_: &[_]| TxnStep::Finish(Verdict::Abort);
            _ = self.send_step(id, &record.plan.shards, abort, deadline, &mut Replies::new()).await;
        }
        id
    }
}
