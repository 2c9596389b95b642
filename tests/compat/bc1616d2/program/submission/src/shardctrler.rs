//! Parts 5A to 5C: the controller, a client that stores configurations and moves shards.

use shardlab_labs::Env;
use shardlab_labs::futures::future::BoxFuture;
use shardlab_labs::kv::{KvClerk, Version};
use shardlab_labs::shard::{ConnectGroup, GroupError, SHARDS, ShardConfig, ShardController};
use std::time::Duration;

/// The key of the configuration that clients follow.
const CURRENT: &str = "current";
/// The key of the latest configuration that a controller has begun to work on.
const NEXT: &str = "next";
/// How long a controller waits before it calls a silent group again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A controller. It may stop between any two calls, and others may run at the same time.
pub struct ConfigController {
    env: Env,
    store: Box<dyn KvClerk>,
    connect: ConnectGroup,
}

impl ShardController for ConfigController {
    fn new(env: Env, store: Box<dyn KvClerk>, connect: ConnectGroup) -> ConfigController {
        ConfigController { env, store, connect }
    }

    fn init_config(&mut self, first: ShardConfig) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.offer(NEXT, &first, 0).await;
            self.offer(CURRENT, &first, 0).await;
        })
    }

    fn init_controller(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let (next, _) = self.read(NEXT).await;
            self.complete(&next).await;
        })
    }

    fn change_config_to(&mut self, next: ShardConfig) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let (latest, version) = self.read(NEXT).await;
            if latest.num + 1 == next.num {
                self.offer(NEXT, &next, version).await;
            }
            // The put may end with `Maybe`, so only the store knows who has won this number.
            if self.read(NEXT).await.0 == next {
                self.complete(&next).await;
            }
        })
    }

    fn query(&mut self) -> BoxFuture<'_, ShardConfig> {
        Box::pin(async move { self.read(CURRENT).await.0 })
    }
}

impl ConfigController {
    async fn read(&mut self, key: &str) -> (ShardConfig, Version) {
        let (text, version) = self.store.get(key).await.expect("`init_config` has run");
        (text.parse().expect("only configurations are stored"), version)
    }

    /// Afterwards the key is past this version, through this put or that of another controller.
    async fn offer(&mut self, key: &str, config: &ShardConfig, version: Version) {
        let _ = self.store.put(key, &config.to_string(), version).await;
    }

    /// Returns when `next`, which has won its number, is or has been the current configuration.
    async fn complete(&mut self, next: &ShardConfig) {
        let mut shard = 0;
        loop {
            // A group may be silent because another controller has finished, and the group is gone.
            let (current, version) = self.read(CURRENT).await;
            if current.num >= next.num {
                return;
            }
            while shard < SHARDS && move_shard(&self.connect, shard, &current, next).await.is_ok() {
                shard += 1;
            }
            if shard == SHARDS {
                return self.offer(CURRENT, next, version).await;
            }
            self.env.sleep(RETRY_PAUSE).await;
        }
    }
}

/// Safe to repeat from the start at any time, because the groups ignore steps they have taken.
async fn move_shard(
    connect: &ConnectGroup,
    shard: usize,
    current: &ShardConfig,
    next: &ShardConfig,
) -> Result<(), GroupError> {
    if current.owners[shard] == next.owners[shard] {
        return Ok(());
    }
    let mut old_owner = connect(current.servers_of(shard));
    let Some(content) = old_owner.freeze_shard(shard, next.num).await? else { return Ok(()) };
    connect(next.servers_of(shard)).install_shard(shard, content, next.num).await?;
    old_owner.delete_shard(shard, next.num).await
}
