//! Runs one node of a ring in this process. The node can be killed at any moment, so a graceful
//! stop only finishes the HTTP requests in progress.

use super::file::{RING_FILE, RingFile, RingNodeEntry};
use super::http::{RingContext, router};
use crate::cluster::admin::{self, AdminReply, AdminRequest};
use crate::cluster::features::{PeerFeatures, report_old_peers};
use crate::cluster::scrub::Scrubber;
use crate::files::format::{RING_FORMAT, describe_newer, format_of};
use crate::files::{ConfigError, DataDirError, PidLock, lock_pid};
use crate::gateway::Gateway;
use crate::gateway::http::{Access, ClientLimits, ClientPort, Listener};
use crate::metrics::Metrics;
use crate::node::addresses::{AddressPlan, NodeAddresses};
use crate::node::disk_monitor::DiskMonitor;
use crate::node::event_recorder::EventRecorder;
use crate::node::exposure::PortExposure;
use crate::node::shell::{self, NodeError, NodeService, NodeShell, ShellConfig, resolve};
use crate::stop::{StopSignal, with_stop};
use futures::FutureExt;
use futures::future::BoxFuture;
use labrpc::net::{AdminRequests, Host, HostConfig, create_dir_durably};
use labrpc::{Env, NodeId, Tuning};
use shardlab::ring::{MESSAGE_KINDS, RingClerk, RingConfig, RingEvent, RingServer};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use userio::text::{self, TextLimits};

/// The file with the format of a data directory. A directory without it has format 2.
pub(super) const FORMAT_FILE: &str = "format";
/// How often a node reads the file again, for the addresses of nodes that join or move.
const RELOAD_INTERVAL: Duration = Duration::from_millis(500);

/// Runs a node on the current tokio runtime until `stop` completes. The node appends its events and
/// messages to the file `events`.
///
/// # Errors
/// [`NodeError`] if the node did not start or could not continue.
pub async fn run(
    file: &RingFile,
    id: NodeId,
    events: Option<&Path>,
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    with_stop(stop, |stop| run_boxed(file, id, events, stop)).await
}

#[inline(never)]
fn run_boxed<'a>(
    file: &'a RingFile,
    id: NodeId,
    events: Option<&'a Path>,
    stop: StopSignal,
) -> BoxFuture<'a, Result<(), NodeError>> {
    Box::pin(async move {
        let location = file.dir.join(RING_FILE).display().to_string();
        let Some(node) = file.find(id) else {
            return Err(ConfigError { location, problem: format!("there is no node {id}") }.into());
        };
        let config = ShellConfig {
            host: HostConfig { limits: file.storage.limits(), ..file.host_config(id)? },
            tuning: Tuning::new(Vec::new(), file.bug.map(shardlab::Bug::name).map(String::from)),
            addresses: AddressPlan {
                own: addresses(node),
                others: file.members().filter(|it| it.id != id).map(addresses).collect(),
                // A node of a ring keeps its ports until it has left.
                may_share_ports: false,
                remedy: "put an IP address into `address` to choose another",
            },
            data_dir: file.data_dir(id),
            credentials: (file.secret_file.iter().chain(&file.token_file))
                .map(|path| userio::path::resolve(&file.dir, path))
                .chain(file.tls_files(id).map(|files| files.key))
                .collect(),
            location,
            protections: "`secret_file` or `[tls]`",
        };
        shell::run(config, RingService { file, node, events }, stop).await
    })
}

/// Returns the format of a data directory, unless it is that of a newer release.
pub(crate) fn check_format(dir: &Path) -> Result<Option<u32>, DataDirError> {
    match text::read(dir.join(FORMAT_FILE), TextLimits::SMALL).ok().and_then(|it| format_of(&it)) {
        Some(found) if found > RING_FORMAT => {
            let difference = describe_newer(found, RING_FORMAT);
            Err(DataDirError::WrongIdentity { path: dir.into(), difference })
        }
        found => Ok(found),
    }
}

fn addresses(node: &RingNodeEntry) -> NodeAddresses {
    let mut listeners = vec![("address", node.address.clone())];
    listeners.extend(node.http.clone().map(|listen| ("http", listen)));
    NodeAddresses { name: node.id.to_string(), address: node.address.clone(), listeners }
}

