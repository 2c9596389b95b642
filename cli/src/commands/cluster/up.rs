//! `shardlab cluster up`: runs a cluster on this machine until the command is stopped.

use super::protocol_args::{ProtocolArgs, connection_hints};
use super::requests::STATUS_TIMEOUT;
use crate::commands::local::{
    CONFIG_FILE, LocalCluster, LocalNodes, LocalPorts, POLL_INTERVAL, SECRET_FILE, TOKEN_FILE,
    add_nodes, check_format, create_credential, describe_stopped, group_node_names, last_error,
    lock_for_up, require_here, require_stopped, secret_if_needed,
};
use crate::commands::progress::note;
use crate::commands::storage_args::StorageArgs;
use crate::commands::{CliError, CliResult, print, shutdown_signal};
use clap::Parser;
use futures::future::{Either, select};
use labrpc::NodeId;
use server::client::Client;
use server::{
    CertificateAuthority, ClusterConfig, NodeConfig, NodeInfo, NodeRole, ServiceStatus, Status,
    TlsFiles, table_with,
};
use server::{PortExposure, Protection, cluster_exposure};
use shardlab::shardmaster::{ConfigNum, GroupId};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::{Duration, Instant};

/// Timeout for starting all nodes and electing leaders.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);
/// Time between two updates of the status table.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// A node that cannot catch up delays the first table by this much.
const CONFIGURATION_TIMEOUT: Duration = Duration::from_secs(10);
/// This file exists in the directory of a cluster until `cluster restore` has written all keys.
const RESTORING: &str = "restoring";

#[derive(Parser)]
pub struct UpArgs {
    /// Directory to store the cluster in. An existing cluster restarts with its data intact.
    #[arg(long, value_name = "DIR", env = "SHARDLAB_DIR", hide_env_values = true)]
    pub dir: PathBuf,
    /// Create this many replica groups [default: 2]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=64))]
    groups: Option<u32>,
    /// Create this many servers for the controller and for each group [default: 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=9))]
    replicas: Option<u32>,
    /// Create this many shards. The number cannot change later [default: 16]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub shards: Option<u32>,
    /// Require all nodes and the `shardlab` command to authenticate with the shared secret in this
    /// file, and HTTP, gRPC and Redis clients with the token in DIR/http-token. An existing cluster
    /// keeps its secret.
    #[arg(long, value_name = "FILE")]
    pub secret_file: Option<PathBuf>,
    /// Use TLS for connections between nodes and from the `shardlab` command. This creates a CA and
    /// certificates in DIR/tls. HTTP, gRPC and Redis connections stay unencrypted, and need the
    /// token in DIR/http-token.
    #[arg(long)]
    tls: bool,
    /// Like --tls, but also use TLS for HTTP, gRPC, Redis and memcached, so every client needs a
    /// certificate. This setting is saved with the cluster.
    #[arg(long)]
    tls_all: bool,
    /// Serve HTTP to local clients. The first node listens on PORT+1, the second on PORT+2, and so
    /// on, starting at 8001 if you omit PORT. An existing cluster keeps its ports.
    #[arg(long, value_name = "PORT", num_args = 0..=1, default_missing_value = "8000")]
    http: Option<u16>,
    #[command(flatten)]
    protocols: ProtocolArgs,
    #[command(flatten)]
    storage: StorageArgs,
}

impl UpArgs {
    /// Whether an option describes a cluster, and so means nothing to the client of a running one.
    pub fn shapes_cluster(&self) -> bool {
        let storage = server::StorageConfig::default();
        self.groups.or(self.replicas).or(self.shards).is_some()
            || self.wants_tls()
            || self.http.is_some()
            || self.protocols.is_given()
            || self.storage.apply(storage) != storage
    }

    fn wants_tls(&self) -> bool {
        self.tls || self.tls_all
    }
}

pub async fn up(args: UpArgs) -> CliResult {
    let shutdown = shutdown_signal()?;
    let _lock = lock_for_up(&args.dir, "cluster up")?;
    if args.dir.join(RESTORING).exists() {
        return Err(CliError::failed(format!(
            "`cluster restore` did not finish in `{}`: remove the directory, and restore again",
            args.dir.display()
        )));
    }
    let local = prepare(&args)?;
    let mut supervisor = LocalCluster::supervisor();
    let run = async {
        let (client, failures) = start(&local, &mut supervisor).await?;
        show_status(&client, &local, &failures, &mut supervisor).await
    };
    let result = match select(pin!(run), pin!(shutdown)).await {
        Either::Left((result, _)) => result,
        Either::Right(_) => Ok(()),
    };
    let stopped = stop(local, &mut supervisor).await;
    result?;
    print(describe_stopped(stopped?))
}

