//! Part 5A: the clerk of the sharded store, which finds the group of each key.

use crate::kvsrv::put_outcome;
use shardlab_labs::Env;
use shardlab_labs::futures::future::BoxFuture;
use shardlab_labs::kv::{KvClerk, PutError, Version};
use shardlab_labs::shard::{
    ConnectGroup, Gid, GroupClerk, GroupError, ShardConfig, ShardController, ShardedKv,
    key_to_shard,
};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a clerk gives a move before it reads the configuration again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A clerk of the sharded store.
pub struct RoutingClerk {
    env: Env,
    controller: Box<dyn ShardController>,
    connect: ConnectGroup,
    /// May be out of date. That is safe, because a group refuses the shards that it does not serve.
    config: Option<ShardConfig>,
    /// Kept between operations, because each remembers the leader of its group.
    groups: BTreeMap<Gid, Box<dyn GroupClerk>>,
}

impl ShardedKv for RoutingClerk {
    fn clerk(
        env: Env,
        controller: Box<dyn ShardController>,
        connect: ConnectGroup,
    ) -> Box<dyn KvClerk> {
        Box::new(RoutingClerk { env, controller, connect, config: None, groups: BTreeMap::new() })
    }
}

impl KvClerk for RoutingClerk {
    fn get<'a>(&'a mut self, key: &'a str) -> BoxFuture<'a, Option<(String, Version)>> {
        Box::pin(async move {
            loop {
                if let Ok(entry) = self.group_of(key).await.get(key).await {
                    return entry;
                }
                self.forget_config().await;
            }
        })
    }

    fn put<'a>(
        &'a mut self,
        key: &'a str,
        value: &'a str,
        version: Version,
    ) -> BoxFuture<'a, Result<(), PutError>> {
        Box::pin(async move {
            // Kept across groups, because a put that one group has executed moves with its shard.
            let mut is_retry = false;
            loop {
                match self.group_of(key).await.put(key, value, version).await {
                    Ok(result) => return put_outcome(result, is_retry),
                    Err(GroupError::Unknown) => is_retry = true,
                    Err(GroupError::WrongGroup) => {}
                }
                self.forget_config().await;
            }
        })
    }
}

impl RoutingClerk {
    async fn group_of(&mut self, key: &str) -> &mut Box<dyn GroupClerk> {
        let config = match &mut self.config {
            Some(config) => config,
            unknown => unknown.insert(self.controller.query().await),
        };
        let shard = key_to_shard(key);
        let connect = || (self.connect)(config.servers_of(shard));
        self.groups.entry(config.owners[shard]).or_insert_with(connect)
    }

    async fn forget_config(&mut self) {
        self.config = None;
        self.env.sleep(RETRY_PAUSE).await;
    }
}