/// Where a node serves HTTP, and to whom.
fn http_access(
    file: &RingFile,
    node: &RingNodeEntry,
) -> Result<Option<(std::net::SocketAddr, Access)>, NodeError> {
    let Some(address) = node.http.as_deref().map(resolve).transpose()? else { return Ok(None) };
    let token_file = file.token_file.as_ref().map(|token| userio::path::resolve(&file.dir, token));
    let port = ClientPort {
        protocol: "HTTP",
        address,
        // If a ring has a token, a certificate does not replace it.
        has_tls: file.http.tls && token_file.is_none(),
        is_protected: file.secret_file.is_some() || file.tls.is_some(),
        remedy: "set `token_file`, or `tls` in `[http]`",
    };
    Ok(Some((address, Access::new(port, token_file.as_deref())?)))
}

/// How each port of a node of a ring is protected.
///
/// # Errors
/// If the node would refuse to start with these ports.
pub fn ring_exposure(
    file: &RingFile,
    node: &RingNodeEntry,
) -> Result<Vec<PortExposure>, NodeError> {
    let has_tls = file.tls.is_some();
    let has_secret = file.secret_file.is_some();
    let mut ports = vec![PortExposure::of_node_port(resolve(&node.address)?, has_tls, has_secret)];
    if let Some((address, access)) = http_access(file, node)? {
        ports.push(PortExposure { protocol: "HTTP", address, demands: access.credential() });
    }
    Ok(ports)
}

struct RingService<'a> {
    file: &'a RingFile,
    node: &'a RingNodeEntry,
    events: Option<&'a Path>,
}

impl NodeService for RingService<'_> {
    type Lock = PidLock;
    type Prepared = (Option<(Listener, Access)>, Self::Server);
    type Server = Option<Arc<EventRecorder>>;

    /// Creates and locks the data directory of a node. Fails if a newer release has used it.
    fn lock(&self, dir: &Path) -> Result<PidLock, DataDirError> {
        let failed = |error| DataDirError::Io { path: dir.into(), error };
        create_dir_durably(dir).map_err(failed)?;
        let lock = lock_pid(dir)?;
        if check_format(dir)? != Some(RING_FORMAT) {
            let text = format!("format = {RING_FORMAT}\n");
            userio::write_file(dir.join(FORMAT_FILE), text).map_err(failed)?;
        }
        Ok(lock)
    }

    fn prepare(&self, host: &mut HostConfig) -> Result<Self::Prepared, NodeError> {
        let RingService { file, node, events } = self;
        let names = (node.id.to_string(), format!("zone {}", node.zone));
        let open = |path| EventRecorder::of(node.id, names, MESSAGE_KINDS.into(), Some(path));
        let recorder = events.map(open).transpose()?.map(Arc::new);
        host.event_observer = recorder.clone().map(|recorder| recorder as _);
        ring_exposure(file, node)?.iter().for_each(|port| port.log(node.id));
        let Some((address, access)) = http_access(file, node)? else {
            return Ok((None, recorder));
        };
        let tls = host.tls.clone().filter(|_| file.http.tls);
        Ok((Some((Listener::bind(address, tls, ClientLimits::default())?, access)), recorder))
    }

    async fn boot(
        &self,
        NodeShell { host, listen, gateway }: &mut NodeShell,
        _: &PidLock,
        (http, recorder): Self::Prepared,
    ) -> Result<Self::Server, NodeError> {
        let (file, id, env) = (self.file, self.node.id, host.env());
        if file.storage.budget().is_none() {
            host.preallocate_log();
        }
        let requests = host.admin_requests(admin::KIND);
        let server = start_server(self, host.env(), recorder.clone()).await?;
        let stored = server.clone();
        let disk = DiskMonitor {
            host: host.clone(),
            name: id.to_string(),
            dir: file.data_dir(id).display().to_string(),
            room_for_data: Box::new(move || stored.room_for_data()),
        };
        env.spawn(serve_admin_requests(host.env(), requests, server.clone(), disk.start()));
        env.spawn(watch_releases(host.clone()));
        *gateway = http.map(|(listener, access)| {
            let metrics = Metrics::of(id.to_string(), "ring".into(), file.data_dir(id));
            let context = RingContext {
                clerk: RingClerk::new(host.env(), vec![id]).with_overtime(),
                metrics: metrics.with_certificates(file.tls_files(id).as_ref()),
                config: file.ring_config(id).into(),
                host: host.clone(),
                env,
                server,
                access,
            };
            let router = router(context, listener.limits);
            Gateway::start_http(listener, router, host.env())
        });
        tracing::info!(target: "shardlab::node", node = %id, "{id} is serving at {listen}");
        Ok(recorder)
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

    fn close(&self, recorder: Self::Server) {
        recorder.inspect(|recorder| recorder.close());
    }
}