/// Creates a cluster, lets `fill` write its keys, and stops it. Returns its id too. The cluster has
/// at least this protection.
pub async fn restore<T>(
    mut args: UpArgs,
    protection: Protection,
    fill: impl AsyncFnOnce(&Client) -> Result<T, CliError>,
) -> Result<(u64, T), CliError> {
    let shutdown = shutdown_signal()?;
    let _lock = lock_for_up(&args.dir, "cluster up")?;
    let dir = args.dir.display().to_string();
    if args.dir.join(CONFIG_FILE).exists() {
        return Err(CliError::usage(format!(
            "`{dir}` already contains a cluster: use a new --dir"
        )));
    }
    let marker = args.dir.join(RESTORING);
    File::create(&marker).map_err(CliError::failed)?;
    if protection.has_tls && !args.wants_tls() {
        note("the original cluster had TLS, so every port of the new one has too");
        args.tls_all = true;
    }
    if protection.has_secret && args.secret_file.is_none() {
        let file = args.secret_file.insert(args.dir.join(SECRET_FILE));
        create_credential(file)?;
        note(&format!(
            "the original cluster had a secret, so the new one has `{}`",
            file.display()
        ));
    }
    let local = prepare(&args)?;
    let mut supervisor = LocalCluster::supervisor();
    let run = async {
        let (client, _) = start(&local, &mut supervisor).await?;
        Ok((client.cluster_id(), fill(&client).await?))
    };
    let result = match select(pin!(run), pin!(shutdown)).await {
        Either::Left((result, _)) => result,
        Either::Right(_) => Err(CliError::failed(format!("interrupted: remove `{dir}`"))),
    };
    let stopped = stop(local, &mut supervisor).await;
    let filled = result.and_then(|filled| stopped.map(|_| filled))?;
    fs::remove_file(marker).map_err(CliError::failed)?;
    Ok(filled)
}

/// Creates or loads the configuration, and applies the options to it.
fn prepare(args: &UpArgs) -> Result<LocalCluster, CliError> {
    let file = args.dir.join(CONFIG_FILE);
    let is_new = !file.exists();
    if is_new {
        args.protocols.check_memcached(args.secret_file.is_some() || args.tls, args.tls_all)?;
    }
    let config = if is_new { create_cluster(args, &file)? } else { load_cluster(args, &file)? };
    let mut local = LocalCluster { file, config };
    let before = local.config.clone();
    let config = &mut local.config;
    if args.tls_all {
        config.http.tls = true;
        config.redis.tls = true;
        config.memcached.tls = true;
        config.grpc.tls = true;
    }
    let storage = args.storage.apply(config.storage);
    if storage != config.storage {
        let changed = ClusterConfig { storage, ..config.clone() };
        *config = changed.validated("the command line").map_err(CliError::usage)?;
    }
    if let Some(port) = args.http {
        enable_http(&mut local, port)?;
    }
    args.protocols.apply(&mut local.config, is_new)?;
    if args.http.is_some() || needs_token(&local.config) {
        local.config.http.token_file.get_or_insert(args.dir.join(TOKEN_FILE));
    }
    if local.config == before {
        return Ok(local);
    }
    let option = changing_option(args, &before, &local.config);
    require_stopped(local.nodes(), option, "cluster down")?;
    let token_file = &local.config.http.token_file;
    if let (None, Some(path)) = (&before.http.token_file, token_file) {
        create_credential(path)?;
    }
    local.save()?;
    Ok(local)
}

/// Whether a client port would bypass the secret or the certificates of the cluster.
fn needs_token(config: &ClusterConfig) -> bool {
    let has_plain_port = |node| {
        config.http_listen(node).is_some() && !config.http.tls
            || config.grpc_listen(node).is_some() && !config.grpc.tls
            || config.protocols_listen(node).redis.is_some() && !config.redis.tls
    };
    config.is_protected() && config.nodes.values().any(has_plain_port)
}

