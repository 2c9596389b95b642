//! `shardlab cluster members` and `cluster replace`: show and change the members of a group or of
//! the controller.

use super::requests::{STATUS_TIMEOUT, require_reachable, stop_by_request, sync_registries};
use crate::commands::disks::with_disk_warnings;
use crate::commands::local::{LocalCluster, add_nodes};
use crate::commands::progress::note;
use crate::commands::target::{ClusterArgs, parse_group};
use crate::commands::{CliError, CliResult, print};
use clap::Parser;
use labrpc::NodeId;
use rustix::process::Signal;
use serde_json::json;
use server::client::Client;
use server::{GroupMembers, NodeConfig, NodeRole};
use shardlab::ProcedureError;
use shardlab::operations::{ClusterProcedures, ReplacementSite};
use std::path::Path;
use std::time::{Duration, Instant};

/// Show or change the members of a group or of the controller.
#[derive(Parser)]
pub struct MembersArgs {
    /// Group number, or `controller`.
    #[arg(value_parser = parse_role)]
    group: NodeRole,
    /// Add and remove members, one at a time, until the group consists of these nodes (names or
    /// addresses). New nodes must already be running with `joins = true`.
    #[arg(long, value_delimiter = ',', value_name = "NODE,...")]
    set: Vec<String>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Permanently replace a server with a new one.
///
/// This starts the new server and waits for it to catch up and become a voter, then removes the old
/// server from the group and stops it. If the command is interrupted, run it again to pick up where
/// it left off.
///
/// If the cluster spans several machines, you need to start the new server yourself first. Add it
/// to the configuration with `joins = true` and `replaces = "NODE"`, then start it on its own
/// machine.
#[derive(Parser)]
pub struct ReplaceArgs {
    /// Name or address of the old server.
    node: String,
    #[command(flatten)]
    cluster: ClusterArgs,
}

fn parse_role(text: &str) -> Result<NodeRole, String> {
    match text {
        "controller" | "m" => Ok(NodeRole::Controller),
        text => parse_group(text)
            .map(NodeRole::Group)
            .map_err(|error| format!("{error}, or `controller`")),
    }
}

pub async fn members(args: MembersArgs) -> CliResult {
    let MembersArgs { group: role, set, json, cluster } = args;
    let (client, local) = cluster.connect().await?;
    if let Some(local) = &local {
        client.add_to_registry(&local.config);
    }
    if !set.is_empty() {
        let find = |node: &String| {
            client.find(node).ok_or_else(|| {
                CliError::usage(format!("there is no node `{node}`: check `cluster status`"))
            })
        };
        let nodes = set.iter().map(find).collect::<Result<Vec<_>, _>>()?;
        if let Some(other) = nodes.iter().find(|node| node.role != role) {
            let name = &other.name;
            let other = other.role;
            return Err(CliError::usage(format!("{name} has the role `{other}`, not `{role}`")));
        }
        let voters: Vec<NodeId> = nodes.iter().map(|node| node.id).collect();
        let procedures = ClusterProcedures(&client);
        with_disk_warnings(&client, procedures.set_members(role, &voters, show_wait)).await?;
    }
    let members = super::health::current_members(&client, role, cluster.timeout).await?;
    print(format_members(&client, role, &members, json))
}

pub async fn replace(args: ReplaceArgs) -> CliResult {
    let ReplaceArgs { node, cluster } = args;
    let mut local = cluster.local().await?;
    let _lock = local.lock()?;
    let old = local.find(&node, cluster.timeout).await?.clone();
    let client = local.connect(cluster.timeout).await?;
    client.add_to_registry(&local.config);
    let mut site = LocalReplacement { local, client: &client, old: &old, timeout: cluster.timeout };
    let procedures = ClusterProcedures(&client);
    let new = with_disk_warnings(&client, procedures.replace(old.role, old.id, &mut site)).await?;
    print(match new.and_then(|new| site.local.config.nodes.get(&new)) {
        Some(new) => format!("{} has replaced {}\n", new.name, old.name),
        None => format!("{} is no longer a member of {}\n", old.name, old.role),
    })
}

/// The processes and the configuration file of a replacement.
struct LocalReplacement<'a> {
    local: LocalCluster,
    client: &'a Client,
    old: &'a NodeConfig,
    timeout: Duration,
}

