//! `shardlab cluster backup` and `cluster restore`.

use super::up::{self, UpArgs};
use crate::commands::backup_file::{BackupInput, BackupOutput, input_path};
use crate::commands::disks::with_disk_warnings;
use crate::commands::local::variable;
use crate::commands::target::{ClusterArgs, DIR, ENDPOINT};
use crate::commands::tls_args::TlsArgs;
use crate::commands::{CliError, CliResult, positive_duration, print};
use bytesize::ByteSize;
use clap::Parser;
use server::backup::{self, BackupError, Coverage, Summary};
use server::client::Client;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Parser)]
pub struct BackupArgs {
    /// File or pipe to write the backup to. An existing file is not replaced until the backup is
    /// complete. Use `-` for standard output, or for standard input with --verify.
    file: PathBuf,
    /// Verify the checksums in FILE and summarize its contents instead of taking a backup. This
    /// does not need a running cluster.
    #[arg(long)]
    verify: bool,
    /// Skip any shards that are unavailable. If a shard is skipped, the backup is marked as
    /// partial, and you also need this option to check it with --verify.
    #[arg(long)]
    partial: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// The options that shape a new cluster, and so mean nothing for a running one.
const OF_NEW_CLUSTER: [&str; 12] = [
    "groups",
    "replicas",
    "shards",
    "tls",
    "tls_all",
    "grpc",
    "http",
    "redis",
    "memcached",
    "redis_redirects",
    "engine",
    "memory",
];
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
/// Stands for the directory, which [`UpArgs`] demands even for a running cluster.
const NO_DIR: &str = "-";

fn optional_dir(dir: clap::Arg) -> clap::Arg {
    let dir = dir.help("Create the new cluster in this directory").required(false);
    dir.default_value(NO_DIR).hide_default_value(true)
}

#[derive(Parser)]
#[command(mut_arg("dir", optional_dir))]
#[command(mut_arg("shards", |it| it.help("Create this many shards [default: as in the backup]")))]
pub struct RestoreArgs {
    /// File or pipe to read, as written by `cluster backup`. Use `-` for standard input.
    file: PathBuf,
    /// Accept a partial backup. Keys in the missing shards are not restored.
    #[arg(long)]
    partial: bool,
    /// Accept a partial backup, and fill in its missing shards from this complete backup.
    #[arg(long, value_name = "FILE")]
    rest_from: Option<PathBuf>,
    #[command(flatten)]
    cluster: UpArgs,
    /// Restore into the empty cluster that this node belongs to, instead of creating a new one.
    /// Repeat the option to list fallback nodes [env: SHARDLAB_ENDPOINT, unless a directory is
    /// given]
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = OF_NEW_CLUSTER)]
    endpoint: Vec<String>,
    /// With --endpoint, restore even if the cluster is not empty. Keys that are in the backup are
    /// overwritten, and all other keys are left alone.
    #[arg(long)]
    force: bool,
    /// Timeout for each step when using --endpoint [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = positive_duration)]
    timeout: Option<Duration>,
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
    let count = shards.len();
    let all = summary.shards;
    let runs = Vec::from_iter(runs).join(", ");
    (count > 0).then(|| format!("the backup is partial: it lacks {count} of {all} shards ({runs})"))
}

fn print_gap(coverage: &Coverage) -> CliResult {
    describe_gap(coverage).map_or(Ok(()), |gap| print(gap + "\n"))
}

pub async fn backup(BackupArgs { file, verify, partial, cluster }: &BackupArgs) -> CliResult {
    if *verify {
        let file = input_path(file);
        let coverage = backup::examine(file)?;
        if !*partial && let Some(gap) = describe_gap(&coverage) {
            return Err(CliError::failed(format!("{gap}; accept that with --partial")));
        }
        print(format!("`{}` is intact: {}\n", file.display(), describe(coverage.summary)))?;
        return print_gap(&coverage);
    }
    let output = BackupOutput::new(file)?;
    let (client, _) = cluster.connect().await?;
    let file = &output.path;
    let saved = |summary| output.report_saved(&describe(summary));
    if *partial {
        let coverage = backup::save_available(&client, file, cluster.timeout).await?;
        saved(coverage.summary)?;
        return describe_gap(&coverage).map_or(Ok(()), |gap| output.report(&gap));
    }
    match with_disk_warnings(&client, backup::save(&client, file, cluster.timeout)).await {
        Err(CliError::Unknown(error)) => Err(CliError::unknown(format!(
            "{error}, or save the healthy groups with --partial; after the loss of a majority, use \
                 `cluster recover`"
        ))),
        result => saved(result?),
    }
}

pub async fn restore(mut args: RestoreArgs) -> CliResult {
    let running = args.running_cluster()?;
    // Before anything is created.
    let files = RestoreFiles::examine(&args)?;
    if let Some(target) = running {
        let (id, restored) = files.fill_running_cluster(&target, args.force).await?;
        return print(format!("restored {} to cluster {id}\n", describe(restored)));
    }
    args.cluster.shards = args.cluster.shards.or(Some(files.coverage.summary.shards));
    let (id, restored) =
        up::restore(&args.cluster, async |client| files.fill(client).await).await?;
    let restored = describe(restored);
    let dir = userio::path::quoted(&args.cluster.dir);
    print(format!("restored {restored} as cluster {id}; start it with `cluster up --dir {dir}`\n"))
}

