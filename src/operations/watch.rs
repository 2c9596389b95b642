//! Follows the changes of the keys with a prefix.
//!
//! The [followers](super::followers) of a client ask each shard for the changes after the last
//! revision that they have seen. The changes are replicated state, and move with their shard. So it
//! does not matter which server answers, and a retry neither loses nor doubles a change.

use super::access::{ClusterError, ClusterProcedures};
use super::cursor::{WatchCursor, WatchEvent};
use super::follower_table::WatchId;
use super::followers::{ChangeSource, LANES, ShardFollowers};
use super::incarnation::Incarnation;
use crate::bugs::bug;
use crate::shardmaster::{ShardId, shard_of};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, Either, select, try_join_all};
use kvapi::ChangePage;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

/// A watch that starts has at most this many requests in progress.
const START_REQUESTS: usize = 16;
/// A shard may be silent this much longer for each other shard of its lane.
const TURN: Duration = Duration::from_millis(250);
/// While progress is overdue, a stream checks this often whether all shards have answered.
const PROGRESS_RECHECK: Duration = Duration::from_millis(200);

/// Why a watch cannot start or continue.
#[derive(Clone, Debug, thiserror::Error)]
pub enum FeedError {
    #[error("{shard} no longer has its changes up to revision {oldest}")]
    Compacted { shard: ShardId, oldest: u64 },
    #[error("the cursor does not come from this cluster")]
    ForeignCursor,
    #[error(transparent)]
    Cluster(#[from] ClusterError),
}

/// What a watch needs from its client, which it does not borrow.
pub trait WatchedCluster: Send + Sync {
    /// Updates the servers of the controller that the clerks use. They can change during a watch.
    fn refresh_controller(&self);

    /// The same value for all watches of a client.
    fn followers(&self) -> &ShardFollowers;

    /// Whether another cluster answers at the addresses of this one.
    fn has_successor(&self, own: Incarnation) -> BoxFuture<'_, bool>;
}

/// The timing of a stream to a watcher.
#[derive(Clone, Copy, Debug)]
pub struct WatchPace {
    /// Without changes, a watcher gets its cursor this often.
    pub progress: Duration,
    /// The stream fails when a shard has not answered for this long.
    pub silence: Duration,
}

/// What a stream tells a watcher.
pub enum FeedItem {
    Change(WatchEvent),
    /// The watcher has all changes that were acknowledged before its previous item.
    Progress,
}

/// A running watch. It has no task and sends no request: the followers of its client queue its
/// changes, and wake it only for those.
pub struct ChangeFeed {
    source: ChangeSource,
    id: WatchId,
    /// Has the revisions of the shards that are not watched.
    start: WatchCursor,
}

impl ChangeFeed {
    /// The next item of a stream. It is progress only if every shard has shown since the start of
    /// this call that it has no further change. If a shard does not answer, the call fails, so that
    /// the watcher can continue at another node.
    pub async fn next_item(&mut self, pace: WatchPace) -> Result<FeedItem, FeedError> {
        let env = self.source.env.clone();
        let tuning = env.tuning();
        let start = env.now();
        let due = start + pace.progress;
        let turns = (self.start.revisions.len() as u32).div_ceil(LANES) - 1;
        let silence = pace.silence + TURN * turns;
        bug!(in tuning, SilentShardAwaited => let silence = Duration::from_secs(3_600));
        loop {
            let now = env.now();
            // Before the look at the queue, which then has all changes that `contact` promises.
            let contact = self.source.table().contact(self.id, now);
            let give_up = contact.heard_at + silence;
            if now >= give_up && !bug!(in tuning, ProgressWithoutAnswer) {
                return Err(ClusterError::ReadTimeout.into());
            }
            if let Some(event) = self.next().now_or_never() {
                return event.map(FeedItem::Change);
            }
            let is_complete =
                contact.complete_at >= start || bug!(in tuning, ProgressWithoutAnswer);
            if now >= due && is_complete {
                return Ok(FeedItem::Progress);
            }
            let wake = if now < due { due } else { now + PROGRESS_RECHECK };
            let timer = pin!(env.sleep_until(if now < give_up { wake.min(give_up) } else { wake }));
            if let Either::Left((event, _)) = select(pin!(self.next()), timer).await {
                return event.map(FeedItem::Change);
            }
        }
    }

