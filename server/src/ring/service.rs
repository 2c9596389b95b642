//! Runs one node of a ring in this process. The node can be killed at any moment, so a graceful
//! stop only finishes the HTTP requests in progress.

use super::file::{RING_FILE, RingFile, RingNodeEntry};
use super::http::{RingContext, router};
use crate::files::format::{FORMAT, describe_newer, format_of};
use crate::files::{ConfigError, DataDirError, PidLock, lock_pid, write_atomically};
use crate::gateway::Gateway;
use crate::gateway::http::{Access, ClientLimits, Listener};
use crate::node::addresses::{AddressPlan, NodeAddresses};
use crate::node::shell::{self, NodeError, NodeService, NodeShell, ShellConfig, resolve};
use crate::stop::{StopSignal, with_stop};
use futures::future::BoxFuture;
use labrpc::NodeId;
use labrpc::net::{Host, HostConfig, create_dir_durably};
use shardlab::ring::{RingConfig, RingEvent, RingServer};
use std::path::Path;
use std::time::{Duration, SystemTime};
use userio::text::{self, TextLimits};

/// The file with the format of a data directory. A directory without it has format 2.
const FORMAT_FILE: &str = "format";
/// How often a node reads the file again, for the addresses of nodes that join or move.
const RELOAD_INTERVAL: Duration = Duration::from_millis(500);

/// Runs a node on the current tokio runtime until `stop` completes.
///
/// # Errors
/// [`NodeError`] if the node did not start or could not continue.
pub async fn run(
    file: &RingFile,
    id: NodeId,
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    with_stop(stop, |stop| run_boxed(file, id, stop)).await
}

#[inline(never)]
fn run_boxed(
    file: &RingFile,
    id: NodeId,
    stop: StopSignal,
) -> BoxFuture<'_, Result<(), NodeError>> {
    Box::pin(async move {
        let location = file.dir.join(RING_FILE).display().to_string();
        let Some(node) = file.find(id) else {
            return Err(ConfigError { location, problem: format!("there is no node {id}") }.into());
        };
        let config = ShellConfig {
            host: file.host_config(id)?,
            addresses: AddressPlan {
                own: addresses(node),
                others: file.members().filter(|it| it.id != id).map(addresses).collect(),
                // A node of a ring keeps its ports until it has left.
                may_share_ports: false,
                remedy: "put an IP address into `address` to choose another",
            },
            data_dir: file.data_dir(id),
            location,
            protections: "`secret_file`",
        };
        shell::run(config, RingService { file, node }, stop).await
    })
}

fn addresses(node: &RingNodeEntry) -> NodeAddresses {
    let mut listeners = vec![("address", node.address.clone())];
    listeners.extend(node.http.clone().map(|listen| ("http", listen)));
    NodeAddresses { name: node.id.to_string(), address: node.address.clone(), listeners }
}

struct RingService<'a> {
    file: &'a RingFile,
    node: &'a RingNodeEntry,
}

impl NodeService for RingService<'_> {
    type Lock = PidLock;
    type Prepared = Option<(Listener, Access)>;
    type Server = ();

    /// Creates and locks the data directory of a node. Fails if a newer release has used it.
    fn lock(&self, dir: &Path) -> Result<PidLock, DataDirError> {
        let failed = |error| DataDirError::Io { path: dir.into(), error };
        create_dir_durably(dir).map_err(failed)?;
        let (lock, file) = (lock_pid(dir)?, dir.join(FORMAT_FILE));
        match text::read(&file, TextLimits::SMALL).ok().and_then(|text| format_of(&text)) {
            Some(found) if found > FORMAT => {
                let difference = describe_newer(found, FORMAT);
                return Err(DataDirError::WrongIdentity { path: dir.into(), difference });
            }
            Some(_) => {}
            None => write_atomically(&file, &format!("format = {FORMAT}\n")).map_err(failed)?,
        }
        Ok(lock)
    }

    fn prepare(&self, _: &mut HostConfig) -> Result<Self::Prepared, NodeError> {
        let RingService { file, node } = self;
        let Some(address) = node.http.as_deref().map(resolve).transpose()? else { return Ok(None) };
        let token_file =
            file.token_file.as_ref().map(|token| userio::path::resolve(&file.dir, token));
        let access = Access::for_ring(token_file.as_deref(), address)?;
        Ok(Some((Listener::bind(address, None, ClientLimits::default())?, access)))
    }

    async fn boot(
        &self,
        NodeShell { host, listen, gateway }: &mut NodeShell,
        _: &PidLock,
        http: Self::Prepared,
    ) -> Result<(), NodeError> {
        let (id, server) = (self.node.id, start_server(self.file, host).await?);
        *gateway = http.map(|(listener, access)| {
            let (env, config) = (host.env(), self.file.ring_config(id).into());
            let router = router(RingContext { env, server, config, access }, listener.limits);
            Gateway::start_http(listener, router, host.env())
        });
        tracing::info!(target: "shardlab::node", node = %id, "{id} is serving at {listen}");
        Ok(())
    }

    /// Follows the file forever. An invalid file changes nothing: an operator may be editing it.
    async fn serve(&self, host: &Host) {
        let mut known = self.file.clone();
        loop {
            host.env().sleep(RELOAD_INTERVAL).await;
            let Ok(current) = RingFile::load(&known.dir) else { continue };
            for node in &current.nodes {
                if known.find(node.id).is_none_or(|old| old.address != node.address) {
                    host.set_peer(node.id, &node.address);
                }
            }
            known = current;
        }
    }
}

async fn start_server(file: &RingFile, host: &Host) -> Result<RingServer, NodeError> {
    let (env, id) = (host.env(), host.env().id());
    let wall_clock = || SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    // For the requests that the server takes before it follows the clock.
    let clock_offset = wall_clock().saturating_sub(Duration::from_nanos(env.now().nanos()));
    let config = RingConfig { clock_offset, ..file.ring_config(id) };
    if let Some(bug) = config.bug.map(|bug| bug.name()) {
        tracing::warn!(target: "shardlab::node", node = %id, "this node runs with the planted bug {bug}");
    }
    let observer = Box::new(move |event| {
        if let RingEvent::Moved { virtual_nodes } = event {
            tracing::info!(target: "shardlab::node", node = %id, "has {virtual_nodes} virtual nodes");
        }
    });
    let started = RingServer::start(env, &format!("ring {}", file.ring), config, observer).await;
    let server = started.map_err(|why| NodeError::Halted(format!("{why} (see `ring replace`)")))?;
    server.follow_wall_clock(wall_clock);
    Ok(server)
}