async fn watch_releases(host: Arc<Host>) {
    let clerk = RingClerk::new(host.env(), Vec::new());
    report_old_peers(&host, |peer| clerk.status(peer).map(|status| status.is_some())).await;
}

async fn serve_admin_requests(
    env: Env,
    requests: AdminRequests,
    server: RingServer,
    disk: Arc<DiskMonitor>,
) {
    let scrubber = Scrubber::default();
    loop {
        let (request, server) = (requests.accept().await, server.clone());
        let reply = match labgob::decode(&request.body) {
            Ok(AdminRequest::Scrub { id, rate }) => {
                let scrub = |report| async move { server.scrub(rate, report).await }.boxed();
                AdminReply::Scrub(scrubber.request(&env, id, scrub))
            }
            Ok(AdminRequest::Room) => AdminReply::Room(server.room_for_data()),
            Ok(AdminRequest::Disk) => AdminReply::Disk(disk.report()),
            Ok(AdminRequest::Features) => AdminReply::Features(PeerFeatures::own()),
            _ => continue,
        };
        env.reply(&request, labgob::encode(&reply).expect("a report is small"));
    }
}

/// Keys and values may be confidential, so a recording has only the hash of each key.
fn describe(event: &RingEvent) -> String {
    let name = |key: &[u8]| format!("key #{:08x}", xxhash_rust::xxh3::xxh3_64(key) >> 32);
    match event {
        RingEvent::Minted { key, .. } => format!("coordinates a write of {}", name(key)),
        RingEvent::Changed { key, after: values, is_hint, .. }
        | RingEvent::Rehomed { key, values, is_hint } => {
            let role = if *is_hint { " as a hint" } else { "" };
            format!("stores {}{role}, values: {}", name(key), values.len())
        }
        RingEvent::HandedOff { key } => format!("has handed off {}", name(key)),
        RingEvent::Collected { key } => format!("forgets the tombstone of {}", name(key)),
        RingEvent::Moved { virtual_nodes } => format!("has {virtual_nodes} virtual nodes"),
    }
}

async fn start_server(
    RingService { file, .. }: &RingService<'_>,
    env: Env,
    recorder: Option<Arc<EventRecorder>>,
) -> Result<RingServer, NodeError> {
    let id = env.id();
    let wall_clock = || SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    // For the requests that the server takes before it follows the clock.
    let clock_offset = wall_clock().saturating_sub(Duration::from_nanos(env.now().nanos()));
    let config = RingConfig { clock_offset, ..file.ring_config(id) };
    if let Some(bug) = file.bug.map(shardlab::Bug::name) {
        tracing::warn!(target: "shardlab::node", node = %id, "this node runs with the planted bug {bug}");
    }
    let observer = Box::new(move |event| {
        if let RingEvent::Moved { .. } = event {
            tracing::info!(target: "shardlab::node", node = %id, "{}", describe(&event));
        }
        recorder.as_ref().inspect(|recorder| recorder.note(describe(&event)));
    });
    let name = format!("ring {}", file.ring);
    let engine = file.storage.ring_engine();
    let started = RingServer::start_with(env, &name, config, engine, observer).await;
    let server = started.map_err(|why| NodeError::Halted(format!("{why} (see `ring replace`)")))?;
    server.follow_wall_clock(wall_clock);
    Ok(server)
}