impl ReplacementSite for LocalReplacement<'_> {
    async fn start_successor(&mut self) -> Result<NodeId, ProcedureError> {
        let deadline = Instant::now() + self.timeout;
        Ok(start_successor(&mut self.local, self.client, self.old, deadline).await?)
    }

    async fn retire(&mut self) -> Result<(), ProcedureError> {
        let deadline = Instant::now() + self.timeout;
        Ok(remove_node(&mut self.local, self.client, self.old, deadline).await?)
    }

    fn show_wait(&mut self, reason: &str) {
        show_wait(reason);
    }
}

fn show_wait(reason: &str) {
    note(&format!("waiting: {reason}"));
}

async fn start_successor(
    local: &mut LocalCluster,
    client: &Client,
    old: &NodeConfig,
    deadline: Instant,
) -> Result<NodeId, CliError> {
    // An interrupted command may have created the new server.
    let existing =
        local.config.with_role(old.role).find(|node| node.replaces.as_ref() == Some(&old.name));
    let name = match existing.map(|node| node.name.clone()) {
        Some(name) => name,
        None => create_replacement(local, client, old)?,
    };
    let new = local.config.find(&name).expect("the configuration contains the new node").clone();
    client.add_to_registry(&local.config);
    require_reachable(client, |node| node.id == new.id)?;
    if !new.is_elsewhere() || client.status(new.id, 3 * STATUS_TIMEOUT).await.is_none() {
        let mut supervisor = LocalCluster::supervisor();
        local.start(&mut supervisor, &new)?;
        local.wait_until_started(&mut supervisor, &new, deadline).await?;
    }
    sync_registries(client, deadline).await?;
    print(format!("{} is running\n", new.name))?;
    Ok(new.id)
}

/// Stops a node and removes it from the configuration and from all registries.
async fn remove_node(
    local: &mut LocalCluster,
    client: &Client,
    node: &NodeConfig,
    deadline: Instant,
) -> CliResult {
    let stopped =
        !node.is_elsewhere() && LocalCluster::supervisor().stop(node.into(), Signal::TERM).await?;
    if !stopped && client.status(node.id, STATUS_TIMEOUT).await.is_some() {
        stop_by_request(client, node.id, &node.name).await?;
    }
    local.config.remove(node.id);
    local.save()?;
    client.add_to_registry(&local.config);
    sync_registries(client, deadline).await?;
    if local.common_host(client).is_none() {
        note(&format!("`{}` has changed: copy it to the other machines", local.file.display()));
    }
    Ok(())
}

/// Adds a server on a free port of this machine to the configuration. Returns the server's name.
fn create_replacement(
    local: &mut LocalCluster,
    client: &Client,
    old: &NodeConfig,
) -> Result<String, CliError> {
    let host = local.common_host(client).ok_or_else(|| {
        CliError::failed(format!(
            "the cluster is not on this machine alone: list the new server in `{}` with \
             `joins = true` and `replaces = \"{}\"`, run `node start` on its machine, and repeat \
             the command",
            local.file.display(),
            old.name
        ))
    })?;
    let name = local.config.next_name(old.role);
    let dir = local.file.parent().unwrap_or(Path::new("")).to_path_buf();
    add_nodes(&mut local.config, &dir, &host, std::slice::from_ref(&name), true)?;
    let mut nodes = local.config.nodes.values_mut();
    nodes
        .find(|node| node.name == name)
        .into_iter()
        .for_each(|node| node.replaces = Some(old.name.clone()));
    local.save()?;
    Ok(name)
}

fn format_members(client: &Client, role: NodeRole, members: &GroupMembers, json: bool) -> String {
    let nodes = client.nodes();
    let name = |id: NodeId| {
        let found = nodes.iter().find(|node| node.id == id);
        found.map_or_else(|| id.to_string(), |node| node.name.clone())
    };
    if !json {
        return format!("{role}: {}\n", members.describe(name));
    }
    let names = |ids: &[NodeId]| ids.iter().copied().map(name).collect::<Vec<_>>();
    let GroupMembers { voters, learners, committed } = members;
    let voters = names(voters);
    let learners = names(learners);
    let members =
        json!({ "role": role, "voters": voters, "learners": learners, "committed": committed });
    format!("{members}\n")
}
