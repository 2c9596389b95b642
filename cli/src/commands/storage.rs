//! The commands for the data of a cluster: `cluster backup`, `cluster restore` and `node scrub`,
//! and the options that choose an engine.

use super::target::{ClusterArgs, find_node};
use super::up::{self, UpArgs};
use super::{CliError, CliResult, print};
use bytesize::ByteSize;
use clap::Parser;
use server::backup::{self, BackupError, Summary};
use server::{Engine, StorageConfig};
use std::path::PathBuf;

#[derive(Parser)]
pub struct StorageArgs {
    /// Keep the keys in `memory`, or on `disk` with a cache. A node converts its files when it
    /// starts with the other engine [default: memory, or disk with --memory]
    #[arg(long)]
    engine: Option<Engine>,
    /// Limit the memory of each node of a group, for example to 512MiB or 2GB. Implies --engine
    /// disk [default: 512MiB with that engine]
    #[arg(long, value_name = "SIZE")]
    memory: Option<ByteSize>,
}

impl StorageArgs {
    /// The settings of a file, overridden by these options.
    pub fn apply(&self, config: StorageConfig) -> StorageConfig {
        config.overridden_by(self.engine, self.memory)
    }
}

#[derive(Parser)]
pub struct BackupArgs {
    /// Write the backup to this file. It replaces an existing file only when it is complete.
    file: PathBuf,
    #[command(flatten)]
    cluster: ClusterArgs,
}

#[derive(Parser)]
#[command(mut_arg("dir", |dir| dir.help("Create the new cluster in this directory")))]
#[command(mut_arg("shards", |it| it.help("Create this many shards [default: as in the backup]")))]
pub struct RestoreArgs {
    /// A file from `cluster backup`.
    file: PathBuf,
    #[command(flatten)]
    cluster: UpArgs,
}

#[derive(Parser)]
pub struct ScrubArgs {
    /// Name or address of the node. `g1-leader` is the leader of group 1.
    node: String,
    /// Read at most this much per second.
    #[arg(long, value_name = "SIZE", default_value = "50MB", value_parser = parse_rate)]
    rate: u64,
    #[command(flatten)]
    cluster: ClusterArgs,
}

fn parse_rate(text: &str) -> Result<u64, String> {
    let rate = text.parse::<ByteSize>()?.as_u64();
    if rate >= 100_000 { Ok(rate) } else { Err("use at least 100kB".into()) }
}

impl From<BackupError> for CliError {
    fn from(error: BackupError) -> CliError {
        match error {
            BackupError::Client(error) => error.into(),
            BackupError::Unavailable(..) | BackupError::NotServed(_) => CliError::unknown(error),
            _ => CliError::failed(error),
        }
    }
}

fn describe(Summary { cluster, keys, bytes, .. }: Summary) -> String {
    let unit = if keys == 1 { "key" } else { "keys" };
    format!("{keys} {unit} ({}) of cluster {cluster}", ByteSize(bytes))
}

pub async fn backup(BackupArgs { file, cluster }: &BackupArgs) -> CliResult {
    let (client, _) = cluster.connect().await?;
    let summary = backup::save(&client, file, cluster.timeout).await?;
    print(format!("saved {} to `{}`\n", describe(summary), file.display()))
}

pub async fn restore(RestoreArgs { file, mut cluster }: RestoreArgs) -> CliResult {
    // Before anything is created.
    let summary = backup::verify(&file)?;
    cluster.shards = cluster.shards.or(Some(summary.shards));
    let id = up::restore(&cluster, &file).await?;
    let (restored, dir) = (describe(summary), cluster.dir.display());
    print(format!("restored {restored} as cluster {id}; start it with `cluster up --dir {dir}`\n"))
}

pub async fn scrub(ScrubArgs { node, rate, cluster }: &ScrubArgs) -> CliResult {
    let (client, _) = cluster.connect().await?;
    let node = find_node(&client, node, cluster.timeout).await?;
    let name = &node.name;
    let Some(report) = client.scrub(node.id, *rate).await else {
        let problem =
            format!("{name} does not reply: check a stopped node with `shardlab inspect`");
        return Err(CliError::unknown(problem));
    };
    if !report.problems.is_empty() {
        return Err(CliError::failed(format!("{name}: {}", report.problems.join("; "))));
    }
    print(format!("{name} is intact: {} in {}\n", ByteSize(report.bytes), report.files.join(", ")))
}
