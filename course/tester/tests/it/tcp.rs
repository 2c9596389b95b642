//! Runs the unchanged reference solution on real sockets, files, clocks and threads.

use futures::future::join_all;
use labrpc::NodeId;
use labrpc::net::{Host, HostConfig};
use shardlab_labs::kv::{KvClerk, PutError};
use shardlab_labs::raft::{RaftConfig, RaftNode, storage};
use shardlab_labs::rsm::RaftLink;
use shardlab_labs::shard::{ConnectGroup, SHARDS, ShardConfig, key_to_shard};
use shardlab_labs::{Env, RunSettings};
use solution::submission;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tempfile::TempDir;

/// Far more than a test needs, even on a busy machine.
const DEADLINE: Duration = Duration::from_secs(180);
const CLUSTER: u64 = 1;
const CLIENT: NodeId = NodeId(20);

/// Hosts on the loopback interface that know each other, each with its own directory.
struct LoopbackCluster {
    hosts: BTreeMap<NodeId, Host>,
    directory: TempDir,
}

impl LoopbackCluster {
    fn run(test: impl AsyncFnOnce(&mut LoopbackCluster)) {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        runtime.worker_threads(4).enable_all().build().unwrap().block_on(async {
            let directory = tempfile::tempdir().unwrap();
            let mut cluster = LoopbackCluster { hosts: BTreeMap::new(), directory };
            tokio::time::timeout(DEADLINE, test(&mut cluster)).await.expect("the test ends");
            cluster.stop(&cluster.hosts.keys().copied().collect::<Vec<_>>()).await;
        });
    }

    fn start(&mut self, node: NodeId) -> Env {
        let host = Host::start(HostConfig {
            listen: Some("127.0.0.1:0".parse().unwrap()),
            dir: Some(self.directory.path().join(node.to_string())),
            ..HostConfig::new(node, CLUSTER)
        })
        .unwrap();
        let address = |host: &Host| host.local_addr().unwrap().to_string();
        for (id, other) in &self.hosts {
            other.set_peer(node, address(&host));
            host.set_peer(*id, address(other));
        }
        let env = Env::new(host.env(), RunSettings { part: "5C", bug: None });
        self.hosts.insert(node, host);
        env
    }

    /// Starts each server of a group with its Raft, and then with its service.
    fn start_group(&mut self, group: &[NodeId], serve: impl Fn(Env, RaftLink)) {
        for &me in group {
            let config = RaftConfig {
                me,
                peers: group.iter().copied().filter(|server| *server != me).collect(),
                min_election_timeout: Duration::from_millis(500),
                max_election_timeout: Duration::from_millis(1_000),
                heartbeat: Duration::from_millis(100),
            };
            let env = self.start(me);
            let (raft, applies) =
                RaftNode::boot_for_tester(&env, config, submission().new_raft).unwrap();
            serve(env, RaftLink { raft, applies, max_log_bytes: Some(500) });
        }
    }

    async fn stop(&mut self, nodes: &[NodeId]) {
        for node in nodes {
            self.hosts.remove(node).expect("the node is running").stop().await;
        }
    }

    fn has_snapshot(&self, node: NodeId) -> bool {
        let file = self.directory.path().join(node.to_string()).join(storage::FILE);
        storage::recover(&std::fs::read(file).unwrap()).log.snapshot().index.0 > 0
    }
}

/// A slow machine causes retransmissions. Without a rival, `Maybe` is a success.
async fn put_alone(clerk: &mut dyn KvClerk, key: &str, value: &str, version: u64) {
    let result = clerk.put(key, value, version).await;
    assert!(matches!(result, Ok(()) | Err(PutError::Maybe)), "{key}: {result:?}");
}

