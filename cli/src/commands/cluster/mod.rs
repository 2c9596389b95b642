//! `shardlab cluster`: manages the nodes of a cluster and the assignment of shards to groups.

mod backup;
mod members;
mod protocol_args;
mod requests;
mod top;
mod up;
mod upgrade;

use super::local::{
    LocalCluster, add_nodes, check_format, describe_stopped, group_node_names, is_elsewhere,
};
use super::target::{ClusterArgs, find_node, parse_group};
use super::{CliError, CliResult, block_on, print};
use clap::{Parser, Subcommand};
use members::{MembersArgs, ReplaceArgs, members, replace};
use requests::{STATUS_TIMEOUT, stop_by_request, sync_registries};
use rustix::process::Signal;
use serde_json::json;
use server::{DataDir, NodeConfig, NodeRole, format_details, processes, status_to_json, table};
use shardlab::shardmaster::{ConfigNum, GroupId, ShardId};
use std::path::Path;
use std::time::{Duration, Instant};
use upgrade::{UpgradeArgs, upgrade};

/// Start and manage a cluster: nodes, groups, shards and members.
#[derive(Parser)]
pub struct ClusterCommandArgs {
    #[command(subcommand)]
    command: ClusterCommand,
}

#[derive(Subcommand)]
enum ClusterCommand {
    /// Start a cluster on this machine and show its status. Ctrl-C stops the cluster.
    ///
    /// Creates a controller and replica groups, as processes on free ports. If the directory
    /// already contains a cluster, starts the nodes of that cluster.
    Up(up::UpArgs),
    /// Stop all nodes of a cluster on this machine gracefully.
    ///
    /// Use this if `cluster up` was killed and its nodes are still running.
    Down(DownArgs),
    /// Show the status of all nodes, or the details of one node.
    Status(StatusArgs),
    /// Show the cluster live: health, groups, nodes, load and hottest keys. Press q to quit.
    ///
    /// Shows what the dashboard shows in a browser. If the output is not a terminal, prints the
    /// current values once, as text.
    Top(TopArgs),
    /// Kill a node (SIGKILL).
    Kill(NodeArgs),
    /// Stop a node gracefully. A leader first transfers its leadership.
    Stop(NodeArgs),
    /// Start a node and wait until it serves. If it is running, stop it gracefully first.
    Restart(NodeArgs),
    /// Add a group to the configuration, so that the group gets shards.
    ///
    /// On the machine of the cluster, first creates the group if it does not exist, and starts its
    /// nodes.
    Join(JoinArgs),
    /// Remove a group from the configuration. The other groups get its shards. The nodes of the
    /// group keep running.
    Leave(LeaveArgs),
    /// Move a shard to a group.
    Move(MoveArgs),
    Members(MembersArgs),
    Replace(ReplaceArgs),
    /// Save all keys of a running cluster to a file, while the cluster continues to serve.
    ///
    /// The file has each shard as it was at one instant after this command began.
    Backup(backup::BackupArgs),
    /// Create a new cluster on this machine, with the keys of a backup.
    ///
    /// The cluster gets a new id, so that it cannot mix with the old one. Versions start again, and
    /// each time to live continues where it was. Start the cluster with `cluster up`.
    Restore(backup::RestoreArgs),
    Upgrade(UpgradeArgs),
}

#[derive(Parser)]
struct StatusArgs {
    /// Name or address of a node [default: all nodes]. `g1-leader` is the leader of group 1.
    node: Option<String>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(Parser)]
struct TopArgs {
    /// Print the current values once, as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(Parser)]
struct DownArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(Parser)]
struct NodeArgs {
    /// Name or address of the node. `g1-leader` is the leader of group 1, and `m-leader` is the
    /// leader of the controller.
    node: String,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(Parser)]
