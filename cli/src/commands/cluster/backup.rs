//! `shardlab cluster backup` and `cluster restore`.

use super::up::{self, UpArgs};
use crate::commands::target::ClusterArgs;
use crate::commands::{CliError, CliResult, print};
use bytesize::ByteSize;
use clap::Parser;
use server::backup::{self, BackupError, Summary};
use std::path::PathBuf;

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
