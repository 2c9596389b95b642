//! The options that determine the plans, mostly with Maelstrom's names.

use crate::plans::{NemesisKind, RunRules};
use crate::topology::BroadcastTopology;
use crate::wire::FirstNode;
use crate::workload::Workload;
use clap::value_parser;
use labrpc::sim::{DurationRange, NodeSet, SimDuration};
use sim::ConsistencyModel;

/// The runner needs two more nodes, the warm-up one, and no node has the id 0.
pub const MAX_NODES: u32 = NodeSet::CAPACITY - 4;
const MAX_OPERATIONS: f64 = 600_000.0;
/// Operations of a client in a second.
const CLIENT_RATE: f64 = 20.0;
const WAIT_SECONDS: u64 = 20;

// A doc comment would replace the description of each command.
#[derive(Clone, clap::Args)]
#[group(skip)]
pub struct RunShape {
    /// Number of servers to start. If you pass a list such as n1,n2, only its length is used
    /// [default: 3].
    #[arg(long, value_parser = node_number)]
    nodes: Option<u32>,
    /// Start this many servers, with Maelstrom's defaults: --first-node n0 --concurrency 1n
    /// --latency 0.
    #[arg(long, value_name = "N", conflicts_with = "nodes")]
    #[arg(value_parser = value_parser!(u32).range(1..=60))]
    node_count: Option<u32>,
    /// Give the first server this name [default: n1].
    #[arg(long, value_name = "NAME")]
    first_node: Option<FirstNode>,
    /// Run the workload and inject faults for this many seconds per run.
    #[arg(long, visible_alias = "time-limit", value_name = "SECONDS", default_value_t = 10)]
    #[arg(value_parser = value_parser!(u64).range(1..=600))]
    pub time: u64,
    /// Number of seconds to wait for a server to reply to `init`. The same timeout applies when the
    /// test waits for a successful operation before and after injecting faults [default: 20].
    #[arg(long, value_name = "SECONDS", value_parser = value_parser!(u64).range(1..=600))]
    wait: Option<u64>,
    /// Start this many clients. 2n means two for each server [default: 3n].
    #[arg(long, value_name = "N", value_parser = concurrency)]
    concurrency: Option<(u16, bool)>,
    /// Start about this many operations per second [default: 20 per client].
    #[arg(long, value_name = "N", value_parser = rate)]
    rate: Option<f64>,
    /// Delay the messages between servers and services by this many milliseconds [default: 0.5 to 2
    /// ms for all messages].
    #[arg(long, value_name = "MILLIS", value_parser = value_parser!(u64).range(..=5_000))]
    latency: Option<u64>,
    /// Draw each delay from this distribution, whose mean is --latency [default: constant].
    #[arg(long, value_name = "TYPE", requires = "latency")]
    #[arg(value_parser = ["constant", "uniform", "exponential"])]
    latency_dist: Option<String>,
    /// Faults to inject. `run` tests each in a separate scenario, while `hunt` mixes them.
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    pub nemesis: Vec<NemesisKind>,
    /// Approximate length of each --nemesis partition, in seconds [default: 10].
    #[arg(long, value_name = "SECONDS", requires = "nemesis", value_parser = positive)]
    pub nemesis_interval: Option<f64>,
    /// Fraction of operations that must succeed, either `total` or a number from 0 to 1.
    #[arg(long, value_name = "SHARE", value_parser = share)]
    pub availability: Option<u32>,
    /// Network topology to suggest to nodes in the `broadcast` workload [default: grid].
    #[arg(long, value_name = "NAME")]
    topology: Option<BroadcastTopology>,
    /// Check transactions against these consistency models [default: strict-serializable].
    #[arg(long, value_name = "MODELS", value_delimiter = ',')]
    consistency_models: Vec<ConsistencyModel>,
    /// Number of keys in use at a time in the transaction and `kafka` workloads [default: 10].
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=1_000))]
    pub key_count: Option<u64>,
    /// Switch to a fresh key after this many writes (see --key-count) [default: 16].
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    pub max_writes_per_key: Option<u64>,
    /// Maximum number of operations in a transaction [default: 4].
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=32))]
    pub max_txn_length: Option<u64>,
}

// No plan depends on these. A doc comment would replace the description of `run`.
#[derive(Clone, Copy, PartialEq, Default, clap::Args)]
#[group(skip)]
pub struct ConsoleLogs {
    /// Print what the processes write to standard error.
    #[arg(long)]
    pub log_stderr: bool,
    /// Print each message that a process sends.
    #[arg(long)]
    pub log_net_send: bool,
    /// Print each message that a process receives.
    #[arg(long)]
    pub log_net_recv: bool,
}

fn node_number(text: &str) -> Result<u32, &'static str> {
    let next = |count: u32, name| (name == format!("n{}", count + 1)).then_some(count + 1);
    let number = text.parse().ok().or_else(|| text.split(',').try_fold(0, next));
    number.filter(|it| (1..=60).contains(it)).ok_or("use 1 to 60, or the names n1,n2 and so on")
}