struct LeaveArgs {
    /// Group number.
    #[arg(value_parser = parse_group)]
    group: GroupId,
    /// Remove the group even if it is the last one. Then no key can be read or written until a
    /// group joins.
    #[arg(long)]
    force: bool,
    /// Print the number of the new configuration as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(Parser)]
struct JoinArgs {
    /// Group number.
    #[arg(value_parser = parse_group)]
    group: GroupId,
    /// Create this many servers in a new group [default: as many as the controller has]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=9))]
    replicas: Option<u32>,
    /// Print the number of the new configuration as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(Parser)]
struct MoveArgs {
    /// Shard number, starting at 0.
    shard: u32,
    /// Group number.
    #[arg(value_parser = parse_group)]
    group: GroupId,
    /// Print the number of the new configuration as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

pub fn cluster(args: ClusterCommandArgs) -> CliResult {
    block_on(async {
        match args.command {
            ClusterCommand::Up(args) => up::up(args).await,
            ClusterCommand::Down(DownArgs { cluster }) => down(&cluster).await,
            ClusterCommand::Status(args) => status(&args).await,
            ClusterCommand::Top(TopArgs { json, cluster }) => top::top(&cluster, json).await,
            ClusterCommand::Kill(NodeArgs { node, cluster }) => {
                let local = cluster.local().await?;
                kill(local.find(&node, cluster.timeout).await?).await
            }
            ClusterCommand::Stop(NodeArgs { node, cluster }) => stop(&node, &cluster).await,
            ClusterCommand::Restart(NodeArgs { node, cluster }) => {
                let local = cluster.local().await?;
                restart(&local, local.find(&node, cluster.timeout).await?, cluster.timeout).await
            }
            ClusterCommand::Join(args) => join(&args).await,
            ClusterCommand::Leave(args) => leave(&args).await,
            ClusterCommand::Move(MoveArgs { shard, group, json, cluster }) => {
                let (client, _) = cluster.connect().await?;
                let config = client.move_shard(ShardId(shard), group).await?;
                print_change(&format!("shard {shard} is assigned to {group}"), config, json)
            }
            ClusterCommand::Members(args) => members(args).await,
            ClusterCommand::Replace(args) => replace(args).await,
            ClusterCommand::Backup(args) => backup::backup(&args).await,
            ClusterCommand::Restore(args) => backup::restore(args).await,
            ClusterCommand::Upgrade(args) => upgrade(&args).await,
        }
    })
}

/// Reports a new configuration of the controller.
fn print_change(change: &str, config: ConfigNum, json: bool) -> CliResult {
    print(match json {
        true => format!("{}\n", json!({ "configuration": config })),
        false => format!("{change} ({config})\n"),
    })
}

async fn status(StatusArgs { node, json, cluster }: &StatusArgs) -> CliResult {
    let (client, local) = cluster.connect().await?;
    // Include configured nodes that have never run. Their state is `down`.
    if let Some(local) = &local {
        client.add_to_registry(&local.config);
    }
    let mut nodes = client.statuses(STATUS_TIMEOUT.min(cluster.timeout)).await;
    if let Some(node) = node {
        let chosen = find_node(&client, node, cluster.timeout).await?;
        nodes.retain(|(info, _)| info.id == chosen.id);
    }
    if *json {
        print(format!("{}\n", status_to_json(client.cluster_id(), &nodes)))?;
    } else {
        print(table(&nodes))?;
        if node.is_some() {
            print(
                nodes.iter().flat_map(|(_, status)| status).map(format_details).collect::<String>(),
            )?;
            let addresses = nodes.iter().flat_map(|(node, _)| node.protocols.iter());
            print(
                addresses.map(|(key, address)| format!("{key:10}{address}\n")).collect::<String>(),
            )?;
        }
    }
    match nodes.iter().any(|(_, status)| status.is_some()) {
        true => Ok(()),
        false => Err(CliError::unknown("no node replied")),
    }
}

async fn kill(node: &NodeConfig) -> CliResult {
    let name = &node.name;
    match LocalCluster::supervisor().stop(node.into(), Signal::KILL).await? {
        true => print(format!("{name} was killed\n")),
        false => Err(CliError::failed(format!("{name} is not running"))),
    }
}

/// Stops a node gracefully: with SIGTERM if the node runs on this machine, and with an admin
/// request if not.
async fn stop(node: &str, cluster: &ClusterArgs) -> CliResult {
    if cluster.names_dir() {
        return stop_process(cluster.local().await?.find(node, cluster.timeout).await?).await;
    }
    let (client, local) = cluster.connect().await?;
    if let Some(local) = &local {
        client.add_to_registry(&local.config);
    }
    let node = find_node(&client, node, cluster.timeout).await?;
    let configured = local.as_ref().and_then(|local| local.config.nodes.get(&node.id));
    if let Some(node) = configured
        && matches!(processes::running_pid(node), Ok(Some(_)))
    {
        return stop_process(node).await;
    }
    stop_by_request(&client, node.id, &node.name).await?;
    print(format!("{} has stopped\n", node.name))
}

async fn stop_process(node: &NodeConfig) -> CliResult {
    match LocalCluster::supervisor().stop(node.into(), Signal::TERM).await? {
        false => Err(CliError::failed(format!("{} is not running", node.name))),
        true => print(format!("{} has stopped\n", node.name)),
    }
}

async fn down(cluster: &ClusterArgs) -> CliResult {
    let local = cluster.local().await?;
    print(describe_stopped(LocalCluster::supervisor().stop_all(local.nodes()).await?))
}

async fn restart(local: &LocalCluster, node: &NodeConfig, timeout: Duration) -> CliResult {
    // A node of another format would not come back, and a new one must not join an old cluster.
    match DataDir::has_owner(&node.dir).map_err(CliError::failed)? {
        true => DataDir::check_format(&node.dir).map_err(CliError::failed)?,
        false => check_format(&local.config)?,
    }
    let mut supervisor = LocalCluster::supervisor();
    supervisor.stop(node.into(), Signal::TERM).await?;
    local.start(&mut supervisor, node)?;
    let deadline = Instant::now() + timeout;
    local.wait_until_started(&mut supervisor, node, deadline).await?;
    let is_accepted = local.wait_until_accepted(&mut supervisor, node, deadline).await?;
    let is_alone = local.config.with_role(node.role).count() == 1;
    print(match is_accepted || is_alone {
        true => format!("{} is running\n", node.name),
        false => format!("{} is running, but no other server of its group replies\n", node.name),
    })
}

async fn join(args: &JoinArgs) -> CliResult {
    let (client, local) = args.cluster.connect().await?;
    let deadline = Instant::now() + args.cluster.timeout;
    if let Some(mut local) = local {
        let _lock = local.lock()?;
        if local.config.with_role(NodeRole::Group(args.group)).next().is_none() {
            create_group(&mut local, args)?;
        }
        client.add_to_registry(&local.config);
        let group = local.config.with_role(NodeRole::Group(args.group));
        let nodes: Vec<&NodeConfig> = group.filter(|node| !is_elsewhere(node)).collect();
        let mut supervisor = LocalCluster::supervisor();
        for node in &nodes {
            local.start(&mut supervisor, node)?;
        }
        for node in nodes {
            local.wait_until_started(&mut supervisor, node, deadline).await?;
        }
        sync_registries(&client, deadline).await?;
    }
    let config = client.join(args.group).await?;
    print_change(&format!("{} has joined", args.group), config, args.json)
}

async fn leave(LeaveArgs { group, force, json, cluster }: &LeaveArgs) -> CliResult {
    let (client, _) = cluster.connect().await?;
    if !force && client.configuration().await?.groups.keys().eq([group]) {
        return Err(CliError::failed(format!(
            "{group} is the last group: without it, no key can be read or written until a group \
             joins; use --force to remove it anyway"
        )));
    }
    let config = client.leave(*group).await?;
    print_change(&format!("{group} has left"), config, *json)
}

/// Adds the nodes of a new group to the configuration.
fn create_group(local: &mut LocalCluster, args: &JoinArgs) -> CliResult {
    let dir = local.file.parent().unwrap_or(Path::new("")).to_path_buf();
    let default = local.config.with_role(NodeRole::Controller).count() as u32;
    let names = group_node_names(args.group, args.replicas.unwrap_or(default));
    add_nodes(&mut local.config, &dir, &names, false)?;
    local.save()
}
