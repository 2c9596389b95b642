//! A node of a cluster: a server of the controller or of a group, with its gateways and admin API.

use super::admin_server::Admin;
use super::event_recorder::EventRecorder;
use super::listeners;
use super::planted_bug::PlantedBug;
use super::shell::{self, NodeError, NodeService, NodeShell, ShellConfig};
use crate::client::{Client, ClientOptions};
use crate::cluster::admin::{self, AdminReply, AdminRequest};
use crate::cluster::config::{ClusterConfig, NodeConfig, NodeRole};
use crate::cluster::data_dir::{DataDir, NodeIdentity};
use crate::cluster::features::report_old_peers;
use crate::cluster::group_settings;
use crate::cluster::load::LoadRecorder;
use crate::cluster::pings;
use crate::cluster::registry::{NodeInfo, Registry};
use crate::files::{ConfigError, DataDirError};
use crate::gateway::http::{Access, ClientLimits, WriteTurns};
use crate::gateway::{Context, Gateway, Listeners};
use crate::metrics::{self, Metrics};
use crate::migrate;
use crate::stop::{StopSignal, with_stop};
use futures::FutureExt;
use futures::future::BoxFuture;
use labrpc::net::{Host, HostConfig, Limits};
use labrpc::{Env, NodeId};
use shardlab::raft::{self, DriverOptions};
use shardlab::rsm::{self, SharedServers};
use shardlab::shardkv::{self, Timing};
use shardlab::shardmaster;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How often to copy the controller's servers from the registry.
const CONTROLLER_REFRESH_INTERVAL: Duration = Duration::from_millis(300);
/// Timeout for the status of a peer, which determines the target of a leadership transfer.
const PEER_STATUS_TIMEOUT: Duration = Duration::from_millis(200);
/// Total time for the leadership transfer. If the transfer fails, the group elects a leader after
/// an election timeout.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// How often to check for a stop request from the network.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often to check whether a leadership transfer is complete.
const TRANSFER_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Runs a node on the current tokio runtime until `stop` completes or an admin request stops the
/// node. Then stops the node gracefully. `bug` plants a known bug, to show that a test of the
/// cluster detects it. The node appends its events and messages to the file `events`.
///
/// # Errors
/// [`NodeError`] if the node did not start or could not continue.
pub async fn run(
    cluster: &ClusterConfig,
    name: &str,
    bug: Option<PlantedBug>,
    events: Option<&Path>,
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    with_stop(stop, |stop| run_boxed(cluster, name, bug, events, stop)).await
}

#[inline(never)]
fn run_boxed<'a>(
    cluster: &'a ClusterConfig,
    name: &'a str,
    bug: Option<PlantedBug>,
    events: Option<&'a Path>,
    stop: StopSignal,
) -> BoxFuture<'a, Result<(), NodeError>> {
    Box::pin(async move {
        let location = String::from("the cluster configuration");
        let Some(node) = cluster.find(name) else {
            let problem = format!("there is no node `{name}`");
            return Err(ConfigError { location, problem }.into());
        };
        DataDir::check_format(&node.dir)?;
        let host = HostConfig {
            peers: cluster.nodes.values().map(|peer| (peer.id, peer.address.clone())).collect(),
            secret: cluster.secret()?,
            tls: cluster.tls(name)?,
            counted_kinds: metrics::messages::kinds(),
            limits: limits(cluster, node),
            ..HostConfig::new(node.id, cluster.cluster)
        };
        let config = ShellConfig {
            host,
            tuning: PlantedBug::tuning(bug),
            addresses: listeners::plan(cluster, node),
            data_dir: node.dir.clone(),
            credentials: (cluster.secret_file.iter().chain(&cluster.http.token_file).cloned())
                .chain(cluster.tls_files(name).map(|files| files.key))
                .collect(),
            location,
            protections: "`secret_file` (--secret-file) or `[tls]`",
        };
        let service = ClusterService { cluster, node, bug, events, stop_requested: Arc::default() };
        shell::run(config, service, stop).await
    })
}

struct ClusterService<'a> {
    cluster: &'a ClusterConfig,
    node: &'a NodeConfig,
    bug: Option<PlantedBug>,
    events: Option<&'a Path>,
    /// Set by an admin request.
    stop_requested: Arc<AtomicBool>,
}

/// What exists before the host starts.
struct PreparedNode {
    listeners: Option<(Listeners, Access, ClientLimits)>,
    /// For the client of the gateways.
    options: ClientOptions,
    metrics: Arc<Metrics>,
    recorder: Arc<EventRecorder>,
}