fn rate(text: &str) -> Result<f64, &'static str> {
    if text.parse() == Ok(0.0) { Ok(0.0) } else { positive(text) }
}

/// The number, and whether it counts for each server.
fn concurrency(text: &str) -> Result<(u16, bool), &'static str> {
    let number = text.strip_suffix('n').unwrap_or(text).parse().ok().filter(|it| *it > 0);
    Ok((number.ok_or("use a number of clients, such as 4 or 2n")?, text.ends_with('n')))
}

fn positive(text: &str) -> Result<f64, &'static str> {
    let number = text.parse().ok().filter(|it| (0.1..=100_000.0).contains(it));
    number.ok_or("use a number from 0.1 to 100000")
}

/// In parts per million.
fn share(text: &str) -> Result<u32, &'static str> {
    let share = if text == "total" { Some(1.0) } else { text.parse::<f64>().ok() };
    let share = share.filter(|it| (0.0..=1.0).contains(it));
    Ok((share.ok_or("use `total` or a number from 0 to 1")? * 1e6).round() as u32)
}

impl RunShape {
    pub fn servers(&self) -> u32 {
        self.node_count.or(self.nodes).unwrap_or(3)
    }

    pub fn clients(&self) -> u32 {
        let default = if self.node_count.is_some() { 1 } else { 3 };
        let (number, is_each) = self.concurrency.unwrap_or((default, true));
        u32::from(number) * if is_each { self.servers() } else { 1 }
    }

    pub fn rate(&self) -> f64 {
        self.rate.unwrap_or(CLIENT_RATE * f64::from(self.clients()))
    }

    pub fn has_default_load(&self) -> bool {
        self.rate.is_none() && self.concurrency.is_none() && self.node_count.is_none()
    }

    /// `None`: the network is that of the laboratory, not that of Maelstrom.
    pub fn latency(&self) -> Option<DurationRange> {
        let mean = self.latency.or(self.node_count.map(|_| 0))?;
        let spread = if self.latency_dist.as_deref() == Some("uniform") { mean } else { 0 };
        Some(DurationRange::millis(mean - spread, mean + spread))
    }

    pub fn rules(&self) -> RunRules {
        self.applied_to(&RunRules {
            servers: self.servers(),
            first_node: FirstNode::N1,
            wait: SimDuration::secs(WAIT_SECONDS),
            latency: DurationRange::ZERO,
            is_exponential: false,
            topology: BroadcastTopology::default(),
            consistency_model: ConsistencyModel::StrictSerializable,
            availability_ppm: 0,
            min_successes: 0,
            fingerprint: 0,
        })
    }

    /// Replaces the rules that the command line names.
    pub fn applied_to(&self, rules: &RunRules) -> RunRules {
        let first_node = self.first_node.or(self.node_count.map(|_| FirstNode::N0));
        let is_exponential = self.latency_dist.as_ref().map(|it| it == "exponential");
        let strongest = self.consistency_models.iter().copied().max();
        RunRules {
            servers: self.node_count.or(self.nodes).unwrap_or(rules.servers),
            first_node: first_node.unwrap_or(rules.first_node),
            wait: self.wait.map_or(rules.wait, SimDuration::secs),
            latency: self.latency().unwrap_or(rules.latency),
            is_exponential: is_exponential.unwrap_or(rules.is_exponential),
            topology: self.topology.unwrap_or(rules.topology),
            consistency_model: strongest.unwrap_or(rules.consistency_model),
            availability_ppm: self.availability.unwrap_or(rules.availability_ppm),
            ..*rules
        }
    }

    /// Refuses options that would have no effect, and runs that are too large.
    pub fn check(&self, workload: Workload) -> Result<(), String> {
        let has_keys = workload.has_txns() || workload == Workload::Kafka;
        for (option, is_given, applies) in [
            ("topology", self.topology.is_some(), workload == Workload::Broadcast),
            ("consistency-models", !self.consistency_models.is_empty(), workload.has_txns()),
            ("max-txn-length", self.max_txn_length.is_some(), workload.has_txns()),
            ("key-count", self.key_count.is_some(), has_keys),
            ("max-writes-per-key", self.max_writes_per_key.is_some(), has_keys),
        ] {
            if is_given && !applies {
                return Err(format!("--{option} has no effect on `{}`; omit it", workload.name()));
            }
        }
        if self.nemesis_interval.is_some() && !self.nemesis.contains(&NemesisKind::PARTITION) {
            return Err("--nemesis-interval needs `--nemesis partition`".into());
        }
        if self.servers() + self.clients() > MAX_NODES {
            return Err(format!(
                "a run has at most {MAX_NODES} servers and clients; lower --concurrency"
            ));
        }
        self.check_operations(MAX_OPERATIONS)
    }

    pub fn check_operations(&self, most: f64) -> Result<(), String> {
        if self.rate() == 0.0 || (1.0..=most).contains(&(self.rate() * self.time as f64)) {
            return Ok(());
        }
        Err(format!("a run has 1 to {most:.0} operations; change --rate or --time"))
    }
}
