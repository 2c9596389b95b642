//! Follows the changes of the keys with a prefix.
//!
//! A watch asks each shard for the changes after the last revision that it has seen. The changes
//! are replicated state, and move with their shard. So it does not matter which server answers, and
//! a repeated request neither loses nor doubles a change.

use super::access::{ClusterError, ClusterProcedures};
use super::incarnation::Incarnation;
use crate::bugs::bug;
use crate::rsm::Failure;
use crate::shardkv::Clerk;
use crate::shardmaster::{MAX_SHARDS, ShardId, shard_of};
use bytes::Bytes;
use futures::future::{BoxFuture, Either, select, try_join_all};
use futures::stream::{self, BoxStream, SelectAll, StreamExt};
use kvapi::{ChangeKind, ChangePage, KeyChange};
use labrpc::{Env, Time};
use std::collections::VecDeque;
use std::fmt;
use std::pin::pin;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

/// A watch has at most this many requests in progress, and holds at most this many pages.
const MAX_POLLERS: usize = 16;
/// The pause between two requests to a shard that changes.
const MIN_PAUSE: Duration = Duration::from_millis(10);
/// While a shard does not change, the pause doubles up to this limit.
const MAX_PAUSE: Duration = Duration::from_millis(200);
/// After this time without an answer, the next one may come from a successor of the cluster.
const SILENCE: Duration = Duration::from_secs(2);

/// The position of a watch: for each shard, the revision up to which it has reported all changes.
///
/// The text form names the incarnation of the cluster and the revisions. `0` means the beginning of
/// all shards, in any cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WatchCursor {
    incarnation: Incarnation,
    revisions: Vec<u64>,
}

/// A text is not the text form of a [`WatchCursor`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("invalid cursor: use the cursor of an event, or `0` for the beginning")]
pub struct InvalidCursor;

impl WatchCursor {
    /// The position before the first change of every shard.
    pub fn beginning() -> WatchCursor {
        WatchCursor { incarnation: Incarnation::default(), revisions: vec![0] }
    }
}

impl fmt::Display for WatchCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.incarnation.cursor_prefix())?;
        self.revisions.iter().enumerate().try_for_each(|(shard, revision)| {
            write!(f, "{}{revision}", if shard == 0 { "" } else { "." })
        })
    }
}

impl FromStr for WatchCursor {
    type Err = InvalidCursor;

    fn from_str(text: &str) -> Result<WatchCursor, InvalidCursor> {
        let (incarnation, position) = Incarnation::split_cursor(text).ok_or(InvalidCursor)?;
        let revisions = position.split('.').take(MAX_SHARDS as usize).map(str::parse);
        let revisions = revisions.collect::<Result<_, _>>().or(Err(InvalidCursor))?;
        let cursor = WatchCursor { incarnation, revisions };
        // The comparison rejects signs, leading zeros and too many shards.
        if cursor.to_string() == text { Ok(cursor) } else { Err(InvalidCursor) }
    }
}

/// One change that a watch reports.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WatchEvent {
    pub change: KeyChange,
    /// A watch from this cursor continues with the next change.
    pub cursor: WatchCursor,
}

impl WatchEvent {
    /// The name of the kind of change, and the bytes that were written, if any.
    pub fn kind_and_value(&self) -> (&'static str, Option<&Bytes>) {
        match &self.change.kind {
            ChangeKind::Put(value) => ("put", Some(value)),
            ChangeKind::Append(value) => ("append", Some(value)),
            ChangeKind::Prepend(value) => ("prepend", Some(value)),
            ChangeKind::Touch => ("touch", None),
            ChangeKind::Delete => ("delete", None),
            ChangeKind::Expire => ("expire", None),
        }
    }
}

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

    /// Whether another cluster answers at the addresses of this one.
    fn has_successor(&self, own: Incarnation) -> BoxFuture<'_, bool>;
}

/// The timing of a stream to a watcher.
#[derive(Clone, Copy, Debug)]
pub struct WatchPace {
    /// Without changes, a watcher gets its cursor this often.
    pub progress: Duration,
}

/// What a stream tells a watcher.
pub enum FeedItem {
    Change(WatchEvent),
    /// There is no change up to the cursor.
    Progress,
}

/// A running watch. It sends requests only while a caller waits for it.
pub struct ChangeFeed {
    env: Env,
    cursor: WatchCursor,
    /// The page whose changes are being reported.
    page: Option<ShardChanges>,
    pollers: SelectAll<BoxStream<'static, Result<ShardChanges, FeedError>>>,
}

