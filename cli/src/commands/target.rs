//! Finds the cluster for a command: by a directory on this machine, or by the address of a node.
//! Without options, the environment names the cluster.

use super::local::{CONFIG_FILE, LocalCluster, POLL_INTERVAL, variable};
use super::tls_args::TlsArgs;
use super::{CliError, positive_duration};
use clap::Args;
use labrpc::net::Secret;
use server::client::{Client, ClientOptions};
use server::{ClusterConfig, NodeConfig, NodeInfo, NodeRole, Status};
use shardlab::shardmaster::GroupId;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Variables of the environment that replace --dir, --endpoint and the content of --secret-file.
pub const DIR: &str = "SHARDLAB_DIR";
pub const ENDPOINT: &str = "SHARDLAB_ENDPOINT";
pub const SECRET: &str = "SHARDLAB_SECRET";

#[derive(Args)]
pub struct ClusterArgs {
    /// Use the local cluster stored in this directory [env: SHARDLAB_DIR]
    #[arg(long, conflicts_with = "endpoint", value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Connect to the cluster through this node. Repeat the option to list fallback nodes
    /// [env: SHARDLAB_ENDPOINT]
    #[arg(long, value_name = "HOST:PORT")]
    pub endpoint: Vec<String>,
    /// Read the cluster's shared secret from this file. Not needed with --dir [env:
    /// SHARDLAB_SECRET for the secret itself]
    #[arg(long, value_name = "FILE")]
    pub secret_file: Option<PathBuf>,
    #[command(flatten)]
    pub tls: TlsArgs,
    /// Timeout for each step of the command.
    #[arg(long, value_name = "DURATION", value_parser = positive_duration, default_value = "30s")]
    pub timeout: Duration,
}

/// Where to find a cluster.
enum Location {
    Dir(PathBuf),
    Endpoints(Vec<String>),
}

impl ClusterArgs {
    /// Options take precedence over the environment.
    fn location(&self) -> Result<Location, CliError> {
        if let Some(dir) = &self.dir {
            return Ok(Location::Dir(dir.clone()));
        }
        if !self.endpoint.is_empty() {
            return Ok(Location::Endpoints(self.endpoint.clone()));
        }
        match (variable(DIR), variable(ENDPOINT)) {
            (Some(dir), None) => Ok(Location::Dir(userio::path::expand(dir))),
            (None, Some(endpoints)) => {
                let endpoints = endpoints.to_string_lossy();
                let endpoints = endpoints.split(',').map(|endpoint| endpoint.trim().into());
                Ok(Location::Endpoints(endpoints.collect()))
            }
            (Some(_), Some(_)) => Err(CliError::usage(format!(
                "{DIR} and {ENDPOINT} are both set: unset one, or use --dir or --endpoint"
            ))),
            (None, None) => Err(CliError::usage(format!(
                "no cluster given: use --dir DIR or --endpoint HOST:PORT, or set {DIR} or \
                 {ENDPOINT}"
            ))),
        }
    }

    /// Whether the user has named the directory of the cluster.
    pub fn names_dir(&self) -> bool {
        matches!(self.location(), Ok(Location::Dir(_)))
    }

    /// Connects to the cluster. Also returns its directory and configuration if they are on this
    /// machine.
    pub async fn connect(&self) -> Result<(Client, Option<LocalCluster>), CliError> {
        let endpoints = match self.location()? {
            Location::Dir(dir) => {
                let local = self.load(&dir)?;
                return Ok((local.connect(self.timeout).await?, Some(local)));
            }
            Location::Endpoints(endpoints) => endpoints,
        };
        let mut options = ClientOptions { timeout: self.timeout, ..ClientOptions::default() };
        if let Some(file) = &self.secret_file {
            userio::secret::warn_of_mark(file);
            options = options.with_secret_file(file).map_err(CliError::usage)?;
        } else {
            options.secret = secret_from_environment()?;
        }
        if let Some(files) = self.tls.files()? {
            options = options.with_tls_files(&files).map_err(CliError::usage)?;
        }
        let client = Client::connect(&endpoints, options).await?;
        let local = find_local(&client);
        Ok((client, local))
    }

    /// Returns the cluster, or an error if its directory is not on this machine.
    pub async fn local(&self) -> Result<LocalCluster, CliError> {
        if let Location::Dir(dir) = self.location()? {
            return self.load(&dir);
        }
        let (_, local) = self.connect().await?;
        local.ok_or_else(|| {
            CliError::failed(
                "the data directories are not on this machine: run this command on the machine of the node",
            )
        })
    }