impl RestoreArgs {
    /// The cluster to write to; `None` for a new one. Options take precedence over the environment.
    fn running_cluster(&self) -> Result<Option<ClusterArgs>, CliError> {
        let has_dir = self.cluster.dir != Path::new(NO_DIR);
        let names_dir =
            self.cluster.dir != variable(DIR).map_or(NO_DIR.into(), userio::path::expand);
        let names_endpoint = !self.endpoint.is_empty();
        if names_dir && names_endpoint {
            return Err(CliError::usage("use either --dir or --endpoint"));
        }
        if has_dir && !names_endpoint {
            let has_files = self.certificates.files()?.is_some();
            let problem = match (has_files, self.force, self.timeout) {
                (true, ..) => "--ca-file needs --endpoint: for a new cluster, use --tls",
                (_, true, _) => "--force needs --endpoint: a new cluster has no keys",
                (.., Some(_)) => "--timeout needs --endpoint: omit it for a new cluster",
                _ => return Ok(None),
            };
            return Err(CliError::usage(problem));
        }
        if !names_endpoint && variable(ENDPOINT).is_none() {
            return Err(CliError::usage(format!(
                "no cluster given: use --dir DIR for a new one or --endpoint HOST:PORT for a \
                 running one, or set {DIR} or {ENDPOINT}"
            )));
        }
        if self.cluster.shapes_cluster() {
            return Err(CliError::usage(
                "some options describe a new cluster: omit them, or create one with --dir",
            ));
        }
        Ok(Some(ClusterArgs {
            dir: None,
            endpoint: self.endpoint.clone(),
            secret_file: self.cluster.secret_file.clone(),
            tls: self.certificates.clone(),
            timeout: self.timeout.unwrap_or(STEP_TIMEOUT),
        }))
    }
}

/// The verified backups of a restore.
struct RestoreFiles {
    backup: BackupInput,
    coverage: Coverage,
    rest: Option<BackupInput>,
}

impl RestoreFiles {
    fn examine(args: &RestoreArgs) -> Result<RestoreFiles, CliError> {
        if args.rest_from.as_deref().map(input_path) == Some(input_path(&args.file))
            && userio::internal::is_stream(input_path(&args.file))
        {
            return Err(CliError::usage("FILE and --rest-from name the same pipe: use two"));
        }
        let backup = BackupInput::open(&args.file)?;
        let coverage = backup.check(backup::examine)?;
        let rest = args.rest_from.as_deref().map(BackupInput::open).transpose()?;
        if let Some(rest) = &rest {
            let own = coverage.summary.cluster;
            let other = rest.check(backup::verify)?.cluster;
            if own != other {
                let file = backup.name();
                let rest = rest.name();
                return Err(CliError::failed(format!(
                    "`{file}` is of cluster {own}, but `{rest}` is of cluster {other}: --rest-from \
                     needs a backup of the same cluster"
                )));
            }
        } else if let Some(gap) = describe_gap(&coverage).filter(|_| !args.partial) {
            return Err(CliError::failed(format!(
                "{gap}; take them from an older backup with --rest-from FILE, or do without them \
                 with --partial"
            )));
        }
        Ok(RestoreFiles { backup, coverage, rest })
    }

    /// Returns the totals of both files.
    async fn fill(&self, client: &Client) -> Result<Summary, CliError> {
        let coverage = &self.coverage;
        let own = self.coverage.summary;
        backup::restore(client, self.backup.path()).await?;
        print_gap(coverage)?;
        let Some(rest) = &self.rest else { return Ok(own) };
        let taken = rest.check(|path| server::internal::measure_rest(path, coverage))?;
        let count = backup::restore_rest(client, rest.path(), coverage).await?;
        print(format!("took {} of the missing shards from `{}`\n", keys(count), rest.name()))?;
        Ok(Summary { keys: own.keys + taken.keys, bytes: own.bytes + taken.bytes, ..own })
    }

    /// Also returns the id of the cluster.
    async fn fill_running_cluster(
        &self,
        target: &ClusterArgs,
        force: bool,
    ) -> Result<(u64, Summary), CliError> {
        let (client, _) = target.connect().await?;
        // Counting also waits until each shard is served.
        let id = client.cluster_id();
        let count = client.count().await?;
        if count > 0 && !force {
            return Err(CliError::failed(format!(
                "cluster {id} already has {}: restore to an empty cluster, or overwrite keys with \
                 --force",
                keys(count)
            )));
        }
        self.fill(&client).await.map(|restored| (id, restored)).map_err(|error| {
            let reason = error.message();
            CliError::unknown(format!(
                "the restore is unfinished, so repeat it with --force: {reason}"
            ))
        })
    }
}
