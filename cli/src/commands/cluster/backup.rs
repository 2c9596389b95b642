//! `shardlab cluster backup` and `cluster restore`.

use super::up::{self, UpArgs};
use crate::commands::local::variable;
use crate::commands::target::{ClusterArgs, DIR};
use crate::commands::tls_args::TlsArgs;
use crate::commands::{CliError, CliResult, positive_duration, print};
use bytesize::ByteSize;
use clap::Parser;
use clap::builder::ArgPredicate;
use server::backup::{self, BackupError, Coverage, Summary};
use server::client::Client;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Parser)]
pub struct BackupArgs {
    /// Write the backup to this file. It replaces an existing file only when it is finished.
    file: PathBuf,
    /// Write nothing: verify the checksums of FILE, and say what it contains. Needs no cluster.
    #[arg(long)]
    verify: bool,
    /// Leave out the shards that are unavailable, and then mark the backup as partial. With
    /// --verify, accept a partial backup.
    #[arg(long)]
    partial: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// The options that shape a new cluster, and so mean nothing for a running one.
const OF_NEW_CLUSTER: [&str; 10] = [
    "groups",
    "replicas",
    "shards",
    "tls",
    "http",
    "redis",
    "memcached",
    "redis_redirects",
    "engine",
    "memory",
];
/// Stands for the directory, which [`UpArgs`] demands even with --endpoint.
const NO_DIR: &str = "-";

fn optional_dir(dir: clap::Arg) -> clap::Arg {
    dir.help("Create the new cluster in this directory")
        .required(false)
        .required_unless_present("endpoint")
        .default_value_if("endpoint", ArgPredicate::IsPresent, NO_DIR)
}

#[derive(Parser)]
#[command(mut_arg("dir", optional_dir))]
#[command(mut_arg("shards", |it| it.help("Create this many shards [default: as in the backup]")))]
pub struct RestoreArgs {
    /// A file from `cluster backup`.
    file: PathBuf,
    /// Accept a partial backup. The keys of the shards that it lacks stay absent.
    #[arg(long)]
    partial: bool,
    /// Accept a partial backup, and take the shards that it lacks from this complete backup.
    #[arg(long, value_name = "FILE")]
    rest_from: Option<PathBuf>,
    #[command(flatten)]
    cluster: UpArgs,
    /// Create no cluster: write to the empty cluster of this node. Repeat the option for
    /// alternatives.
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = OF_NEW_CLUSTER)]
    endpoint: Vec<String>,
    /// With --endpoint, accept a cluster that has keys. Those in the backup are overwritten, and
    /// the others stay.
    #[arg(long, requires = "endpoint")]
    force: bool,
    /// With --endpoint, limit the time of each step.
    #[arg(long, value_name = "DURATION", value_parser = positive_duration, default_value = "30s")]
    #[arg(requires = "endpoint")]
    timeout: Duration,
    #[command(flatten)]
    certificates: TlsArgs,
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

fn keys(count: u64) -> String {
    format!("{count} {}", if count == 1 { "key" } else { "keys" })
}

fn describe(summary: Summary) -> String {
    format!("{} ({}) of cluster {}", keys(summary.keys), ByteSize(summary.bytes), summary.cluster)
}

/// Says what a backup lacks; `None` if it is complete.
fn describe_gap(Coverage { summary, missing, .. }: &Coverage) -> Option<String> {
    let shards = Vec::from_iter(missing.iter().map(|shard| shard.0));
    let runs = shards.chunk_by(|shard, next| shard + 1 == *next).map(|run| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    });
    let (count, all, runs) = (shards.len(), summary.shards, Vec::from_iter(runs).join(", "));
    (count > 0).then(|| format!("the backup is partial: it lacks {count} of {all} shards ({runs})"))
}

fn print_gap(coverage: &Coverage) -> CliResult {
    describe_gap(coverage).map_or(Ok(()), |gap| print(gap + "\n"))
}

