//! The smallest scenarios of the labs over TCP. Each server is a host in this process, with its own
//! socket and data directory.

mod kvraft;
mod load;
mod raft;
mod shardkv;

use labrpc::net::{Host, HostConfig};
use labrpc::{Env, NodeId};
use shardlab::raft::DriverOptions;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Timeout for each condition that a test waits for. Long, because the machine can be busy.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The first id of a client.
const CLIENTS: u32 = 1 << 31;

/// The running hosts of a test.
pub struct TestHosts {
    root: PathBuf,
    addresses: BTreeMap<NodeId, String>,
    hosts: BTreeMap<NodeId, Host>,
    clients: Vec<Host>,
}

impl TestHosts {
    fn new(test: &str) -> TestHosts {
        let root = Path::new(env!("CARGO_TARGET_TMPDIR"))
            .join(format!("smoke-{test}-{}", std::process::id()));
        let _ = fs::remove_dir_all(&root);
        TestHosts { root, addresses: BTreeMap::new(), hosts: BTreeMap::new(), clients: Vec::new() }
    }

    /// Starts a node. After a restart it has the same address and data directory.
    pub fn start(&mut self, id: NodeId) -> Env {
        let address = self.addresses.get(&id).map_or("127.0.0.1:0", String::as_str);
        let host = Host::start(HostConfig {
            listen: Some(address.parse().expect("the address is valid")),
            dir: Some(self.root.join(id.to_string())),
            peers: self.addresses.clone(),
            ..HostConfig::new(id, 7)
        })
        .unwrap();
        let address = host.local_addr().expect("nodes have a listen address").to_string();
        self.hosts.values().for_each(|other| other.set_peer(id, address.clone()));
        self.addresses.insert(id, address);
        let env = host.env();
        self.hosts.insert(id, host);
        env
    }

    /// Stops a node at once, without a leadership transfer.
    pub async fn stop(&mut self, id: NodeId) {
        self.hosts.remove(&id).expect("the node is running").stop().await;
    }

    /// Returns the sum of the disk operations of all running nodes.
    pub fn disk_operations(&self) -> u64 {
        self.hosts.values().map(|host| host.counters().disk.operations()).sum()
    }

    /// Starts a client that knows the addresses of all nodes.
    pub fn client(&mut self) -> Env {
        let id = NodeId(CLIENTS + self.clients.len() as u32);
        let host =
            Host::start(HostConfig { peers: self.addresses.clone(), ..HostConfig::new(id, 7) })
                .unwrap();
        let env = host.env();
        self.clients.push(host);
        env
    }

    async fn end(&mut self) {
        for host in self.clients.drain(..).chain(std::mem::take(&mut self.hosts).into_values()) {
            host.stop().await;
        }
    }
}

/// Runs a test. Keeps the data directories if it fails.
pub fn with_hosts(test: &str, test_body: impl AsyncFnOnce(&mut TestHosts)) {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let mut hosts = TestHosts::new(test);
    runtime.block_on(async {
        test_body(&mut hosts).await;
        hosts.end().await;
    });
    fs::remove_dir_all(&hosts.root).unwrap();
}

pub fn options(id: NodeId) -> DriverOptions {
    DriverOptions::new(id.to_string())
}

/// [`wait_until_async`] for a synchronous check.
pub async fn wait_until<T>(condition: &str, mut check: impl FnMut() -> Option<T>) -> T {
    wait_until_async(condition, async || check()).await
}

/// Polls until `check` returns a value. Panics after [`TIMEOUT`].
pub async fn wait_until_async<T>(condition: &str, mut check: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = check().await {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out waiting until {condition}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

pub fn nodes(numbers: impl IntoIterator<Item = u32>) -> Vec<NodeId> {
    numbers.into_iter().map(NodeId).collect()
}
