//! A cluster whose directory is on this machine: its configuration, and connections to it.

use super::ports::LocalPorts;
use crate::commands::{CliError, CliResult};
use server::client::{Client, ClientOptions};
use server::{ClusterConfig, DataDir, NodeConfig, hosts, processes, provide_certificate};
use shardlab::shardmaster::GroupId;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The name of the cluster configuration in the cluster's directory.
pub const CONFIG_FILE: &str = "cluster.toml";

/// A cluster whose directory is on this machine.
pub struct LocalCluster {
    /// The path of the configuration file.
    pub file: PathBuf,
    pub config: ClusterConfig,
}

impl LocalCluster {
    /// Locks and reloads the configuration, to change it. Dropping the returned file releases the
    /// lock.
    pub fn lock(&mut self) -> Result<std::fs::File, CliError> {
        let path = self.file.with_extension("lock");
        let failed = |error: std::io::Error| {
            CliError::failed(format!("cannot lock `{}`: {error}", path.display()))
        };
        let file = std::fs::File::create(&path).map_err(failed)?;
        if rustix::fs::flock(&file, rustix::fs::FlockOperation::NonBlockingLockExclusive).is_err() {
            return Err(CliError::failed(
                "another command is changing this cluster: retry when it has finished",
            ));
        }
        self.config = ClusterConfig::load(&self.file).map_err(CliError::usage)?;
        Ok(file)
    }

    pub fn save(&self) -> CliResult {
        let failed =
            |error| CliError::failed(format!("cannot write `{}`: {error}", self.file.display()));
        self.config.save(&self.file).map_err(failed)
    }

    /// The host for new nodes. `None` if the cluster is not on this machine alone: a command cannot
    /// know where a node belongs then. The cluster may have nodes that this file lacks.
    pub fn common_host(&self, client: &Client) -> Option<String> {
        let known = client.nodes();
        let listed = self.config.nodes.values();
        let addresses = listed.map(|it| &it.address).chain(known.iter().map(|it| &it.address));
        hosts::common_host(addresses).map(String::from)
    }

    /// Connects to a node that runs on this machine, or else to one on another machine.
    pub async fn connect(&self, timeout: Duration) -> Result<Client, CliError> {
        let is_running = |node: &&NodeConfig| matches!(processes::running_pid(node), Ok(Some(_)));
        let (remote, here): (Vec<_>, Vec<_>) =
            self.config.nodes.values().partition(|node| node.is_elsewhere());
        let nodes = here.into_iter().filter(is_running).chain(remote);
        let endpoints: Vec<String> = nodes.map(|node| node.address.clone()).collect();
        if endpoints.is_empty() {
            check_format(&self.config)?;
            return Err(CliError::unknown(
                "no node of the cluster is running: start the cluster with `cluster up`",
            ));
        }
        let client = Client::connect(&endpoints, self.client_options(timeout)?).await;
        client.map_err(|error| check_format(&self.config).err().unwrap_or_else(|| error.into()))
    }

    /// Returns the options of a client, with the secret and the certificates of the cluster.
    pub fn client_options(&self, timeout: Duration) -> Result<ClientOptions, CliError> {
        let secret = self.config.secret().map_err(CliError::usage)?;
        let tls = self.config.client_tls().map_err(CliError::usage)?;
        Ok(ClientOptions { timeout, secret, tls })
    }
}

/// Fails if the data directory of any node has another format than that of this release.
pub fn check_format(config: &ClusterConfig) -> CliResult {
    let mut nodes = config.nodes.values();
    nodes.try_for_each(|node| DataDir::check_format(&node.dir)).map_err(CliError::failed)
}

pub fn group_node_names(group: GroupId, replicas: u32) -> Vec<String> {
    (1..=replicas).map(|nth| format!("g{}-{nth}", group.0)).collect()
}

/// Adds nodes on free ports of `host`, with certificates if the cluster uses TLS, and with
/// the protocols of the other nodes. Set `joins` if the nodes join an existing group.
pub fn add_nodes(
    config: &mut ClusterConfig,
    dir: &Path,
    host: &str,
    names: &[String],
    joins: bool,
) -> CliResult {
    let mut ports = LocalPorts::of(config);
    for name in names {
        config
            .add_named(name, &ports.any_on(host)?, dir.join(name), joins)
            .map_err(CliError::usage)?;
        ports.serve_like_the_others(config, name)?;
        if let Some(node) = config.find(name) {
            provide_certificate(config, name, node.id).map_err(CliError::failed)?;
        }
    }
    Ok(())
}
