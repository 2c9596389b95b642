//! `shardlab cluster`: manages the nodes of a cluster and the assignment of shards to groups.

mod backup;
mod coverage;
mod health;
mod members;
mod protocol_args;
mod recover;
mod requests;
mod rest_from;
mod shards;
mod top;
mod up;
mod upgrade;

use super::local::{
    LocalCluster, STOP_TIMEOUT, check_format, describe_stopped, end_up, require_here,
};
use super::progress::note;
use super::target::{ClusterArgs, find_node};
use super::{CliError, CliResult, block_on, print};
use clap::{Parser, Subcommand};
use members::{MembersArgs, ReplaceArgs, members, replace};
use requests::{STATUS_TIMEOUT, stop_by_request};
use rustix::process::Signal;
use server::{ClusterReport, disk_problems};
use server::{DataDir, NodeConfig, format_details, names, processes};
use shards::{JoinArgs, LeaveArgs, MoveArgs, join, leave, move_shard};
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
    /// Start a cluster on this machine and show its status. Press Ctrl-C to stop it.
    ///
    /// This creates a controller and replica groups, with each server running as a separate process
    /// on a free port. If the directory already contains a cluster, that cluster is started
    /// instead.
    Up(up::UpArgs),
    /// Gracefully stop all of a cluster's nodes on this machine.
    ///
    /// This also ends `cluster up`, and works even if that command was killed.
    Down(DownArgs),
    /// Show the status of all nodes, or the details of one node.
    Status(StatusArgs),
    /// Monitor the cluster's health, groups, nodes, load and hottest keys. Press q to quit.
    ///
    /// This is the terminal version of the web dashboard. If the output is not a terminal, the
    /// command prints the current values once and exits.
    Top(TopArgs),
    /// Kill a node (SIGKILL).
    Kill(NodeArgs),
    /// Stop a node gracefully. If it is the leader, it transfers leadership first.
    Stop(NodeArgs),
    /// Start a node and wait until it is ready. A running node is stopped gracefully first.
    Restart(NodeArgs),
    /// Add a group to the configuration and wait for its shards to arrive.
    ///
    /// Any of the group's nodes that belong to this machine are started first. If the group does
    /// not exist yet, it is created, provided that the whole cluster runs on this machine.
    ///
    /// If the shard transfer makes no progress for as long as --timeout, the command exits with
    /// code 3.
    Join(JoinArgs),
    /// Remove a group from the configuration and wait until its nodes are safe to shut down.
    ///
    /// The group hands its shards over to the remaining groups, but its nodes are left running.
    ///
    /// If the shard transfer makes no progress for as long as --timeout, the command exits with
    /// code 3. This does not cancel the change, so you can run the command again to keep waiting.
    Leave(LeaveArgs),
    /// Move a shard to a group and wait for the move to finish.
    Move(MoveArgs),
    Members(MembersArgs),
    Replace(ReplaceArgs),
    /// Back up all keys to a file while the cluster keeps serving requests.
    ///
    /// The backup has all keys as they were at a single instant after the command started.
    Backup(backup::BackupArgs),
    /// Restore a backup into a new cluster on this machine, or into an existing empty cluster.
    ///
    /// With --dir, this creates a cluster with a new id, which you can then start with
    /// `cluster up`. To restore onto several machines, start a new cluster on them, join its
    /// groups, and point --endpoint at it.
    ///
    /// Restoring resets each key's version number. A key with a TTL keeps the time it had left when
    /// the backup was taken.
    Restore(backup::RestoreArgs),
    Recover(recover::RecoverArgs),
    Upgrade(UpgradeArgs),
}

#[derive(Parser)]
struct StatusArgs {
    /// Name or address of a node, or an alias such as `g1-leader` for the leader of group 1
    /// [default: all nodes]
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
    /// Name or address of the node. You can also write `g1-leader` for the leader of group 1, or
    /// `m-leader` for the controller's leader.
    node: String,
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
            ClusterCommand::Move(args) => move_shard(&args).await,
            ClusterCommand::Members(args) => members(args).await,
            ClusterCommand::Replace(args) => replace(args).await,
            ClusterCommand::Backup(args) => backup::backup(&args).await,
            ClusterCommand::Restore(args) => backup::restore(args).await,
            ClusterCommand::Recover(args) => recover::recover(&args).await,
            ClusterCommand::Upgrade(args) => upgrade(&args).await,
        }
    })
}

async fn status(StatusArgs { node, json, cluster }: &StatusArgs) -> CliResult {
    let (client, local) = cluster.connect().await?;
    // Include configured nodes that have never run. Their state is `down`.
    if let Some(local) = &local {
        client.add_to_registry(&local.config);
    }
    let report = ClusterReport::ask(&client, STATUS_TIMEOUT.min(cluster.timeout));
    let (mut report, mut disks) = futures::future::join(report, disk_problems(&client)).await;
    if let Some(node) = node {
        let chosen = find_node(&client, node, cluster.timeout).await?;
        report.nodes.retain(|(info, _)| info.id == chosen.id);
        disks.retain(|(id, _)| *id == chosen.id);
    }
    let nodes = &report.nodes;
    if *json {
        print(format!("{}\n", report.to_json()))?;
    } else {
        print(report.table())?;
        if node.is_some() {
            for details in nodes.iter().flat_map(|(_, status)| status).map(format_details) {
                // The first line shows the id itself.
                let (id, rest) = details.split_once('\n').unwrap_or_default();
                print(format!("{id}\n{}", names::in_text(rest)))?;
            }
            let addresses = nodes.iter().flat_map(|(node, _)| node.protocols.iter());
            print(
                addresses.map(|(key, address)| format!("{key:10}{address}\n")).collect::<String>(),
            )?;
        }
    }
    if node.is_none() && !json {
        health::warn_about_all(nodes, &report.states);
    }
    if !json {
        disks.iter().for_each(|(_, problem)| userio::errln!("warning: {problem}"));
    }
    match nodes.iter().any(|(_, status)| status.is_some()) {
        true => Ok(()),
        false => Err(CliError::unknown("no node replied")),
    }
}

async fn kill(node: &NodeConfig) -> CliResult {
    require_here(node, "cluster kill")?;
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
        let local = cluster.local().await?;
        let node = local.find(node, cluster.timeout).await?;
        if !node.is_elsewhere() {
            return stop_process(node).await;
        }
    }
    let (client, local) = cluster.connect().await?;
    if let Some(local) = &local {
        client.add_to_registry(&local.config);
    }
    let node = find_node(&client, node, cluster.timeout).await?;
    let configured = local.as_ref().and_then(|local| local.config.nodes.get(&node.id));
    if let Some(node) = configured
        && !node.is_elsewhere()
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
    let remote = local.config.nodes.values().filter(|node| node.is_elsewhere());
    let remote = Vec::from_iter(remote.map(|node| &*node.name)).join(", ");
    if !remote.is_empty() {
        note(&format!("warning: use `cluster stop` for the nodes of other machines: {remote}"));
    }
    let stopped = LocalCluster::supervisor().stop_all(local.nodes()).await?;
    end_up(local.file.parent().unwrap_or(Path::new("")), "cluster up", STOP_TIMEOUT).await;
    print(describe_stopped(stopped))
}

async fn restart(local: &LocalCluster, node: &NodeConfig, timeout: Duration) -> CliResult {
    require_here(node, "node start")?;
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