    fn load(&self, dir: &Path) -> Result<LocalCluster, CliError> {
        let file = dir.join(CONFIG_FILE);
        if !file.exists() {
            let dir = dir.display();
            return Err(CliError::usage(format!(
                "there is no cluster in `{dir}`: create one with `cluster up`"
            )));
        }
        if self.tls.files()?.is_some() {
            return Err(CliError::usage(
                "--dir already selects the certificates: omit --ca-file, --cert-file and --key-file",
            ));
        }
        let config = ClusterConfig::load(&file).map_err(CliError::usage)?;
        server::names::learn_from(&config);
        Ok(LocalCluster { config, file })
    }
}

fn secret_from_environment() -> Result<Option<Secret>, CliError> {
    let Some(secret) = variable(SECRET) else { return Ok(None) };
    let secret = secret.as_encoded_bytes().trim_ascii();
    if secret.len() < Secret::MIN_LEN {
        let length = secret.len();
        let min = Secret::MIN_LEN;
        return Err(CliError::usage(format!("{SECRET} has {length} bytes: use at least {min}")));
    }
    Ok(Some(Secret::new(secret)))
}

/// Looks for the cluster configuration next to the data directories that the nodes report.
fn find_local(client: &Client) -> Option<LocalCluster> {
    client.nodes().into_iter().filter(|node| !node.data_dir.is_empty()).find_map(|node| {
        let file = Path::new(&node.data_dir).parent()?.join(CONFIG_FILE);
        let config =
            ClusterConfig::load(&file).ok().filter(|it| it.cluster == client.cluster_id())?;
        Some(LocalCluster { file, config })
    })
}

impl LocalCluster {
    /// Finds a node by name or address. `g1-leader` is the leader of group 1, and `m-leader` is the
    /// leader of the controller.
    pub async fn find(&self, node: &str, timeout: Duration) -> Result<&NodeConfig, CliError> {
        let found = match led_role(node) {
            Some(role) => {
                let client = self.connect(timeout).await?;
                client.add_to_registry(&self.config);
                self.config.nodes.get(&wait_for_leader(&client, role, timeout).await?.id)
            }
            None => self.config.find_node(node),
        };
        found.ok_or_else(|| unknown_node(node, self.config.nodes.values().map(|node| &*node.name)))
    }
}

/// Parses a group number such as `2` or `g2`.
pub fn parse_group(text: &str) -> Result<GroupId, String> {
    let number = text.strip_prefix('g').unwrap_or(text).parse().ok().filter(|number| *number > 0);
    number.map(GroupId).ok_or_else(|| "use a positive group number".into())
}

/// The group whose leader has this name: `g1-leader` or `m-leader`. `None` for other names.
fn led_role(node: &str) -> Option<NodeRole> {
    let group = node.strip_suffix("-leader")?;
    match group.strip_prefix('g') {
        None => (group == "m").then_some(NodeRole::Controller),
        Some(number) => number.parse().ok().map(|number| NodeRole::Group(GroupId(number))),
    }
}

/// Finds a node as [`LocalCluster::find`] does, but among the nodes that the client knows.
pub async fn find_node(
    client: &Client,
    node: &str,
    timeout: Duration,
) -> Result<NodeInfo, CliError> {
    let found = match led_role(node) {
        Some(role) => {
            let leader = wait_for_leader(client, role, timeout).await?.id;
            client.nodes().into_iter().find(|node| node.id == leader)
        }
        None => client.find(node),
    };
    found.ok_or_else(|| {
        let nodes = client.nodes();
        unknown_node(node, nodes.iter().map(|node| &*node.name))
    })
}

/// The error for a node that does not exist. It lists the valid names.
pub fn unknown_node<'a>(node: &str, names: impl Iterator<Item = &'a str>) -> CliError {
    let names: Vec<&str> = names.collect();
    CliError::usage(format!("there is no node `{node}`: use one of {}", names.join(", ")))
}

/// Waits until a group or the controller has a leader. Returns the leader's status. Fails at once
/// if the group does not exist.
pub async fn wait_for_leader(
    client: &Client,
    role: NodeRole,
    timeout: Duration,
) -> Result<Status, CliError> {
    let roles: BTreeSet<NodeRole> = client.nodes().iter().map(|node| node.role).collect();
    if !roles.contains(&role) {
        let roles: Vec<String> = roles.iter().map(NodeRole::to_string).collect();
        return Err(CliError::usage(format!(
            "there is no {role}: use one of {}",
            roles.join(", ")
        )));
    }
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(status) = client.leader_status(role).await {
            return Ok(status);
        }
        if Instant::now() >= deadline {
            return Err(CliError::unknown(format!("{role} has no leader: check `cluster status`")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
