//! `shardlab ring`: runs and uses a ring, the store without a leader.

mod contents;
mod keys;
mod members;
mod nodes;
mod site;

use super::node::{ScrubPace, print_scrub};
use super::{CliError, CliResult, block_on, positive_duration, print};
use clap::{Args, Parser, Subcommand};
use labrpc::NodeId;
use server::ring::RingFile;
use server::ring::{RingConnection, report};
use shardlab::ProcedureError;
use shardlab::ring::operations::is_drained;
use shardlab::ring::{MAX_VIRTUAL_NODES, RingError};
use std::path::PathBuf;
use std::time::Duration;

/// Run and use a ring, a leaderless store that stays available during network partitions.
#[derive(Parser)]
pub struct RingArgs {
    #[command(subcommand)]
    command: RingCommand,
    /// Use the ring in this directory.
    #[arg(long, global = true, value_name = "DIR", env = "SHARDLAB_DIR", hide_env_values = true)]
    dir: Option<PathBuf>,
    /// Timeout for each step [default: 5s for single-key operations; 30s for a scan, backup,
    /// restore or scrub; otherwise 10m]
    #[arg(long, global = true, value_name = "DURATION", value_parser = positive_duration)]
    timeout: Option<Duration>,
}

#[derive(Subcommand)]
enum RingCommand {
    /// Run a ring on this machine until you press Ctrl-C. An existing ring keeps its data.
    Up(nodes::RingUpArgs),
    /// Print a key's values, one per line. There can be several after concurrent writes.
    Get(keys::GetArgs),
    /// Read a key, then replace all its values with a new one.
    Put(keys::PutArgs),
    /// Read a key, then delete its values.
    Delete(keys::WriteArgs),
    /// List keys in order, with one line per value.
    Scan(contents::RingScanArgs),
    /// Back up all keys and their siblings to a file while the ring keeps serving requests.
    Backup(contents::RingBackupArgs),
    /// Restore a backup into a running ring.
    Restore(contents::RingRestoreArgs),
    /// Show each node's state and load, and the busiest key ranges.
    Status {
        /// Show this node's view of the ring [default: the node that reaches the most members]
        #[arg(long, value_name = "NODE", value_parser = node_id)]
        via: Option<NodeId>,
        /// Print JSON, which includes all ranges.
        #[arg(long)]
        json: bool,
    },
    /// Add a node and wait for it to receive its keys.
    ///
    /// The command can create the node for you, but only if the whole ring runs on this machine.
    Join(members::JoinArgs),
    /// Have a node hand off its keys and leave, then stop it if it runs on this machine.
    Leave {
        #[command(flatten)]
        node: OneNode,
        /// Proceed even if the other nodes seem to have too little disk space for its keys.
        #[arg(long)]
        force: bool,
    },
    /// Remove permanently lost members and wait until their keys have N copies again.
    ///
    /// Use this only for nodes that are not coming back, because a removed node can never rejoin.
    /// To retire a node that is still running, use `ring leave` instead. The command refuses to
    /// proceed if any other member is down, or if the lost nodes may hold the only copy of a write.
    Remove {
        /// Names of the nodes, such as S2.
        #[arg(required = true, value_name = "NODE", value_parser = node_id)]
        nodes: Vec<NodeId>,
        /// Proceed even if this loses writes that are stored only on these nodes.
        #[arg(long)]
        accept_loss: bool,
    },
    /// Ask a running node to verify and repair its files. Exits with 1 if any file is corrupt.
    Scrub {
        #[command(flatten)]
        node: OneNode,
        #[command(flatten)]
        pace: ScrubPace,
    },
    /// Restart a node with an empty disk and wait for it to recover its keys.
    ///
    /// Use this after a disk is lost or corrupted. If the node is still running, it first passes
    /// its keys on to the other nodes. The old files are set aside rather than deleted, and the
    /// command refuses to proceed if they may hold the only copy of a write.
    ///
    /// The command waits until the node's data has matched each of its peers at least once. Under a
    /// heavy write load, the data may change too quickly for that to happen.
    Replace {
        #[command(flatten)]
        node: OneNode,
        /// Proceed even if this loses writes that are stored only on this node.
        #[arg(long)]
        accept_loss: bool,
    },
    /// Spread the load on a hot key range by giving a node more virtual nodes in that range.
    Spread(members::SpreadArgs),
    /// Start a node in the background.
    Start(OneNode),
    /// Kill a node (SIGKILL) without removing it from the ring.
    Kill(OneNode),
    /// Run a node in the foreground until it receives SIGTERM, SIGINT or SIGHUP.
    Run {
        #[command(flatten)]
        node: OneNode,
        /// Append the node's events and messages to this file, for `shardlab view`. Keys and values
        /// are not recorded.
        #[arg(long, value_name = "FILE")]
        events: Option<PathBuf>,
    },
}

#[derive(Args)]
struct OneNode {
    /// Name of the node, such as S2.
    #[arg(value_parser = node_id)]
    node: NodeId,
}

