//! `shardlab cluster join`, `leave` and `move`: change the owners of shards, and wait until the
//! shards have moved. If a command is interrupted, the groups continue.

use super::requests::sync_registries;
use crate::commands::disks::with_disk_warnings;
use crate::commands::local::{LocalCluster, add_nodes, group_node_names};
use crate::commands::progress::{WaitLines, note};
use crate::commands::target::{ClusterArgs, parse_group};
use crate::commands::{CliError, CliResult, print};
use clap::{Args, Parser};
use serde_json::json;
use server::NodeRole;
use server::client::{Client, HandoverGoal};
use shardlab::operations::ClusterProcedures;
use shardlab::shardmaster::{ConfigNum, GroupId, ShardId};
use std::path::Path;
use std::time::Instant;

#[derive(Args)]
struct HandoverArgs {
    /// Return as soon as the controller records the change, without waiting for shards to move.
    #[arg(long)]
    no_wait: bool,
    /// Print the number of the new configuration as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(Parser)]
pub struct LeaveArgs {
    /// Group number.
    #[arg(value_parser = parse_group)]
    group: GroupId,
    /// Remove the group even if a group that would receive its shards is down, full or stalled.
    /// This also lets you remove the last group, which makes all keys unavailable until another
    /// group joins.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    change: HandoverArgs,
}

#[derive(Parser)]
pub struct JoinArgs {
    /// Group number.
    #[arg(value_parser = parse_group)]
    group: GroupId,
    /// Number of servers to create for a new group [default: the same as the controller]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=9))]
    replicas: Option<u32>,
    /// Join even if the group has too little disk space for its shards, or if an earlier
    /// configuration change is stalled.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    change: HandoverArgs,
}

#[derive(Parser)]
pub struct MoveArgs {
    /// Shard number, starting at 0.
    shard: u32,
    /// Group number.
    #[arg(value_parser = parse_group)]
    group: GroupId,
    /// Move the shard even if the group is down or full, or if an earlier configuration change is
    /// stalled.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    change: HandoverArgs,
}

pub async fn join(args: &JoinArgs) -> CliResult {
    let group = args.group;
    let change = &args.change;
    let goal = HandoverGoal::Joined(args.group);
    let (client, local) = change.cluster.connect().await?;
    match local {
        Some(local) => start_group(&client, local, args).await?,
        None if !is_known(&client, group) => return Err(unknown_group(group)),
        None => {}
    }
    let procedures = ClusterProcedures(&client);
    let config = with_disk_warnings(&client, procedures.begin_join(group, args.force)).await?;
    change.wait(&client, (goal, group), config).await?;
    let state = if change.no_wait { "is joining" } else { "has joined" };
    change.report(&format!("{group} {state}"), config)
}

/// Starts the servers of the group that belong to this machine. Creates an unknown group.
async fn start_group(client: &Client, mut local: LocalCluster, args: &JoinArgs) -> CliResult {
    let role = NodeRole::Group(args.group);
    let deadline = Instant::now() + args.change.cluster.timeout;
    let _lock = local.lock()?;
    client.add_to_registry(&local.config);
    if !is_known(client, args.group) {
        // Without the controller, the new servers would stay behind unused.
        ClusterProcedures(client).configuration_for_change().await?;
        let host = local.common_host(client).ok_or_else(|| unknown_group(args.group))?;
        let dir = local.file.parent().unwrap_or(Path::new("")).to_path_buf();
        let default = local.config.with_role(NodeRole::Controller).count() as u32;
        let names = group_node_names(args.group, args.replicas.unwrap_or(default));
        add_nodes(&mut local.config, &dir, &host, &names, false)?;
        local.save()?;
        client.add_to_registry(&local.config);
    }
    let nodes = Vec::from_iter(local.config.with_role(role).filter(|node| !node.is_elsewhere()));
    let mut supervisor = LocalCluster::supervisor();
    for node in &nodes {
        local.start(&mut supervisor, node)?;
    }
    for node in nodes {
        local.wait_until_started(&mut supervisor, node, deadline).await?;
    }
    sync_registries(client, deadline).await
}

fn is_known(client: &Client, group: GroupId) -> bool {
    client.nodes().iter().any(|node| node.role == NodeRole::Group(group))
}

fn unknown_group(group: GroupId) -> CliError {
    CliError::failed(format!(
        "{group} is unknown, and the cluster is not on this machine alone: list the servers of the \
         group in the configuration, run `node start` on their machines, and repeat the command"
    ))
}

pub async fn leave(LeaveArgs { group, force, change }: &LeaveArgs) -> CliResult {
    let (client, _) = change.cluster.connect().await?;
    let procedures = ClusterProcedures(&client);
    let (config, has_successor) =
        with_disk_warnings(&client, procedures.begin_leave(*group, *force)).await?;
    if has_successor {
        change.wait(&client, (HandoverGoal::Left(*group), *group), config).await?;
    } else {
        note(&format!("warning: keep the nodes of {group} until another group has its shards"));
    }
    let is_safe = has_successor && !change.no_wait;
    print(if change.json {
        format!("{}\n", json!({ "configuration": config, "safe_to_switch_off": is_safe }))
    } else if is_safe {
        format!("{group} has left ({config})\nits nodes are safe to switch off\n")
    } else if has_successor {
        format!("{group} is leaving ({config}): keep its nodes running (see `cluster status`)\n")
    } else {
        format!("{group} has left ({config})\n")
    })
}

pub async fn move_shard(MoveArgs { shard, group, force, change }: &MoveArgs) -> CliResult {
    let (client, _) = change.cluster.connect().await?;
    let shard = ShardId(*shard);
    let procedures = ClusterProcedures(&client);
    let config = with_disk_warnings(&client, procedures.begin_move(shard, *group, *force)).await?;
    change.wait(&client, (HandoverGoal::Moved(shard), *group), config).await?;
    change.report(&format!("{shard} is assigned to {group}"), config)
}

impl HandoverArgs {
    async fn wait(
        &self,
        client: &Client,
        goal: (HandoverGoal, GroupId),
        config: ConfigNum,
    ) -> CliResult {
        if self.no_wait {
            return Ok(());
        }
        let mut lines = WaitLines::start();
        let procedures = ClusterProcedures(client);
        with_disk_warnings(client, procedures.finish_handover(goal, config, |it| lines.show(it)))
            .await
    }

    fn report(&self, change: &str, config: ConfigNum) -> CliResult {
        print(match self.json {
            true => format!("{}\n", json!({ "configuration": config })),
            false => format!("{change} ({config})\n"),
        })
    }
}