/// The matching changes of a shard up to a revision.
struct ShardChanges {
    shard: ShardId,
    changes: std::vec::IntoIter<KeyChange>,
    until: u64,
    /// The current revision of the shard.
    latest: u64,
}

impl ShardChanges {
    /// Checks the answer to a request for the changes after a revision; `None`: after the latest.
    fn new(shard: ShardId, after: Option<u64>, page: ChangePage) -> Result<Self, FeedError> {
        match page {
            ChangePage::Compacted { oldest } => Err(FeedError::Compacted { shard, oldest }),
            ChangePage::Changes { latest, .. } if Some(latest) < after => {
                Err(FeedError::ForeignCursor)
            }
            ChangePage::Changes { changes, until, latest } => {
                Ok(ShardChanges { shard, changes: changes.into_iter(), until, latest })
            }
        }
    }
}

impl ChangeFeed {
    /// The next change, or else the progress of the watch.
    pub async fn next_item(&mut self, pace: WatchPace) -> Result<FeedItem, FeedError> {
        let timer = self.env.sleep(pace.progress);
        match select(pin!(self.next()), pin!(timer)).await {
            Either::Left((event, _)) => event.map(FeedItem::Change),
            Either::Right(_) => Ok(FeedItem::Progress),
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
            if let Some(page) = &mut self.page {
                let revision = &mut self.cursor.revisions[page.shard.0 as usize];
                if let Some(change) = page.changes.next() {
                    *revision = change.revision;
                    return Ok(WatchEvent { change, cursor: self.cursor.clone() });
                }
                *revision = page.until;
                self.page = None;
            }
            self.page = Some(self.pollers.next().await.expect("pollers never end")?);
        }
    }
}

/// Asks some shards for their changes, one shard after another.
struct ShardPoller {
    env: Env,
    clerk: Clerk,
    cluster: Arc<dyn WatchedCluster>,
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
                (self.requests, self.pause) = (0, (self.pause * 2).min(MAX_PAUSE));
            }
            self.requests += 1;
            self.positions.rotate_left(1);
            let (shard, after) = self.positions.back_mut().expect("a poller has a shard");
            let answer = self.clerk.changes(*shard, self.prefix.clone(), *after).await;
            if self.env.now().since(self.confirmed_at) > SILENCE {
                if self.cluster.has_successor(self.incarnation).await {
                    return Err(FeedError::ForeignCursor);
                }
                self.confirmed_at = self.env.now();
            } else if answer.is_ok() {
                self.confirmed_at = self.env.now();
            }
            let page = match answer {
                Ok((_, page)) => ShardChanges::new(*shard, Some(*after), page)?,
                Err(failure @ Failure::ShardCountMismatch { .. }) => {
                    return Err(ClusterError::from(failure).into());
                }
                Err(_) => {
                    self.cluster.refresh_controller();
                    continue;
                }
            };
            // Changes of other keys count as well: they displace the watched ones from the shard.
            if page.until > *after {
                let skips = bug!(self.env.tuning(), cluster::WATCH_SKIPS_TO_LATEST);
                (*after, self.pause) = (if skips { page.latest } else { page.until }, MIN_PAUSE);
                if page.until < page.latest {
                    self.requests = 0;
                }
                return Ok(page);
            }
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
        let parts = shards.chunks(shards.len().div_ceil(MAX_POLLERS));
        let pollers = parts.map(|shards| {
            self.start_poller((&cluster, incarnation), &prefix, shards, from.as_deref())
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
            pollers,
        })
    }

    /// Asks each shard once, to learn its revision or to check the revision in `from`.
    async fn start_poller(
        &self,
        (cluster, incarnation): (&Arc<dyn WatchedCluster>, Incarnation),
        prefix: &Bytes,
        shards: &[ShardId],
        from: Option<&[u64]>,
    ) -> Result<ShardPoller, FeedError> {
        let (mut positions, mut clerk) = (VecDeque::new(), self.clerk());
        for &shard in shards {
            let after = from.map(|from| from[shard.0 as usize]);
            let page = match clerk.changes(shard, prefix.clone(), after.unwrap_or(u64::MAX)).await {
                Ok((_, page)) => ShardChanges::new(shard, after, page)?,
                Err(failure) => return Err(self.read_error(failure).await.into()),
            };
            positions.push_back((shard, after.unwrap_or(page.latest)));
        }
        Ok(ShardPoller {
            env: self.env(),
            clerk,
            cluster: cluster.clone(),
            prefix: prefix.clone(),
            positions,
            requests: 0,
            pause: MIN_PAUSE,
            incarnation,
            confirmed_at: self.env().now(),
        })
    }
}
