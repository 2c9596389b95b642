//! Converts a stopped cluster from format 1 to today's format.
//!
//! The shard of a key differs between the formats, so no node can convert its own files. The
//! upgrade reads the whole cluster, and gives each node a snapshot of its group's new state. The
//! cluster configuration, the secret and the certificates stay unchanged.
//!
//! | step | for each node | after a crash, the next upgrade |
//! |---|---|---|
//! | [`Step::Written`] | writes a new data directory, `upgrade` | begins again |
//! | [`Step::Verified`] | reads it as a node does, and compares all keys | begins again |
//! | [`Step::Retired`] | appends `.format-1` to `owner` and `disk` | begins again |
//! | [`Step::Activated`] | moves `disk` and `owner` out of `upgrade` | finishes this step |
//!
//! Each step ends for all nodes before the next begins. The old release can serve until a majority
//! is retired, which is why the upgrade does not trust earlier results until a node is activated.

mod new_state;
mod node_dir;
mod old_state;
mod report;

pub use report::{GroupFinding, UpgradeReport};

use super::data_dir::RETIRED;
use crate::cluster::config::{ClusterConfig, NodeRole};
use crate::cluster::data_dir;
use crate::files::format::{FORMAT, UPGRADE_PAGE};
use crate::files::{ConfigError, DataDirError, PidLock, lock_pid};
use new_state::NewState;
use node_dir::{NodeDir, Stage};
use old_state::OldCluster;
use std::path::{Path, PathBuf};
use std::{fmt, io};
use userio::text::{self, TextLimits};

/// Why a cluster was not converted. Its old files are unchanged, but may have their new names.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum UpgradeError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(
        "{node} is running as process {pid}: first stop all nodes, with Ctrl-C in `cluster up` or \
         else with `cluster down`"
    )]
    Running { node: String, pid: i32 },
    /// The files do not determine the state of the cluster.
    #[error("{0} (see {UPGRADE_PAGE})")]
    Incomplete(String),
    #[error("cannot use `{}`: {error}; remove the cause, and repeat the upgrade", .path.display())]
    File { path: PathBuf, error: io::Error },
    #[error("the new files of {node} are wrong: {problem}; the old files are unchanged")]
    NotVerified { node: String, problem: String },
}

/// What an upgrade has just done for one node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Step {
    Written,
    Verified,
    /// For each of the two old files.
    Retired,
    /// For each of the two new files.
    Activated,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Step::Written => "writing the new files",
            Step::Verified => "verifying the new files",
            Step::Retired => "renaming the old files",
            Step::Activated => "moving the new files into place",
        })
    }
}

/// What an upgrade has done, or would do.
#[derive(Debug)]
#[non_exhaustive]
pub enum UpgradeOutcome {
    /// No node has an older format.
    UpToDate,
    /// An interrupted upgrade had verified the new files, and only these nodes lacked them.
    Resumed(Vec<String>),
    Converted(UpgradeReport),
}

/// Reads a cluster as [`upgrade`] does, but changes nothing.
///
/// # Errors
/// [`UpgradeError`].
pub fn dry_run(config_file: &Path) -> Result<UpgradeOutcome, UpgradeError> {
    let config = ClusterConfig::load(config_file)?;
    let dirs = NodeDir::all(&config, config_file)?;
    Ok(match remaining_work(&dirs)? {
        Work::Nothing => UpgradeOutcome::UpToDate,
        Work::Activate(dirs) => UpgradeOutcome::Resumed(names(&dirs)),
        Work::Convert => UpgradeOutcome::Converted(OldCluster::read(&config, &dirs)?.report),
    })
}

/// Converts the stopped cluster with this configuration. Needs a tokio runtime. `progress` gets
/// each completed step. If the process dies, call this function again.
///
/// # Errors
/// [`UpgradeError`].
pub async fn upgrade(
    config_file: &Path,
    mut progress: impl FnMut(Step),
) -> Result<UpgradeOutcome, UpgradeError> {
    let config = ClusterConfig::load(config_file)?;
    let dirs = NodeDir::all(&config, config_file)?;
    for dir in dirs.iter().filter(|dir| dir.stage == Stage::Current) {
        // An upgrade may have died just before it removed this empty directory.
        _ = std::fs::remove_dir(dir.staged());
    }
    let _locks = match remaining_work(&dirs)? {
        Work::Nothing => return Ok(UpgradeOutcome::UpToDate),
        Work::Activate(dirs) => lock(dirs)?,
        Work::Convert => lock(&dirs)?,
    };
    // Another upgrade may have ended just before the locks.
    let dirs = NodeDir::all(&config, config_file)?;
    let (pending, outcome) = match classify(&dirs)? {
        Work::Nothing => return Ok(UpgradeOutcome::UpToDate),
        Work::Activate(dirs) => (dirs.clone(), UpgradeOutcome::Resumed(names(&dirs))),
        Work::Convert => {
            let old = OldCluster::read(&config, &dirs)?;
            let report = stage(&config, old, &dirs, &mut progress).await?;
            keep_config(config_file)?;
            for dir in &dirs {
                dir.retire(&mut || progress(Step::Retired))?;
            }
            (dirs.iter().collect(), UpgradeOutcome::Converted(report))
        }
    };
    for dir in pending {
        dir.activate(&mut || progress(Step::Activated))?;
    }
    Ok(outcome)
}

