//! Raft over TCP: elections, agreement, restarts and snapshots.

use super::{TestHosts, nodes, options, wait_until, with_hosts};
use bytes::Bytes;
use labrpc::NodeId;
use shardlab::raft::{Config, Delivery, EntryId, Index, Node, Payload, SnapshotMeta};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// The entries and snapshots that a server has delivered since its last start.
#[derive(Default)]
struct Delivered {
    entries: BTreeMap<Index, (EntryId, Payload)>,
    snapshots: Vec<(SnapshotMeta, Bytes)>,
}

struct RunningRaft {
    node: Node,
    delivered: Arc<Mutex<Delivered>>,
}

impl RunningRaft {
    fn applied(&self) -> Index {
        let delivered = self.delivered.lock().unwrap();
        let snapshot = delivered.snapshots.last().map(|(meta, _)| meta.last.index);
        delivered.entries.keys().last().copied().max(snapshot).unwrap_or(Index(0))
    }
}

struct RaftCluster<'m> {
    hosts: &'m mut TestHosts,
    all: Vec<NodeId>,
    running: BTreeMap<NodeId, RunningRaft>,
}

impl RaftCluster<'_> {
    async fn start_all(hosts: &mut TestHosts, servers: u32) -> RaftCluster<'_> {
        let all = nodes(1..=servers);
        let mut cluster = RaftCluster { hosts, all: all.clone(), running: BTreeMap::new() };
        for id in all {
            cluster.start(id).await;
        }
        cluster
    }

    async fn start(&mut self, id: NodeId) {
        let env = self.hosts.start(id);
        let config = Config::new(id, self.all.iter().copied());
        let node = Node::boot(env.clone(), config, options(id)).await.unwrap();
        let server = RunningRaft { node: node.clone(), delivered: Arc::default() };
        let delivered = server.delivered.clone();
        env.spawn(async move {
            loop {
                let index = match node.deliver().await {
                    Delivery::Entry(entry) => {
                        delivered
                            .lock()
                            .unwrap()
                            .entries
                            .insert(entry.id.index, (entry.id, entry.payload));
                        entry.id.index
                    }
                    Delivery::Snapshot { meta, content } => {
                        let index = meta.last.index;
                        delivered.lock().unwrap().snapshots.push((meta, content));
                        index
                    }
                };
                node.applied(index);
            }
        });
        self.running.insert(id, server);
    }

    async fn stop(&mut self, id: NodeId) {
        self.running.remove(&id);
        self.hosts.stop(id).await;
    }

    /// Waits until all running servers agree on a running leader.
    async fn leader(&self) -> NodeId {
        wait_until("all servers agree on a leader", || {
            let views: Vec<_> = self.running.values().map(|server| server.node.view()).collect();
            let leader = views[0].leader?;
            let agreed =
                views.iter().all(|view| view.leader == Some(leader) && view.term == views[0].term);
            (agreed && self.running.get(&leader)?.node.state().1).then_some(leader)
        })
        .await
    }

    /// Commits a command and waits until all running servers have applied it. Returns its index.
    async fn agree(&self, command: &'static str) -> Index {
        loop {
            let leader = &self.running[&self.leader().await];
            let Ok(id) = leader.node.start(command.into()).await else { continue };
            // If the entry is lost with its leader, another entry takes this index.
            wait_until("all servers have applied the log up to the index", || {
                self.running.values().all(|server| server.applied() >= id.index).then_some(())
            })
            .await;
            if leader
                .delivered
                .lock()
                .unwrap()
                .entries
                .get(&id.index)
                .is_some_and(|(there, _)| *there == id)
            {
                return id.index;
            }
        }
    }

    /// Returns the entries from index `from` that all running servers have applied. Asserts that
    /// these entries are equal.
    fn log(&self, from: Index) -> Vec<(EntryId, Payload)> {
        let logs = self.running.values().map(|server| {
            let delivered = server.delivered.lock().unwrap();
            delivered.entries.range(from..).map(|(_, entry)| entry.clone()).collect::<Vec<_>>()
        });
        let logs: Vec<_> = logs.collect();
        let shortest = logs.iter().map(Vec::len).min().unwrap();
        for log in &logs {
            assert_eq!(log[..shortest], logs[0][..shortest], "servers apply the same entries");
        }
        logs[0][..shortest].to_vec()
    }

    fn commands(&self, from: Index) -> Vec<Bytes> {
        let commands = self.log(from).into_iter().filter_map(|(_, payload)| match payload {
            Payload::Command(command) => Some(command),
            _ => None,
        });
        commands.collect()
    }
}

