//! The server that copies the primary's log, and forwards the requests of its own clients.

use super::lines::{PORT, StoreLines};
use super::log::{LogFile, checksum};
use crate::lab::keep_alive;
use sim_tokio::ServiceNode;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::BufReader;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{sleep, timeout};

const DIAL_TIMEOUT: Duration = Duration::from_millis(300);
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// Keep-alive soon notices a restarted peer, but only the longest partitions make it time out.
const PROBE_EVERY: Duration = Duration::from_secs(1);
const PROBES: u32 = 45;

pub(super) struct Backup {
    node: ServiceNode,
    cached: OnceLock<Option<SocketAddr>>,
}

impl Backup {
    pub(super) fn start(node: ServiceNode, file: LogFile, records: Vec<String>) -> Arc<Backup> {
        let backup = Arc::new(Backup { node, cached: OnceLock::new() });
        tokio::spawn(backup.clone().keep_following(file, records));
        backup
    }

    async fn keep_following(self: Arc<Self>, mut file: LogFile, mut records: Vec<String>) {
        loop {
            if let Err(why) = self.follow(&mut file, &mut records).await
                && self.node.has_bug("timeout-is-fatal")
            {
                assert!(why.kind() != ErrorKind::TimedOut, "the primary is gone: {why}");
            }
            sleep(RETRY_AFTER).await;
        }
    }

    async fn resolve(&self) -> Option<SocketAddr> {
        if let Some(cached) = self.cached.get() {
            return *cached;
        }
        let name = format!("{}:{PORT}", self.node.hosts()[0]);
        let address = lookup_host(name).await.ok().and_then(|mut all| all.next());
        let bug = if address.is_some() { "address-cached" } else { "failed-lookup-cached" };
        if self.node.has_bug(bug) {
            _ = self.cached.set(address);
        }
        address
    }

    /// Its own timeouts have the kind `Other`, so that `TimedOut` always comes from TCP.
    async fn dial(&self) -> io::Result<StoreLines> {
        let address = self.resolve().await.ok_or_else(|| io::Error::other("the lookup failed"))?;
        let stream = timeout(DIAL_TIMEOUT, TcpStream::connect(address)).await;
        let mut primary = StoreLines(BufReader::new(stream.map_err(io::Error::other)??));
        let greeting = timeout(REPLY_TIMEOUT, primary.receive()).await;
        if self.node.has_bug("dial-proves-health") && greeting.is_err() {
            panic!("the peer is running but sends no greeting, so it must be another program");
        }
        greeting.map_err(io::Error::other)??;
        Ok(primary)
    }

    /// Copies records from the primary until the connection fails.
    async fn follow(&self, file: &mut LogFile, records: &mut Vec<String>) -> io::Result<()> {
        let mut primary = self.dial().await?;
        if !self.node.has_bug("no-keep-alive") {
            keep_alive(primary.0.get_ref(), PROBE_EVERY, PROBES)?;
        }
        let request = format!("follow {} {}", records.len(), checksum(&records.join("\n")));
        let acknowledged: usize = primary.ask(&request).await?.parse().map_err(io::Error::other)?;
        assert!(acknowledged <= records.len(), "the backup has lost records that it acknowledged");
        loop {
            let line = primary.ask("synced").await?;
            let record = line.strip_prefix("record ").ok_or(ErrorKind::InvalidData)?;
            file.append(record).await;
            records.push(record.into());
        }
    }

    pub(super) async fn execute(&self, request: &str) -> io::Result<String> {
        let reply = self.forward(request).await;
        let is_reset = reply.as_ref().is_err_and(|why| why.kind() == ErrorKind::ConnectionReset);
        if is_reset && self.node.has_bug("resend-after-reset") {
            return self.forward(request).await;
        }
        reply
    }

    async fn forward(&self, request: &str) -> io::Result<String> {
        let mut primary = self.dial().await?;
        timeout(REPLY_TIMEOUT, primary.ask(request)).await?
    }
}