/// Writes and verifies the new files of all nodes.
async fn stage(
    config: &ClusterConfig,
    old: OldCluster,
    dirs: &[NodeDir],
    progress: &mut impl FnMut(Step),
) -> Result<UpgradeReport, UpgradeError> {
    let roles = config.groups().into_iter().map(NodeRole::Group);
    let states = [NodeRole::Controller].into_iter().chain(roles);
    let states: Vec<NewState<'_>> = states.map(|role| NewState::of(config, &old, role)).collect();
    let nodes_of = |role| dirs.iter().filter(move |dir: &&NodeDir| dir.identity.role == role);
    for state in &states {
        let snapshot = state.snapshot();
        for dir in nodes_of(state.role) {
            state.write(&snapshot, dir).await?;
            progress(Step::Written);
        }
    }
    for state in &states {
        for dir in nodes_of(state.role) {
            state.verify(dir)?;
            progress(Step::Verified);
        }
    }
    Ok(old.report)
}

enum Work<'a> {
    Nothing,
    Convert,
    Activate(Vec<&'a NodeDir>),
}

/// Like [`classify`], but fails if a node runs whose files would change, or if a copy is outdated.
fn remaining_work(dirs: &[NodeDir]) -> Result<Work<'_>, UpgradeError> {
    let work = classify(dirs)?;
    match &work {
        Work::Nothing => dirs.iter().try_for_each(check_copied_back)?,
        Work::Convert => {
            dirs.iter().try_for_each(NodeDir::check_stopped)?;
            dirs.iter().try_for_each(NodeDir::check_copy)?;
        }
        Work::Activate(dirs) => dirs.iter().try_for_each(|dir| dir.check_stopped())?,
    }
    Ok(work)
}

fn classify(dirs: &[NodeDir]) -> Result<Work<'_>, UpgradeError> {
    let find = |stages: &[Stage]| dirs.iter().find(|dir| stages.contains(&dir.stage));
    let old = find(&[Stage::Old]);
    let Some(new) = find(&[Stage::Current, Stage::HalfActivated]) else {
        return match old.or(find(&[Stage::Retired, Stage::Staged])) {
            Some(_) => Ok(Work::Convert),
            None => Err(UpgradeError::Incomplete(format!(
                "no node has a readable `owner`, for example in `{}`: gather the data directories \
                 of all nodes",
                dirs[0].path.display()
            ))),
        };
    };
    if let Some(old) = old {
        return Err(mixed(dirs, new, old));
    }
    let pending =
        dirs.iter().filter(|dir| matches!(dir.stage, Stage::Staged | Stage::HalfActivated));
    let pending: Vec<&NodeDir> = pending.collect();
    Ok(if pending.is_empty() { Work::Nothing } else { Work::Activate(pending) })
}

/// The error for directories of both formats. Its advice spares those that can have new writes.
fn mixed(dirs: &[NodeDir], new: &NodeDir, old: &NodeDir) -> UpgradeError {
    let count = |stage| dirs.iter().filter(|dir| dir.stage == stage).count();
    let is_converted = count(Stage::Current) >= count(Stage::Old)
        || dirs.iter().any(|dir| dir.stage != Stage::Old && dir.has_retired_files());
    let (new, old, name) = (new.path.display(), old.path.display(), &old.name);
    UpgradeError::Incomplete(match is_converted {
        true => format!(
            "the cluster is converted, but `{old}` has format 1: move `{old}` aside, and put the \
             converted directory of {name} there; if there is none, {name} needs a replacement"
        ),
        false => format!(
            "the cluster has format 1, but a later release has created `{new}`: move `{new}` aside"
        ),
    })
}

fn check_copied_back(dir: &NodeDir) -> Result<(), UpgradeError> {
    match dir.original.as_ref().filter(|it| data_dir::format_in(it) < Some(FORMAT)) {
        None => Ok(()),
        Some(original) => Err(UpgradeError::Incomplete(format!(
            "`{}` is converted, but {} runs in `{}`: copy the converted directories back",
            dir.path.display(),
            dir.name,
            original.display()
        ))),
    }
}

/// Copies the configuration, for a return to the old release: it refuses today's keys.
fn keep_config(file: &Path) -> Result<(), UpgradeError> {
    let mut copy = file.as_os_str().to_owned();
    copy.push(format!(".{RETIRED}"));
    let copied =
        text::read(file, TextLimits::SMALL).and_then(|text| userio::write_file(&copy, &text));
    copied.map_err(node_dir::failed(copy.as_ref()))
}

/// Keeps nodes of both releases, and other upgrades, out of these directories.
fn lock<'a>(dirs: impl IntoIterator<Item = &'a NodeDir>) -> Result<Vec<PidLock>, UpgradeError> {
    let existing = dirs.into_iter().filter(|dir| dir.path.is_dir());
    existing.map(|dir| Ok(lock_pid(&dir.path)?)).collect()
}

fn names(dirs: &[&NodeDir]) -> Vec<String> {
    dirs.iter().map(|dir| dir.name.clone()).collect()
}
