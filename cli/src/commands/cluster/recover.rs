//! `shardlab cluster recover`: the way back from a lost majority.

use super::coverage::{describe_gap, describe_unconfirmed, keys};
use crate::commands::backup_file::BackupOutput;
use crate::commands::target::ClusterArgs;
use crate::commands::{CliError, CliResult, print};
use clap::Parser;
use server::backup::BackupError;
use server::{StoppedServers, save_survivors};
use shardlab::operations::{CopyDoubt, Inventory};
use std::path::PathBuf;
use userio::path::quoted;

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
    /// Write the backup to this file, which must not exist. Use `-` for standard output.
    #[arg(required_unless_present = "dry_run")]
    file: Option<PathBuf>,
    /// Report what can be saved and what may be lost, without writing a backup.
    #[arg(long)]
    dry_run: bool,
    /// Also read the data directory of a stopped server, or a copy of it. If it is corrupt, the
    /// command saves what is still readable. You can repeat the option [default: the corrupt
    /// directories of a local cluster]
    #[arg(long, value_name = "DIR")]
    from_disk: Vec<PathBuf>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

pub(super) async fn recover(args: &RecoverArgs) -> CliResult {
    let RecoverArgs { file, dry_run, from_disk, cluster } = args;
    let output = file.as_deref().filter(|_| !dry_run).map(BackupOutput::new).transpose()?;
    // An earlier backup may have more than the survivors.
    if let Some(file) = file.as_ref().filter(|file| file.as_os_str() != "-" && file.is_file())
        && !output.as_ref().is_some_and(|it| it.is_standard_output)
    {
        return Err(CliError::usage(format!("`{}` exists: use a new file", file.display())));
    }
    let (client, local) = cluster.connect().await?;
    let nodes = local.iter().flat_map(|local| local.config.nodes.values());
    let dirs = Vec::from_iter(nodes.map(|node| node.dir.clone()));
    let mut stopped =
        StoppedServers::new(&client, [from_disk, &dirs], |it| userio::errln!("{it}"))?;
    let saved = save_survivors(&client, output.as_ref().map(|it| &*it.path), &mut stopped).await;
    let saved = saved.map_err(|error| match error {
        BackupError::Unavailable(group, _) => CliError::unknown(format!(
            "a server of {group} runs, but does not send its data: repeat the command"
        )),
        other => other.into(),
    });
    let Some((report, count)) = saved? else {
        return Err(CliError::failed(
            "nothing to recover: the controller and all groups with shards have a majority; use `cluster backup`",
        ));
    };
    let mut lines = Vec::from_iter(report.lost.iter().map(ToString::to_string));
    lines.extend(describe_unconfirmed(&report.inventory));
    lines.extend(describe_gap(&report.inventory));
    let Some(output) = output else {
        lines.push(format!("would save {}; nothing has changed", keys(count)));
        return print(lines.join("\n") + "\n");
    };
    output.report(&lines.join("\n"))?;
    output.report_saved(&keys(count))?;
    let is_file = !output.is_standard_output && output.path.is_file();
    let file = if is_file { quoted(&output.path) } else { "FILE".into() };
    output.report(&next_step(&file, &report.inventory))
}

fn next_step(file: &str, saved: &Inventory) -> String {
    let rest = if saved.is_partial() { " --rest-from LATEST_BACKUP" } else { "" };
    let other_way = if saved.is_partial() {
        "; if you have no backup, use --partial instead of --rest-from"
    } else if saved.with_doubt(CopyDoubt::Unconfirmed).is_empty() {
        ""
    } else {
        "; if you have a backup, add `--rest-from BACKUP`, because it may be newer"
    };
    format!(
        "stop this cluster but keep its files, and continue with `cluster restore {file}{rest} \
         --dir NEW_DIR`, adding options such as --groups and --http as \
         needed{other_way}"
    )
}
