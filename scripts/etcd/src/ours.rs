//! A shardlab cluster: one replica group of three servers and a controller of one server. This is
//! the smallest cluster with three replicas.

use crate::grpc::GrpcConnection;
use crate::http::{Api, Reply};
use crate::load::Store;
use crate::processes::Processes;
use server::client::{Client, ClientOptions};
use server::processes::free_ports;
use server::{ClusterConfig, NodeRole};
use shardlab::shardmaster::{ConfigNum, GroupId};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The nodes. The controller comes first.
const NODES: [&str; 4] = ["m1", "g1-1", "g1-2", "g1-3"];
/// Timeout for a status request.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// A running cluster.
pub struct Shardlab {
    pub members: Processes,
    pub store: Store,
    /// The HTTP interface of the group's first server, which may be a follower.
    pub http: Store,
    /// The address of this interface.
    pub http_address: String,
    config: ClusterConfig,
    client: Arc<Client>,
}

/// The total number of disk operations of the group's servers since their start.
#[derive(Clone, Copy, Default)]
pub struct Disk {
    /// Syncs of files.
    pub syncs: u64,
    /// All operations, syncs included.
    pub operations: u64,
}

impl Shardlab {
    /// Starts a cluster in `dir`, and waits until the group serves requests. With `memory`, the
    /// group uses the disk engine.
    pub async fn start(
        (program, memory): (&Path, Option<&str>),
        dir: &Path,
        clients: usize,
        serves_grpc: bool,
        timeout: Duration,
    ) -> Result<Shardlab, String> {
        let mut config = ClusterConfig::new(1);
        config.storage.memory = memory.map(str::parse).transpose()?;
        let ports = free_ports(2 * NODES.len() + 1).map_err(|why| why.to_string())?;
        for (name, port) in NODES.iter().zip(&ports) {
            config.add_named(name, &format!("127.0.0.1:{port}"), dir.join(name), false)?;
        }
        let http_address = format!("127.0.0.1:{}", ports[NODES.len()]);
        let gateway = config.nodes.values_mut().find(|node| node.name == NODES[1]);
        gateway.expect("the node was added").http = Some(http_address.clone());
        let file = dir.join("cluster.toml");
        if serves_grpc {
            let addresses = ports[NODES.len() + 1..].iter().map(|port| format!("127.0.0.1:{port}"));
            config.nodes.values_mut().zip(addresses).for_each(|(node, it)| node.grpc = Some(it));
        }
        config.save(&file).map_err(|why| format!("cannot write `{}`: {why}", file.display()))?;
        let mut members = Processes::new(dir);
        for name in NODES {
            let file = file.display().to_string();
            members.start(name, program, ["node", "start", "--name", name, "--config", &file])?;
        }
        let entries: Vec<String> =
            config.nodes.values().map(|member| member.address.clone()).collect();
        let deadline = Instant::now() + timeout;
        let client = loop {
            members.check()?;
            match connect_and_join(&entries, clients, timeout).await {
                Ok(client) => break Arc::new(client),
                Err(why) if Instant::now() >= deadline => {
                    return Err(format!("shardlab did not start: {why}"));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        };
        let http = Store::Http(Api::Shardlab, http_address.clone());
        Ok(Shardlab {
            members,
            store: Store::Shardlab(client.clone()),
            http,
            http_address,
            config,
            client,
        })
    }

    /// Opens connections for gRPC to the leader of the group, as the clients of etcd do.
    pub async fn grpc(&self, connections: usize, sends_ids: bool) -> Reply<Store> {
        let mut nodes = self.client.statuses(STATUS_TIMEOUT).await.into_iter();
        let leader = nodes.find(|(node, status)| {
            node.role != NodeRole::Controller && status.as_ref().is_some_and(|it| it.is_leader)
        });
        let leader = &self.config.nodes[&leader.ok_or("the group has no leader")?.0.id];
        let address = leader.grpc.as_ref().ok_or("the leader does not serve gRPC")?;
        let mut all = Vec::new();
        for _ in 0..connections {
            all.push(GrpcConnection::open(address, sends_ids).await?);
        }
        Ok(Store::Grpc(all))
    }

    /// The disk counters that the servers of the group report.
    pub async fn disk(&self) -> Result<Disk, String> {
        let mut disk = Disk::default();
        for (entry, status) in self.client.statuses(STATUS_TIMEOUT).await {
            if matches!(entry.role, NodeRole::Group(_)) {
                let counters = status
                    .ok_or_else(|| format!("`{}` did not report its status", entry.name))?
                    .counters;
                disk.syncs += counters.syncs;
                disk.operations += counters.disk_operations;
            }
        }
        Ok(disk)
    }
}

/// Connects a client, and adds the group to the configuration if the group has not joined yet. When
/// this function succeeds, the group serves requests.
async fn connect_and_join(
    entries: &[String],
    clients: usize,
    timeout: Duration,
) -> Result<Client, String> {
    let options = ClientOptions { timeout, ..ClientOptions::default() };
    let client = Client::connect(entries, options)
        .await
        .map_err(|why| why.to_string())?
        .with_max_idle_sessions(clients);
    let config = client.configuration().await.map_err(|why| why.to_string())?;
    if config.num == ConfigNum(0) {
        client.join(GroupId(1)).await.map_err(|why| why.to_string())?;
    }
    client.put("compare", "begins").await.map_err(|why| why.to_string())?;
    Ok(client)
}
