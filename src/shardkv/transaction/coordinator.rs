//! How a clerk runs two-phase commit.
//!
//! Only the clerk can commit, and only once all shards have voted for that. So until it sends that
//! verdict, it knows that the transaction has no effect, and can try again under a new id.
//!
//! The first attempt prepares all groups at once, and gives up if a key is locked. The second one
//! waits for locks, and so prepares the groups in ascending order, which prevents a deadlock.
//! Clerks with different configurations can disagree about that order. Their waits then time out.

use super::message::{Part, PartReply, TxnCommand, TxnId, TxnPlan, TxnStep, Verdict};
use super::parts::Divided;
use crate::kvraft::store::limits::check_batch;
use crate::rsm::{Failure, Request, Response, TooLarge};
use crate::shardkv::bugs::bug;
use crate::shardkv::clerk::{Clerk, GroupRequest};
use crate::shardkv::operation::{GroupCommand, GroupReply, LogPosition};
use crate::shardmaster::{GroupId, ShardId};
use kvapi::{MAX_BATCH_BYTES, OpResult};
use labrpc::{Time, settings};
use std::collections::BTreeMap;
use std::time::Duration;

/// The bounds of [`Patience`].
const MIN_PATIENCE: Duration = Duration::from_secs(1);
const MAX_PATIENCE: Duration = Duration::from_secs(16);

/// How long an attempt may take. It adapts, or no transaction would commit on slow disks.
#[derive(Clone, Copy)]
pub(in crate::shardkv) struct Patience {
    pub(super) limit: Duration,
    /// Whether the last attempt has run out of time.
    was_exceeded: bool,
}

impl Default for Patience {
    fn default() -> Patience {
        Patience { limit: MIN_PATIENCE, was_exceeded: false }
    }
}

/// The latest reply of each shard, and the entry that it comes from.
pub(super) type Replies = BTreeMap<ShardId, (LogPosition, PartReply)>;

/// How an attempt has ended.
pub(super) enum Outcome {
    /// The results of all operations, and where each shard has executed its part.
    Committed(Vec<OpResult>, BTreeMap<ShardId, LogPosition>),
    /// A guard in this shard has failed.
    GuardFailed(ShardId, LogPosition),
    /// The attempt has no effect, for this reason. Another one may succeed.
    Retry(Failure),
}

impl Clerk {
    /// Executes a transaction in several groups, unless its keys stay locked for a while.
    pub(super) async fn commit_across(
        &mut self,
        txn: &Divided,
        deadline: Time,
    ) -> Result<Outcome, Failure> {
        // If a group is down, each attempt would lock the keys of the others needlessly.
        if self.patience.was_exceeded && !self.are_reachable(txn, deadline).await {
            return Ok(Outcome::Retry(Failure::Unavailable));
        }
        match self.attempt(txn, false, deadline).await? {
            Outcome::Retry(Failure::Locked) => self.attempt(txn, true, deadline).await,
            outcome => Ok(outcome),
        }
    }

    async fn attempt(
        &mut self,
        txn: &Divided,
        waits: bool,
        deadline: Time,
    ) -> Result<Outcome, Failure> {
        let id = self.next_id(deadline).await?;
        let began = self.env.now();
        let parts = txn.parts();
        let plan =
            TxnPlan { shards: parts.keys().copied().collect(), patience: self.patience.limit };
        let until = deadline.min(began + plan.patience);

        let mut votes = Replies::new();
        let prepared = self.prepare((id, &plan), (txn, parts), waits, until, &mut votes).await;
        self.stall_rarely(plan.patience, deadline).await;
        let is_late = self.env.now() >= deadline;
        let ended = match prepared {
            Ok(None) if !is_late => self.commit(id, &plan, txn, deadline).await,
            ended => {
                self.abort(id, &plan, &votes, deadline).await;
                ended.map(|outcome| outcome.unwrap_or(Outcome::Retry(Failure::Unavailable)))
            }
        };
        let was_exceeded = matches!(ended, Ok(Outcome::Retry(Failure::Unavailable)));
        let limit = if was_exceeded { 2 * plan.patience } else { 3 * self.env.now().since(began) };
        self.patience = Patience { limit: limit.clamp(MIN_PATIENCE, MAX_PATIENCE), was_exceeded };
        ended
    }

