//! Follows the changes of the keys with a prefix.
//!
//! A watch asks each shard for the changes after the last revision that it has seen. The changes
//! are replicated state, and move with their shard. So it does not matter which server answers, and
//! a repeated request neither loses nor doubles a change.

use super::access::{ClusterError, ClusterProcedures};
use super::cursor::{WatchCursor, WatchEvent};
use super::incarnation::Incarnation;
use super::shared_changes::{SharedChanges, WatcherSeat};
use crate::bugs::bug;
use crate::rsm::Failure;
use crate::shardkv::Clerk;
use crate::shardmaster::{ShardId, shard_of};
use bytes::Bytes;
use futures::future::{BoxFuture, Either, select, try_join_all};
use futures::stream::{self, BoxStream, SelectAll, StreamExt};
use kvapi::{ChangePage, KeyChange};
use labrpc::{Env, Time};
use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// A watch has at most this many requests in progress, and holds at most this many pages.
const MAX_POLLERS: usize = 16;
/// The pause between two requests to a shard that changes.
const MIN_PAUSE: Duration = Duration::from_millis(10);
/// While a shard does not change, the pause doubles up to this limit.
const MAX_PAUSE: Duration = Duration::from_millis(200);
/// A shard may be silent this much longer for each other shard of its poller.
const TURN: Duration = Duration::from_millis(250);
/// After this time without an answer, the next one may come from a successor of the cluster.
const SILENCE: Duration = Duration::from_secs(2);

/// Why a watch cannot start or continue.
#[derive(Debug, thiserror::Error)]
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
    fn shared_changes(&self) -> &SharedChanges;

    /// Whether another cluster answers at the addresses of this one.
    fn has_successor(&self, own: Incarnation) -> BoxFuture<'_, bool>;
}

/// The timing of a stream to a watcher.
#[derive(Clone, Copy, Debug)]
pub struct WatchPace {
    /// Without changes, a watcher gets its cursor this often.
    pub progress: Duration,
    /// The stream fails when it has waited this long for an answer from a shard.
    pub silence: Duration,
}

/// What a stream tells a watcher.
pub enum FeedItem {
    Change(WatchEvent),
    /// The watcher has all changes that were acknowledged before its previous item.
    Progress,
}

/// A running watch. It sends requests only while a caller waits for it.
pub struct ChangeFeed {
    env: Env,
    cursor: WatchCursor,
    /// The page whose changes are being reported.
    page: Option<ShardChanges>,
    /// For each watched shard.
    contacts: BTreeMap<ShardId, ShardContact>,
    /// The total time spent waiting for shards. A slow watcher does not make a shard look silent.
    waited: Duration,
    pollers: SelectAll<BoxStream<'static, Result<ShardChanges, FeedError>>>,
}

/// What a watch has last heard from a shard.
#[derive(Default)]
struct ShardContact {
    /// The watcher has all changes that were acknowledged before this time.
    complete_at: Time,
    /// [`ChangeFeed::waited`] at the last answer.
    heard_after: Duration,
}

/// The matching changes of a shard up to a revision.
struct ShardChanges {
    shard: ShardId,
    changes: std::vec::IntoIter<KeyChange>,
    until: u64,
    /// The current revision of the shard.
    latest: u64,
    /// When the request began.
    asked_at: Time,
}

impl ShardChanges {
    /// Checks the answer to a request for the changes after a revision; `None`: after the latest.
    fn new(
        shard: ShardId,
        after: Option<u64>,
        (asked_at, page): (Time, ChangePage),
    ) -> Result<Self, FeedError> {
        match page {
            ChangePage::Compacted { oldest } => Err(FeedError::Compacted { shard, oldest }),
            ChangePage::Changes { latest, .. } if Some(latest) < after => {
                Err(FeedError::ForeignCursor)
            }
            ChangePage::Changes { changes, until, latest } => {
                Ok(ShardChanges { shard, changes: changes.into_iter(), until, latest, asked_at })
            }
        }
    }
}

