//! The watch of a client. The package `shardlab` has its logic.

use super::incarnation::{Incarnation, has_successor};
use super::{Client, ClientError, ClientOptions};
use crate::cluster::config::NodeRole;
use crate::cluster::registry::Registry;
use bytes::Bytes;
use futures::future::BoxFuture;
use shardlab::operations::{
    ChangeFeed, FeedError, FeedItem, ShardFollowers, WatchPace, WatchedCluster,
};
pub use shardlab::operations::{InvalidCursor, WatchCursor, WatchEvent};
use shardlab::rsm::SharedServers;
use shardlab::shardmaster::ShardId;
use std::sync::Arc;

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

/// The result of [`Client::watch`]. It needs its client to stay open. The watches of a client
/// share their requests, and fetch a limited number of changes ahead of [`Watch::next`].
pub struct Watch(ChangeFeed);

impl Watch {
    /// The position after the last reported change. It also advances past changes of other keys.
    pub fn cursor(&self) -> WatchCursor {
        self.0.cursor()
    }

    /// Waits for the next change, also while a shard has no leader or moves. The changes of one
    /// shard come in the order of its log. No change is lost if the caller cancels this call.
    ///
    /// # Errors
    /// [`WatchError::Compacted`] if the watch has fallen too far behind. The other errors mean that
    /// the cluster is not the one at which the watch has started.
    pub async fn next(&mut self) -> Result<WatchEvent, WatchError> {
        Ok(self.0.next().await?)
    }

    /// The next item of a gateway's stream.
    pub(crate) async fn next_item(&mut self, pace: WatchPace) -> Result<FeedItem, WatchError> {
        Ok(self.0.next_item(pace).await?)
    }
}

impl From<FeedError> for WatchError {
    fn from(error: FeedError) -> WatchError {
        match error {
            FeedError::Compacted { shard, oldest } => WatchError::Compacted { shard, oldest },
            FeedError::ForeignCursor => WatchError::ForeignCursor,
            FeedError::Cluster(error) => WatchError::Client(error.into()),
        }
    }
}

/// What a watch keeps of its client.
struct RegisteredCluster {
    registry: Registry,
    masters: SharedServers,
    followers: ShardFollowers,
    /// `None` in a gateway, which ends with its cluster.
    options: Option<ClientOptions>,
}

impl WatchedCluster for RegisteredCluster {
    fn refresh_controller(&self) {
        self.masters.set(&self.registry.with_role(NodeRole::Controller));
    }

    fn followers(&self) -> &ShardFollowers {
        &self.followers
    }

    fn has_successor(&self, own: Incarnation) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let Some(options) = &self.options else { return false };
            has_successor(own, &self.registry, options).await
        })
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
        let (registry, masters) = (self.registry.clone(), self.masters.clone());
        let cluster = Arc::new(RegisteredCluster {
            registry,
            masters,
            followers: self.followers.clone(),
            options: self.options.clone(),
        });
        Ok(Watch(self.procedures().watch(cluster, prefix.into(), from).await?))
    }
}
