//! Counts the keys of a cluster, and restores those of a backup.

use super::access::{ClusterError, ClusterProcedures};
use super::backup::SavedKey;
use crate::bugs::bug;
use crate::rsm::Failure;
use crate::rsm::wall_clock::OwnTime;
use crate::shardkv::Clerk;
use crate::shardmaster::{ShardId, shard_of};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use kvapi::{OpKind, Ttl, Txn, TxnOp, TxnReply};
use labrpc::{Env, lock};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

/// The number of parts that are restored at the same time.
const CONCURRENCY: usize = 4;

/// The pause before keys are counted again, because a shard was moving.
const RECOUNT_INTERVAL: Duration = Duration::from_millis(50);

/// How long a restore waits for a checkpoint to free up space, and the pause between its attempts.
const SPACE_TIMEOUT: Duration = Duration::from_secs(3);
const SPACE_INTERVAL: Duration = Duration::from_millis(100);

impl ClusterProcedures<'_> {
    pub(super) fn clerk(&self) -> Clerk {
        let mut clerk = Clerk::new(self.env(), self.0.controller_servers(), self.retry_policy());
        clerk.avoid(&self.0.silent_servers());
        clerk
    }

    /// Returns the number of keys. Each shard counts once, at some instant during the call.
    pub async fn count(&self) -> Result<u64, ClusterError> {
        let env = self.env();
        let deadline = env.now() + self.retry_policy().deadline;
        let mut counts = BTreeMap::new();
        while env.now() < deadline {
            let config = self.configuration().await?;
            if config.groups.is_empty() {
                return Err(ClusterError::NoOwner);
            }
            let statuses = config
                .groups
                .values()
                .map(|servers| async { self.clerk().status(servers.clone()).await });
            for status in futures::future::join_all(statuses).await.into_iter().flatten() {
                counts.extend(status.owned.into_iter().zip(status.keys));
            }
            // No group reports a shard while it moves.
            if counts.len() == config.shards.len() {
                return Ok(counts.values().sum());
            }
            env.sleep(RECOUNT_INTERVAL).await;
        }
        Err(ClusterError::ReadTimeout)
    }

    /// `cluster restore`. Each part fits into one transaction. The cluster may have another number
    /// of shards than the backup. Returns the number of keys that have expired since the backup.
    pub async fn restore<E>(
        &self,
        parts: impl Iterator<Item = Result<Vec<SavedKey>, E>>,
        to_error: fn(ClusterError) -> E,
    ) -> Result<u64, E> {
        let config = self.configuration().await.map_err(to_error)?;
        let began = self.wall_time(self.0.controller_servers().list().to_vec()).await;
        let began = began.ok_or(ClusterError::NoTime);
        let began = &began;
        let expiring = &Mutex::new(BTreeMap::new());
        // Each clerk has a session, so the parts take turns with a few clerks.
        let config = &config;
        let idle = &Mutex::new(Vec::new());
        let writes = stream::iter(parts).map(|keys| async move {
            let mut keys = keys?;
            let count = keys.len();
            if keys.iter().any(|saved| saved.as_of.is_some()) {
                let now = began.clone().map_err(to_error)?.at(OwnTime::now(&self.env())).earliest;
                keys.retain_mut(|saved| saved.age(now));
            }
            let expired = (count - keys.len()) as u64;
            let shards = config.shards.len() as u32;
            let with_ttl = keys.iter().filter(|saved| saved.ttl_millis.is_some());
            let last: Vec<_> =
                with_ttl.map(|it| (shard_of(&it.key, shards), it.key.clone())).collect();
            if config.groups.is_empty() {
                return Err(to_error(ClusterError::NoOwner));
            }
            let mut clerk = lock(idle).pop().unwrap_or_else(|| self.clerk());
            write_keys(&self.env(), &mut clerk, shards, keys).await.map_err(to_error)?;
            lock(idle).push(clerk);
            lock(expiring).extend(last);
            Ok(expired)
        });
        let sum = |sum, expired| std::future::ready(Ok(sum + expired));
        let expired = writes.buffer_unordered(CONCURRENCY).try_fold(0, sum).await?;
        let last_keys = std::mem::take(&mut *lock(expiring));
        self.wait_for_ticks(last_keys.into_values()).await.map_err(to_error)?;
        Ok(expired)
    }

    /// Waits until the TTL of each of these keys runs. That begins with a tick, and the cluster may
    /// stop right after a restore.
    async fn wait_for_ticks(&self, keys: impl Iterator<Item = Bytes>) -> Result<(), ClusterError> {
        let mut clerk = self.clerk();
        let mut ttl_of = async |key: &Bytes| {
            let read = TxnOp::new(key.clone(), OpKind::Read);
            let (_, replies) = clerk.transact(vec![read.into()]).await?;
            let [TxnReply::Committed(results)] = &replies[..] else { return Err(Failure::Unknown) };
            Ok(results.first().and_then(|it| it.before?.ttl_millis))
        };
        let mut first = Vec::new();
        for key in keys {
            first.push((ttl_of(&key).await?, key));
        }
        let deadline = self.env().now() + self.retry_policy().deadline;
        for (first, key) in first.into_iter().filter(|(ttl, _)| ttl.is_some()) {
            while ttl_of(&key).await? == first {
                if self.env().now() >= deadline {
                    return Err(ClusterError::ReadTimeout);
                }
                self.env().sleep(RECOUNT_INTERVAL).await;
            }
        }
        Ok(())
    }
}

async fn write_keys(
    env: &Env,
    clerk: &mut Clerk,
    shards: u32,
    keys: Vec<SavedKey>,
) -> Result<(), ClusterError> {
    let mut by_shard = BTreeMap::<ShardId, Vec<TxnOp>>::new();
    for SavedKey { key, value, flags, ttl_millis, .. } in keys {
        // A time to live of 0 would delete the key at once.
        let ttl = ttl_millis.map_or(Ttl::Never, |millis| Ttl::Millis(millis.max(1)));
        let ops = by_shard.entry(shard_of(&key, shards)).or_default();
        ops.push(TxnOp::new(key, OpKind::Set { value, flags, ttl }));
    }
    let count = by_shard.len() - if bug!(in env.tuning(), RestoreSkipsLastShard) { 1 } else { 0 };
    for ops in by_shard.into_values().take(count) {
        write_what_fits(env, clerk, &ops).await?;
    }
    Ok(())
}

/// A group needs several times the size of a write as free space, and gets most of it back with its
/// next checkpoint. So the last keys of a nearly full store fit only in small steps.
async fn write_what_fits(env: &Env, clerk: &mut Clerk, mut ops: &[TxnOp]) -> Result<(), Failure> {
    let mut most = ops.len();
    let mut progress_at = env.now();
    while !ops.is_empty() {
        let (next, rest) = ops.split_at(most.min(ops.len()));
        match clerk.transact(vec![Txn { guards: Vec::new(), ops: next.to_vec() }]).await {
            Ok(_) => {
                ops = rest;
                progress_at = env.now();
            }
            Err(Failure::TooLarge(refusal)) if refusal.is_lack_of_room() => {
                if next.len() > 1 {
                    most = next.len() / 2;
                } else if env.now().since(progress_at) < SPACE_TIMEOUT {
                    env.sleep(SPACE_INTERVAL).await;
                } else {
                    return Err(refusal.into());
                }
            }
            // Before the deadline, the cause is an evicted session. No late copy can use that, and
            // a retry stores the same values.
            Err(Failure::Unknown) if env.now().since(progress_at) < clerk.deadline() => {}
            Err(failure) => return Err(failure),
        }
    }
    Ok(())
}