fn node_id(name: &str) -> Result<NodeId, String> {
    let number = name.strip_prefix(['S', 's']).unwrap_or(name).parse();
    number.map(NodeId).map_err(|_| "use the name of a node, such as S2".into())
}

fn virtual_nodes() -> clap::builder::RangedI64ValueParser<u32> {
    clap::value_parser!(u32).range(1..=i64::from(MAX_VIRTUAL_NODES))
}

/// The time for a node to describe its disk.
const DISK_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The ring that a command uses.
struct LocalRing {
    file: RingFile,
    timeout: Duration,
}

impl LocalRing {
    /// Connects to all members, or to one.
    fn connect(&self, only: Option<NodeId>) -> Result<RingConnection, CliError> {
        only.into_iter().try_for_each(|node| self.require_member(node))?;
        Ok(RingConnection::new(&self.file, only, self.timeout)?)
    }

    fn require_member(&self, id: NodeId) -> CliResult {
        if self.file.members().any(|node| node.id == id) {
            return Ok(());
        }
        let names = Vec::from_iter(self.file.members().map(|node| node.id.to_string()));
        Err(CliError::usage(format!("the ring has no node {id}: use {}", names.join(", "))))
    }

    async fn status(&self, via: Option<NodeId>, as_json: bool) -> CliResult {
        let connection = self.connect(via)?;
        let file = &self.file;
        let statuses = connection.survey().await;
        let all =
            report::RingReport::new(file, &statuses).ok_or_else(|| connection.unreachable())?;
        let env = connection.env();
        let running = statuses.keys().copied();
        let all = all.with_rooms(server::ask_for_rooms(&env, running, self.timeout).await);
        let one = via.and_then(|via| statuses.get(&via));
        if as_json {
            let json = one.map(|it| report::to_json(&file.ring_config(it.node).into(), it));
            return print(format!("{}\n", json.unwrap_or_else(|| all.to_json())));
        }
        print(one.map_or_else(|| all.table(), |status| report::table(file, status, |_| false)))?;
        let mut drained = statuses.keys().filter(|id| is_drained(&statuses, **id));
        drained.try_for_each(|id| print(format!("{id} has left, and is safe to switch off\n")))?;
        let asked = statuses.keys().copied().filter(|id| via.is_none_or(|via| via == *id));
        for problem in server::ask_for_disk_problems(&env, asked, DISK_REPORT_TIMEOUT).await {
            userio::errln!("warning: {problem}");
        }
        Ok(())
    }
}

impl From<RingError> for CliError {
    fn from(error: RingError) -> CliError {
        ProcedureError::from(error).into()
    }
}

pub fn ring(RingArgs { command, dir, timeout }: RingArgs) -> CliResult {
    use RingCommand::*;
    if let Backup(contents::RingBackupArgs { file, verify: true, .. }) = &command {
        return contents::verify(file);
    }
    let dir =
        dir.ok_or_else(|| CliError::usage("no ring given: use --dir, or set SHARDLAB_DIR"))?;
    let timeout = timeout.unwrap_or(Duration::from_secs(match command {
        Get(_) | Put(_) | Delete(_) => 5,
        Scan(_) | Backup(_) | Restore(_) | Scrub { .. } => 30,
        _ => 600,
    }));
    let load = || RingFile::load(&dir).map(|file| LocalRing { file, timeout });
    let ring = load().map_err(CliError::usage);
    match command {
        Up(args) => block_on(nodes::up(&dir, &args, timeout)),
        Get(args) => block_on(keys::get(&ring?, args)),
        Put(args) => block_on(keys::put(&ring?, args)),
        Delete(args) => block_on(keys::write(&ring?, args, None)),
        Status { via, json } => block_on(ring?.status(via, json)),
        Join(args) => block_on(members::join(ring?, &args)),
        Leave { node: OneNode { node }, force } => block_on(members::leave(ring?, node, force)),
        Replace { node: OneNode { node }, accept_loss } => {
            block_on(members::replace(ring?, node, accept_loss))
        }
        Spread(args) => block_on(members::spread(ring?, &args)),
        Start(OneNode { node }) => block_on(nodes::start(&ring?, node)),
        Kill(OneNode { node }) => block_on(nodes::kill(&ring?, node)),
        Run { node: OneNode { node }, events } => nodes::run(&ring?, node, events.as_deref()),
        Scan(args) => block_on(contents::scan(ring?, args)),
        Backup(args) => block_on(contents::save(ring?, args)),
        Restore(args) => block_on(contents::restore(ring?, args)),
        Remove { nodes, accept_loss } => block_on(members::remove(ring?, &nodes, accept_loss)),
        Scrub { node: OneNode { node }, pace } => block_on(async {
            let report = ring?.connect(Some(node))?.scrub(node, pace.rate).await;
            print_scrub(&node.to_string(), report)
        }),
    }
}