impl NodeService for ClusterService<'_> {
    type Lock = DataDir;
    type Prepared = PreparedNode;
    type Server = (raft::Node, Arc<EventRecorder>);

    fn lock(&self, dir: &Path) -> Result<DataDir, DataDirError> {
        DataDir::lock(dir, &NodeIdentity::from_config(self.cluster, self.node))
    }

    fn prepare(&self, host: &mut HostConfig) -> Result<PreparedNode, NodeError> {
        let listeners = listeners::bind(self.cluster, self.node, host.tls.as_ref())?;
        for port in listeners::cluster_exposure(self.cluster, self.node)? {
            port.log(self.node.id);
        }
        let certificates = self.cluster.tls_files(&self.node.name);
        let metrics = Metrics::new(&own_info(self.cluster, self.node));
        let metrics = Arc::new(metrics.with_certificates(certificates.as_ref()));
        let recorder = Arc::new(EventRecorder::new(self.node, self.events)?);
        host.reply_observer = Some(metrics.clone());
        host.event_observer = Some(recorder.clone());
        let secret = host.secret.clone();
        let tls = host.tls.clone();
        let options = ClientOptions { secret, tls, ..ClientOptions::default() };
        Ok(PreparedNode { listeners, options, metrics, recorder })
    }

    async fn boot(
        &self,
        NodeShell { host, gateway, .. }: &mut NodeShell,
        data_dir: &DataDir,
        PreparedNode { listeners, options, metrics, recorder }: PreparedNode,
    ) -> Result<Self::Server, NodeError> {
        let ClusterService { cluster, node, bug, .. } = *self;
        data_dir.record_identity()?;
        upgrade_files(&host.env(), &node.dir, data_dir).await?;
        if node.role == NodeRole::Controller || cluster.storage.budget().is_none() {
            host.preallocate_log();
        }
        let env = host.env();
        let load = LoadRecorder::new();
        let own = NodeInfo { boot: env.boot().0, ..own_info(cluster, node) };
        // The gateways forward requests, so they need not wait for this node's server.
        let start = |bound| {
            start_gateway(cluster, (&own, host), (metrics.clone(), load.clone()), bound, &options)
        };
        *gateway = listeners.map(start).transpose()?;
        let registry = Registry::from_config(cluster);
        registry.merge(vec![own.clone()]);
        let requests = host.admin_requests(admin::KIND);
        let members = data_dir.initial_members();
        let server = boot_service(cluster, node, bug, &env, &registry, members).await?;
        let booted = (server.node().clone(), recorder.clone());
        env.spawn(watch_releases(host.clone()));
        let admin = Admin {
            host: host.clone(),
            own,
            server,
            registry: registry.clone(),
            metrics,
            load,
            recorder,
        };
        env.spawn(admin.serve(requests, self.stop_requested.clone()));
        env.spawn(registry.clone().exchange_with_role(host.clone(), node.role));
        env.spawn(registry.synchronize(Arc::downgrade(host), env.clone(), true));
        let NodeConfig { name, role, address, .. } = node;
        tracing::info!(
            target: "shardlab::node",
            node = %node.id,
            "{name} ({role}) is serving at {address}, boot {}", env.boot().0
        );
        Ok(booted)
    }

    async fn serve(&self, host: &Host) {
        while !self.stop_requested.load(Ordering::Relaxed) {
            host.env().sleep(STOP_POLL_INTERVAL).await;
        }
    }

    async fn leave(&self, env: &Env, (raft, _): &Self::Server) {
        transfer_leadership(env, raft).await;
    }

    fn close(&self, (_, recorder): Self::Server) {
        recorder.close();
        let NodeConfig { id, name, .. } = self.node;
        tracing::info!(target: "shardlab::node", node = %id, "{name} has stopped");
    }
}

async fn upgrade_files(env: &Env, path: &Path, data_dir: &DataDir) -> Result<(), DataDirError> {
    let path = path.to_owned();
    let identity = data_dir.identity().clone();
    let disk = env.blocking_disk();
    env.run_blocking(move || migrate::data_dir::upgrade(&path, &identity, &disk)).await
}

async fn watch_releases(host: Arc<Host>) {
    let env = host.env();
    let is_serving =
        |peer| admin::call(&env, peer, &AdminRequest::Ping, env.now() + pings::TIMEOUT);
    report_old_peers(&host, |peer| is_serving(peer).map(|reply| reply.is_some())).await;
}

fn limits(cluster: &ClusterConfig, node: &NodeConfig) -> Limits {
    if node.role == NodeRole::Controller { Limits::default() } else { cluster.storage.limits() }
}

