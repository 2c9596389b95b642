//! `shardlab kv`: reads and writes keys, with single commands or in a shell.

mod operation;
mod shell;
mod watch;

use super::key_format::KeyFormat;
use super::target::ClusterArgs;
use super::tls_args::TlsArgs;
use super::value::InputValues;
use super::{CliResult, block_on, positive_duration};
use clap::{Parser, Subcommand};
use operation::{KvOperation, execute};
use std::path::PathBuf;
use std::time::Duration;
use watch::{WatchArgs, watch};

/// Read and write keys in a cluster.
#[derive(Parser)]
pub struct KvArgs {
    #[command(subcommand)]
    command: KvCommand,
    /// Print results as JSON, one object per line. Data that is not valid UTF-8 is printed as
    /// `{"hex":"ff00"}`.
    #[arg(long, global = true)]
    json: bool,
    /// Accept and print percent-encoded keys, as in HTTP listings. Control characters in values are
    /// escaped too, so that each key fits on one line.
    #[arg(long, global = true)]
    encoded: bool,
    /// Connect to the cluster through this node. Repeat the option to list fallback nodes
    /// [env: SHARDLAB_ENDPOINT]
    #[arg(long, global = true, value_name = "HOST:PORT")]
    endpoint: Vec<String>,
    /// Use the local cluster stored in this directory [env: SHARDLAB_DIR]
    #[arg(long, global = true, value_name = "DIR", conflicts_with = "endpoint")]
    dir: Option<PathBuf>,
    /// Timeout for each operation, including retries.
    #[arg(long, global = true, value_name = "DURATION", value_parser = positive_duration, default_value = "10s")]
    timeout: Duration,
    /// Read the cluster's shared secret from this file. Not needed with --dir [env:
    /// SHARDLAB_SECRET for the secret itself]
    #[arg(long, global = true, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    #[command(flatten)]
    tls: TlsArgs,
}

#[derive(Subcommand)]
enum KvCommand {
    #[command(flatten)]
    Operation(KvOperation),
    /// Watch keys and print changes as they happen.
    ///
    /// Each line shows the kind of change, the key and the bytes written, separated by tabs. Since
    /// keys and values can themselves contain tabs and newlines, scripts should use --json or
    /// --encoded.
    ///
    /// Changes to a key are printed in order and exactly once. If a group has no leader, the watch
    /// waits until one is elected.
    ///
    /// To let you resume later with --from, the command prints a cursor to standard error when it
    /// starts and stops. With --json, every change includes a cursor too. If the cluster has
    /// already discarded the changes that follow a cursor, the command exits with code 1.
    Watch(WatchArgs),
    /// Run commands interactively or from a pipe.
    ///
    /// When reading from a pipe, the shell keeps going after a command fails, and returns the exit
    /// code of the first failure.
    #[command(after_help = shell::HELP)]
    Shell,
}

pub fn kv(args: KvArgs) -> CliResult {
    let KvArgs { command, json, encoded, endpoint, dir, timeout, secret_file, tls } = args;
    let format = KeyFormat::new(json, encoded);
    let cluster = ClusterArgs { dir, endpoint, secret_file, tls, timeout };
    // Before the connection exists: standard input can take any time.
    let values = match &command {
        KvCommand::Operation(operation) => operation.read_values(true)?,
        KvCommand::Watch(_) | KvCommand::Shell => InputValues::default(),
    };
    block_on(async {
        let (client, _) = cluster.connect().await?;
        match command {
            KvCommand::Operation(operation) => {
                execute(&client, operation, values, format).await.map(|_| ())
            }
            KvCommand::Watch(args) => watch(&client, args, format).await,
            KvCommand::Shell => shell::shell(&client, format).await,
        }
    })
}