impl ChangeFeed {
    /// The next item of a stream. It is progress only if every shard has shown since the start of
    /// this call that it has no further change. If a shard does not answer, the call fails, so that
    /// the watcher can continue at another node.
    pub async fn next_item(&mut self, pace: WatchPace) -> Result<FeedItem, FeedError> {
        let start = self.env.now();
        let shards = self.contacts.len();
        let turns = shards.div_ceil(MAX_POLLERS) as u32 - 1;
        let due = start + pace.progress;
        let tuning = self.env.tuning();
        let silence =
            if bug!(in tuning, SilentShardAwaited) || bug!(in tuning, ProgressWithoutAnswer) {
                Duration::from_secs(3_600)
            } else {
                pace.silence + TURN * turns
            };
        loop {
            if let Some(event) = self.next_in_page() {
                return Ok(FeedItem::Change(event));
            }
            let now = self.env.now();
            let contacts = || self.contacts.values();
            if now >= due
                && (contacts().all(|it| it.complete_at >= start)
                    || bug!(in tuning, ProgressWithoutAnswer))
            {
                return Ok(FeedItem::Progress);
            }
            let heard = contacts().map(|it| it.heard_after).min().unwrap_or(self.waited);
            let left = (heard + silence).saturating_sub(self.waited);
            if left.is_zero() {
                return Err(ClusterError::ReadTimeout.into());
            }
            let wake = if now < due && due < now + left { due } else { now + left };
            let timer = pin!(self.env.sleep_until(wake));
            let page = select(self.pollers.next(), timer).await;
            self.waited += self.env.now().since(now);
            if let Either::Left((page, _)) = page {
                self.page = Some(page.expect("pollers never end")?);
            }
        }
    }

    /// The position after the last reported change. It also advances past changes of other keys.
    pub fn cursor(&self) -> &WatchCursor {
        &self.cursor
    }

    /// Waits for the next change, also while a shard has no leader or moves. The changes of one
    /// shard come in the order of its log. No change is lost if the caller cancels this call.
    pub async fn next(&mut self) -> Result<WatchEvent, FeedError> {
        loop {
            if let Some(event) = self.next_in_page() {
                return Ok(event);
            }
            self.page = Some(self.pollers.next().await.expect("pollers never end")?);
        }
    }

    fn next_in_page(&mut self) -> Option<WatchEvent> {
        let page = self.page.as_mut()?;
        let contact = self.contacts.entry(page.shard).or_default();
        contact.heard_after = self.waited;
        let revision = &mut self.cursor.revisions[page.shard.0 as usize];
        if let Some(change) = page.changes.next() {
            *revision = change.revision;
            return Some(WatchEvent { change, cursor: self.cursor.clone() });
        }
        *revision = page.until;
        if page.until >= page.latest {
            contact.complete_at = page.asked_at;
        }
        self.page = None;
        None
    }
}

/// Asks some shards for their changes, one shard after another.
struct ShardPoller {
    env: Env,
    clerk: Clerk,
    cluster: Arc<dyn WatchedCluster>,
    seat: Arc<WatcherSeat>,
    prefix: Bytes,
    /// Each shard with the revision up to which it is read. The first shard is asked next.
    positions: VecDeque<(ShardId, u64)>,
    /// The number of requests since the last pause or full page.
    requests: usize,
    pause: Duration,
    incarnation: Incarnation,
    /// When the cluster has last answered, or was last found to have no successor.
    confirmed_at: Time,
}