/// An option that has caused the difference between two configurations.
fn changing_option(args: &UpArgs, old: &ClusterConfig, new: &ClusterConfig) -> &'static str {
    let differs = |port: fn(&NodeConfig) -> &Option<String>| {
        !old.nodes.values().map(port).eq(new.nodes.values().map(port))
    };
    let changes = [
        (old.storage != new.storage, args.storage.option()),
        (differs(|node| &node.http), "--http"),
        (differs(|node| &node.grpc), "--grpc"),
        (differs(|node| &node.protocols.redis), "--redis"),
        (differs(|node| &node.protocols.memcached), "--memcached"),
        (differs(|node| &node.protocols.discovery), "--memcached"),
        (old.redis.redirects != new.redis.redirects, "--redis-redirects"),
        (old.http.token_file != new.http.token_file, "the token of its client ports"),
    ];
    changes.into_iter().find(|(has_changed, _)| *has_changed).map_or("--tls-all", |it| it.1)
}

/// Stops the cluster. Returns how many nodes were running.
async fn stop(local: LocalCluster, supervisor: &mut LocalNodes) -> Result<usize, CliError> {
    // Other commands may have added nodes. Stop all nodes of the current configuration.
    let config = ClusterConfig::load(&local.file).map_err(CliError::usage)?;
    let local = LocalCluster { config, ..local };
    let stopped = supervisor.stop_all(local.nodes()).await;
    // Also record the nodes that were still starting.
    local.record_started();
    stopped
}

fn create_cluster(args: &UpArgs, file: &Path) -> Result<ClusterConfig, CliError> {
    let groups = args.groups.unwrap_or(2);
    let replicas = args.replicas.unwrap_or(3);
    let mut id = [0; 4];
    getrandom::fill(&mut id).map_err(CliError::failed)?;
    let mut config = ClusterConfig::new(u64::from(u32::from_le_bytes(id)).max(1));
    config.shards = args.shards.unwrap_or(config.shards);
    config.storage = args.storage.apply(config.storage);
    let secret_file = match &args.secret_file {
        None if !args.wants_tls() => secret_if_needed(&args.dir)?,
        given => given.clone(),
    };
    let secret_file = secret_file.as_deref().map(std::path::absolute);
    config.secret_file = secret_file.transpose().map_err(CliError::failed)?;
    config.secret().map_err(CliError::usage)?;
    if args.wants_tls() {
        // The configuration stores relative paths, so the directory can be moved.
        CertificateAuthority::create(&mut config, &args.dir.join("tls"))
            .map_err(CliError::failed)?;
    }
    let mut names: Vec<String> = (1..=replicas).map(|nth| format!("m{nth}")).collect();
    names.extend((1..=groups).flat_map(|group| group_node_names(GroupId(group.into()), replicas)));
    add_nodes(&mut config, &args.dir, server::hosts::LOOPBACK, &names, false)?;
    let config = config.validated("the command line").map_err(CliError::usage)?;
    check_format(&config)?;
    config
        .save(file)
        .map_err(|error| CliError::failed(format!("cannot write `{}`: {error}", file.display())))?;
    Ok(config)
}

/// Gives each node a port for HTTP.
fn enable_http(local: &mut LocalCluster, port: u16) -> CliResult {
    // Each node gets its own port, so the common one is free.
    let mut ports =
        LocalPorts::of(&ClusterConfig { http: Default::default(), ..local.config.clone() });
    for (node, port) in local.config.nodes.values_mut().zip(u32::from(port) + 1..) {
        let port = u16::try_from(port).map_err(|_| {
            CliError::usage("there are too few ports after --http: use a lower number")
        })?;
        if node.http.is_none() {
            node.http = Some(ports.exactly(port)?);
        }
    }
    Ok(())
}

/// Loads an existing cluster. Fails if the options do not match the cluster.
fn load_cluster(args: &UpArgs, file: &Path) -> Result<ClusterConfig, CliError> {
    let config = ClusterConfig::load(file).map_err(CliError::usage)?;
    // Before the options change the file, and before any node starts with an empty directory.
    check_format(&config)?;
    for role in config.groups().into_iter().map(NodeRole::Group).chain([NodeRole::Controller]) {
        let voters = Vec::from_iter(config.with_role(role).filter(|it| it.replaces.is_none()));
        if 2 * voters.iter().filter(|node| node.is_elsewhere()).count() >= voters.len() {
            voters.iter().try_for_each(|node| require_here(node, "node start"))?;
        }
    }
    let dir = args.dir.display();
    if args.wants_tls() && config.tls.is_none() {
        return Err(CliError::usage(format!(
            "the cluster in `{dir}` was created without --tls: omit the option, or use another --dir"
        )));
    }
    if let Some(file) = &args.secret_file {
        let problem = match &config.secret_file {
            None => Some("was created without --secret-file"),
            Some(current) => {
                (read_secret(current)? != read_secret(file)?).then_some("has a different secret")
            }
        };
        if let Some(problem) = problem {
            return Err(CliError::usage(format!(
                "the cluster in `{dir}` {problem}: omit the option, or use another --dir"
            )));
        }
    }
    let replicas = config.with_role(NodeRole::Controller).count() as u32;
    let options = [
        ("groups", args.groups, config.groups().len() as u32),
        ("replicas", args.replicas, replicas),
        ("shards", args.shards, config.shards),
    ];
    for (option, requested, existing) in options {
        if let Some(requested) = requested
            && requested != existing
        {
            return Err(CliError::usage(format!(
                "the cluster in `{dir}` has --{option} {existing}, not {requested}: omit the option, or use \
                 another --dir"
            )));
        }
    }
    Ok(config)
}

