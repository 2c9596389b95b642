//! `shardlab inspect`: shows the content of a node's data directory. The node may be down, or its
//! directory a copy.

use super::key_format::KeyFormat;
use super::local::CONFIG_FILE;
use super::{CliError, CliResult, print};
use clap::Parser;
use server::ClusterConfig;
use server::inspection::{InspectedKey, InspectionError, inspect as read};
use server::key_text::json_line;
use std::path::{Path, PathBuf};

/// Show the content of a node's data directory, and verify all checksums. Exits with 1 if a file is
/// damaged or missing.
///
/// Changes nothing, and also works while the node is running. Shows the owner, the term, the vote,
/// the snapshot, the log after the snapshot, and the state of the service.
///
/// The disk does not record how much of the log is committed, so the state includes the whole log.
/// The last entries may never be committed: other servers can replace them. Use --at to exclude
/// them.
#[derive(Parser)]
pub struct InspectArgs {
    /// Data directory of the node, for example `data/g1-1`.
    dir: PathBuf,
    /// Print only the keys of the node and their values, as `kv scan` does. With --json, adds them
    /// to the other content.
    #[arg(long)]
    keys: bool,
    /// Print the keys percent-encoded, as `kv scan --encoded` does.
    #[arg(long, requires = "keys", conflicts_with = "json")]
    encoded: bool,
    /// Compute the state after this entry of the log [default: the last entry]
    #[arg(long, value_name = "INDEX")]
    at: Option<u64>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

pub fn inspect(InspectArgs { dir, keys, encoded, at, json }: &InspectArgs) -> CliResult {
    let found = read(dir, *at, *keys).map_err(|error| describe(error, dir))?;
    if *json {
        print(json_line(&found.to_json(*keys)))?;
    } else if *keys {
        let stored = found.state.iter().flat_map(|state| &state.keys);
        let format = KeyFormat::new(false, *encoded);
        let line = |InspectedKey { key, value, .. }: &InspectedKey| format.line(key, Some(value));
        print(stored.flat_map(line).collect::<Vec<u8>>())?;
    } else {
        print(found.to_string())?;
    }
    if found.problems.is_empty() {
        return Ok(());
    }
    let problems: Vec<&str> = found.problems.iter().map(|problem| &*problem.message).collect();
    let advice = match found.problems.iter().all(|problem| problem.is_repairable) {
        true => "the node repairs this from its group, when it starts or after `node scrub`",
        false => "replace the node (see `cluster replace`)",
    };
    Err(CliError::failed(format!("{}; {advice}", problems.join("; "))))
}

fn describe(error: InspectionError, dir: &Path) -> CliError {
    match error {
        InspectionError::NoNode(_) => {
            let config = ClusterConfig::load(&dir.join(CONFIG_FILE)).ok();
            let node = config.as_ref().and_then(|config| config.nodes.values().next());
            let hint = node.map_or_else(String::new, |node| {
                format!("; inspect one of its nodes, such as `{}`", node.dir.display())
            });
            CliError::usage(format!("{error}{hint}"))
        }
        InspectionError::NotInLog { .. } => CliError::usage(error),
        InspectionError::DataDir(_) | InspectionError::Unreadable { .. } => CliError::failed(error),
    }
}