#[test]
fn a_lock_protects_a_counter_on_one_server() {
    const CLIENTS: u32 = 4;
    const TURNS: u32 = 5;
    LoopbackCluster::run(async |cluster| {
        let (labs, server, holders) = (submission(), NodeId(1), AtomicU32::new(0));
        (labs.serve_single_kv)(cluster.start(server));
        let count = async |env: Env| {
            let new_clerk = || (labs.single_kv_clerk)(env.clone(), server);
            let (mut clerk, mut lock) =
                (new_clerk(), (labs.new_lock)(env.clone(), new_clerk(), "lock".into()));
            for _ in 0..TURNS {
                lock.acquire().await;
                assert_eq!(holders.fetch_add(1, Ordering::SeqCst), 0);
                let version = clerk.get("n").await.map_or(0, |(_, version)| version);
                put_alone(&mut *clerk, "n", "x", version).await;
                holders.fetch_sub(1, Ordering::SeqCst);
                lock.release().await;
            }
        };
        join_all((0..CLIENTS).map(|nth| count(cluster.start(NodeId(2 + nth))))).await;
        let mut clerk = (labs.single_kv_clerk)(cluster.start(CLIENT), server);
        assert_eq!(clerk.get("n").await, Some(("x".into(), (CLIENTS * TURNS).into())));
        assert_eq!(clerk.put("missing", "x", 1).await, Err(PutError::NoKey));
    });
}

#[test]
fn a_replicated_store_survives_a_restart_of_all_servers() {
    const KEYS: u32 = 40;
    LoopbackCluster::run(async |cluster| {
        let (labs, group) = (submission(), [1, 2, 3].map(NodeId));
        cluster.start_group(&group, labs.serve_replicated_kv);
        let mut clerk = (labs.replicated_kv_clerk)(cluster.start(CLIENT), group.to_vec());
        for nth in 0..KEYS {
            put_alone(&mut *clerk, &format!("k{nth}"), &format!("v{nth}"), 0).await;
        }
        cluster.stop(&group).await;
        assert!(group.iter().any(|server| cluster.has_snapshot(*server)));
        cluster.start_group(&group, labs.serve_replicated_kv);
        cluster.stop(&group[..1]).await;
        for nth in 0..KEYS {
            assert_eq!(clerk.get(&format!("k{nth}")).await, Some((format!("v{nth}"), 1)));
        }
    });
}

#[test]
fn all_shards_move_to_another_group() {
    LoopbackCluster::run(async |cluster| {
        let (labs, store) = (submission(), NodeId(7));
        let (old, new) = ([1, 2, 3].map(NodeId), [4, 5, 6].map(NodeId));
        (labs.serve_single_kv)(cluster.start(store));
        cluster.start_group(&old, |env, raft| (labs.serve_shard_group)(env, raft, true));
        cluster.start_group(&new, |env, raft| (labs.serve_shard_group)(env, raft, false));
        let env = cluster.start(CLIENT);
        let for_groups = env.clone();
        let connect: ConnectGroup =
            Arc::new(move |servers| (labs.group_clerk)(for_groups.clone(), servers));
        let new_controller = || {
            let clerk = (labs.single_kv_clerk)(env.clone(), store);
            (labs.new_controller)(env.clone(), clerk, connect.clone())
        };
        let first = ShardConfig::first(1, old.to_vec());
        new_controller().init_config(first.clone()).await;
        let mut clerk = (labs.sharded_kv_clerk)(env.clone(), new_controller(), connect.clone());
        let key_in =
            |shard| (0..).map(|nth| format!("k{nth}")).find(|key| key_to_shard(key) == shard);
        let keys: Vec<String> = (0..SHARDS).filter_map(key_in).collect();
        for key in &keys {
            put_alone(&mut *clerk, key, key, 0).await;
        }
        let both = first.join(2, new.to_vec()).unwrap();
        for next in [both.clone(), both.leave(1).unwrap()] {
            new_controller().change_config_to(next).await;
        }
        cluster.stop(&old).await;
        for key in &keys {
            assert_eq!(clerk.get(key).await, Some((key.clone(), 1)));
        }
    });
}
