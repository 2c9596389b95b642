//! `shardlab cluster backup` and `cluster restore`.

use super::coverage::{describe_expired, describe_gap, keys, print_limits, print_lines};
use super::rest_from::{Preference, RestFrom};
use super::up::{self, UpArgs};
use crate::commands::backup_file::{BackupInput, BackupOutput, check_protection, input_path};
use crate::commands::disks::with_disk_warnings;
use crate::commands::local::variable;
use crate::commands::target::{ClusterArgs, DIR, ENDPOINT};
use crate::commands::tls_args::TlsArgs;
use crate::commands::{CliError, CliResult, positive_duration, print};
use bytesize::ByteSize;
use clap::Parser;
use server::ServiceStatus;
use server::backup::{self, BackupError, Coverage, Summary};
use server::client::{Client, ClientError};
use server::{Protection, fullest_neighbor, inventory, protection_of_backup};
use shardlab::operations::{ClusterProcedures, GroupView};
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
    /// Accept a partial backup. Keys in the missing shards are not restored, and outdated shards
    /// are restored as they are.
    #[arg(long)]
    partial: bool,
    /// Accept a partial backup, and take each shard from this complete backup if FILE lacks the
    /// shard or has an older copy.
    #[arg(long, value_name = "FILE")]
    rest_from: Option<PathBuf>,
    /// The file to take a shard from if its copies cannot be compared, because release 0.1.3 or
    /// earlier wrote one of the files [default: `file`, unless that file records a doubt]
    #[arg(long, value_name = "WHICH", requires = "rest_from")]
    prefer: Option<Preference>,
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
    /// Restore without the secret or the TLS of the cluster that the backup comes from. By default,
    /// a new cluster gets its own, and a running cluster must have them.
    #[arg(long)]
    drop_protection: bool,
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

fn describe(summary: Summary) -> String {
    format!("{} ({}) of cluster {}", keys(summary.keys), ByteSize(summary.bytes), summary.cluster)
}

pub async fn backup(BackupArgs { file, verify, partial, cluster }: &BackupArgs) -> CliResult {
    if *verify {
        let file = input_path(file);
        let coverage = backup::examine(file)?;
        if !*partial && let Some(gap) = describe_gap(inventory(&coverage)) {
            return Err(CliError::failed(format!("{gap}; accept that with --partial")));
        }
        print(format!("`{}` is intact: {}\n", file.display(), describe(coverage.summary)))?;
        return print_limits(inventory(&coverage));
    }
    let output = BackupOutput::new(file)?;
    let (client, _) = cluster.connect().await?;
    let file = &output.path;
    let saved = if *partial {
        let coverage =
            with_disk_warnings(&client, backup::save_available(&client, file, cluster.timeout))
                .await;
        coverage.map(|coverage| (coverage.summary, describe_gap(inventory(&coverage))))
    } else {
        with_disk_warnings(&client, backup::save(&client, file, cluster.timeout))
            .await
            .map(|summary| (summary, None))
    };
    let (summary, gap) = match saved {
        Err(CliError::Unknown(error)) => {
            let advice = other_ways(&ClusterProcedures(&client).survey().await, *partial);
            return Err(CliError::unknown(error + &advice));
        }
        saved => saved?,
    };
    output.report_saved(&describe(summary))?;
    gap.map_or(Ok(()), |gap| output.report(&gap))?;
    if let Some((node, space)) = fullest_neighbor(&client, file).await
        && space <= summary.bytes
    {
        userio::errln!(
            "warning: the backup is on the disk of {node}, which has space for only {} of new \
             data; move the backup to another file system",
            ByteSize(space)
        );
    }
    Ok(())
}

/// The commands that can work after a backup has failed, as the end of an error.
fn other_ways(views: &[GroupView], is_partial: bool) -> String {
    let mut advice = String::new();
    let serves_shards = |view: &GroupView| {
        let service = view.leader().and_then(|leader| leader.service.as_ref());
        matches!(service, Some(ServiceStatus::Group { owned, .. }) if !owned.is_empty())
    };
    if !is_partial && views.iter().any(serves_shards) {
        advice += ", or save the healthy groups with --partial";
    }
    // This is the condition under which `cluster recover` does anything.
    if let Some(lost) = views.iter().find(|it| it.lacks_majority()) {
        advice += &format!(
            "; {} has no majority, so use `cluster recover` if its servers are lost for good",
            lost.role
        );
    }
    advice
}