    /// Phase one. Returns `None` if all shards vote to commit, and otherwise the outcome.
    async fn prepare(
        &mut self,
        (id, plan): (TxnId, &TxnPlan),
        (txn, mut parts): (&Divided, BTreeMap<ShardId, Part>),
        waits: bool,
        until: Time,
        votes: &mut Replies,
    ) -> Result<Option<Outcome>, Failure> {
        loop {
            let rounds = match waits {
                true => self.by_owner(&plan.shards).into_values().collect(),
                false => vec![plan.shards.clone()],
            };
            for shards in rounds {
                let step = |shards: &[ShardId]| {
                    let parts = shards.iter().map(|shard| parts[shard].clone()).collect();
                    TxnStep::Prepare { plan: plan.clone(), parts, waits }
                };
                shards.iter().for_each(|shard| _ = votes.remove(shard));
                self.send_step(id, &shards, step, until, votes).await?;
                if let Some(veto) = self.count_votes(&shards, votes) {
                    return Ok(Some(veto));
                }
            }
            let mut deciding = BTreeMap::new();
            let mut size = 0;
            for (shard, (_, vote)) in &*votes {
                let PartReply::Prepared { reads, reply_bytes } = vote else { continue };
                let keys = parts[shard].reads.keys().cloned();
                deciding.extend(keys.zip(reads.iter().cloned()));
                size += reply_bytes;
            }
            if size > MAX_BATCH_BYTES as u64 {
                return Err(TooLarge { size, limit: MAX_BATCH_BYTES as u64 }.into());
            }
            if parts.values().all(|part| !part.is_provisional) {
                return Ok(None);
            }
            let resolved = txn.resolved(&deciding);
            check_batch(std::slice::from_ref(&resolved.txn))?;
            parts = resolved.parts();
        }
    }

    /// The outcome, unless all these shards have voted to commit.
    fn count_votes(&mut self, shards: &[ShardId], votes: &Replies) -> Option<Outcome> {
        let mut vetoes = shards.iter().filter_map(|shard| match votes.get(shard)? {
            (_, PartReply::Prepared { .. }) => None,
            (position, PartReply::GuardFailed) => Some(Outcome::GuardFailed(*shard, *position)),
            (_, PartReply::Locked) => Some(Outcome::Retry(Failure::Locked)),
            (_, veto) => {
                // The shard has evicted the session.
                self.session.take_if(|_| *veto == PartReply::Forgotten);
                Some(Outcome::Retry(Failure::Unavailable))
            }
        });
        let is_complete = shards.iter().all(|shard| votes.contains_key(shard));
        bug!(in self.env.tuning(), SilenceCountsAsYes => let is_complete = true);
        vetoes.next().or((!is_complete).then_some(Outcome::Retry(Failure::Unavailable)))
    }

    /// Phase two, after all shards have voted to commit.
    async fn commit(
        &mut self,
        id: TxnId,
        plan: &TxnPlan,
        txn: &Divided,
        deadline: Time,
    ) -> Result<Outcome, Failure> {
        let replies = self.settle(id, plan, Verdict::Commit, deadline).await;
        match replies.get(&plan.shards[0]) {
            // A leader has run out of patience.
            Some((_, PartReply::Aborted)) => return Ok(Outcome::Retry(Failure::Unavailable)),
            Some((_, PartReply::Forgotten)) => self.session = None,
            _ => {}
        }
        let mut results = BTreeMap::new();
        let mut positions = BTreeMap::new();
        for (shard, (_, reply)) in replies {
            if let PartReply::Committed(Some((position, part))) = reply {
                positions.insert(shard, position);
                results.insert(shard, part);
            }
        }
        let results = txn.merge(results).filter(|_| positions.len() == plan.shards.len());
        Ok(Outcome::Committed(results.ok_or(Failure::Unknown)?, positions))
    }