pub async fn backup(BackupArgs { file, verify, partial, cluster }: &BackupArgs) -> CliResult {
    if *verify {
        let coverage = backup::examine(file)?;
        if !*partial && let Some(gap) = describe_gap(&coverage) {
            return Err(CliError::failed(format!("{gap}; accept that with --partial")));
        }
        print(format!("`{}` is intact: {}\n", file.display(), describe(coverage.summary)))?;
        return print_gap(&coverage);
    }
    let (client, _) = cluster.connect().await?;
    let saved = |summary| print(format!("saved {} to `{}`\n", describe(summary), file.display()));
    if *partial {
        let coverage = backup::save_available(&client, file, cluster.timeout).await?;
        saved(coverage.summary)?;
        return print_gap(&coverage);
    }
    match backup::save(&client, file, cluster.timeout).await.map_err(CliError::from) {
        Err(CliError::Unknown(error)) => Err(CliError::unknown(format!(
            "{error}, or save the healthy groups with --partial; after the loss of a majority, use \
                 `cluster recover`"
        ))),
        result => saved(result?),
    }
}

pub async fn restore(mut args: RestoreArgs) -> CliResult {
    // Before anything is created.
    let coverage = args.examine_files()?;
    let restored = describe(coverage.summary);
    if !args.endpoint.is_empty() {
        let id = args.fill_running_cluster(&coverage).await?;
        return print(format!("restored {restored} to cluster {id}\n"));
    }
    if args.certificates.files()?.is_some() {
        return Err(CliError::usage("--ca-file needs --endpoint: for a new cluster, use --tls"));
    }
    args.cluster.shards = args.cluster.shards.or(Some(coverage.summary.shards));
    let id = up::restore(&args.cluster, async |client| args.fill(client, &coverage).await).await?;
    let dir = userio::path::quoted(&args.cluster.dir);
    print(format!("restored {restored} as cluster {id}; start it with `cluster up --dir {dir}`\n"))
}

impl RestoreArgs {
    fn examine_files(&self) -> Result<Coverage, CliError> {
        let coverage = backup::examine(&self.file)?;
        match (describe_gap(&coverage), &self.rest_from) {
            (Some(gap), None) if !self.partial => Err(CliError::failed(format!(
                "{gap}; take them from an older backup with --rest-from FILE, or do without them \
                 with --partial"
            ))),
            (_, Some(rest)) => {
                let (own, other) = (coverage.summary.cluster, backup::verify(rest)?.cluster);
                if own == other {
                    return Ok(coverage);
                }
                let (file, rest) = (self.file.display(), rest.display());
                Err(CliError::failed(format!(
                    "`{file}` is of cluster {own}, but `{rest}` is of cluster {other}: --rest-from \
                     needs a backup of the same cluster"
                )))
            }
            (_, None) => Ok(coverage),
        }
    }

    async fn fill(&self, client: &Client, coverage: &Coverage) -> CliResult {
        backup::restore(client, &self.file).await?;
        print_gap(coverage)?;
        let Some(rest) = &self.rest_from else { return Ok(()) };
        let count = backup::restore_rest(client, rest, coverage).await?;
        print(format!("took {} of the missing shards from `{}`\n", keys(count), rest.display()))
    }

    /// Returns the id of the cluster.
    async fn fill_running_cluster(&self, coverage: &Coverage) -> Result<u64, CliError> {
        // Not a conflict for clap, because an option takes precedence over the environment.
        if self.cluster.dir != variable(DIR).map_or(NO_DIR.into(), userio::path::expand) {
            return Err(CliError::usage("use either --dir or --endpoint"));
        }
        let target = ClusterArgs {
            dir: None,
            endpoint: self.endpoint.clone(),
            secret_file: self.cluster.secret_file.clone(),
            tls: self.certificates.clone(),
            timeout: self.timeout,
        };
        let (client, _) = target.connect().await?;
        // Counting also waits until each shard is served.
        let (id, count) = (client.cluster_id(), client.count().await?);
        if count > 0 && !self.force {
            return Err(CliError::failed(format!(
                "cluster {id} already has {}: restore to an empty cluster, or overwrite keys with \
                 --force",
                keys(count)
            )));
        }
        self.fill(&client, coverage).await.map(|()| id).map_err(|error| {
            let reason = error.message();
            CliError::unknown(format!(
                "the restore is unfinished, so repeat it with --force: {reason}"
            ))
        })
    }
}
