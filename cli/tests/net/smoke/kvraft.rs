//! The key/value service over TCP: its operations, and concurrent clients while leaders restart.

use super::load::{assert_linearizable, run_client};
use super::{TestHosts, nodes, options, wait_until, with_hosts};
use crate::recorder::{KvBackend, OperationError, Recorder, command, operation_error, reply};
use bytes::Bytes;
use labrpc::NodeId;
use shardlab::kvraft::{
    Clerk, Expect, Failure, KvAnswer, KvConfig, KvQuery, KvReply, RetryPolicy, Server,
};
use shardlab::rsm::Reads;
use shardlab::{raft, rsm};
use sim::history::{self, Call};
use std::collections::BTreeMap;

const SERVERS: u32 = 3;

async fn start(hosts: &mut TestHosts, id: NodeId) -> Server {
    start_with(hosts, id, Reads::ReadIndex).await
}

async fn start_with(hosts: &mut TestHosts, id: NodeId, reads: Reads) -> Server {
    let raft = raft::Config::new(id, nodes(1..=SERVERS));
    // Small, so that servers take snapshots during the test.
    let service =
        rsm::ServiceConfig { snapshot_after: Some(2_000), reads, ..rsm::ServiceConfig::default() };
    Server::boot(hosts.start(id), KvConfig { raft, options: options(id), service }, None)
        .await
        .unwrap()
}

async fn start_all(hosts: &mut TestHosts) -> BTreeMap<NodeId, Server> {
    start_all_with(hosts, Reads::ReadIndex).await
}

async fn start_all_with(hosts: &mut TestHosts, reads: Reads) -> BTreeMap<NodeId, Server> {
    let mut servers = BTreeMap::new();
    for id in nodes(1..=SERVERS) {
        servers.insert(id, start_with(hosts, id, reads).await);
    }
    servers
}

fn clerk(hosts: &mut TestHosts) -> Clerk {
    Clerk::new(hosts.client(), nodes(1..=SERVERS), RetryPolicy::default())
}

async fn leader(servers: &BTreeMap<NodeId, Server>) -> NodeId {
    let leads = |(id, server): (&NodeId, &Server)| server.node().state().1.then_some(*id);
    wait_until("there is a leader", || servers.iter().find_map(leads)).await
}

struct RecordedClerk(Clerk);

impl RecordedClerk {
    async fn execute(
        &mut self,
        call: &Call,
    ) -> Result<Result<history::Reply, OperationError>, Failure> {
        let Some(command) = command(call) else {
            let query = KvQuery::Get { key: call.key().clone() };
            return Ok(match self.0.query(query).await?.1 {
                KvAnswer::Value { value, version } => Ok(history::Reply::Value { value, version }),
                KvAnswer::Entries { .. } | KvAnswer::Batch(_) | KvAnswer::Changes(_) => {
                    Err(OperationError::NotExecuted)
                }
            });
        };
        Ok(reply(self.0.command(command).await?.1))
    }
}

impl KvBackend for RecordedClerk {
    async fn call(&mut self, call: &Call) -> Result<history::Reply, OperationError> {
        self.execute(call).await.unwrap_or_else(|failure| Err(operation_error(failure)))
    }
}

#[test]
fn the_operations_of_the_store_return_the_specified_replies() {
    with_hosts("kv-basic", async |hosts| {
        start_all(hosts).await;
        let mut clerk = clerk(hosts);
        assert_eq!(clerk.get("a").await, Ok(None));
        assert_eq!(clerk.put("a", "1").await, Ok(KvReply::Written { version: 1 }));
        assert_eq!(clerk.append("a", "2").await, Ok(KvReply::Written { version: 2 }));
        assert_eq!(clerk.get("a").await, Ok(Some(Bytes::from("12"))));
        let twelve = || Expect::Value(Some("12".into()));
        assert_eq!(clerk.cas("a", twelve(), "3").await, Ok(KvReply::Written { version: 3 }));
        let failed = KvReply::CasFailed { value: Some("3".into()), version: 3 };
        assert_eq!(clerk.cas("a", twelve(), "4").await, Ok(failed));
        assert_eq!(
            clerk.cas("b", Expect::Version(0), "5").await,
            Ok(KvReply::Written { version: 1 })
        );
        let found = clerk.scan("", 10).await.unwrap();
        assert_eq!(
            found.items,
            [("a", "3"), ("b", "5")].map(|(key, value)| (key.into(), value.into()))
        );
        assert_eq!(clerk.delete("a").await, Ok(KvReply::Deleted { existed: true }));
        assert_eq!(clerk.delete("a").await, Ok(KvReply::Deleted { existed: false }));
        assert_eq!(clerk.get("a").await, Ok(None));
    });
}

/// Returns the number of disk operations of all servers during a hundred reads.
async fn disk_operations_of_reads(hosts: &mut TestHosts, reads: Reads) -> u64 {
    let servers = start_all_with(hosts, reads).await;
    let mut clerk = clerk(hosts);
    let views = || servers.values().map(|server| server.node().view());
    loop {
        clerk.put("a", "1").await.unwrap();
        let term = wait_until("all servers have applied the whole log", || {
            let first = views().next()?;
            let same = |view: raft::View| {
                (view.term, view.durable, view.applied)
                    == (first.term, first.last.index, first.last.index)
            };
            views().all(same).then_some(first.term)
        })
        .await;
        let before = hosts.disk_operations();
        for _ in 0..100 {
            assert_eq!(clerk.get("a").await, Ok(Some(Bytes::from("1"))));
        }
        let operations = hosts.disk_operations() - before;
        // An election writes votes to disk. If there was one, measure again.
        if views().all(|view| view.term == term) {
            return operations;
        }
    }
}

#[test]
fn reads_cause_no_disk_operations() {
    with_hosts("kv-reads", async |hosts| {
        assert_eq!(disk_operations_of_reads(hosts, Reads::ReadIndex).await, 0);
    });
    // Proves that the counters would detect disk operations.
    with_hosts("kv-reads-in-the-log", async |hosts| {
        let operations = disk_operations_of_reads(hosts, Reads::ThroughLog).await;
        assert!(
            operations >= 200,
            "a majority writes and syncs for each read: {operations} operations"
        );
    });
}

#[test]
fn histories_are_linearizable_while_leaders_restart() {
    with_hosts("kv-clients", async |hosts| {
        let mut servers = start_all(hosts).await;
        let recorder = Recorder::start();
        let keys = ["x", "y", "z"].map(Bytes::from);
        let clients: Vec<_> = (0..6)
            .map(|number| {
                let (store, keys, recorder) =
                    (RecordedClerk(clerk(hosts)), keys.clone(), recorder.clone());
                tokio::spawn(async move { run_client(number, store, 100, &keys, recorder).await })
            })
            .collect();
        let answered =
            || recorder.history().operations.iter().filter(|op| op.returned().is_some()).count();
        for more in [60, 120, 180] {
            wait_until("the clients make progress", || (answered() >= more).then_some(())).await;
            let stopped = leader(&servers).await;
            servers.remove(&stopped);
            hosts.stop(stopped).await;
            leader(&servers).await;
            servers.insert(stopped, start(hosts, stopped).await);
        }
        for client in clients {
            client.await.unwrap();
        }
        assert_linearizable(&recorder, 500);
    });
}
