//! Commands for real clusters, such as `node` and `kv`, and `completions` and `man` for all.
//!
//! A command that fails prints an error that starts with `error: `, and exits with 1 (failed), 2
//! (usage error) or 3 (no reply, or unknown outcome).

mod bench;
mod cluster;
mod inspect;
mod kv;
mod manual;
mod members;
mod node;
mod node_startup;
mod ports;
mod ring;
mod shell;
mod storage;
mod target;
mod tls_args;
mod top;
mod up;
mod upgrade;
mod value;
mod watch;

use clap::{CommandFactory, Parser, Subcommand};
use clap_complete::Shell;
use server::client::ClientError;
use std::fmt;
use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

/// The end of `shardlab --help`, which otherwise lists only the simulator's commands.
#[cfg(feature = "sim")]
pub const ABOUT: &str = "\
Commands for clusters of real processes (see `shardlab COMMAND --help`):
  node           Run one node of a cluster
  cluster        Start and manage a cluster: nodes, groups, shards and members
  kv             Read and write keys, with single commands or in a shell
  ring           Run and use a ring: a store without a leader
  bench          Run a load test and report throughput and latency
  inspect        Show the content of a node's data directory
  completions    Print a script that completes these commands in a shell
  man            Print the man page of all commands";

const EXIT_CODES: &str = "\
Exit codes: 0 success; 1 failed or refused, the key is absent, or the condition of `kv cas` does not
hold; 2 usage or configuration error; 3 no reply or unknown outcome.";

/// Run and use a sharded key/value store on Raft.
#[derive(Parser)]
#[command(version, name = "shardlab", after_help = EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run one node of a cluster.
    Node(Box<node::NodeCommandArgs>),
    /// Start and manage a cluster: nodes, groups, shards and members.
    Cluster(cluster::ClusterCommandArgs),
    /// Read and write keys of a cluster.
    Kv(kv::KvArgs),
    Ring(Box<ring::RingArgs>),
    /// Run a load test and report throughput and latency.
    Bench(Box<bench::BenchArgs>),
    Inspect(inspect::InspectArgs),
    /// Print a script that completes the commands and options of this program in a shell.
    ///
    /// For bash, add this line to ~/.bashrc: source <(shardlab completions bash)
    Completions {
        /// Shell to print the script for.
        shell: Shell,
    },
    /// Print the man page of all commands.
    ///
    /// To read it: shardlab man | man -l -
    Man,
}

/// A failed command: its exit code and an error message of one line.
enum CliError {
    /// The operation failed or was refused, the key is absent, or a condition does not hold.
    Failed(String),
    /// The command line or a configuration file is invalid, or names a node that does not exist.
    Usage(String),
    /// There was no reply, or the outcome is unknown.
    Unknown(String),
}

type CliResult = Result<(), CliError>;

impl CliError {
    fn failed(message: impl fmt::Display) -> CliError {
        CliError::Failed(message.to_string())
    }

    fn usage(message: impl fmt::Display) -> CliError {
        CliError::Usage(message.to_string())
    }

    fn unknown(message: impl fmt::Display) -> CliError {
        CliError::Unknown(message.to_string())
    }

    fn code(&self) -> u8 {
        match self {
            CliError::Failed(_) => 1,
            CliError::Usage(_) => 2,
            CliError::Unknown(_) => 3,
        }
    }

    fn message(&self) -> &str {
        let (CliError::Failed(message) | CliError::Usage(message) | CliError::Unknown(message)) =
            self;
        message
    }

    /// Prints the message, unless `without_message` has removed it.
    fn print(&self) {
        if !self.message().is_empty() {
            // Not `eprintln`, which panics if the terminal has been closed.
            let _ = writeln!(std::io::stderr(), "error: {}", self.message());
        }
    }

    /// Removes a message that has already been printed. The exit code stays the same.
    fn without_message(self) -> CliError {
        match self {
            CliError::Failed(_) => CliError::Failed(String::new()),
            CliError::Usage(_) => CliError::Usage(String::new()),
            CliError::Unknown(_) => CliError::Unknown(String::new()),
        }
    }
}

