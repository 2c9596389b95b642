//! How a clerk executes a batch of transactions: in one group if it can, and otherwise across them.

use super::coordinator::Outcome;
use super::parts::Divided;
use crate::kvraft::clerk::check_conditions;
use crate::kvraft::store::limits::{check_batch, first_key};
use crate::kvraft::{KvAnswer, KvCommand, KvReply};
use crate::rsm::{Failure, Request, Response};
use crate::shardkv::clerk::{Clerk, Target};
use crate::shardkv::operation::{GroupAnswer, GroupQuery, LogPosition};
use crate::shardmaster::{ShardId, shard_of};
use kvapi::{Txn, TxnReply};
use labrpc::Time;
use std::collections::{BTreeMap, BTreeSet};

/// Two-phase commit takes three rounds of log entries, and a read across groups two rounds of
/// requests. A batch that changes its group no more often than this is cheaper in pieces.
const FEW_SWITCHES: usize = 1;

/// The replies to the first transactions of a batch, and the entries that they come from.
pub(in crate::shardkv) enum Transacted {
    InGroup { position: LogPosition, replies: Vec<TxnReply> },
    Across { positions: BTreeMap<ShardId, LogPosition>, replies: Vec<TxnReply> },
}

impl Transacted {
    pub(super) fn aborted(shard: ShardId, position: LogPosition) -> Transacted {
        let positions = [(shard, position)].into();
        Transacted::Across { positions, replies: vec![TxnReply::Aborted] }
    }

    fn with_one_position(self) -> (LogPosition, Vec<TxnReply>) {
        match self {
            Transacted::InGroup { position, replies } => (position, replies),
            Transacted::Across { positions, replies } => {
                (positions.into_values().next().expect("a shard has taken part"), replies)
            }
        }
    }
}

/// What one try has executed. The inner error is the reason to try again.
type Tried = Result<Result<Transacted, Failure>, Failure>;

impl Clerk {
    /// Executes the first transactions of a batch in order, at least one. Each takes effect at one
    /// instant, whichever shards its keys are in. Returns their replies, and the position of their
    /// log entry, or of the entry in their first shard if they span groups.
    ///
    /// A batch that clears several shards, each with a transaction of its own, clears them at once.
    pub async fn transact(
        &mut self,
        batch: Vec<Txn>,
    ) -> Result<(LogPosition, Vec<TxnReply>), Failure> {
        Ok(self.transact_in_detail(&batch).await?.with_one_position())
    }

    /// Like [`Clerk::transact`], but returns `None` and has no effect if it would have to wait long
    /// for a lock, or for a shard other than that of the first key.
    pub async fn try_transact(
        &mut self,
        batch: Vec<Txn>,
    ) -> Result<Option<(LogPosition, Vec<TxnReply>)>, Failure> {
        let deadline = self.begin_batch(&batch)?;
        let tried = self.try_batch(&batch, writes(&batch), deadline).await?;
        Ok(tried.ok().map(Transacted::with_one_position))
    }

    pub(in crate::shardkv) async fn transact_in_detail(
        &mut self,
        mut batch: &[Txn],
    ) -> Result<Transacted, Failure> {
        let deadline = self.begin_batch(batch)?;
        let writes = writes(batch);
        loop {
            let began = self.env.now();
            match self.try_batch(batch, writes, deadline).await? {
                Ok(transacted) => return Ok(transacted),
                Err(failure) if self.env.now() >= deadline => return Err(failure),
                // A leader lets a single transaction wait for its locks.
                Err(_) if batch.len() > 1 && clears(batch) < 2 => batch = &batch[..1],
                Err(_) => {
                    self.env.sleep_until(deadline.min(began + self.retry_policy.backoff)).await
                }
            }
        }
    }

    fn begin_batch(&self, batch: &[Txn]) -> Result<Time, Failure> {
        check_conditions(batch)?;
        check_batch(batch)?;
        Ok(self.env.now() + self.retry_policy.deadline)
    }

    async fn try_batch(&mut self, batch: &[Txn], writes: bool, deadline: Time) -> Tried {
        let count = self.shard_count(deadline).await.or(Err(Failure::Unavailable))? as u32;
        let first = shard_of(first_key(batch), count);
        let in_shard = prefix_where(batch, |key| shard_of(key, count) == first);
        if in_shard < batch.len() {
            match Box::pin(self.try_in_shards(batch, (writes, count), deadline)).await {
                // During a rolling upgrade, a group executes one shard's transactions at a time.
                Err(Failure::CrossShard) if in_shard > 0 => {}
                tried => return tried,
            }
        }
        self.try_in_group(&batch[..in_shard], writes, deadline).await?.ok_or(Failure::Unknown)
    }

