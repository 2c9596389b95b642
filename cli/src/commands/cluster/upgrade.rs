//! `shardlab cluster upgrade`: converts a stopped cluster of an earlier release.

use crate::commands::local::CONFIG_FILE;
use crate::commands::{CliError, CliResult, print};
use clap::Parser;
use server::upgrade::{self, UpgradeError, UpgradeOutcome};
use std::io::Write;
use std::path::PathBuf;

/// Convert a stopped cluster from an earlier release's format to the current one.
///
/// All keys, values and versions are preserved, as are the cluster's groups, addresses, secret and
/// certificates. The old files remain in each data directory as `owner.format-1` and
/// `disk.format-1`. If the command is interrupted, you can safely run it again.
///
/// If the cluster spans several machines, first copy `cluster.toml` and every node's data directory
/// into DIR, naming each directory after its node. See docs/how-to/upgrade.md for
/// details.
#[derive(Parser)]
pub struct UpgradeArgs {
    /// Convert the cluster in this directory.
    #[arg(long, value_name = "DIR", env = "SHARDLAB_DIR", hide_env_values = true)]
    dir: PathBuf,
    /// Report what the old files contain without converting them.
    #[arg(long)]
    dry_run: bool,
}

pub async fn upgrade(UpgradeArgs { dir, dry_run }: &UpgradeArgs) -> CliResult {
    let file = dir.join(CONFIG_FILE);
    if !file.exists() {
        return Err(CliError::usage(format!(
            "there is no `{}`: use the directory with the configuration of the cluster, or write \
             one (see docs/how-to/upgrade.md)",
            file.display()
        )));
    }
    server::ClusterConfig::load(&file).iter().for_each(server::names::learn_from);
    let mut announced = None;
    let announce = |step| {
        if announced.replace(step) != Some(step) {
            // Not `eprintln`, which panics if the terminal has been closed.
            _ = writeln!(std::io::stderr(), "{step}");
        }
    };
    let outcome = match dry_run {
        true => upgrade::dry_run(&file),
        false => upgrade::upgrade(&file, announce).await,
    };
    let (found, is_local) = match outcome? {
        UpgradeOutcome::Converted(report) => (report.to_string(), !report.is_gathered),
        UpgradeOutcome::Resumed(nodes) => {
            let nodes = nodes.join(", ");
            (format!("an interrupted upgrade has left verified files for {nodes}\n"), false)
        }
        _ => return print("the cluster has the format of this release: nothing to convert\n"),
    };
    let dir = userio::path::quoted(dir);
    if *dry_run {
        return print(format!(
            "{found}nothing has changed; convert with `cluster upgrade --dir {dir}`\n"
        ));
    }
    let next = match is_local {
        true => format!("start the cluster with `cluster up --dir {dir}`"),
        false => "copy each gathered directory back to its node, and then start the nodes".into(),
    };
    print(format!(
        "{found}converted; {next}\nthe old files end with `.format-1`: delete them once the cluster \
         serves\n"
    ))
}

impl From<UpgradeError> for CliError {
    fn from(error: UpgradeError) -> CliError {
        match error {
            UpgradeError::Config(_) => CliError::usage(error),
            _ => CliError::failed(error),
        }
    }
}
