//! An etcd cluster: three local members with default settings, except for the quota. Clients
//! connect to the leader.

use crate::http::{Api, Connection, Reply};
use crate::load::Store;
use crate::processes::Processes;
use bytes::Bytes;
use etcd_client::{Client, KvClient};
use hyper::Method;
use server::processes::free_ports;
use std::path::Path;
use std::time::{Duration, Instant};

/// A running cluster.
pub struct Etcd {
    pub members: Processes,
    pub store: Store,
    /// The JSON gateway of the leader.
    pub http: Store,
    /// The client addresses of the members.
    addresses: Vec<String>,
}

impl Etcd {
    /// Starts a cluster in `dir` and opens `connections` connections to its leader.
    pub async fn start(
        program: &Path,
        dir: &Path,
        connections: usize,
        timeout: Duration,
    ) -> Result<Etcd, String> {
        let ports = free_ports(6).map_err(|why| why.to_string())?;
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        let (client_ports, peer_ports) = ports.split_at(3);
        let names = ["etcd-1", "etcd-2", "etcd-3"];
        let all: Vec<String> = names
            .iter()
            .zip(peer_ports)
            .map(|(name, port)| format!("{name}={}", url(*port)))
            .collect();
        let mut members = Processes::new(dir);
        for (name, (client, peer)) in names.iter().zip(client_ports.iter().zip(peer_ports)) {
            let data = dir.join(name);
            let args = [
                "--name",
                name,
                "--data-dir",
                &data.display().to_string(),
                "--listen-client-urls",
                &url(*client),
                "--advertise-client-urls",
                &url(*client),
                "--listen-peer-urls",
                &url(*peer),
                "--initial-advertise-peer-urls",
                &url(*peer),
                "--initial-cluster",
                &all.join(","),
                // With the default of 2 GiB, the history of a large data set stops all writes.
                "--quota-backend-bytes=8589934592",
            ];
            members.start(name, program, args)?;
        }
        let addresses: Vec<String> =
            client_ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let deadline = Instant::now() + timeout;
        let leader = loop {
            members.check()?;
            match leader(&addresses).await {
                Ok(leader) => break leader,
                Err(why) if Instant::now() >= deadline => {
                    return Err(format!("etcd did not start: {why}"));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        };
        let mut clients: Vec<KvClient> = Vec::new();
        for _ in 0..connections {
            clients.push(
                Client::connect([leader], None).await.map_err(|why| why.to_string())?.kv_client(),
            );
        }
        let store = Store::Etcd(clients);
        let http = Store::Http(Api::Etcd, leader.into());
        Ok(Etcd { members, store, http, addresses })
    }

    /// The total number of log syncs of all members since their start, from etcd's own metrics.
    pub async fn syncs(&self) -> Result<u64, String> {
        let mut syncs = 0;
        for address in &self.addresses {
            let text = metrics(address)
                .await
                .map_err(|why| format!("cannot read metrics from `{address}`: {why}"))?;
            let line = text
                .lines()
                .find_map(|line| line.strip_prefix("etcd_disk_wal_fsync_duration_seconds_count "));
            let count = line.and_then(|count| count.trim().parse::<u64>().ok());
            syncs += count.ok_or_else(|| {
                format!("the metrics of `{address}` do not contain the number of log syncs")
            })?;
        }
        Ok(syncs)
    }
}

/// The address of the leader.
async fn leader(addresses: &[String]) -> Result<&str, String> {
    for address in addresses {
        let mut client = Client::connect([address], None).await.map_err(|why| why.to_string())?;
        let status = client.status().await.map_err(|why| why.to_string())?;
        let own = status.header().map_or(0, etcd_client::ResponseHeader::member_id);
        if status.leader() != 0 && status.leader() == own {
            return Ok(address);
        }
    }
    Err("the cluster has no leader".into())
}

async fn metrics(address: &str) -> Reply<String> {
    let text = Connection::open(address).await?.call(Method::GET, "/metrics", Bytes::new()).await?;
    Ok(String::from_utf8(text.into())?)
}
