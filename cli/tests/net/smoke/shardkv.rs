//! The sharded store over TCP: groups join and leave, and shards move without losing values.

use super::load::{assert_linearizable, run_client};
use super::{TestHosts, nodes, options, wait_until_async, with_hosts};
use crate::recorder::{KvBackend, OperationError, Recorder, command, operation_error, reply};
use bytes::Bytes;
use labrpc::NodeId;
use shardlab::shardkv::{self, Clerk, Failure, RetryPolicy, Timing};
use shardlab::shardmaster::{self, GroupId, ShardConfig, ShardId};
use shardlab::{raft, rsm};
use sim::history::{self, Call};

const SHARDS: u32 = 8;

fn masters() -> Vec<NodeId> {
    nodes(1..=3)
}

fn servers(group: GroupId) -> Vec<NodeId> {
    let first = group.0 as u32 * 100;
    nodes(first + 1..=first + 3)
}

/// Starts a controller and two groups. The groups do not join yet.
async fn start_all(hosts: &mut TestHosts) -> shardmaster::MasterClerk {
    for id in masters() {
        let settings = shardmaster::MasterSettings {
            shards: SHARDS,
            ..shardmaster::MasterSettings::default()
        };
        let (raft, service) = (raft::Config::new(id, masters()), rsm::ServiceConfig::default());
        let config = shardmaster::MasterConfig { raft, options: options(id), service, settings };
        shardmaster::Server::boot(hosts.start(id), config, None).await.unwrap();
    }
    for group in [GroupId(1), GroupId(2)] {
        for id in servers(group) {
            let settings = shardkv::GroupSettings {
                group,
                shards: SHARDS,
                ..shardkv::GroupSettings::default()
            };
            let (raft, service) =
                (raft::Config::new(id, servers(group)), rsm::ServiceConfig::default());
            let (masters, timing) = (masters(), Timing::default());
            let config = shardkv::GroupConfig {
                raft,
                options: options(id),
                service,
                settings,
                masters: masters.into(),
                timing,
            };
            shardkv::Server::boot(hosts.start(id), config, None).await.unwrap();
        }
    }
    shardmaster::MasterClerk::new(hosts.client(), masters(), RetryPolicy::default())
}

fn clerk(hosts: &mut TestHosts) -> Clerk {
    Clerk::new(hosts.client(), masters(), RetryPolicy::default())
}

/// Waits until both groups have the latest configuration, and serve exactly their shards.
async fn wait_until_settled(
    clerk: &mut Clerk,
    master: &mut shardmaster::MasterClerk,
) -> ShardConfig {
    let latest = master.query(None).await.unwrap();
    for group in [GroupId(1), GroupId(2)] {
        let due = (0..).zip(&latest.shards).filter(|(_, owner)| **owner == Some(group));
        let due: Vec<ShardId> = due.map(|(shard, _)| ShardId(shard)).collect();
        wait_until_async(&format!("{group} serves {due:?}"), async || {
            let status = clerk.status(servers(group)).await.ok()?;
            let settled = status.config == latest.num
                && status.incoming.is_empty()
                && status.frozen.is_empty();
            (settled && status.owned == due).then_some(())
        })
        .await;
    }
    latest
}

struct RecordedClerk(Clerk);

impl RecordedClerk {
    async fn execute(
        &mut self,
        call: &Call,
    ) -> Result<Result<history::Reply, OperationError>, Failure> {
        match command(call) {
            Some(command) => Ok(reply(self.0.command(command).await?.1)),
            None => {
                let (_, value, version) = self.0.read(call.key().clone()).await?;
                Ok(Ok(history::Reply::Value { value, version }))
            }
        }
    }
}

impl KvBackend for RecordedClerk {
    async fn call(&mut self, call: &Call) -> Result<history::Reply, OperationError> {
        self.execute(call).await.unwrap_or_else(|failure| Err(operation_error(failure)))
    }
}

#[test]
fn values_survive_moves_of_their_shards() {
    with_hosts("shard-values", async |hosts| {
        let mut master = start_all(hosts).await;
        let mut clerk = clerk(hosts);
        master.join([(GroupId(1), servers(GroupId(1)))]).await.unwrap();
        let keys: Vec<(Bytes, Bytes)> =
            (0..40).map(|nth| (format!("k{nth}").into(), format!("v{nth}").into())).collect();
        for (key, value) in &keys {
            clerk.put(key.clone(), value.clone()).await.unwrap();
        }
        let owned = |config: &ShardConfig, group| {
            config.shards.iter().filter(|owner| **owner == Some(group)).count()
        };
        master.join([(GroupId(2), servers(GroupId(2)))]).await.unwrap();
        // Read during the migration and after it.
        assert_all_present(&mut clerk, &keys).await;
        let config = wait_until_settled(&mut clerk, &mut master).await;
        assert_eq!((owned(&config, GroupId(1)), owned(&config, GroupId(2))), (4, 4));
        assert_all_present(&mut clerk, &keys).await;
        let moved = ShardId(
            config.shards.iter().position(|owner| *owner == Some(GroupId(1))).unwrap() as u32,
        );
        master.move_shard(moved, GroupId(2)).await.unwrap();
        let config = wait_until_settled(&mut clerk, &mut master).await;
        assert_eq!((config.owner(moved), owned(&config, GroupId(2))), (Some(GroupId(2)), 5));
        assert_all_present(&mut clerk, &keys).await;
        master.leave([GroupId(1)]).await.unwrap();
        let config = wait_until_settled(&mut clerk, &mut master).await;
        assert_eq!(owned(&config, GroupId(2)), 8);
        assert_all_present(&mut clerk, &keys).await;
    });
}

async fn assert_all_present(clerk: &mut Clerk, keys: &[(Bytes, Bytes)]) {
    for (key, value) in keys {
        assert_eq!(clerk.get(key.clone()).await.unwrap(), Some(value.clone()), "{key:?}");
    }
}

#[test]
fn histories_are_linearizable_while_shards_move() {
    with_hosts("shard-clients", async |hosts| {
        let mut master = start_all(hosts).await;
        master.join([(GroupId(1), servers(GroupId(1)))]).await.unwrap();
        let recorder = Recorder::start();
        let keys: Vec<Bytes> = (0..8).map(|nth| format!("k{nth}").into()).collect();
        let clients: Vec<_> = (0..6)
            .map(|number| {
                let (store, keys, recorder) =
                    (RecordedClerk(clerk(hosts)), keys.clone(), recorder.clone());
                tokio::spawn(async move { run_client(number, store, 100, &keys, recorder).await })
            })
            .collect();
        master.join([(GroupId(2), servers(GroupId(2)))]).await.unwrap();
        for (shard, group) in (0..SHARDS).map(ShardId).zip([2, 1].into_iter().cycle().map(GroupId))
        {
            master.move_shard(shard, group).await.unwrap();
        }
        master.leave([GroupId(2)]).await.unwrap();
        master.join([(GroupId(2), servers(GroupId(2)))]).await.unwrap();
        for client in clients {
            client.await.unwrap();
        }
        wait_until_settled(&mut clerk(hosts), &mut master).await;
        assert_linearizable(&recorder, 500);
    });
}
