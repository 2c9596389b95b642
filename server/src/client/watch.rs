//! Follows the changes of the keys with a prefix.
//!
//! A watch asks each shard for the changes after the last revision that it has seen. The changes
//! are replicated state, and move with their shard. So it does not matter which server answers, and
//! a repeated request neither loses nor doubles a change.

use super::clerks::Purpose;
use super::{Client, ClientError, ClientOptions, Incarnation};
use crate::cluster::config::NodeRole;
use crate::cluster::registry::Registry;
use bytes::Bytes;
use futures::future::try_join_all;
use futures::stream::{self, BoxStream, SelectAll, StreamExt};
use kvapi::{ChangeKind, ChangePage, KeyChange};
use labrpc::{Env, Time};
use shardlab::rsm::{Failure, SharedServers};
use shardlab::shardkv::Clerk;
use shardlab::shardmaster::{MAX_SHARDS, ShardId, shard_of};
use std::collections::VecDeque;
use std::fmt;
use std::str::FromStr;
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

/// Why a watch cannot start or continue.
#[derive(Debug, thiserror::Error)]
pub enum WatchError {
    /// The cursor is too old, or the watcher is too slow. `oldest` is the earliest revision of the
    /// shard at which a watch can start.
    #[error(
        "compacted: shard {} no longer has its changes up to revision {oldest}; start a new \
         watch without a cursor, and then read the keys again",
        shard.0
    )]
    Compacted { shard: ShardId, oldest: u64 },
    /// The cursor comes from another cluster, or from the time before a restore.
    #[error("the cursor does not come from this cluster: start a new watch without a cursor")]
    ForeignCursor,
    #[error(transparent)]
    Client(#[from] ClientError),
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

/// The result of [`Client::watch`]. It sends requests only during [`Watch::next`], and needs its
/// client to stay open.
pub struct Watch {
    cursor: WatchCursor,
    /// The page whose changes are being reported.
    page: Option<ShardChanges>,
    pollers: SelectAll<BoxStream<'static, Result<ShardChanges, WatchError>>>,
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
    fn new(shard: ShardId, after: Option<u64>, page: ChangePage) -> Result<Self, WatchError> {
        match page {
            ChangePage::Compacted { oldest } => Err(WatchError::Compacted { shard, oldest }),
            ChangePage::Changes { latest, .. } if Some(latest) < after => {
                Err(WatchError::ForeignCursor)
            }
            ChangePage::Changes { changes, until, latest } => {
                Ok(ShardChanges { shard, changes: changes.into_iter(), until, latest })
            }
        }
    }
}

impl Watch {
    /// The position after the last reported change. It also advances past changes of other keys.
    pub fn cursor(&self) -> &WatchCursor {
        &self.cursor
    }

    /// Waits for the next change, also while a shard has no leader or moves. The changes of one
    /// shard come in the order of its log. No change is lost if the caller cancels this call.
    ///
    /// # Errors
    /// [`WatchError::Compacted`] if the watch has fallen too far behind. The other errors mean that
    /// the cluster is not the one at which the watch has started.
    pub async fn next(&mut self) -> Result<WatchEvent, WatchError> {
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
    registry: Registry,
    /// The servers of the controller, which the clerk uses. They can change during a long watch.
    masters: SharedServers,
    prefix: Bytes,
    /// Each shard with the revision up to which it is read. The first shard is asked next.
    positions: VecDeque<(ShardId, u64)>,
    /// The number of requests since the last pause or full page.
    requests: usize,
    pause: Duration,
    incarnation: Incarnation,
    options: Option<ClientOptions>,
    /// When the cluster has last answered, or was last found to have no successor.
    confirmed_at: Time,
}

impl ShardPoller {
    async fn next_page(&mut self) -> Result<ShardChanges, WatchError> {
        loop {
            if self.requests == self.positions.len() {
                self.env.sleep(self.pause).await;
                (self.requests, self.pause) = (0, (self.pause * 2).min(MAX_PAUSE));
            }
            self.requests += 1;
            self.positions.rotate_left(1);
            let (shard, after) = self.positions.back_mut().expect("a poller has a shard");
            let answer = self.clerk.changes(*shard, self.prefix.clone(), *after).await;
            if let Some(options) = &self.options
                && self.env.now().since(self.confirmed_at) > SILENCE
            {
                if self.incarnation.has_successor(&self.registry, options).await {
                    return Err(WatchError::ForeignCursor);
                }
                self.confirmed_at = self.env.now();
            } else if answer.is_ok() {
                self.confirmed_at = self.env.now();
            }
            let page = match answer {
                Ok((_, page)) => ShardChanges::new(*shard, Some(*after), page)?,
                Err(failure @ Failure::ShardCountMismatch { .. }) => {
                    return Err(ClientError::from(failure).into());
                }
                Err(_) => {
                    self.masters.set(&self.registry.with_role(NodeRole::Controller));
                    continue;
                }
            };
            // Changes of other keys count as well: they displace the watched ones from the shard.
            if page.until > *after {
                (*after, self.pause) = (page.until, MIN_PAUSE);
                if page.until < page.latest {
                    self.requests = 0;
                }
                return Ok(page);
            }
        }
    }

    fn into_stream(self) -> BoxStream<'static, Result<ShardChanges, WatchError>> {
        let pages =
            stream::unfold(self, |mut poller| async { Some((poller.next_page().await, poller)) });
        pages.boxed()
    }
}

impl Client {
    /// Follows the changes of the keys with a prefix, after a cursor from a watch with the same
    /// prefix. Without a cursor, the watch reports every write that starts after this call.
    ///
    /// If the prefix contains a complete hash tag, such as `{user7}`, only one shard is asked.
    ///
    /// # Errors
    /// [`WatchError::Compacted`] or [`WatchError::ForeignCursor`] if the cursor is unusable.
    /// [`WatchError::Client`] if a shard does not reply.
    pub async fn watch(
        &self,
        prefix: impl Into<Bytes>,
        from: Option<WatchCursor>,
    ) -> Result<Watch, WatchError> {
        let (incarnation, config) =
            self.read_incarnation().await.map_err(|_| ClientError::ReadTimeout)?;
        let (prefix, count) = (prefix.into(), config.shards.len());
        let from = match from {
            Some(from) if from == WatchCursor::beginning() => Some(vec![0; count]),
            Some(from) if (from.incarnation, from.revisions.len()) != (incarnation, count) => {
                return Err(WatchError::ForeignCursor);
            }
            from => from.map(|from| from.revisions),
        };
        let shards: Vec<ShardId> = match kvapi::hash_tag(&prefix) {
            Some(_) => vec![shard_of(&prefix, count as u32)],
            None => (0..count as u32).map(ShardId).collect(),
        };
        let parts = shards.chunks(shards.len().div_ceil(MAX_POLLERS));
        let pollers =
            parts.map(|shards| self.start_poller(incarnation, &prefix, shards, from.as_deref()));
        let pollers = try_join_all(pollers).await?;
        let mut revisions = from.unwrap_or_else(|| vec![0; count]);
        for (shard, revision) in pollers.iter().flat_map(|poller| &poller.positions) {
            revisions[shard.0 as usize] = *revision;
        }
        let pollers = pollers.into_iter().map(ShardPoller::into_stream).collect();
        Ok(Watch { cursor: WatchCursor { incarnation, revisions }, page: None, pollers })
    }

    /// Asks each shard once, to learn its revision or to check the revision in `from`.
    async fn start_poller(
        &self,
        incarnation: Incarnation,
        prefix: &Bytes,
        shards: &[ShardId],
        from: Option<&[u64]>,
    ) -> Result<ShardPoller, WatchError> {
        let mut positions = VecDeque::new();
        for &shard in shards {
            let after = from.map(|from| from[shard.0 as usize]);
            let mut clerk = self.take_clerk(Purpose::Read);
            let page = match clerk.changes(shard, prefix.clone(), after.unwrap_or(u64::MAX)).await {
                Ok((_, page)) => ShardChanges::new(shard, after, page)?,
                Err(failure) => return Err(self.read_error(failure).await.into()),
            };
            positions.push_back((shard, after.unwrap_or(page.latest)));
        }
        Ok(ShardPoller {
            env: self.env(),
            clerk: self.create_clerk(),
            registry: self.registry.clone(),
            masters: self.masters.clone(),
            prefix: prefix.clone(),
            positions,
            requests: 0,
            pause: MIN_PAUSE,
            incarnation,
            options: self.options.clone(),
            confirmed_at: self.env().now(),
        })
    }
}
