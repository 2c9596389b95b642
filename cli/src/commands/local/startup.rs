//! Starts the nodes of a cluster on this machine, and waits until they serve.
//!
//! The file `started` next to the cluster configuration lists the nodes that have run. Each line
//! contains the id of a cluster and the name of a node. A listed node must not start again without
//! its data directory: it would forget its vote and the entries that it has acknowledged (thesis
//! 3.8).

use super::cluster::LocalCluster;
use super::nodes::{LocalNode, LocalNodes};
use crate::commands::{CliError, CliResult};
use futures::future::join_all;
use labrpc::net::probe;
use rustix::process::Signal;
use server::client::{Client, ClientError, ClientOptions};
use server::{DataDir, NodeConfig, Status, processes};
use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Once;
use std::time::{Duration, Instant};
use userio::text::{self, TextLimits};

/// Timeout for a graceful stop.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(15);
const STARTED_FILE: &str = "started";
/// Timeout for one attempt to get a reply from a starting node.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

impl From<&NodeConfig> for LocalNode {
    fn from(node: &NodeConfig) -> LocalNode {
        LocalNode { name: node.name.clone(), dir: node.dir.clone() }
    }
}

impl LocalCluster {
    pub fn supervisor() -> LocalNodes {
        LocalNodes::new(STOP_TIMEOUT, |name, signal| match signal {
            Signal::KILL => CliError::unknown(format!("{name} is still running after SIGKILL")),
            _ => CliError::failed(format!(
                "{name} does not stop: use `cluster kill {name}`, which loses no acknowledged write"
            )),
        })
    }

    /// The nodes of this machine.
    pub fn nodes(&self) -> Vec<LocalNode> {
        self.config
            .nodes
            .values()
            .filter(|node| !node.is_elsewhere())
            .map(LocalNode::from)
            .collect()
    }

    /// Starts a node, unless it is already running. Fails if the node has run before and
    /// has lost its data directory.
    pub fn start(&self, supervisor: &mut LocalNodes, node: &NodeConfig) -> CliResult {
        require_here(node, "node start")?;
        if LocalNode::from(node).is_running()? {
            return Ok(());
        }
        self.record_started();
        check_data_dir(&self.file, self.config.cluster, node)?;
        supervisor.start(node.into(), |program| processes::start(program, &self.file, node))?;
        Ok(())
    }

    /// Adds the nodes that have run to the file `started`. If that fails, each command prints one
    /// warning and continues: nodes can run without this file, which only protects from mistakes.
    pub fn record_started(&self) {
        static WARNING: Once = Once::new();
        if let Err(error) = self.update_started() {
            // Not `eprintln`, which panics if the terminal has been closed.
            WARNING.call_once(|| _ = writeln!(io::stderr(), "warning: {}", error.message()));
        }
    }

    fn update_started(&self) -> CliResult {
        let cluster = self.config.cluster;
        let listed = started_nodes(&self.file, cluster)?;
        let path = self.file.with_file_name(STARTED_FILE);
        let failed = |error: io::Error| {
            CliError::failed(format!("cannot update `{}`: {error}", path.display()))
        };
        let mut new = String::new();
        for node in self.config.nodes.values().filter(|node| !listed.contains(&node.name)) {
            if DataDir::belongs_to(&node.dir, cluster) && !node.is_elsewhere() {
                new += &format!("{cluster} {}\n", node.name);
            }
        }
        if !new.is_empty() {
            // In one write, because several commands may add nodes at the same time.
            let file = OpenOptions::new().create(true).append(true).open(&path);
            let mut file = file.map_err(failed)?;
            file.write_all(new.as_bytes()).and_then(|()| file.sync_all()).map_err(failed)?;
        }
        Ok(())
    }

    /// Waits until a node serves, which it does after it has read its disk. Fails as
    /// [`LocalNodes::wait_until`] does.
    pub async fn wait_until_started(
        &self,
        supervisor: &mut LocalNodes,
        node: &NodeConfig,
        deadline: Instant,
    ) -> CliResult {
        let options = self.client_options(REPLY_TIMEOUT)?;
        let process = LocalNode::from(node);
        let serves = async || {
            let service = status_of(node, &options).await?.and_then(|status| status.service);
            Ok((process.is_running()? && service.is_some()).then_some(()))
        };
        supervisor.wait_until(&process, deadline, serves).await?;
        self.record_started();
        Ok(())
    }

