//! The data directory of one node during an upgrade: where it is, how far it has come, and the
//! renames that take it further. Nothing here deletes or changes an old file.

use super::UpgradeError;
use crate::cluster::config::{ClusterConfig, NodeConfig};
use crate::cluster::data_dir::{self, DataDir, IDENTITY, NodeIdentity};
use crate::files::format::{FORMAT, NODE_FORMAT};
use crate::files::{DISK, DataDirError, running_pid};
use crate::migrate::data_dir::{RETIRED, STAGED};
use labrpc::net::create_dir_durably;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stage {
    /// The directory is missing, or has no readable `owner`.
    Unknown,
    /// The old release can use the directory.
    Old,
    /// The old `owner` has its new name, and there are no complete new files.
    Retired,
    /// No release can use the directory, and the new files are complete.
    Staged,
    /// The new `disk` is in place, but not the new `owner`.
    HalfActivated,
    Current,
}

#[derive(Debug)]
pub(super) struct NodeDir {
    pub name: String,
    pub path: PathBuf,
    /// The node's own directory, if `path` is a copy and both are on this machine.
    pub original: Option<PathBuf>,
    /// What the new `owner` says.
    pub identity: NodeIdentity,
    pub stage: Stage,
    /// Why the old files are unusable, as far as `owner` tells.
    pub problem: Option<String>,
}

impl NodeDir {
    /// The directories of all nodes. A directory with a node's name next to the configuration takes
    /// precedence over the node's `dir`: that is how the nodes of several machines are gathered.
    pub fn all(config: &ClusterConfig, config_file: &Path) -> Result<Vec<NodeDir>, UpgradeError> {
        let beside = |node: &NodeConfig| config_file.with_file_name(&node.name);
        let is_copy = |node: &NodeConfig| beside(node) != node.dir && has_node(&beside(node));
        let is_gathered = config.nodes.values().any(is_copy);
        let dirs = config.nodes.values().map(|node| {
            let identity = NodeIdentity::from_config(config, node);
            let is_beside = is_copy(node) || is_gathered && !belongs_to(&node.dir, &identity);
            if !is_beside {
                return NodeDir::open(node, node.dir.clone(), identity);
            }
            let is_here = belongs_to(&node.dir, &identity) && !is_same(&node.dir, &beside(node));
            let original = is_here.then(|| node.dir.clone());
            Ok(NodeDir { original, ..NodeDir::open(node, beside(node), identity)? })
        });
        let dirs = dirs.collect::<Result<Vec<NodeDir>, _>>()?;
        for (nth, dir) in dirs.iter().enumerate() {
            if let Some(other) = dirs[..nth].iter().find(|other| other.path == dir.path) {
                return Err(gather(dir, &format!("is also the directory of {}", other.name)));
            }
        }
        Ok(dirs)
    }

    fn open(node: &NodeConfig, path: PathBuf, new: NodeIdentity) -> Result<NodeDir, UpgradeError> {
        let (owner, staged) = (path.join(IDENTITY), path.join(STAGED));
        let found = read_owner(&if owner.exists() { owner.clone() } else { retired(&owner) });
        let stage = match (&found, owner.exists()) {
            (_, true) if data_dir::format_in(&path) > Some(NODE_FORMAT) => {
                return Err(DataDir::check_format(&path).expect_err("it is newer").into());
            }
            (Ok(found), true) if found.format >= FORMAT => Stage::Current,
            (Ok(_), true) => Stage::Old,
            (_, false) if staged.join(IDENTITY).exists() && staged.join(DISK).exists() => {
                Stage::Staged
            }
            (_, false) if staged.join(IDENTITY).exists() => Stage::HalfActivated,
            (Ok(_), false) => Stage::Retired,
            (Err(_), _) => Stage::Unknown,
        };
        let (name, original, problem) = (node.name.clone(), None, None);
        let mut dir = NodeDir { name, path, original, identity: new, stage, problem };
        match found {
            Ok(found) => {
                if let Some(difference) = dir.identity.difference(&found) {
                    return Err(gather(&dir, &format!("was created with {difference}")));
                }
                dir.identity.initial_members = found.initial_members;
            }
            Err(problem) => dir.problem = Some(problem),
        }
        Ok(dir)
    }

    pub fn check_stopped(&self) -> Result<(), UpgradeError> {
        for path in self.original.iter().chain([&self.path]) {
            if let Some(pid) = running_pid(path).map_err(failed(path))? {
                return Err(UpgradeError::Running { node: self.name.clone(), pid });
            }
        }
        Ok(())
    }

    /// Fails if this is a copy that differs from its original. It may be left from a move of the
    /// directory, long ago.
    pub fn check_copy(&self) -> Result<(), UpgradeError> {
        let Some(original) = &self.original else { return Ok(()) };
        if read_files(&original.join(DISK)).ok() == read_files(&self.old_disk()?).ok() {
            return Ok(());
        }
        Err(UpgradeError::Incomplete(format!(
            "{} runs in `{}`, but `{}` has other files of this node: move the latter away",
            self.name,
            original.display(),
            self.path.display()
        )))
    }

