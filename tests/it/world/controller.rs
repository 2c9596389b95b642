//! The shard controller as a [`Service`]. Tests place it on servers 1 to 3, and the groups on later
//! servers.

use super::{Parts, Service};
use labrpc::{Env, NodeId};
use shardlab::raft::Node;
use shardlab::rsm::{Observer, RetryPolicy};
use shardlab::shardmaster::{self, Bug, MasterClerk, MasterConfig, MasterSettings};

/// The controller of a store with `SHARDS` shards.
pub struct Master<const SHARDS: u32>;

impl<const SHARDS: u32> Service for Master<SHARDS> {
    type Clerk = MasterClerk;
    type Bug = Bug;

    async fn boot(
        env: Env,
        Parts { raft, options, service, bug }: Parts<Bug>,
        observer: Observer,
    ) -> Node {
        let settings = MasterSettings { shards: SHARDS, ..MasterSettings::default() };
        let mut config = MasterConfig { raft, options, service, settings };
        config.plant(bug);
        shardmaster::Server::boot(env, config, Some(observer)).await.unwrap().node().clone()
    }

    fn clerk(env: Env, servers: Vec<NodeId>, patience: RetryPolicy) -> MasterClerk {
        MasterClerk::new(env, servers, patience)
    }
}

/// The servers of the controller.
pub fn masters() -> Vec<NodeId> {
    (1..=3).map(NodeId).collect()
}

/// The servers of a group: 11 to 13 for group 1, 21 to 23 for group 2, and so on.
pub fn servers_of(group: u64) -> Vec<NodeId> {
    (1..=3).map(|server| NodeId(group as u32 * 10 + server)).collect()
}
