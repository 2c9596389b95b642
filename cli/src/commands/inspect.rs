//! `shardlab inspect`: shows the content of a node's data directory. The node may be down, or its
//! directory a copy.

use super::key_format::KeyFormat;
use super::local::CONFIG_FILE;
use super::{CliError, CliResult, print};
use clap::Parser;
use server::ClusterConfig;
use server::inspection::{DiskProblem, InspectedKey, InspectionError, inspect as read, ring};
use server::key_text::json_line;
use server::ring::RingFile;
use std::path::{Path, PathBuf};

/// Show the contents of a node's data directory and verify its checksums. Exits with 1 if a file is
/// corrupt or missing.
///
/// The command is read-only, so you can use it while the node is running. It shows which node owns
/// the directory, along with that node's term, vote, snapshot, log and service state. For a ring
/// node, it shows the members, the checkpoint and the number of keys.
///
/// Because the commit index is not stored on disk, the state is computed by applying the whole log.
/// It may therefore include uncommitted entries that another leader later replaces. Use --at to
/// stop at an earlier entry. If the log is corrupt, the state includes the entries before the
/// corruption.
#[derive(Parser)]
pub struct InspectArgs {
    /// The node's data directory, for example `data/g1-1`.
    dir: PathBuf,
    /// Print only the node's keys and values, as `kv scan` does. With --json, include them
    /// alongside the usual output.
    #[arg(long)]
    keys: bool,
    /// Print the keys percent-encoded, as `kv scan --encoded` does.
    #[arg(long, requires = "keys", conflicts_with = "json")]
    encoded: bool,
    /// Show the state as of this log entry [default: the last entry]
    #[arg(long, value_name = "INDEX")]
    at: Option<u64>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

pub fn inspect(args @ InspectArgs { dir, keys, encoded, at, json }: &InspectArgs) -> CliResult {
    let found = match read(dir, *at, *keys) {
        Err(InspectionError::NoNode(_)) => return inspect_ring(args),
        found => found.map_err(|error| describe(error, dir))?,
    };
    if *json {
        print(json_line(&found.to_json(*keys)))?;
    } else if *keys {
        let stored = found.state.iter().flat_map(|state| &state.keys);
        let format = KeyFormat::new(false, *encoded);
        let line = |InspectedKey { key, value, .. }: &InspectedKey| format.line(key, Some(value));
        print(Vec::from_iter(stored.map(line)).concat())?;
    } else {
        print(found.to_string())?;
    }
    let advice = match found.problems.iter().all(|problem| problem.is_repairable) {
        true => {
            "if the rest of its group has a majority, the node repairs this when it starts or \
             after `node scrub`; otherwise see `cluster recover`"
        }
        false => "replace the node (see `cluster replace`)",
    };
    let shown =
        found.state.map(|it| format!("the output shows the state after entry {}; ", it.applied));
    report(&found.problems, &(shown.unwrap_or_default() + advice))
}

fn inspect_ring(InspectArgs { dir, keys, encoded, at, json }: &InspectArgs) -> CliResult {
    let found = ring::inspect(dir, *keys).map_err(|error| describe(error, dir))?;
    if at.is_some() {
        return Err(CliError::usage("the log of a ring has no indexes: omit --at"));
    } else if *json {
        print(json_line(&found.to_json(*keys)))?;
    } else if *keys {
        let format = KeyFormat::new(false, *encoded);
        found.keys.iter().try_for_each(|(key, values)| print(format.lines(key, values)))?;
    } else {
        print(found.to_string())?;
    }
    let advice = match found.is_repairable() {
        true => "the node repairs this from other replicas, at the latest after `ring scrub`",
        false => "replace the node (see `ring replace`)",
    };
    report(&found.problems, advice)
}

fn report(problems: &[DiskProblem], advice: &str) -> CliResult {
    if problems.is_empty() {
        return Ok(());
    }
    let problems: Vec<&str> = problems.iter().map(|problem| &*problem.message).collect();
    Err(CliError::failed(format!("{}; {advice}", problems.join("; "))))
}

fn describe(error: InspectionError, dir: &Path) -> CliError {
    match error {
        InspectionError::NoNode(_) => {
            let config = ClusterConfig::load(&dir.join(CONFIG_FILE)).ok();
            let node = config.as_ref().and_then(|config| config.nodes.values().next());
            let ring = RingFile::load(dir).ok();
            let of_ring = ring.and_then(|ring| Some(ring.data_dir(ring.members().next()?.id)));
            let hint = node.map(|it| it.dir.clone()).or(of_ring).map_or_else(String::new, |dir| {
                format!("; inspect one of its nodes, such as `{}`", dir.display())
            });
            CliError::usage(format!("{error}{hint}"))
        }
        InspectionError::NotInLog { .. } => CliError::usage(error),
        InspectionError::DataDir(_) | InspectionError::Unreadable { .. } => CliError::failed(error),
    }
}