    async fn try_in_shards(
        &mut self,
        batch: &[Txn],
        (writes, count): (bool, u32),
        deadline: Time,
    ) -> Tried {
        let config = self.config.as_ref().expect("the number of shards comes from it");
        let owner = |key: &[u8]| config.owner(shard_of(key, count));
        let group = owner(first_key(batch));
        let in_group = prefix_where(batch, |key| owner(key) == group);
        let owners = || batch.iter().flat_map(Txn::keys).map(|key| owner(key));
        let switches = || owners().zip(owners().skip(1)).filter(|(one, next)| one != next).count();
        let mut joined = &batch[..joinable(batch, count)];
        if clears(joined) < 2
            && in_group > 0
            && (in_group >= joined.len() || switches() <= FEW_SWITCHES)
            && let Some(tried) = self.try_in_group(&batch[..in_group], writes, deadline).await?
        {
            return Ok(tried);
        }
        let mut txn = Divided::of(joined, count);
        if !writes {
            if let Some(transacted) = self.read_across(joined, &txn, deadline).await? {
                return Ok(Ok(transacted));
            }
            if in_group > 0
                && let Some(tried) = self.try_in_group(&batch[..in_group], false, deadline).await?
            {
                return Ok(tried);
            }
            // Locks protect the reader from a steady stream of writes.
            joined = &joined[..1];
            txn = Divided::of(joined, count);
        }
        loop {
            let positions_and_results = match self.commit_across(&txn, deadline).await {
                Ok(Outcome::Committed(results, positions)) => (positions, results),
                Ok(Outcome::GuardFailed(shard, at)) => {
                    return Ok(Ok(Transacted::aborted(shard, at)));
                }
                Ok(Outcome::Retry(reason)) => return Ok(Err(reason)),
                Err(Failure::TooLarge(excess)) if joined.len() > 1 && !excess.is_lack_of_room() => {
                    joined = &joined[..joined.len() / 2];
                    txn = Divided::of(joined, count);
                    continue;
                }
                // A shard that evicts the session loses the results. A read can simply run again.
                Err(Failure::Unknown) if joined.iter().all(Txn::is_read_only) => {
                    return Ok(Err(Failure::Unknown));
                }
                Err(failure) => return Err(failure),
            };
            let (positions, results) = positions_and_results;
            let mut results = results.into_iter();
            let reply =
                |txn: &Txn| TxnReply::Committed(results.by_ref().take(txn.ops.len()).collect());
            let replies = joined.iter().map(reply).collect();
            return Ok(Ok(Transacted::Across { positions, replies }));
        }
    }

    /// Sends a batch to the owner of its first key. `None` if that group does not serve all keys of
    /// the first transaction.
    async fn try_in_group(
        &mut self,
        batch: &[Txn],
        writes: bool,
        deadline: Time,
    ) -> Result<Option<Result<Transacted, Failure>>, Failure> {
        let (position, replies) = if writes {
            match self.write(KvCommand::Batch(batch.to_vec()), None, deadline).await? {
                (position, KvReply::Batch(replies)) => (position, replies),
                (_, KvReply::NotServed) => return Ok(None),
                _ => return Err(Failure::Unknown),
            }
        } else {
            let target = Target::Key(first_key(batch).clone());
            let request = Request::Query(GroupQuery::Batch(batch.to_vec()));
            let (group, response) = self.request(target, &request, deadline).await?;
            let Response::Read { index, answer } = response else { return Err(Failure::Unknown) };
            match answer {
                GroupAnswer::Found(KvAnswer::Batch(replies)) => {
                    (LogPosition { group, index }, replies)
                }
                GroupAnswer::Locked => return Ok(Some(Err(Failure::Locked))),
                GroupAnswer::NotServed => return Ok(None),
                _ => return Err(Failure::Unknown),
            }
        };
        Ok(Some(match replies.is_empty() && !batch.is_empty() {
            true => Err(Failure::Locked),
            false => Ok(Transacted::InGroup { position, replies }),
        }))
    }
}

fn writes(batch: &[Txn]) -> bool {
    !batch.iter().all(Txn::is_read_only)
}

/// The number of transactions at the start of a batch whose keys all pass a test.
fn prefix_where(batch: &[Txn], test: impl Fn(&[u8]) -> bool) -> usize {
    batch.iter().take_while(|txn| txn.keys().all(|key| test(key))).count()
}

/// The number of transactions at the start of a batch that clear a shard.
fn clears(batch: &[Txn]) -> usize {
    batch.iter().take_while(|txn| txn.as_clear().is_some()).count()
}

/// The number of transactions at the start of a batch that can commit as one. A guard would abort
/// them all, and a shard is cleared only by a part that does nothing else.
fn joinable(batch: &[Txn], shard_count: u32) -> usize {
    let mut cleared = BTreeSet::new();
    let is_new = |txn: &&Txn| cleared.insert(shard_of(&txn.ops[0].key, shard_count));
    match clears(batch) {
        0 => batch.iter().take_while(|it| it.guards.is_empty() && it.as_clear().is_none()).count(),
        count => batch[..count].iter().take_while(is_new).count(),
    }
    .max(1)
}
