//! Commands for real clusters, such as `node` and `kv`, and `completions` and `man` for all.
//!
//! A command that fails prints an error that starts with `error: `, and exits with 1 (failed), 2
//! (usage error) or 3 (no reply, or unknown outcome).

mod backup_file;
mod bench;
mod cluster;
mod disks;
mod inspect;
mod key_format;
mod kv;
mod local;
mod manual;
mod node;
mod progress;
mod ring;
mod storage_args;
mod target;
mod tls_args;
mod value;

use clap::{ArgMatches, FromArgMatches, Subcommand};
use clap_complete::Shell;
use server::client::ClientError;
use shardlab::ProcedureError;
use std::fmt;
use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

const EXIT_CODES: &str = "\
Exit codes of the commands for real clusters:
  0  success
  1  failed or refused, the key is absent, or the condition of `kv cas` does not hold
  2  usage or configuration error
  3  no reply, or unknown outcome";

#[derive(Subcommand)]
enum Command {
    /// Run one node of a cluster.
    Node(Box<node::NodeCommandArgs>),
    /// Start and manage a cluster: nodes, groups, shards and members.
    Cluster(cluster::ClusterCommandArgs),
    /// Read and write keys in a cluster.
    Kv(kv::KvArgs),
    Ring(Box<ring::RingArgs>),
    /// Run a load test and report throughput and latency.
    Bench(Box<bench::BenchArgs>),
    Inspect(inspect::InspectArgs),
    /// Print a shell completion script.
    ///
    /// For bash, add this line to ~/.bashrc: source <(shardlab completions bash)
    Completions {
        /// Shell to print the script for.
        shell: Shell,
    },
    /// Print the man page for all commands.
    ///
    /// To read it: shardlab man | man -l -
    Man,
}

/// A failed command: its exit code and an error message of one line.
#[derive(PartialEq)]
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
    fn no_room() -> CliError {
        CliError::failed(format!("not executed: {}", server::NO_ROOM))
    }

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

    /// Replaces the ids of nodes by their names. Not for messages that contain keys or values.
    fn with_names(mut self) -> CliError {
        let (CliError::Failed(message) | CliError::Usage(message) | CliError::Unknown(message)) =
            &mut self;
        *message = server::names::in_text(message);
        self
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

impl From<ProcedureError> for CliError {
    fn from(error: ProcedureError) -> CliError {
        match error {
            ProcedureError::Refused(message) => CliError::Failed(message),
            ProcedureError::Invalid(message) => CliError::Usage(message),
            ProcedureError::Unfinished(message) => CliError::Unknown(message),
        }
    }
}

impl From<CliError> for ProcedureError {
    fn from(error: CliError) -> ProcedureError {
        match error {
            CliError::Failed(message) => ProcedureError::Refused(message),
            CliError::Usage(message) => ProcedureError::Invalid(message),
            CliError::Unknown(message) => ProcedureError::Unfinished(message),
        }
    }
}

impl From<ClientError> for CliError {
    fn from(error: ClientError) -> CliError {
        match error {
            ClientError::TooLarge(it) if it.is_lack_of_room() => CliError::no_room(),
            ClientError::TooLarge(_) => CliError::usage(error),
            ClientError::Refused(_)
            | ClientError::Counter(_)
            | ClientError::NoOwner
            | ClientError::NoMajority { .. } => CliError::failed(error),
            ClientError::Connect(_) => CliError::unknown(error).with_names(),
            _ => CliError::unknown(error),
        }
    }
}

/// Adds these commands to those of a program, and their exit codes to its help.
pub fn add_commands(program: clap::Command) -> clap::Command {
    let others = program.get_after_help().map(|text| format!("{text}\n\n")).unwrap_or_default();
    Command::augment_subcommands(program).after_help(others + EXIT_CODES)
}

/// Executes a command of [`add_commands`]. Returns the exit code, or `None` for any other command.
/// `completions` and `man` describe `program`.
pub fn execute(matches: &ArgMatches, program: fn() -> clap::Command) -> Option<ExitCode> {
    matches.subcommand_name().filter(|name| Command::has_subcommand(name))?;
    let result = match Command::from_arg_matches(matches).unwrap_or_else(|error| error.exit()) {
        Command::Node(args) => node::node(*args).map_err(CliError::with_names),
        Command::Cluster(args) => cluster::cluster(args).map_err(CliError::with_names),
        Command::Kv(args) => kv::kv(args),
        Command::Ring(args) => ring::ring(*args),
        Command::Bench(args) => bench::bench(*args),
        Command::Inspect(args) => inspect::inspect(&args),
        Command::Completions { shell } => completions(shell, program()),
        Command::Man => print(manual::page(program())),
    };
    Some(match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            error.print();
            ExitCode::from(error.code())
        }
    })
}

fn completions(shell: Shell, mut program: clap::Command) -> CliResult {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut program, "shardlab", &mut script);
    print(script)
}

fn runtime_error(error: std::io::Error) -> CliError {
    CliError::failed(format!("cannot start the tokio runtime: {error}"))
}

fn block_on(command: impl Future<Output = CliResult>) -> CliResult {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    server::block_on(&runtime.map_err(runtime_error)?, command)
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

/// Returns whether this process ignores SIGHUP, as commands under `nohup` do.
#[expect(unsafe_code, reason = "no safe function reads the action of a signal")]
fn ignores_hangup() -> bool {
    // SAFETY: zeros are a valid action, and without a new action the call only writes the old one.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut action) == 0
            && action.sa_sigaction == libc::SIG_IGN
    }
}