#[test]
fn three_servers_elect_a_leader_and_agree_on_a_log() {
    with_hosts("raft-agree", async |hosts| {
        let cluster = RaftCluster::start_all(hosts, 3).await;
        for command in ["a", "b", "c", "d", "e"] {
            cluster.agree(command).await;
        }
        let agreed = cluster.commands(Index(0));
        // `agree` retries a command only if its entry was lost.
        assert_eq!(agreed, ["a", "b", "c", "d", "e"]);
        let terms: Vec<_> = cluster.log(Index(0)).iter().map(|(id, _)| id.term).collect();
        assert!(terms.is_sorted(), "{terms:?}");
    });
}

#[test]
fn concurrent_commands_are_all_committed_in_one_order() {
    with_hosts("raft-at-once", async |hosts| {
        let cluster = RaftCluster::start_all(hosts, 5).await;
        let leader = cluster.leader().await;
        let node = &cluster.running[&leader].node;
        let starts = (0..100).map(|nth| node.start(format!("{nth}").into()));
        let started = futures::future::join_all(starts).await;
        let accepted = started.iter().filter(|result| result.is_ok()).count();
        cluster.agree("last").await;
        let mut agreed = cluster.commands(Index(0));
        assert_eq!(agreed.pop().unwrap(), "last");
        let mut different = agreed.clone();
        different.sort();
        different.dedup();
        assert!(
            different.len() == agreed.len() && agreed.len() <= accepted,
            "{agreed:?} of {accepted}"
        );
        // On a very busy machine the leader can be deposed; then commands may be lost.
        if cluster.leader().await == leader
            && cluster.log(Index(0)).last().unwrap().0.term == started[0].unwrap().term
        {
            assert_eq!(agreed.len(), 100);
        }
    });
}

#[test]
fn a_stopped_leader_is_replaced_and_catches_up_after_its_restart() {
    with_hosts("raft-replaced", async |hosts| {
        let mut cluster = RaftCluster::start_all(hosts, 3).await;
        cluster.agree("a").await;
        let (old, term) =
            (cluster.leader().await, cluster.running.values().next().unwrap().node.state().0);
        cluster.stop(old).await;
        cluster.agree("b").await;
        let new = cluster.leader().await;
        assert!(new != old && cluster.running[&new].node.state().0 > term);
        cluster.start(old).await;
        cluster.agree("c").await;
        assert_eq!(cluster.commands(Index(0)), ["a", "b", "c"]);
        // After a restart of all servers, the log comes from their disks.
        for id in cluster.all.clone() {
            cluster.stop(id).await;
        }
        for id in cluster.all.clone() {
            cluster.start(id).await;
        }
        cluster.agree("d").await;
        assert_eq!(cluster.commands(Index(0)), ["a", "b", "c", "d"]);
    });
}

#[test]
fn a_server_that_needs_compacted_entries_gets_a_snapshot() {
    with_hosts("raft-snapshot", async |hosts| {
        let mut cluster = RaftCluster::start_all(hosts, 3).await;
        cluster.agree("a").await;
        let leader = cluster.leader().await;
        let away = *cluster.all.iter().find(|id| **id != leader).unwrap();
        cluster.stop(away).await;
        let last = cluster.agree("b").await;
        // Larger than one chunk.
        let state = Bytes::from(vec![7; 300_000]);
        for server in cluster.running.values() {
            server.node.snapshot(last, state.clone());
        }
        wait_until("both servers have compacted their logs", || {
            cluster
                .running
                .values()
                .all(|server| server.node.view().snapshot.index == last)
                .then_some(())
        })
        .await;
        cluster.start(away).await;
        cluster.agree("c").await;
        let delivered = &cluster.running[&away].delivered;
        let (meta, content) =
            delivered.lock().unwrap().snapshots.last().cloned().expect("a snapshot was installed");
        assert_eq!((meta.last.index, content), (last, state));
        assert_eq!(cluster.commands(Index(last.0 + 1)), ["c"]);
    });
}