impl From<ClientError> for CliError {
    fn from(error: ClientError) -> CliError {
        match error {
            ClientError::TooLarge(_) => CliError::usage(error),
            ClientError::Refused(_)
            | ClientError::Counter(_)
            | ClientError::NoOwner
            | ClientError::NoMajority { .. } => CliError::failed(error),
            _ => CliError::unknown(error),
        }
    }
}

/// Runs the program if its first argument, or the one after `help`, is a command of this module.
/// Returns `None` otherwise.
#[cfg(feature = "sim")]
pub fn main() -> Option<ExitCode> {
    let mut arguments = std::env::args().skip(1);
    let first = arguments.next()?;
    let command = if first == "help" { arguments.next()? } else { first };
    Cli::command().find_subcommand(command).is_some().then(main_alone)
}

/// Runs the program without the simulator's commands.
pub fn main_alone() -> ExitCode {
    let result = match Cli::parse().command {
        Command::Node(args) => node::node(*args),
        Command::Cluster(args) => cluster::cluster(args),
        Command::Kv(args) => kv::kv(args),
        Command::Ring(args) => ring::ring(*args),
        Command::Bench(args) => bench::bench(*args),
        Command::Inspect(args) => inspect::inspect(&args),
        Command::Completions { shell } => completions(shell),
        Command::Man => print(manual::page(all_commands())),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            error.print();
            ExitCode::from(error.code())
        }
    }
}

/// The commands of this module, and those of the simulator and the course.
fn all_commands() -> clap::Command {
    let command = Cli::command();
    #[cfg(feature = "sim")]
    let command = [sim::cli::command(), course::command()]
        .iter()
        .fold(command, |all, others| all.subcommands(others.get_subcommands().cloned()));
    command
}

fn completions(shell: Shell) -> CliResult {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut all_commands(), "shardlab", &mut script);
    print(script)
}

fn runtime_error(error: std::io::Error) -> CliError {
    CliError::failed(format!("cannot start the tokio runtime: {error}"))
}

fn block_on(command: impl Future<Output = CliResult>) -> CliResult {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(runtime_error)?.block_on(command)
}

/// Writes to standard output. A closed pipe is not an error: its reader needs no more output.
fn print(text: impl AsRef<[u8]>) -> CliResult {
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_ref()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            Err(CliError::failed(format!("cannot write to standard output: {error}")))
        }
        _ => Ok(()),
    }
}

/// Parses a duration such as `500ms` or `10s`. Rejects zero.
fn positive_duration(text: &str) -> Result<Duration, String> {
    let duration = duration(text)?;
    if duration.is_zero() {
        Err("the duration must be greater than 0".into())
    } else {
        Ok(duration)
    }
}

/// Parses a duration such as `0s` or `500ms`.
fn duration(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text).map_err(|error| format!("{error} (example: 500ms or 10s)"))
}

/// Completes on SIGTERM or SIGINT, and on SIGHUP unless this process ignores it.
fn shutdown_signal() -> Result<impl Future<Output = ()>, CliError> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut kinds = vec![SignalKind::terminate(), SignalKind::interrupt()];
    // A handler would undo the effect of `nohup`.
    if !ignores_hangup() {
        kinds.push(SignalKind::hangup());
    }
    let signals: std::io::Result<Vec<_>> = kinds.into_iter().map(signal).collect();
    let mut signals = signals
        .map_err(|error| CliError::failed(format!("cannot install a signal handler: {error}")))?;
    Ok(async move {
        let received = signals.iter_mut().map(|signal| Box::pin(signal.recv()));
        futures::future::select_all(received).await;
    })
}

/// Returns whether this process ignores SIGHUP, as commands under `nohup` do. Only Linux reports
/// this.
fn ignores_hangup() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    // The lowest bit stands for signal 1, which is SIGHUP.
    ignored.is_some_and(|mask| mask & 1 == 1)
}