/// Reads a secret, to compare it with another one.
fn read_secret(file: &Path) -> Result<Vec<u8>, CliError> {
    userio::secret::read(file).map_err(|error| {
        CliError::usage(format!("cannot read the secret `{}`: {error}", file.display()))
    })
}

/// Starts all nodes that are down and, in a new cluster, lets the groups join.
async fn start(
    local: &LocalCluster,
    supervisor: &mut LocalNodes,
) -> Result<(Client, Failures), CliError> {
    let deadline = Instant::now() + STARTUP_TIMEOUT;
    let failures = start_nodes(local, supervisor, deadline).await?;
    let client = local.connect(STARTUP_TIMEOUT).await?;
    let mut nodes = client.statuses(STATUS_TIMEOUT).await;
    while !all_have_leaders(&nodes) {
        if Instant::now() >= deadline {
            let logs = local.file.with_file_name("*").join("log");
            return Err(CliError::unknown(format!(
                "some groups have no leader (see `{}`)",
                logs.display()
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        nodes = client.statuses(STATUS_TIMEOUT).await;
    }
    // Let the groups join only in a new cluster. In an older one, an operator may have removed some
    // groups. All groups join in one change: if this command is interrupted, the next one finds
    // either a new cluster or a complete one.
    let config = client.configuration().await?;
    let groups = local.config.groups();
    if config.num == ConfigNum(0) && !groups.is_empty() {
        client.join_all(&groups).await?;
    }
    if !groups.is_empty() {
        wait_for_first_configuration(&client).await;
    }
    Ok((client, failures))
}

/// Without this wait, the first table would say that the groups have no shards.
async fn wait_for_first_configuration(client: &Client) {
    let has_none = |(_, status): &(NodeInfo, Option<Status>)| {
        let service = status.as_ref().and_then(|status| status.service.as_ref());
        matches!(
            service,
            Some(
                ServiceStatus::Controller { config: ConfigNum(0), .. }
                    | ServiceStatus::Group { config: ConfigNum(0), .. }
            )
        )
    };
    let deadline = Instant::now() + CONFIGURATION_TIMEOUT;
    while client.statuses(STATUS_TIMEOUT).await.iter().any(has_none) && Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Why nodes did not start.
type Failures = BTreeMap<NodeId, CliError>;

/// Starts all nodes that are down, and waits until they serve. Returns the failures if each group
/// can work without the failed nodes: `cluster replace` needs a running group.
async fn start_nodes(
    local: &LocalCluster,
    supervisor: &mut LocalNodes,
    deadline: Instant,
) -> Result<Failures, CliError> {
    let mut failures = Failures::new();
    for node in local.config.nodes.values() {
        if let Err(error) = local.start(supervisor, node) {
            failures.insert(node.id, error);
        }
    }
    for node in local.config.nodes.values() {
        if failures.contains_key(&node.id) {
            continue;
        }
        if let Err(error) = local.wait_until_started(supervisor, node, deadline).await {
            failures.insert(node.id, error);
        }
    }
    let has_no_majority = |id: &NodeId| {
        // The replacement of a server is not a voter yet.
        let servers = local.config.with_role(local.config.nodes[id].role);
        let voters: Vec<&NodeConfig> = servers.filter(|node| node.replaces.is_none()).collect();
        let failed = voters.iter().filter(|voter| failures.contains_key(&voter.id)).count();
        2 * failed >= voters.len()
    };
    let fatal = failures.keys().copied().find(has_no_majority);
    fatal.and_then(|id| failures.remove(&id)).map_or(Ok(failures), Err)
}

/// Returns a line that tells the user how other commands connect to the cluster.
fn connection_options(config: &ClusterConfig, file: &Path) -> String {
    let first = config.nodes.values().next().expect("a cluster has a controller");
    let mut files = Vec::new();
    files.extend(config.secret_file.clone().map(|secret| ("--secret-file", secret)));
    if let Some(TlsFiles { ca, cert, key }) = config.client_tls_files() {
        files.extend([("--ca-file", ca), ("--cert-file", cert), ("--key-file", key)]);
    }
    let options =
        files.iter().map(|(option, file)| format!(" {option} {}", userio::path::quoted(file)));
    let options: String = options.collect();
    let with = if options.is_empty() { "" } else { " with" };
    let dir = userio::path::quoted(file.parent().unwrap_or(Path::new(".")));
    format!(
        "cluster {} is up: use --dir {dir} or --endpoint {}{with}{options}\n",
        config.cluster, first.address
    )
}

/// Returns lines that say how the ports of the nodes on this machine are protected.
fn exposure(config: &ClusterConfig) -> String {
    let here = config.nodes.values().filter(|node| !node.is_elsewhere());
    // A node with unusable ports has reported its failure.
    let ports = here.filter_map(|node| cluster_exposure(config, node).ok());
    PortExposure::summarize(ports.flatten())
}

fn all_have_leaders(nodes: &[(NodeInfo, Option<Status>)]) -> bool {
    let leads = |status: &Option<Status>| status.as_ref().is_some_and(|status| status.is_leader);
    nodes.iter().all(|(node, _)| {
        nodes.iter().any(|(other, status)| other.role == node.role && leads(status))
    })
}

/// Shows the status until the future is dropped. On a terminal, refreshes a table. If the output is
/// not a terminal, prints one table, then a line for each change. Explains why nodes are down.
async fn show_status(
    client: &Client,
    local: &LocalCluster,
    failures: &Failures,
    supervisor: &mut LocalNodes,
) -> CliResult {
    let mut running = local.config.clone();
    running.nodes.retain(|id, _| !failures.contains_key(id));
    let header = connection_options(&running, &local.file)
        + &connection_hints(&running)
        + &exposure(&local.config);
    let is_terminal = std::io::stdout().is_terminal();
    let mut before: BTreeMap<String, String> = BTreeMap::new();
    loop {
        let nodes = client.statuses(STATUS_TIMEOUT).await;
        let summary = |(node, status): &(NodeInfo, Option<Status>)| match status {
            Some(status) => running_summary(node, status),
            None => down_summary(node, local, failures),
        };
        let now: BTreeMap<String, String> =
            nodes.iter().map(|node| (node.0.name.clone(), summary(node))).collect();
        let down = nodes.iter().filter(|(_, status)| status.is_none());
        let down: String = down.map(|(node, _)| format!("{}\n", now[&node.name])).collect();
        let table = table_with(&nodes, &client.drain_states(&nodes).await);
        let text = format!("{header}{table}{down}");
        if is_terminal {
            // Redraw from the top: long lines wrap, so the height of the last table is unknown.
            print(format!("\x1b[H\x1b[J{text}"))?;
        } else if before.is_empty() {
            print(text)?;
        } else {
            let changed = now.iter().filter(|(name, summary)| before.get(*name) != Some(summary));
            print(changed.map(|(_, summary)| format!("{summary}\n")).collect::<String>())?;
        }
        before = now;
        supervisor.reap();
        tokio::time::sleep(REFRESH_INTERVAL).await;
    }
}

fn running_summary(NodeInfo { name, role, .. }: &NodeInfo, status: &Status) -> String {
    if status.is_leader {
        format!("{name} is the leader of its group ({role}) in term {}", status.term)
    } else {
        format!("{name} is up")
    }
}

fn down_summary(node: &NodeInfo, local: &LocalCluster, failures: &Failures) -> String {
    let configured = local.config.nodes.get(&node.id).map(|node| node.dir.clone());
    // Another command may have added the node. Then the node itself has reported its directory.
    let reported = || (!node.data_dir.is_empty()).then(|| PathBuf::from(&node.data_dir));
    let reason = configured.or_else(reported).map_or(String::new(), |dir| last_error(&dir));
    match failures.get(&node.id) {
        // The node has no log, because it did not even start.
        Some(failure) if reason.is_empty() => failure.message().into(),
        _ => format!("{} is down{reason}", node.name),
    }
}
