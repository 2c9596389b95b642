//! Runs one node in this process.
//!
//! A node can be killed at any moment: it recovers from its disk at the next start. On a graceful
//! stop, a leader first transfers its leadership, so that the group does not wait for an election
//! timeout.

use super::admin::{self, AdminReply, AdminRequest, MembershipChangeReply};
use super::client::{Client, ClientError, ClientOptions};
use super::cluster_config::{ClusterConfig, ConfigError, NodeConfig, NodeRole};
use super::data_dir::{DataDir, DataDirError, NodeIdentity};
use super::event_recorder::EventRecorder;
use super::gateway::http::{Access, ClientLimits, WriteTurns};
use super::gateway::load::LoadRecorder;
use super::gateway::{Context, Gateway, Listeners};
use super::metrics::{self, Metrics};
use super::planted_bug::PlantedBug;
use super::registry::{NodeInfo, Registry};
use super::scrub::Scrubber;
use super::status::{self, DiskSpace, GroupMembers, NodeCounters, ServiceStatus, Status};
use futures::future::{Either, select};
use labrpc::net::{AdminRequests, Counters, Host, HostConfig, Limits, StartError};
use labrpc::{Env, NodeId};
use shardlab::raft::{self, DriverOptions, ProposeError};
use shardlab::rsm::{self, Request, Response, SharedServers};
use shardlab::shardkv::{self, ShardKv, Timing};
use shardlab::shardmaster::{self, GroupId, ShardMaster};
use std::future::Future;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Timeout for a query to the node's own service.
const SERVICE_TIMEOUT: Duration = Duration::from_millis(300);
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
/// How much of its latest changes each shard keeps for watchers, in bytes.
const CHANGE_LOG_BYTES: u64 = 1 << 20;

/// Why a node did not start or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error("cannot listen on `{address}`: {reason}; configure an address of this machine")]
    Listen { address: String, reason: String },
    /// The host could not start, for example because another process uses the port.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The data on the disk is damaged or incomplete.
    #[error(transparent)]
    Disk(#[from] raft::BootError),
    /// The client of the node's gateways could not start.
    #[error("cannot start the gateways: {0}")]
    Gateway(#[from] ClientError),
    /// The node could not continue, for example because its disk failed.
    #[error("the node has stopped: {0}")]
    Halted(String),
}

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
    let node = cluster.find(name).ok_or_else(|| ConfigError {
        location: "the cluster configuration".into(),
        problem: format!("there is no node `{name}`"),
    })?;
    DataDir::check_format(&node.dir)?;
    let (secret, tls) = (cluster.secret()?, cluster.tls(name)?);
    let options = ClientOptions { secret, tls, ..ClientOptions::default() };
    let listen = listen_address(node, &options)?;
    let data_dir = DataDir::lock(&node.dir, &NodeIdentity::from_config(cluster, node))?;
    // Before the host, which counts the starts of the node.
    let listeners = Listeners::bind(cluster, node, options.tls.as_ref())?;
    let own = own_info(cluster, node);
    let metrics = Arc::new(Metrics::new(&own));
    let recorder = open_recorder(node, events)?;
    let host = Arc::new(Host::start(HostConfig {
        listen: Some(listen),
        peers: cluster.nodes.values().map(|peer| (peer.id, peer.address.clone())).collect(),
        dir: Some(data_dir.disk()),
        secret: options.secret.clone(),
        tls: options.tls.clone(),
        counted_kinds: metrics::messages::kinds(),
        reply_observer: Some(metrics.clone()),
        event_observer: Some(recorder.clone()),
        limits: limits(cluster, node),
        ..HostConfig::new(node.id, cluster.cluster)
    })?);
    data_dir.record_identity()?;
    let own = NodeInfo { boot: host.env().boot().0, ..own };
    let load = LoadRecorder::new();
    let start =
        |bound| start_gateway(cluster, (&own, &host), (metrics, load.clone()), bound, &options);
    let gateway = listeners.map(start).transpose()?;
    let stop_requested = Arc::new(AtomicBool::new(false));
    let requested = wait_for_stop_request(&host, &stop_requested);
    let mut stop = pin!(async { _ = select(pin!(stop), pin!(requested)).await });
    let booted = async {
        let (members, parts) = (data_dir.initial_members(), (own, load, recorder.clone()));
        let boot = boot(cluster, node, parts, bug, &host, &stop_requested, members);
        match select(pin!(boot), pin!(host.wait_until_halted())).await {
            Either::Left((server, _)) => server,
            Either::Right((reason, _)) => Err(NodeError::Halted(reason)),
        }
    };
    let server = match select(pin!(booted), stop.as_mut()).await {
        Either::Left((server, _)) => server?,
        // Stopped while booting.
        Either::Right(_) => {
            host.stop().await;
            return Ok(());
        }
    };
    let outcome = match select(pin!(host.wait_until_halted()), stop).await {
        Either::Left((reason, _)) => Err(NodeError::Halted(reason)),
        Either::Right(_) => leave(&host, &server, gateway).await,
    };
    host.stop().await;
    recorder.close();
    tracing::info!(target: "shardlab::node", node = %node.id, "{name} has stopped");
    outcome
}

