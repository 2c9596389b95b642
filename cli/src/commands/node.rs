//! `shardlab node`: runs one node in this process, or verifies the files of a running one.

use super::local::check_data_dir;
use super::local::foreground::{self, LogFormat};
use super::storage_args::StorageArgs;
use super::target::{ClusterArgs, find_node, unknown_node};
use super::tls_args::TlsArgs;
use super::{CliError, CliResult, block_on, print};
use bytesize::ByteSize;
use clap::{Parser, Subcommand};
use server::{ClusterConfig, ConfigError, NodeConfig, node};
use shardlab::rsm::storage::ScrubReport;
use std::path::PathBuf;
use tokio::runtime::Builder;
use tracing_subscriber::filter::Targets;

/// Run or verify one node of a cluster.
#[derive(Parser)]
pub struct NodeCommandArgs {
    #[command(subcommand)]
    command: NodeCommand,
}

#[derive(Subcommand)]
enum NodeCommand {
    /// Start a node and run it until it receives SIGTERM, SIGINT or SIGHUP.
    ///
    /// You can describe the cluster in a file with --config, or on the command line with --cluster,
    /// --dir and one --node option per node.
    Start(Box<Start>),
    /// Ask a running node to verify the checksums of all its files.
    ///
    /// The node keeps serving requests during the scrub. If its state or log turns out to be
    /// corrupt, restart the node so that it fetches a fresh copy from its group. Take a backup
    /// first if the group would lose its majority without this node.
    Scrub(Box<ScrubArgs>),
}

#[derive(Parser)]
struct Start {
    /// Read the cluster configuration from this file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Start the node with this name or address [default: `this_node` in the file]
    #[arg(long)]
    name: Option<String>,
    /// Cluster id, a positive number that must be the same on all nodes.
    #[arg(long, conflicts_with = "config", value_name = "ID")]
    cluster: Option<u64>,
    /// Number of shards. This must be the same on all nodes and cannot be changed later.
    #[arg(long, conflicts_with = "config", default_value_t = 16)]
    shards: u32,
    /// Store the node's data in this directory.
    #[arg(long, conflicts_with = "config", value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Declare a node in the cluster, for example g1-2=10.0.0.1:7102. Names are m1, m2, ... for the
    /// controller and g1-1, g1-2, ... for group 1. Repeat the option for each node, including this
    /// one.
    #[arg(long = "node", conflicts_with = "config", value_name = "NAME=HOST:PORT")]
    nodes: Vec<String>,
    /// Declare a node that will join an existing group. Use `cluster members` to make it a member.
    #[arg(long = "joins", conflicts_with = "config", value_name = "NAME=HOST:PORT")]
    joining: Vec<String>,
    /// Read the cluster's shared secret from this file.
    #[arg(long, conflicts_with = "config", value_name = "FILE")]
    secret_file: Option<PathBuf>,
    // These options take precedence over the configuration file.
    #[command(flatten)]
    tls: TlsArgs,
    #[command(flatten)]
    storage: StorageArgs,
    /// Format of the log written to standard error.
    #[arg(long, value_enum, default_value = "text")]
    log_format: LogFormat,
    /// Log level, either global or per module, for example `info,shardlab::net=debug`.
    #[arg(long, value_name = "FILTER", default_value = "info")]
    log: Targets,
    /// Append the node's events and messages to this file, for `shardlab view`. The file grows by
    /// about 1 kB for each write.
    #[arg(long, value_name = "FILE")]
    events: Option<PathBuf>,
    /// Plant a known bug in this node, to see whether a test detects it (see `shardlab list bugs`).
    #[cfg(feature = "zoo")]
    #[arg(long)]
    bug: Option<server::PlantedBug>,
}

#[derive(Parser)]
pub(super) struct ScrubPace {
    /// Limit how much data the scrub reads per second.
    #[arg(long, value_name = "SIZE", default_value = "50MB", value_parser = parse_rate)]
    pub rate: u64,
}

#[derive(Parser)]
struct ScrubArgs {
    /// Name or address of the node, or an alias such as `g1-leader` for the leader of group 1.
    node: String,
    #[command(flatten)]
    pace: ScrubPace,
    #[command(flatten)]
    cluster: ClusterArgs,
}