pub async fn restore(mut args: RestoreArgs) -> CliResult {
    let running = args.running_cluster()?;
    // Before anything is created.
    let files = RestoreFiles::examine(&args)?;
    if let Some(target) = running {
        let (id, restored) = files.fill_running_cluster(&target, &args).await?;
        return print(format!("restored {} to cluster {id}\n", describe(restored)));
    }
    args.cluster.shards = args.cluster.shards.or(Some(files.coverage.summary.shards));
    let dir = userio::path::quoted(&args.cluster.dir);
    let explain = |error| match error {
        RestoreError::OutOfSpace => CliError::failed(format!(
            "the new cluster is out of disk space: remove {dir}, and restore to a larger file \
             system"
        )),
        RestoreError::Other(error) => error,
    };
    let fill = async |client: &Client| files.fill(client).await.map_err(explain);
    let protection = if args.drop_protection { Protection::default() } else { files.protection };
    let (id, restored) = up::restore(args.cluster, protection, fill).await?;
    let restored = describe(restored);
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
    rest: Option<RestFrom>,
    protection: Protection,
}

impl RestoreFiles {
    fn examine(args: &RestoreArgs) -> Result<RestoreFiles, CliError> {
        if args.rest_from.as_deref().map(input_path) == Some(input_path(&args.file))
            && userio::is_stream(input_path(&args.file))
        {
            return Err(CliError::usage("FILE and --rest-from name the same pipe: use two"));
        }
        let backup = BackupInput::open(&args.file)?;
        let coverage = backup.check(backup::examine)?;
        let rest = args.rest_from.as_deref();
        let rest = rest.map(|rest| RestFrom::examine((&backup, &coverage), rest, args.prefer));
        let rest = rest.transpose()?;
        if let Some(gap) = describe_gap(inventory(&coverage))
            && rest.is_none()
            && !args.partial
        {
            return Err(CliError::failed(format!(
                "{gap}; complete it from another backup with --rest-from FILE, or accept that with \
                 --partial"
            )));
        }
        let protection = backup.check(protection_of_backup)?;
        Ok(RestoreFiles { backup, coverage, rest, protection })
    }

    /// Returns the totals of both files.
    async fn fill(&self, client: &Client) -> Result<Summary, RestoreError> {
        if let Some(rest) = &self.rest {
            return rest.fill(client, (&self.backup, &self.coverage)).await;
        }
        let expired = backup::restore(client, self.backup.path()).await?;
        print_lines([describe_expired(expired)])?;
        print_limits(inventory(&self.coverage))?;
        Ok(self.coverage.summary)
    }

    /// Also returns the id of the cluster.
    async fn fill_running_cluster(
        &self,
        target: &ClusterArgs,
        args: &RestoreArgs,
    ) -> Result<(u64, Summary), CliError> {
        let (client, _) = target.connect().await?;
        check_protection(self.protection, client.protection(), args.drop_protection)?;
        // Counting also waits until each shard is served.
        let id = client.cluster_id();
        let count = client.count().await?;
        if count > 0 && !args.force {
            return Err(CliError::failed(format!(
                "cluster {id} already has {}: restore to an empty cluster, or overwrite keys with \
                 --force",
                keys(count)
            )));
        }
        let restored = self.fill(&client).await.map_err(|error| match error {
            RestoreError::OutOfSpace => CliError::unknown(
                "the restore is unfinished, because the cluster is out of disk space: enlarge its \
                 disks (see `cluster status`), and then repeat the restore with --force",
            ),
            RestoreError::Other(error) => CliError::unknown(format!(
                "the restore is unfinished, so repeat it with --force: {}",
                error.message()
            )),
        });
        Ok((id, restored?))
    }
}

/// Why a restore has stopped halfway.
pub(super) enum RestoreError {
    /// Repeating the restore would fail in the same way.
    OutOfSpace,
    Other(CliError),
}

impl From<BackupError> for RestoreError {
    fn from(error: BackupError) -> RestoreError {
        match error {
            BackupError::Client(ClientError::TooLarge(it)) if it.is_lack_of_room() => {
                RestoreError::OutOfSpace
            }
            other => RestoreError::Other(other.into()),
        }
    }
}

impl From<CliError> for RestoreError {
    fn from(error: CliError) -> RestoreError {
        RestoreError::Other(error)
    }
}