impl ShardPoller {
    async fn next_page(&mut self) -> Result<ShardChanges, FeedError> {
        loop {
            if self.requests == self.positions.len() {
                self.env.sleep(self.pause).await;
                self.requests = 0;
                self.pause = (self.pause * 2).min(MAX_PAUSE);
            }
            self.requests += 1;
            self.positions.rotate_left(1);
            let (shard, after) = self.positions.back_mut().expect("a poller has a shard");
            let began = self.env.now();
            let shared = self.seat.changes((*shard, *after), &self.prefix, self.pause / 2).await;
            let is_shared = matches!(&shared, Some(Ok((fetched_at, _))) if *fetched_at < began);
            let asked_at = self.env.now();
            let answer = match shared {
                Some(answer) => answer,
                None => {
                    let answer = self.clerk.changes(*shard, self.prefix.clone(), *after).await;
                    answer.map(|(_, page)| (asked_at, page))
                }
            };
            if self.env.now().since(self.confirmed_at) > SILENCE {
                if self.cluster.has_successor(self.incarnation).await {
                    return Err(FeedError::ForeignCursor);
                }
                self.confirmed_at = self.env.now();
            } else if answer.is_ok() {
                self.confirmed_at = self.env.now();
            }
            let page = match answer {
                Ok(page) => ShardChanges::new(*shard, Some(*after), page)?,
                Err(failure @ Failure::ShardCountMismatch { .. }) => {
                    return Err(ClusterError::from(failure).into());
                }
                Err(_) => {
                    self.cluster.refresh_controller();
                    continue;
                }
            };
            // Changes of other keys count as well: they displace the watched ones from the shard.
            // The watcher that has fetched them hurries, and they stay for the others.
            if page.changes.len() > 0 || page.until > *after && !is_shared {
                self.pause = MIN_PAUSE;
            }
            if page.until > *after && page.until < page.latest {
                self.requests = 0;
            }
            *after = if bug!(in self.env.tuning(), WatchSkipsToLatest) {
                page.latest
            } else {
                page.until
            };
            return Ok(page);
        }
    }

    fn into_stream(self) -> BoxStream<'static, Result<ShardChanges, FeedError>> {
        let pages =
            stream::unfold(self, |mut poller| async { Some((poller.next_page().await, poller)) });
        pages.boxed()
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
        let contacts = shards.iter().map(|shard| (*shard, ShardContact::default())).collect();
        let env = self.env();
        let masters = self.0.controller_servers();
        let policy = self.retry_policy();
        let seat = Arc::new(cluster.shared_changes().seat((env, masters, policy), count));
        let parts = shards.chunks(shards.len().div_ceil(MAX_POLLERS));
        let pollers = parts.map(|shards| {
            self.start_poller((&cluster, &seat, incarnation), &prefix, shards, from.as_deref())
        });
        let pollers = try_join_all(pollers).await?;
        let mut revisions = from.unwrap_or_else(|| vec![0; count]);
        for (shard, revision) in pollers.iter().flat_map(|poller| &poller.positions) {
            revisions[shard.0 as usize] = *revision;
        }
        let pollers = pollers.into_iter().map(ShardPoller::into_stream).collect();
        Ok(ChangeFeed {
            env: self.env(),
            cursor: WatchCursor { incarnation, revisions },
            page: None,
            contacts,
            waited: Duration::ZERO,
            pollers,
        })
    }

    /// Asks each shard once, to learn its revision or to check the revision in `from`.
    async fn start_poller(
        &self,
        (cluster, seat, incarnation): (&Arc<dyn WatchedCluster>, &Arc<WatcherSeat>, Incarnation),
        prefix: &Bytes,
        shards: &[ShardId],
        from: Option<&[u64]>,
    ) -> Result<ShardPoller, FeedError> {
        let mut positions = VecDeque::new();
        let mut clerk = self.clerk();
        for &shard in shards {
            let after = from.map(|from| from[shard.0 as usize]);
            let page = match clerk.changes(shard, prefix.clone(), after.unwrap_or(u64::MAX)).await {
                Ok((_, page)) => ShardChanges::new(shard, after, (Time::ZERO, page))?,
                Err(failure) => return Err(self.read_error(failure).await.into()),
            };
            positions.push_back((shard, after.unwrap_or(page.latest)));
        }
        Ok(ShardPoller {
            env: self.env(),
            clerk,
            cluster: cluster.clone(),
            seat: seat.clone(),
            prefix: prefix.clone(),
            positions,
            requests: 0,
            pause: MIN_PAUSE,
            incarnation,
            confirmed_at: self.env().now(),
        })
    }
}
