//! Lets the watches of a client share their requests, so that many cost a group no more than one.
//!
//! The client fetches all changes of a shard, and keeps the latest ones. Each watch picks those of
//! its prefix. A watch that is further behind asks the shard itself.

use crate::bugs::bug;
use crate::rsm::{Failure, RetryPolicy, SharedServers};
use crate::shardkv::Clerk;
use crate::shardmaster::ShardId;
use bytes::Bytes;
use futures::channel::oneshot;
use kvapi::{ChangeKind, ChangePage, KeyChange};
use labrpc::{Env, Time, lock};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// So few watches ask for themselves, and fetch only the changes of their prefixes.
const FEW_WATCHES: usize = 3;
/// The bytes of changes that a client keeps, of all shards and of one.
const KEPT_BYTES: usize = 16 << 20;
const KEPT_BYTES_OF_SHARD: usize = 1 << 20;

/// A page, and when its request began.
type DatedPage = Result<(Time, ChangePage), Failure>;

/// The latest changes of the shards. Clones share them.
#[derive(Clone, Default)]
pub struct SharedChanges(Arc<Mutex<RecentChanges>>);

#[derive(Default)]
struct RecentChanges {
    watches: usize,
    shards: BTreeMap<ShardId, ShardTail>,
}

/// The changes of a shard after the revision `base`, up to `until`.
#[derive(Default)]
struct ShardTail {
    base: u64,
    until: u64,
    latest: u64,
    changes: VecDeque<KeyChange>,
    bytes: usize,
    /// When the last successful request began.
    asked_at: Option<Time>,
    /// The watches that wait for the request in progress.
    waiters: Vec<oneshot::Sender<Result<(), Failure>>>,
    clerk: Option<Clerk>,
}

/// The part of one watch in [`SharedChanges`].
pub(super) struct WatcherSeat {
    shared: SharedChanges,
    /// What a clerk needs.
    client: (Env, SharedServers, RetryPolicy),
    kept_bytes: usize,
}

impl SharedChanges {
    pub(super) fn seat(
        &self,
        client: (Env, SharedServers, RetryPolicy),
        shards: usize,
    ) -> WatcherSeat {
        lock(&self.0).watches += 1;
        let kept_bytes = KEPT_BYTES_OF_SHARD.min(KEPT_BYTES / shards);
        WatcherSeat { shared: self.clone(), client, kept_bytes }
    }
}

impl Drop for WatcherSeat {
    fn drop(&mut self) {
        let mut recent = lock(&self.shared.0);
        recent.watches -= 1;
        if recent.watches == 0 {
            recent.shards.retain(|_, tail| !tail.waiters.is_empty());
        }
    }
}

impl WatcherSeat {
    /// The changes after a revision, from an answer that is at most `max_age` old or has just
    /// arrived. `None` if the watch must ask the shard itself.
    pub(super) async fn changes(
        &self,
        (shard, after): (ShardId, u64),
        prefix: &[u8],
        max_age: Duration,
    ) -> Option<DatedPage> {
        let (env, masters, policy) = &self.client;
        let (sender, fetched) = oneshot::channel();
        let is_first = {
            let mut recent = lock(&self.shared.0);
            if recent.watches <= FEW_WATCHES {
                return None;
            }
            let tail = recent.shards.entry(shard).or_default();
            let is_fresh = tail.asked_at.is_some_and(|at| env.now().since(at) <= max_age);
            if is_fresh && (after < tail.until || tail.until >= tail.latest) {
                return tail.page(after, prefix, env);
            }
            tail.waiters.push(sender);
            (tail.waiters.len() == 1)
                .then(|| (tail.clerk.take(), tail.asked_at.map(|_| tail.until)))
        };
        // In a task of its own, because a watch stands still while its watcher does not read.
        if let Some((clerk, until)) = is_first {
            let clerk = clerk.unwrap_or_else(|| Clerk::new(env.clone(), masters.clone(), *policy));
            let from = (shard, until.unwrap_or(u64::MAX));
            env.spawn(self.shared.clone().fetch(env.clone(), clerk, from, self.kept_bytes));
        }
        match fetched.await.ok()? {
            Ok(()) => lock(&self.shared.0).shards.get(&shard)?.page(after, prefix, env),
            Err(failure) => Some(Err(failure)),
        }
    }
}

impl SharedChanges {
    async fn fetch(
        self,
        env: Env,
        mut clerk: Clerk,
        (shard, after): (ShardId, u64),
        kept_bytes: usize,
    ) {
        let asked_at = env.now();
        let answer = clerk.changes(shard, Bytes::new(), after).await;
        let mut recent = lock(&self.0);
        let tail = recent.shards.entry(shard).or_default();
        let result = answer.map(|(_, page)| tail.add(asked_at, page, kept_bytes));
        tail.clerk = Some(clerk);
        tail.waiters.drain(..).for_each(|waiter| _ = waiter.send(result));
    }
}

impl ShardTail {
    fn add(&mut self, asked_at: Time, page: ChangePage, kept_bytes: usize) {
        match page {
            ChangePage::Changes { latest, .. } if self.asked_at.is_none() => {
                self.base = latest;
                self.until = latest;
                self.latest = latest;
                self.asked_at = Some(asked_at);
            }
            ChangePage::Changes { changes, until, latest } if latest >= self.until => {
                self.bytes += changes.iter().map(size_of_change).sum::<usize>();
                self.changes.extend(changes);
                self.until = until;
                self.latest = latest;
                self.asked_at = Some(asked_at);
            }
            // The next request begins again at the latest revision.
            _ => (self.changes, self.bytes, self.asked_at) = Default::default(),
        }
        while self.bytes > kept_bytes
            && let Some(oldest) = self.changes.pop_front()
        {
            self.base = oldest.revision;
            self.bytes -= size_of_change(&oldest);
        }
    }

    fn page(&self, after: u64, prefix: &[u8], env: &Env) -> Option<DatedPage> {
        let asked_at = self.asked_at?;
        if after < self.base && !bug!(in env.tuning(), SharedWatchIgnoresGap) {
            return None;
        }
        let first = self.changes.partition_point(|change| change.revision <= after);
        let changes = self.changes.range(first..).filter(|change| change.key.starts_with(prefix));
        let until = self.until.max(after);
        let latest = self.latest.max(after);
        Some(Ok((
            asked_at,
            ChangePage::Changes { changes: changes.cloned().collect(), until, latest },
        )))
    }
}

fn size_of_change(change: &KeyChange) -> usize {
    let value = match &change.kind {
        ChangeKind::Put(value) | ChangeKind::Append(value) | ChangeKind::Prepend(value) => {
            value.len()
        }
        ChangeKind::Touch | ChangeKind::Delete | ChangeKind::Expire => 0,
    };
    size_of::<KeyChange>() + change.key.len() + value
}