fn open_recorder(
    node: &NodeConfig,
    file: Option<&Path>,
) -> Result<Arc<EventRecorder>, ConfigError> {
    EventRecorder::new(node, file).map(Arc::new).map_err(|error| ConfigError {
        location: file.map(|file| file.display().to_string()).unwrap_or_default(),
        problem: format!("cannot write the events: {error}; choose another file"),
    })
}

fn limits(cluster: &ClusterConfig, node: &NodeConfig) -> Limits {
    if node.role == NodeRole::Controller { Limits::default() } else { cluster.storage.limits() }
}

/// Finishes the requests in progress at the gateways, and then transfers the leadership.
async fn leave(
    host: &Host,
    server: &raft::Node,
    gateway: Option<Gateway>,
) -> Result<(), NodeError> {
    let env = host.env();
    let leaving = async {
        // Requests in progress may need the leader.
        if let Some(gateway) = gateway {
            gateway.stop().await;
        }
        transfer_leadership(&env, server).await;
    };
    match select(pin!(leaving), pin!(host.wait_until_halted())).await {
        Either::Left(_) => Ok(()),
        Either::Right((reason, _)) => Err(NodeError::Halted(reason)),
    }
}

async fn wait_for_stop_request(host: &Host, requested: &AtomicBool) {
    while !requested.load(Ordering::Relaxed) {
        host.env().sleep(STOP_POLL_INTERVAL).await;
    }
}

pub(crate) fn resolve(address: &str) -> Result<SocketAddr, NodeError> {
    let failed = |reason: String| NodeError::Listen { address: address.into(), reason };
    let found = address.to_socket_addrs().map_err(|error| failed(error.to_string()))?.next();
    found.ok_or_else(|| failed("the host name has no address".into()))
}

/// The address for other nodes and for clients. Fails if other machines could use it without a
/// secret or certificate, because every client can read all keys and stop the node.
fn listen_address(node: &NodeConfig, options: &ClientOptions) -> Result<SocketAddr, NodeError> {
    let address = resolve(node.listen.as_ref().unwrap_or(&node.address))?;
    if address.ip().is_loopback() || options.secret.is_some() || options.tls.is_some() {
        return Ok(address);
    }
    Err(NodeError::Config(ConfigError {
        location: "the cluster configuration".into(),
        problem: format!(
            "other machines could use {address} without a secret: set `secret_file` \
             (--secret-file) or `[tls]`, or listen on 127.0.0.1"
        ),
    }))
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
    let (scans, turns) = (limits.scan_permits(), WriteTurns::new(limits));
    let http = (!own.http.is_empty()).then_some(("HTTP", &own.http));
    for (protocol, address) in http.into_iter().chain(own.protocols.iter()) {
        let name = &own.name;
        tracing::info!(target: "shardlab::node", node = %own.id, "{name} serves {protocol} at {address}");
    }
    let context = Context { client, own: own.clone(), metrics, load, access, turns, scans };
    Ok(Gateway::start(listeners, context))
}

