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

/// Read and write keys of a cluster.
#[derive(Parser)]
pub struct KvArgs {
    #[command(subcommand)]
    command: KvCommand,
    /// Print results as JSON, with one object on each line. Bytes that are not UTF-8 have the form
    /// `{"hex":"ff00"}`.
    #[arg(long, global = true)]
    json: bool,
    /// Read and print keys percent-encoded, as HTTP lists them. Each key then takes one line, with
    /// the control characters of its value escaped.
    #[arg(long, global = true)]
    encoded: bool,
    /// Connect to this node of the cluster. Repeat the option for alternatives [env:
    /// SHARDLAB_ENDPOINT]
    #[arg(long, alias = "entry", global = true, value_name = "HOST:PORT")]
    endpoint: Vec<String>,
    /// Use the cluster in this directory on this machine [env: SHARDLAB_DIR]
    #[arg(long, global = true, value_name = "DIR", conflicts_with = "endpoint")]
    dir: Option<PathBuf>,
    /// Limit the time of each operation, including retries.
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
    /// Print the changes of keys as they happen: the kind, the key and the written bytes, separated
    /// by tabs.
    ///
    /// Keys and values can contain tabs and line breaks, so scripts should use --json or --encoded.
    ///
    /// Prints the changes of each key in order and exactly once, and waits while a group has no
    /// leader. Prints the cursor to standard error at the start and at the end, and with --json in
    /// each change. Exits with 1 if the cluster no longer has the changes after the cursor.
    Watch(WatchArgs),
    /// Run commands interactively or from a pipe.
    ///
    /// From a pipe, continues after errors, and exits with the code of the first one.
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
