//! Shard moves, downloads and the clerks of the sharded store.

use super::{CLIENT, MEGABYTE, SlowLinks, at_both_rates, boot, key, value};
use crate::world::Cluster;
use crate::world::controller::{Master, masters, servers_of};
use labrpc::sim::{MessageAction, Rule, SimCommand};
use labrpc::{Env, NodeId};
use shardlab::raft;
use shardlab::rsm::download::Download;
use shardlab::shardkv::{Clerk, GroupConfig, GroupSettings, RetryPolicy, ScanCursor, Server};
use shardlab::shardmaster::{GroupId, MasterClerk};
use std::time::Duration;

async fn server(env: Env) -> Server {
    let group = u64::from(env.id().0 / 10);
    let config = GroupConfig {
        raft: raft::Config { chunk: 1 << 20, ..raft::Config::new(env.id(), servers_of(group)) },
        options: raft::DriverOptions::new(env.id().to_string()),
        service: Default::default(),
        settings: GroupSettings { group: GroupId(group), ..Default::default() },
        masters: masters().into(),
        timing: Default::default(),
    };
    Server::boot(env, config, None).await.unwrap()
}

impl SlowLinks {
    fn clerk(&self) -> Clerk {
        Clerk::new(self.client.clone(), masters(), RetryPolicy::default())
    }

    /// Starts a group and returns its leader, which is not the server that clerks ask first.
    async fn join(&self, group: u64) -> NodeId {
        let mut servers = Vec::new();
        for id in servers_of(group).into_iter().rev() {
            servers.push((id, boot(&self.lab, id.0, server).await));
            if servers.len() == 2 {
                self.lab.sleep(Duration::from_millis(1_800)).await;
            }
        }
        let mut master = MasterClerk::new(self.client.clone(), masters(), RetryPolicy::default());
        master.join([(GroupId(group), servers_of(group))]).await.unwrap();
        servers.retain(|(_, server)| server.lock().unwrap().as_ref().unwrap().node().state().1);
        servers[0].0
    }

    /// Starts a store with one group and these values, and then slows the links down.
    async fn store(&mut self, count: usize, size: usize) -> NodeId {
        Cluster::<Master<16>>::of(&self.lab, 3).start();
        let (leader, mut clerk) = (self.join(1).await, self.clerk());
        for nth in 0..count {
            clerk.put(key(nth), value(size)).await.unwrap();
        }
        self.slow_down();
        leader
    }
}

#[test]
fn moving_shards_cross_the_link_once() {
    at_both_rates(|mut links| async move {
        links.store(1_000, 4_000).await;
        links.join(2).await;
        let (mut clerk, mut keys) = (links.clerk(), 0);
        let has_arrived = async || {
            let Ok(status) = clerk.status(servers_of(2)).await else { return false };
            keys = status.keys.iter().sum::<u64>() as usize;
            status.owned.len() == 8
        };
        links.wait_until(2 * MEGABYTE, has_arrived).await;
        links.assert_carried(keys * 4_000, |from, to| (from / 10, to / 10) == (1, 2)).await;
    });
}

#[test]
fn a_download_for_a_repair_or_a_backup_gets_each_chunk_once() {
    at_both_rates(|mut links| async move {
        links.store(30, MEGABYTE / 10).await;
        let (env, patience) = (links.client.clone(), Duration::from_secs(30));
        let mut download = Download::new(env, servers_of(1), labrpc::Index(1), patience);
        download.cover_new_entry().await.unwrap();
        links.wait_until(3 * MEGABYTE, async || download.next_chunk().await.unwrap().done).await;
        links.assert_carried(3 * MEGABYTE, |_, to| to == CLIENT).await;
    });
}

#[test]
fn a_clerk_receives_a_large_value_once() {
    at_both_rates(|mut links| async move {
        links.store(1, MEGABYTE).await;
        links.clerk().get(key(0)).await.unwrap();
        links.clerk().read_replica(key(0), Default::default()).await.unwrap();
        links.assert_carried(2 * MEGABYTE, |_, to| to == CLIENT).await;
    });
}

#[test]
fn clerks_send_each_large_value_once() {
    for count in [1, 50] {
        at_both_rates(move |mut links| async move {
            links.store(1, 1).await;
            let put = async |nth| links.clerk().put(key(nth), value(MEGABYTE / count)).await;
            futures::future::try_join_all((0..count).map(put)).await.unwrap();
            links.assert_carried(MEGABYTE, |from, _| from == CLIENT).await;
        });
    }
}

#[test]
fn a_large_write_finds_a_new_leader_without_waiting_for_the_old_one() {
    at_both_rates(|mut links| async move {
        let (node, mut clerk) = (links.store(1, 1).await, links.clerk());
        links.lab.execute(SimCommand::Net(Default::default()));
        clerk.put(key(0), value(MEGABYTE)).await.unwrap();
        links.lab.execute(SimCommand::Crash { node, power: false });
        clerk.set_retry_policy(RetryPolicy {
            deadline: Duration::from_secs(2),
            ..Default::default()
        });
        clerk.put(key(0), value(MEGABYTE)).await.unwrap();
    });
}

#[test]
fn a_scan_fetches_few_keys_that_it_does_not_return() {
    at_both_rates(|mut links| async move {
        links.store(3_000, 2_000).await;
        let (mut clerk, mut cursor) = (links.clerk(), ScanCursor::new("", None));
        let (mut keys, mut more) = (Vec::new(), true);
        while more {
            let page = clerk.scan_next(&mut cursor, u64::MAX).await.unwrap();
            keys.extend(page.items.into_iter().map(|(key, _)| key));
            more = page.more;
        }
        assert!(keys.into_iter().eq((0..3_000).map(key)));
        links.assert_carried(6 * MEGABYTE, |_, to| to == CLIENT).await;
        links.slow_down();
        clerk.set_retry_policy(RetryPolicy {
            deadline: Duration::from_secs(1),
            ..Default::default()
        });
        let page = clerk.scan("", 1_000).await.unwrap();
        assert!(page.more && page.items.into_iter().map(|(key, _)| key).eq((0..1_000).map(key)));
        links.assert_carried(2 * MEGABYTE, |_, to| to == CLIENT).await;
    });
}

#[test]
fn a_page_is_full_even_if_one_shard_has_most_of_its_keys() {
    at_both_rates(|mut links| async move {
        links.store(20, 1).await;
        let (mut clerk, tagged) = (links.clerk(), |nth| format!("{{tag}}{nth:03}").into());
        for nth in 0..100 {
            clerk.put(tagged(nth), "").await.unwrap();
        }
        for limit in [0, 1, 50, 119, 120, 500] {
            let page = clerk.scan("", limit as u64).await.unwrap();
            let expected = (0..20).map(key).chain((0..100).map(tagged)).take(limit);
            assert_eq!(page.more, limit < 120);
            assert!(page.items.into_iter().map(|(key, _)| key).eq(expected), "limit {limit}");
        }
    });
}

#[test]
fn a_clerk_repeats_a_lost_large_request_after_one_timeout() {
    at_both_rates(|mut links| async move {
        links.store(1, 1).await;
        let rule =
            Rule { kinds: vec!["shard op".into()], ..Rule::new("loss", MessageAction::Drop) };
        links.lab.execute(SimCommand::AddRule(rule));
        let mend = async {
            links.lab.sleep(Duration::from_millis(300)).await;
            links.lab.execute(SimCommand::RemoveAllRules);
        };
        futures::future::join(links.clerk().put(key(0), value(10_000)), mend).await.0.unwrap();
        assert!((500..800).contains(&links.lab.now().since(links.since).as_millis()));
    });
}