/// Boots the server and starts to answer admin requests.
async fn boot(
    cluster: &ClusterConfig,
    node: &NodeConfig,
    (own, load, recorder): (NodeInfo, LoadRecorder, Arc<EventRecorder>),
    bug: Option<PlantedBug>,
    host: &Arc<Host>,
    stop_requested: &Arc<AtomicBool>,
    initial_members: &[NodeId],
) -> Result<raft::Node, NodeError> {
    let env = host.env();
    let registry = Registry::from_config(cluster);
    registry.merge(vec![own.clone()]);
    let requests = host.admin_requests(admin::KIND);
    let server = boot_service(cluster, node, bug, &env, &registry, initial_members).await?;
    let raft = server.node().clone();
    let admin =
        Admin { host: host.clone(), own, server, registry: registry.clone(), load, recorder };
    env.spawn(admin.serve(requests, stop_requested.clone()));
    env.spawn(registry.clone().exchange_with_role(host.clone(), node.role));
    env.spawn(registry.synchronize(Arc::downgrade(host), env.clone(), true));
    let (name, role, address) = (&node.name, node.role, &node.address);
    tracing::info!(
        target: "shardlab::node",
        node = %node.id,
        "{name} ({role}) is serving at {address}, boot {}", env.boot().0
    );
    Ok(raft)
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

/// The settings of a group. They determine its state, so all its servers must have the same ones.
pub(crate) fn group_settings(group: GroupId, shards: u32) -> shardkv::GroupSettings {
    let change_log_bytes = CHANGE_LOG_BYTES;
    shardkv::GroupSettings { group, shards, change_log_bytes, ..Default::default() }
}

/// Keeps the list of the controller's servers current: the controller's members can change.
async fn refresh_controller(masters: SharedServers, registry: Registry, env: Env) {
    loop {
        masters.set(&registry.with_role(NodeRole::Controller));
        env.sleep(CONTROLLER_REFRESH_INTERVAL).await;
    }
}

struct Admin {
    host: Arc<Host>,
    own: NodeInfo,
    server: rsm::Server,
    registry: Registry,
    load: LoadRecorder,
    recorder: Arc<EventRecorder>,
}

impl Admin {
    async fn serve(self, requests: AdminRequests, stop_requested: Arc<AtomicBool>) {
        let Admin { host, own, server, registry, load, recorder } = self;
        let (env, scrubber) = (host.env(), Scrubber::default());
        loop {
            let request = requests.accept().await;
            match labgob::decode(&request.body) {
                Ok(AdminRequest::Registry(theirs)) => {
                    registry.learn(&host, theirs);
                    reply(&env, &request, &AdminReply::Registry(registry.entries()));
                }
                Ok(AdminRequest::ReconcileMembership(voters)) => {
                    let (env, raft) = (env.clone(), server.node().clone());
                    let known = registry.with_role(own.role);
                    host.env().spawn(async move {
                        let step = reconcile_membership(&raft, &voters, &known).await;
                        reply(&env, &request, &AdminReply::Step(step));
                    });
                }
                Ok(AdminRequest::Stop) => {
                    tracing::info!(target: "shardlab::node", node = %env.id(), "{} requested a stop", request.from);
                    reply(&env, &request, &AdminReply::Stopping);
                    stop_requested.store(true, Ordering::Relaxed);
                }
                // In a separate task: a slow service must not delay registry exchanges.
                Ok(AdminRequest::Status) => {
                    let (env, own, server) = (env.clone(), own.clone(), server.clone());
                    let counters = host.counters();
                    host.env().spawn(async move {
                        let status = status_of(&env, own, &server, counters).await;
                        reply(&env, &request, &AdminReply::Status(Box::new(status)));
                    });
                }
                Ok(AdminRequest::Load) => {
                    reply(&env, &request, &AdminReply::Load(load.report()));
                }
                Ok(AdminRequest::Scrub { id, rate }) => {
                    let progress = scrubber.request(&env, server.storage(), id, rate);
                    reply(&env, &request, &AdminReply::Scrub(progress));
                }
                Ok(AdminRequest::RecentEvents) => {
                    let (env, recorder) = (env.clone(), recorder.clone());
                    host.env().spawn(async move {
                        let events = env.run_blocking(move || recorder.last_minute()).await;
                        reply(&env, &request, &AdminReply::RecentEvents(events));
                    });
                }
                // The request may come from a newer version. Its sender gets no reply and times
                // out.
                Err(_) => {}
            }
        }
    }
}

async fn reconcile_membership(
    raft: &raft::Node,
    voters: &[NodeId],
    known: &[NodeId],
) -> MembershipChangeReply {
    if voters.is_empty() {
        return MembershipChangeReply::Invalid("a group needs at least one voter".into());
    }
    if let Some(unknown) = voters.iter().find(|voter| !known.contains(voter)) {
        return MembershipChangeReply::Invalid(format!(
            "{unknown} is not configured as a server of this group"
        ));
    }
    match raft.reconcile_membership(voters).await {
        Ok(true) => MembershipChangeReply::Done,
        Ok(false) => MembershipChangeReply::Started,
        Err(ProposeError::NotLeader(leader)) => MembershipChangeReply::NotLeader(leader),
        Err(ProposeError::Change(refused)) if !refused.is_transient() => {
            MembershipChangeReply::Invalid(refused.to_string())
        }
        Err(other) => MembershipChangeReply::Blocked(other.to_string()),
    }
}

fn reply(env: &Env, request: &labrpc::Request, reply: &AdminReply) {
    env.reply(request, labgob::encode(reply).expect("a reply is far below the size limit"));
}

async fn status_of(env: &Env, own: NodeInfo, server: &rsm::Server, counters: Counters) -> Status {
    let raft = server.node();
    let service = service_status(env, own.role).await;
    let connected = counters.peers.iter().filter(|(_, peer)| peer.connections > 0);
    let NodeInfo { id, name, role, boot, data_dir, .. } = own;
    let view = raft.view();
    Status {
        id,
        name,
        role,
        boot,
        pid: std::process::id(),
        state: status::state_name(view.role).into(),
        is_leader: view.role == raft::Role::Leader,
        term: view.term.0,
        vote: view.vote,
        leader: view.leader,
        log: status::log_status(&view),
        members: GroupMembers::of(raft),
        accepted_by: connected.map(|(peer, _)| *peer).collect(),
        service,
        counters: NodeCounters::new(counters, raft.totals(), server.storage().cache_stats()),
        disk_space: DiskSpace::of(Path::new(&data_dir)),
    }
}

/// Asks the node's own service for its configuration and shards. Returns `None` after a timeout.
async fn service_status(env: &Env, role: NodeRole) -> Option<ServiceStatus> {
    match role {
        NodeRole::Controller => {
            let query = shardmaster::MasterQuery(None);
            let config = query_service::<ShardMaster>(env, shardmaster::KINDS.query, query).await?;
            Some(ServiceStatus::from(&config))
        }
        NodeRole::Group(_) => {
            match query_service::<ShardKv>(env, shardkv::KINDS.query, shardkv::GroupQuery::Status)
                .await?
            {
                shardkv::GroupAnswer::Status(status) => Some(status.into()),
                _ => None,
            }
        }
    }
}

/// Queries the service of this node. The reply comes from the local state, not through the log.
async fn query_service<M: rsm::StateMachine>(
    env: &Env,
    kind: labrpc::Kind,
    query: M::Query,
) -> Option<M::Answer> {
    let request = Request::<M::Command, M::Query>::LocalRead(query);
    let body = labgob::encode(&request).expect("a query is far below the size limit");
    let reply = env.call(env.id(), kind, body, env.now() + SERVICE_TIMEOUT).await.ok()?;
    match labgob::decode::<Response<M::Reply, M::Answer>>(&reply).ok()? {
        Response::Read { answer, .. } => Some(answer),
        _ => None,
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