    /// Waits until each other server of the node's group has accepted the node or does not reply.
    /// Returns whether any server has accepted the node. The servers refuse a node that has lost
    /// files. Such a node stops, and this function fails with the last error in its log.
    pub async fn wait_until_accepted(
        &self,
        supervisor: &mut LocalNodes,
        node: &NodeConfig,
        deadline: Instant,
    ) -> Result<bool, CliError> {
        let options = self.client_options(REPLY_TIMEOUT)?;
        let is_accepted = async || {
            let Some(Status { accepted_by, .. }) = status_of(node, &options).await? else {
                return Ok(None);
            };
            let others = self.config.with_role(node.role).filter(|other| other.id != node.id);
            let (accepted, rest): (Vec<_>, Vec<_>) =
                others.partition(|other| accepted_by.contains(&other.id));
            let rest = join_all(rest.into_iter().map(|other| if_running(other, &options))).await;
            let Some(waiting) = rest.into_iter().flatten().next() else {
                return Ok(Some(!accepted.is_empty()));
            };
            if Instant::now() >= deadline {
                return Err(CliError::unknown(format!(
                    "{} is running, but has not reached {}: check the network between them",
                    node.name, waiting.name
                )));
            }
            Ok(None)
        };
        supervisor.wait_until(&node.into(), deadline, is_accepted).await
    }
}

/// Returns the node if it replies at its address.
async fn if_running<'a>(node: &'a NodeConfig, options: &ClientOptions) -> Option<&'a NodeConfig> {
    let peer = probe(&node.address, options.tls.as_ref(), options.timeout).await.ok()?;
    (peer.node == node.id).then_some(node)
}

/// Fails if a node of this cluster has run before and has lost its data directory. `config_file` is
/// the cluster configuration, next to the file `started`.
pub fn check_data_dir(config_file: &Path, cluster: u64, node: &NodeConfig) -> CliResult {
    let NodeConfig { name, dir, .. } = node;
    DataDir::check_format(dir).map_err(CliError::failed)?;
    if !started_nodes(config_file, cluster)?.contains(name)
        || DataDir::has_owner(dir).map_err(CliError::failed)?
    {
        return Ok(());
    }
    Err(CliError::failed(format!(
        "{name} has run before, but its data directory `{}` is missing or has no `owner`; a server \
         that forgets its vote and its log can lose acknowledged writes, so run \
         `cluster replace {name}`; if most servers of its group are lost, start the other nodes with \
         `cluster restart NODE`, and use `cluster recover`",
        dir.display()
    )))
}

/// Fails if a node belongs to another machine, where the operator must run `command`.
pub fn require_here(node: &NodeConfig, command: &str) -> CliResult {
    if !node.is_elsewhere() {
        return Ok(());
    }
    Err(CliError::failed(format!(
        "{} belongs to another machine ({}): run `{command}` there",
        node.name, node.address
    )))
}

/// Reads the names of the nodes of a cluster that have run. Ignores nodes of other clusters, which
/// may have used the same directory. Fails if a line is invalid: a command that ignored the line
/// could start a node that has lost its data.
fn started_nodes(config_file: &Path, cluster: u64) -> Result<BTreeSet<String>, CliError> {
    let path = config_file.with_file_name(STARTED_FILE);
    let failed =
        |problem: String| CliError::failed(format!("cannot read `{}`: {problem}", path.display()));
    let text = match text::read(&path, TextLimits::SMALL) {
        Ok(text) => text,
        Err(missing) if missing.kind() == io::ErrorKind::NotFound => return Ok(BTreeSet::new()),
        Err(error) => return Err(failed(error.to_string())),
    };
    let mut names = BTreeSet::new();
    for (line, number) in text.lines().zip(1..) {
        let parts =
            line.split_once(' ').filter(|(_, name)| !name.is_empty() && !name.contains(' '));
        match parts.map(|(id, name)| (id.parse::<u64>(), name)) {
            Some((Ok(id), name)) if id == cluster => _ = names.insert(name.to_string()),
            Some((Ok(_), _)) => {}
            _ => {
                return Err(failed(format!(
                    "line {number} is `{line}`, but must contain a cluster id and the name of a node \
                     that has run, such as `{cluster} m1`; correct the line"
                )));
            }
        }
    }
    Ok(names)
}

/// Returns the status of a node; `None` if the node does not reply. First checks which node replies
/// at the address, because another process may use the port.
async fn status_of(node: &NodeConfig, options: &ClientOptions) -> Result<Option<Status>, CliError> {
    if if_running(node, options).await.is_none() {
        return Ok(None);
    }
    let client = match Client::connect(std::slice::from_ref(&node.address), options.clone()).await {
        Ok(client) => client,
        Err(ClientError::Connect(_)) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let status = client.status(node.id, options.timeout).await;
    client.close().await;
    Ok(status)
}
