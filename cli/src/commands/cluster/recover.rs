//! `shardlab cluster recover`: the way back from a lost majority.

use crate::commands::backup_file::BackupOutput;
use crate::commands::target::ClusterArgs;
use crate::commands::{CliError, CliResult, print};
use clap::Parser;
use server::backup::BackupError;
use server::internal::save_survivors;
use shardlab::shardmaster::ShardId;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// Salvage all keys after a group or the controller has permanently lost its majority.
///
/// Each shard is read from its group if possible, and otherwise from the most up-to-date surviving
/// server. The command reports which writes may have been lost, and does not modify the cluster.
///
/// Before you run it, stop all clients and start every server that still has its data. Afterwards,
/// run `cluster restore FILE` to create a new cluster. Servers, watch cursors and ETags from the
/// old cluster cannot be used with the new one.
#[derive(Parser)]
pub(super) struct RecoverArgs {
    /// Write the backup to this file, which must not exist.
    #[arg(required_unless_present = "dry_run")]
    file: Option<PathBuf>,
    /// Report what can be saved and what may be lost, without writing a backup.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    cluster: ClusterArgs,
}

pub(super) async fn recover(RecoverArgs { file, dry_run, cluster }: &RecoverArgs) -> CliResult {
    // An earlier backup may have more than the survivors.
    if let Some(file) = file.as_ref().filter(|file| file.is_file()) {
        return Err(CliError::usage(format!("`{}` exists: use a new file", file.display())));
    }
    let file = file.as_deref().filter(|_| !dry_run);
    let output = file.map(BackupOutput::new).transpose()?;
    let (client, _) = cluster.connect().await?;
    let saved = save_survivors(&client, output.as_ref().map(|it| &*it.path)).await;
    let saved = saved.map_err(|error| match error {
        BackupError::Unavailable(group, _) => CliError::unknown(format!(
            "a server of {group} runs, but does not send its data: repeat the command; if the \
             server runs an earlier release, first restart it with this one"
        )),
        other => other.into(),
    });
    let Some((report, keys)) = saved? else {
        return Err(CliError::failed(
            "nothing to recover: the controller and all groups have a majority; use `cluster backup`",
        ));
    };
    let mut lines = Vec::from_iter(report.lost.iter().map(ToString::to_string));
    lines.extend(describe(&report.doubtful, "may lack the latest writes, and have deleted keys"));
    lines.extend(describe(&report.missing, "have no copy on any running server"));
    let keys = format!("{keys} {}", if keys == 1 { "key" } else { "keys" });
    match file.map(userio::path::quoted) {
        None => lines.push(format!("would save {keys}; nothing has changed")),
        Some(file) => {
            let rest = if report.missing.is_empty() { "" } else { " --rest-from OLDER_BACKUP" };
            lines.push(format!("saved {keys} to {file}"));
            lines.push(format!(
                "stop this cluster but keep its files, and continue with `cluster restore {file}{rest} \
                 --dir NEW_DIR`"
            ));
        }
    }
    let report = lines.join("\n");
    output.map_or_else(|| print(format!("{report}\n")), |output| output.report(&report))
}

fn describe(shards: &BTreeSet<ShardId>, state: &str) -> Option<String> {
    let numbers = Vec::from_iter(shards.iter().map(|shard| shard.0.to_string())).join(", ");
    (!shards.is_empty()).then(|| format!("these shards {state}: {numbers}"))
}