    /// Proposes a verdict to the home, and finishes all shards with the verdict that the home has.
    pub(super) async fn settle(
        &mut self,
        id: TxnId,
        plan: &TxnPlan,
        proposed: Verdict,
        deadline: Time,
    ) -> Replies {
        let home = plan.shards[0];
        let mut replies = Replies::new();
        // The shards beside the home finish in the same entry.
        let decide = |_: &[ShardId]| request(id, &plan.shards, TxnStep::Decide(proposed));
        self.insist(&[home], decide, deadline, &mut replies).await;
        let verdict = match replies.get(&home) {
            None => return replies,
            Some((_, PartReply::Committed(_))) => Verdict::Commit,
            Some(_) => Verdict::Abort,
        };
        bug!(in self.env.tuning(), HomeVerdictIgnored => let verdict = proposed);
        self.stall_rarely(plan.patience, deadline).await;
        let finish = |shards: &[ShardId]| request(id, shards, TxnStep::Finish(verdict));
        self.insist(&plan.shards, finish, deadline, &mut replies).await;
        if verdict == Verdict::Commit && replies.len() == plan.shards.len() {
            // If this request is lost, the home's leader repeats the last steps.
            self.notify(home, &request(id, &[home], TxnStep::Forget));
        }
        replies
    }

    /// Unlocks the keys of an attempt that this clerk will not commit. It needs no verdict of the
    /// home. The leaders clean up whatever it misses.
    async fn abort(&mut self, id: TxnId, plan: &TxnPlan, votes: &Replies, end: Time) {
        let has_refused = |shard: &&ShardId| {
            matches!(votes.get(shard), Some((_, PartReply::Locked | PartReply::GuardFailed)))
        };
        let mut groups = self.by_owner(&plan.shards);
        groups.retain(|_, shards| !shards.iter().any(|shard| has_refused(&shard)));
        let finish = |shards: &[ShardId]| request(id, shards, TxnStep::Finish(Verdict::Abort));
        let now = self.env.now();
        let until = end.min(now + self.retry_policy.attempt_timeout);
        self.ask_groups(&groups, &finish, until).await;
    }

    /// Sends a step until each of these shards has taken it, also through a fence.
    async fn insist(
        &mut self,
        shards: &[ShardId],
        request: impl Fn(&[ShardId]) -> GroupRequest,
        deadline: Time,
        replies: &mut Replies,
    ) {
        while !shards.iter().all(|shard| replies.contains_key(shard)) && self.env.now() < deadline {
            let open =
                Vec::from_iter(shards.iter().copied().filter(|it| !replies.contains_key(it)));
            if self.collect_replies(&open, &request, deadline, replies).await.is_err() {
                self.pause(deadline).await;
            }
            replies.retain(|_, (_, reply)| *reply != PartReply::Locked);
        }
    }

    /// Sends a step to the owners of these shards, and adds their replies. Some may be missing.
    pub(super) async fn send_step(
        &mut self,
        id: TxnId,
        shards: &[ShardId],
        step: impl Fn(&[ShardId]) -> TxnStep,
        until: Time,
        replies: &mut Replies,
    ) -> Result<(), Failure> {
        let request = |shards: &[ShardId]| request(id, shards, step(shards));
        self.collect_replies(shards, &request, until, replies).await
    }

    async fn collect_replies(
        &mut self,
        shards: &[ShardId],
        request: &impl Fn(&[ShardId]) -> GroupRequest,
        until: Time,
        replies: &mut Replies,
    ) -> Result<(), Failure> {
        let mut refusal = Ok(());
        let visited = self.visit(shards, request, until, |group: GroupId, response, open| {
            match response {
                Response::Done { index, reply: GroupReply::Parts(parts) } => {
                    for (shard, reply) in parts {
                        open.retain(|other| *other != shard);
                        // After a veto, the other votes do not matter.
                        if matches!(reply, PartReply::Locked | PartReply::GuardFailed) {
                            open.clear();
                        }
                        replies.insert(shard, (LogPosition { group, index }, reply));
                    }
                }
                Response::TooLarge(excess) => {
                    refusal = Err(excess.into());
                    open.clear();
                }
                _ => open.clear(),
            }
        });
        visited.await.and(refusal)
    }

    /// In a simulation, sometimes behaves like a gateway that is paused between two steps.
    async fn stall_rarely(&mut self, patience: Duration, deadline: Time) {
        if settings::STALLED_COORDINATORS.happens(&self.env) {
            let stall = patience * self.env.rng("stall").in_range(90..=160) as u32 / 100;
            self.env.sleep_until(deadline.min(self.env.now() + stall)).await;
        }
    }
}

fn request(id: TxnId, shards: &[ShardId], step: TxnStep) -> GroupRequest {
    let command = TxnCommand { id, shards: shards.to_vec(), step, stamp: None };
    Request::ApplyIdempotent(GroupCommand::Txn(command))
}