    /// The position after the last reported change. It also advances past changes of other keys.
    pub fn cursor(&self) -> WatchCursor {
        let mut cursor = self.start.clone();
        for (shard, revision) in self.source.table().positions(self.id) {
            cursor.revisions[shard.0 as usize] = revision;
        }
        cursor
    }

    /// Waits for the next change, also while a shard has no leader or moves. The changes of one
    /// shard come in the order of its log. No change is lost if the caller cancels this call.
    pub async fn next(&mut self) -> Result<WatchEvent, FeedError> {
        let taken = poll_fn(|context| {
            let taken = self.source.table().take(self.id, context.waker());
            taken.transpose().map_or(Poll::Pending, Poll::Ready)
        });
        let (shard, change) = taken.await?;
        self.join_follower(shard);
        Ok(WatchEvent { change: Arc::unwrap_or_clone(change), cursor: self.cursor() })
    }

    fn join_follower(&self, shard: ShardId) {
        let env = &self.source.env;
        let created = self.source.table().join(self.id, shard, env.now(), &env.tuning());
        if let Some(follower) = created {
            self.source.start(follower);
        }
    }
}

impl Drop for ChangeFeed {
    fn drop(&mut self) {
        self.source.table().remove(self.id);
    }
}

impl ClusterProcedures<'_> {
    /// Follows the changes of the keys with a prefix, after a cursor or from now on.
    pub async fn watch(
        &self,
        cluster: Arc<dyn WatchedCluster>,
        prefix: Bytes,
        from: Option<WatchCursor>,
    ) -> Result<ChangeFeed, FeedError> {
        let (incarnation, config) =
            self.read_incarnation().await.map_err(|_| ClusterError::ReadTimeout)?;
        let count = config.shards.len();
        let from = match from {
            Some(from) if from == WatchCursor::beginning() => Some(vec![0; count]),
            Some(from) if (from.incarnation, from.revisions.len()) != (incarnation, count) => {
                return Err(FeedError::ForeignCursor);
            }
            from => from.map(|from| from.revisions),
        };
        let shards: Vec<ShardId> = match kvapi::hash_tag(&prefix) {
            Some(_) => vec![shard_of(&prefix, count as u32)],
            None => (0..count as u32).map(ShardId).collect(),
        };
        let parts = shards.chunks(shards.len().div_ceil(START_REQUESTS));
        let parts = parts.map(|shards| self.first_revisions(&prefix, shards, from.as_deref()));
        let revisions = try_join_all(parts).await?.concat();
        let source = ChangeSource {
            env: self.env(),
            masters: self.0.controller_servers(),
            retry_policy: self.retry_policy(),
            cluster,
            incarnation,
        };
        let id = source.table().add(prefix, &revisions);
        let start = WatchCursor { incarnation, revisions: from.unwrap_or_else(|| vec![0; count]) };
        let feed = ChangeFeed { source, id, start };
        shards.into_iter().for_each(|shard| feed.join_follower(shard));
        Ok(feed)
    }

    /// The revisions after which a watch starts. Asks each shard once, to learn its revision or to
    /// check the one in `from`.
    async fn first_revisions(
        &self,
        prefix: &Bytes,
        shards: &[ShardId],
        from: Option<&[u64]>,
    ) -> Result<Vec<(ShardId, u64)>, FeedError> {
        let mut revisions = Vec::new();
        let mut clerk = self.clerk();
        for &shard in shards {
            let after = from.map(|from| from[shard.0 as usize]);
            let page = match clerk.changes(shard, prefix.clone(), after.unwrap_or(u64::MAX)).await {
                Ok((_, page)) => page,
                Err(failure) => return Err(self.read_error(failure).await.into()),
            };
            let revision = match page {
                ChangePage::Compacted { oldest } => {
                    return Err(FeedError::Compacted { shard, oldest });
                }
                ChangePage::Changes { latest, .. } if Some(latest) < after => {
                    return Err(FeedError::ForeignCursor);
                }
                // A watch that has missed nothing needs no follower of its own to catch up.
                ChangePage::Changes { changes, until, .. } => {
                    after.filter(|_| !changes.is_empty()).unwrap_or(until)
                }
            };
            revisions.push((shard, revision));
        }
        Ok(revisions)
    }
}