fn start_gateway(
    cluster: &ClusterConfig,
    (own, host): (&NodeInfo, &Host),
    (metrics, load): (Arc<Metrics>, LoadRecorder),
    (listeners, access, limits): (Listeners, Access, ClientLimits),
    options: &ClientOptions,
) -> Result<Gateway, NodeError> {
    let mut nodes = NodeInfo::all_from_config(cluster);
    // With the current boot, so that a peer's outdated address of this node cannot end the link.
    nodes.push(own.clone());
    let client = Client::for_gateways(cluster.cluster, nodes, options)?
        .with_max_idle_sessions(limits.writes);
    client.link_to(host);
    let scans = limits.scan_permits();
    let turns = WriteTurns::new(limits);
    let http = (!own.http.is_empty()).then_some(("HTTP", &own.http));
    let grpc = listeners.grpc.as_ref().and_then(|(listener, _)| listener.local_addr().ok());
    let grpc = grpc.map(|address| address.to_string());
    let grpc = grpc.as_ref().map(|address| ("gRPC", address));
    for (protocol, address) in http.into_iter().chain(grpc).chain(own.protocols.iter()) {
        let name = &own.name;
        tracing::info!(target: "shardlab::node", node = %own.id, "{name} serves {protocol} at {address}");
    }
    let context = Context { client, own: own.clone(), metrics, load, access, turns, scans };
    Ok(Gateway::start(listeners, context))
}

/// The registry's entry for this node, before the number of its boot is known.
fn own_info(cluster: &ClusterConfig, node: &NodeConfig) -> NodeInfo {
    let data_dir = std::path::absolute(&node.dir).unwrap_or_else(|_| node.dir.clone());
    let data_dir = data_dir.display().to_string();
    NodeInfo { data_dir, ..NodeInfo::from_config(cluster, node) }
}

/// Boots a server of the controller or of a group, as the simulator does.
async fn boot_service(
    cluster: &ClusterConfig,
    node: &NodeConfig,
    bug: Option<PlantedBug>,
    env: &Env,
    registry: &Registry,
    initial_members: &[NodeId],
) -> Result<rsm::Server, raft::BootError> {
    if let Some(bug) = bug {
        let bug = bug.name();
        tracing::warn!(target: "shardlab::node", node = %node.id, "this node runs with the planted bug {bug}");
    }
    let mut raft = raft::Config::new(node.id, initial_members.iter().copied());
    if let Some(timeout) = cluster.election_timeout_ms.map(Duration::from_millis) {
        raft.election_timeout = (timeout, 2 * timeout);
        raft.heartbeat = timeout / 3;
    }
    let identity = NodeIdentity::from_config(cluster, node).disk_owner();
    let peers = cluster.with_role(node.role).map(|node| node.id).collect();
    let options = DriverOptions { peers, ..DriverOptions::new(identity) };
    let mut service = rsm::ServiceConfig::default();
    match node.role {
        NodeRole::Controller => {
            let settings =
                shardmaster::MasterSettings { shards: cluster.shards, ..Default::default() };
            let mut config = shardmaster::MasterConfig { raft, options, service, settings };
            bug.into_iter().for_each(|bug| bug.plant_in_controller(&mut config));
            shardmaster::Server::boot(env.clone(), config, None).await
        }
        NodeRole::Group(group) => {
            cluster.storage.configure(&mut raft, &mut service);
            let settings = group_settings(group, cluster.shards);
            let masters =
                cluster.with_role(NodeRole::Controller).map(|node| node.id).collect::<Vec<_>>();
            let masters = SharedServers::from(masters);
            env.spawn(refresh_controller(masters.clone(), registry.clone(), env.clone()));
            let timing = Timing::default();
            let mut config =
                shardkv::GroupConfig { raft, options, service, settings, masters, timing };
            bug.into_iter().for_each(|bug| bug.plant_in_group(&mut config));
            shardkv::Server::boot(env.clone(), config, None).await
        }
    }
}

/// Keeps the list of the controller's servers current: the controller's members can change.
async fn refresh_controller(masters: SharedServers, registry: Registry, env: Env) {
    loop {
        masters.set(&registry.with_role(NodeRole::Controller));
        env.sleep(CONTROLLER_REFRESH_INTERVAL).await;
    }
}

/// If this node leads, transfers leadership to the reachable voter with the longest durable log.
async fn transfer_leadership(env: &Env, raft: &raft::Node) {
    let deadline = env.now() + TRANSFER_TIMEOUT;
    let others: Vec<NodeId> =
        raft.membership().1.voters.iter().copied().filter(|voter| *voter != env.id()).collect();
    while raft.state().1 && env.now() < deadline {
        let requests = others.iter().map(|&other| async move {
            match admin::call(env, other, &AdminRequest::Status, env.now() + PEER_STATUS_TIMEOUT)
                .await
            {
                Some(AdminReply::Status(status)) => Some((status.log.durable, other)),
                _ => None,
            }
        });
        let reachable = futures::future::join_all(requests).await;
        let Some((_, successor)) = reachable.into_iter().flatten().max() else {
            let problem = "cannot transfer leadership: no other voter replies";
            tracing::warn!(target: "shardlab::node", node = %env.id(), "{problem}");
            return;
        };
        tracing::info!(target: "shardlab::node", node = %env.id(), "transfers leadership to {successor}");
        raft.transfer(successor);
        // Raft abandons a transfer after an election timeout.
        let attempt = deadline.min(env.now() + Duration::from_millis(400));
        while raft.state().1 && env.now() < attempt {
            env.sleep(TRANSFER_POLL_INTERVAL).await;
        }
    }
}