    /// Whether an upgrade has retired files in this directory.
    pub fn has_retired_files(&self) -> bool {
        retired(&self.path.join(IDENTITY)).exists()
    }

    /// The directory with the old log and snapshot.
    pub fn old_disk(&self) -> Result<PathBuf, UpgradeError> {
        let disk = self.path.join(DISK);
        match (disk.exists(), retired(&disk).exists()) {
            (true, true) => Err(UpgradeError::Incomplete(format!(
                "`{}` is from an earlier upgrade: move it out of the data directory",
                retired(&disk).display()
            ))),
            (false, true) => Ok(retired(&disk)),
            _ => Ok(disk),
        }
    }

    /// The data directory with the new files.
    pub fn staged(&self) -> PathBuf {
        self.path.join(STAGED)
    }

    /// Makes [`NodeDir::staged`] an empty directory.
    pub fn clear_staged(&self) -> Result<(), UpgradeError> {
        let staged = self.staged();
        let clear = || {
            create_dir_durably(&staged)?;
            // First, because an `owner` without a `disk` means that the `disk` is in place.
            if_present(fs::remove_file(staged.join(IDENTITY)))?;
            File::open(&staged)?.sync_all()?;
            if_present(fs::remove_dir_all(staged.join(DISK)))
        };
        clear().map_err(failed(&staged))
    }

    /// Renames the old files. `owner` comes first: the old release refuses a `disk` without it, but
    /// would begin an empty log without a `disk`.
    pub fn retire(&self, renamed: &mut dyn FnMut()) -> Result<(), UpgradeError> {
        for old in [IDENTITY, DISK].map(|name| self.path.join(name)) {
            self.rename(&old, &retired(&old))?;
            renamed();
        }
        Ok(())
    }

    /// Moves the new files into place. `owner` comes last: with it, the node can start.
    pub fn activate(&self, renamed: &mut dyn FnMut()) -> Result<(), UpgradeError> {
        let staged = self.staged();
        for name in [DISK, IDENTITY] {
            self.rename(&staged.join(name), &self.path.join(name))?;
            renamed();
        }
        fs::remove_dir_all(&staged).map_err(failed(&staged))
    }

    /// Renames a file durably, unless an earlier upgrade has done so.
    fn rename(&self, from: &Path, to: &Path) -> Result<(), UpgradeError> {
        if_present(fs::rename(from, to)).map_err(failed(from))?;
        for dir in [self.path.clone(), self.staged()] {
            File::open(&dir).and_then(|dir| dir.sync_all()).map_err(failed(&dir))?;
        }
        Ok(())
    }
}

fn retired(path: &Path) -> PathBuf {
    path.with_extension(RETIRED)
}

/// Whether a node or an upgrade has used a directory.
fn has_node(path: &Path) -> bool {
    [IDENTITY, DISK, STAGED].iter().any(|name| path.join(name).exists())
}

/// Whether a directory is that of this node. Nodes on other machines can have the same `dir`.
fn belongs_to(path: &Path, node: &NodeIdentity) -> bool {
    let owners = [path.join(IDENTITY), retired(&path.join(IDENTITY))];
    let mut owners = owners.iter().filter_map(|file| read_owner(file).ok());
    owners.any(|it| (it.cluster, it.node) == (node.cluster, node.node))
}

fn is_same(one: &Path, other: &Path) -> bool {
    one.canonicalize().is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
}

pub(super) fn read_files(disk: &Path) -> io::Result<BTreeMap<String, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(disk)? {
        let entry = entry?;
        if let Ok(name) = entry.file_name().into_string()
            && entry.path().is_file()
        {
            files.insert(name, fs::read(entry.path())?);
        }
    }
    Ok(files)
}

fn read_owner(file: &Path) -> Result<NodeIdentity, String> {
    match data_dir::read_identity_file(file) {
        Ok(Some(found)) => Ok(found),
        Ok(None) => Err(format!("there is no `{}`", file.with_file_name(IDENTITY).display())),
        Err(DataDirError::UnreadableIdentity { path, reason }) => {
            Err(format!("cannot read `{}`: {reason}", path.display()))
        }
        Err(error) => Err(error.to_string()),
    }
}

fn gather(dir: &NodeDir, problem: &str) -> UpgradeError {
    let (name, path) = (&dir.name, dir.path.display());
    UpgradeError::Incomplete(format!(
        "`{path}`, the directory of {name}, {problem}: copy each node's data directory next to the \
         configuration, under the name of the node"
    ))
}

fn if_present(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

pub(super) fn failed(path: &Path) -> impl Fn(io::Error) -> UpgradeError {
    move |error| UpgradeError::File { path: path.into(), error }
}