fn parse_rate(text: &str) -> Result<u64, String> {
    let rate = text.parse::<ByteSize>()?.as_u64();
    if rate >= 100_000 { Ok(rate) } else { Err("use at least 100kB".into()) }
}

pub fn node(args: NodeCommandArgs) -> CliResult {
    match args.command {
        NodeCommand::Start(start) => run(&start),
        NodeCommand::Scrub(args) => block_on(scrub(&args)),
    }
}

fn run(start: &Start) -> CliResult {
    let mut config = start.cluster_config().map_err(CliError::usage)?;
    config.storage = start.storage.apply(config.storage);
    let mut config = config.validated("the command line").map_err(CliError::usage)?;
    server::names::learn_from(&config);
    config.tls = start.tls.files()?.or(config.tls);
    let name = start.name.clone().or(config.this_node.clone());
    let name = name
        .ok_or_else(|| CliError::usage("no node given: use --name, or `this_node` in the file"))?;
    let Some(this_node) = config.find_node(&name) else {
        return Err(unknown_node(&name, config.nodes.values().map(|node| &*node.name)));
    };
    if let Some(file) = &start.config {
        check_data_dir(file, config.cluster, this_node)?;
    }
    let name = &this_node.name;
    let log = foreground::prepare(&config.storage, start.log_format, start.log.clone());
    let bug = start.planted_bug();
    let events = start.events.as_deref();
    foreground::run(
        &log,
        Builder::new_multi_thread().worker_threads(workers(&config, this_node)),
        async |stop| node::run(&config, name, bug, events, stop).await,
    )
}

/// If the nodes of a machine outnumber its cores, a second worker only adds wake-ups. The disk
/// engine needs it in any case, because its reads block one.
fn workers(config: &ClusterConfig, this_node: &NodeConfig) -> usize {
    let host = |node: &NodeConfig| node.address.rsplit_once(':').map(|it| it.0.to_owned());
    let neighbours = config.nodes.values().filter(|node| host(node) == host(this_node)).count();
    let is_crowded = std::thread::available_parallelism().is_ok_and(|it| it.get() < neighbours);
    if is_crowded && config.storage.budget().is_none() { 1 } else { 2 }
}

impl Start {
    fn cluster_config(&self) -> Result<ClusterConfig, ConfigError> {
        if let Some(file) = &self.config {
            return ClusterConfig::load(file);
        }
        let location = "the command line";
        let invalid = |problem: String| ConfigError { location: location.into(), problem };
        let (Some(cluster), Some(dir)) = (self.cluster, &self.dir) else {
            return Err(invalid("use --config, or all of --cluster, --dir and --node".into()));
        };
        let secret_file = self.secret_file.clone();
        let mut config =
            ClusterConfig { shards: self.shards, secret_file, ..ClusterConfig::new(cluster) };
        for (option, nodes, joins) in
            [("--node", &self.nodes, false), ("--joins", &self.joining, true)]
        {
            for node in nodes {
                let (name, address) = node
                    .split_once('=')
                    .ok_or_else(|| invalid(format!("{option} is `{node}`: use NAME=HOST:PORT")))?;
                config.add_named(name, address, dir.clone(), joins).map_err(invalid)?;
            }
        }
        config.validated(location)
    }

    #[cfg(feature = "zoo")]
    fn planted_bug(&self) -> Option<server::PlantedBug> {
        self.bug
    }

    #[cfg(not(feature = "zoo"))]
    fn planted_bug(&self) -> Option<server::PlantedBug> {
        None
    }
}

async fn scrub(ScrubArgs { node, pace, cluster }: &ScrubArgs) -> CliResult {
    let (client, _) = cluster.connect().await?;
    let node = find_node(&client, node, cluster.timeout).await?;
    print_scrub(&node.name, client.scrub(node.id, pace.rate).await)
}

pub(super) fn print_scrub(name: &str, report: Option<ScrubReport>) -> CliResult {
    let Some(report) = report else {
        let problem =
            format!("{name} does not reply: check a stopped node with `shardlab inspect`");
        return Err(CliError::unknown(problem));
    };
    if !report.problems.is_empty() {
        return Err(CliError::failed(format!("{name}: {}", report.problems.join("; "))));
    }
    print(format!("{name} is intact: {} in {}\n", ByteSize(report.bytes), report.files.join(", ")))
}
