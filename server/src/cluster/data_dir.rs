//! The data directory of a node.
//!
//! ```text
//! owner    the identity of the node; the first start writes it after creating files in `disk`
//! pid      the process id of the node, which locks this file while it runs
//! log      the output of the node, if it was started in the background
//! disk/    the files of the Raft server
//! ```
//!
//! A node has run before if and only if there is an `owner`. If there is an `owner`, but `disk` is
//! missing or empty, the node must not start: it has forgotten its vote and entries that it has
//! acknowledged (thesis 3.8).

use super::config::{ClusterConfig, NodeConfig, NodeRole};
use crate::files::format::{NODE_FORMAT, describe_newer, format_of};
use crate::files::{DISK, DataDirError, PID, PidLock, deserialize_toml, lock_pid};
use crate::migrate::{self, keys};
use labrpc::NodeId;
use labrpc::net::create_dir_durably;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use userio::text::{self, TextLimits};

pub(crate) const IDENTITY: &str = "owner";
/// The files that `labrpc::net::Host` can write to `disk` before the node records its identity.
const FIRST_DISK_FILES: [&str; 5] =
    ["BOOTS", "BOOTS.draft", "PEERS", "PEERS.draft", "PEERS.damaged"];

/// The identity of the node that a data directory belongs to. At a later start, only
/// `initial_members` may differ from the configuration. The recorded members then apply.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeIdentity {
    pub format: u32,
    pub cluster: u64,
    pub node: NodeId,
    pub role: NodeRole,
    pub shards: u32,
    /// The initial members of the node's group, including the node. Empty if the node joined an
    /// existing group.
    pub initial_members: Vec<NodeId>,
}

impl NodeConfig {
    /// Whether the node belongs to another machine: it has no data here, and its address is not one
    /// of this machine's. Starting the node here would create a second, empty server with the same
    /// identity. The directory alone proves nothing, because all machines may use the same path.
    pub fn is_elsewhere(&self) -> bool {
        let owner = read_identity_file(&self.dir.join(IDENTITY));
        owner.is_ok_and(|owner| owner.is_none_or(|owner| owner.node != self.id))
            && !crate::hosts::is_local(&self.address)
    }
}

impl NodeIdentity {
    pub fn from_config(cluster: &ClusterConfig, node: &NodeConfig) -> NodeIdentity {
        let NodeConfig { id: node, role, joins, .. } = *node;
        let initial_members = if joins { Vec::new() } else { cluster.initial_members(role) };
        NodeIdentity {
            format: NODE_FORMAT,
            cluster: cluster.cluster,
            node,
            role,
            shards: cluster.shards,
            initial_members,
        }
    }

    /// Returns the text that identifies this node in the files of its Raft server.
    pub(crate) fn disk_owner(&self) -> String {
        format!("{} of cluster {}, {}", self.node, self.cluster, self.role)
    }

    /// Describes the first difference from the identity that was found in a data directory,
    /// apart from the format.
    pub(crate) fn difference(&self, found: &NodeIdentity) -> Option<String> {
        let fields = [
            ("cluster", found.cluster.to_string(), self.cluster.to_string()),
            ("node", found.node.to_string(), self.node.to_string()),
            ("role", found.role.to_string(), self.role.to_string()),
            ("shards", found.shards.to_string(), self.shards.to_string()),
        ];
        let (field, found, expected) =
            fields.into_iter().find(|(_, found, expected)| found != expected)?;
        Some(format!("{field} {found}, not {field} {expected}"))
    }
}

/// The data directory of a node. Dropping this value unlocks the directory.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    identity: NodeIdentity,
    is_new: bool,
    _lock: PidLock,
}

impl DataDir {
    /// Locks the data directory of a node. Creates the directory if it does not exist.
    ///
    /// # Errors
    /// [`DataDirError`] if a running node has locked the directory, if it belongs to another node,
    /// if the files of the node are gone, or if the directory is unusable.
    pub fn lock(path: &Path, identity: &NodeIdentity) -> Result<DataDir, DataDirError> {
        let failed = |error| DataDirError::Io { path: path.into(), error };
        // Check before writing: a directory with other files must stay unchanged.
        check(path, identity)?;
        create_dir_durably(path).map_err(failed)?;
        let _lock = lock_pid(path)?;
        // Another node may have used the directory between the check and the lock.
        let found = check(path, identity)?;
        let is_new = found.is_none();
        let identity = found.unwrap_or_else(|| identity.clone());
        Ok(DataDir { path: path.into(), identity, is_new, _lock })
    }

    /// Records at the first start that the directory belongs to this node. Call this after the host
    /// has created its files, and before the node takes part in its group.
    ///
    /// # Errors
    /// [`DataDirError::Io`] if the directory is not writable.
    pub fn record_identity(&self) -> Result<(), DataDirError> {
        if !self.is_new {
            return Ok(());
        }
        write_identity(&self.path, &self.identity)
            .map_err(|error| DataDirError::Io { path: self.path.clone(), error })
    }

    pub(crate) fn identity(&self) -> &NodeIdentity {
        &self.identity
    }

    /// Checks that a data directory is new, or has the format of this release. Changes nothing.
    ///
    /// # Errors
    /// [`DataDirError::WrongIdentity`] for an earlier or newer format, and during an upgrade.
    pub fn check_format(path: &Path) -> Result<(), DataDirError> {
        let difference = match format_in(path) {
            Some(found) if found > NODE_FORMAT => Some(describe_newer(found, NODE_FORMAT)),
            found => migrate::data_dir::missing_upgrade(path, found),
        };
        let wrong = |difference| DataDirError::WrongIdentity { path: path.into(), difference };
        difference.map(wrong).map_or(Ok(()), Err)
    }

    /// Returns whether a node has run with this data directory.
    ///
    /// # Errors
    /// The I/O error if the answer is unknown.
    pub fn has_owner(path: &Path) -> io::Result<bool> {
        path.join(IDENTITY).try_exists()
    }

    /// Returns whether a node of this cluster has run with this data directory. If the file `owner`
    /// is unreadable, returns false.
    pub fn belongs_to(path: &Path, cluster: u64) -> bool {
        matches!(read_identity(path), Ok(Some(found)) if found.cluster == cluster)
    }

    /// Returns the initial members of the node's group, as configured at the node's first start.
    pub fn initial_members(&self) -> &[NodeId] {
        &self.identity.initial_members
    }

    /// Returns the directory for the files of the Raft server.
    pub fn disk(&self) -> PathBuf {
        self.path.join(DISK)
    }
}

/// Checks that a node may use a data directory. Returns the recorded identity, or `None` if no node
/// has run with this directory.
fn check(path: &Path, identity: &NodeIdentity) -> Result<Option<NodeIdentity>, DataDirError> {
    let failed = |error| DataDirError::Io { path: path.into(), error };
    // List the files before reading `owner`. A concurrent start writes `owner` before any file that
    // `has_other_files` counts.
    let has_other_files = has_other_files(path).map_err(failed)?;
    let found = read_identity(path)?;
    if let Some(found) = &found {
        if let Some(difference) = identity.difference(found) {
            let difference = difference + "; use another directory, or the original configuration";
            return Err(DataDirError::WrongIdentity { path: path.into(), difference });
        }
        let disk = path.join(DISK);
        if !has_others(&disk, &[]).map_err(failed)? {
            return Err(DataDirError::NoDisk { path: disk });
        }
    } else if has_other_files {
        return Err(DataDirError::NoIdentity { path: path.into() });
    }
    Ok(found)
}

/// Returns whether a directory has files other than the leftovers of an interrupted first start.
fn has_other_files(path: &Path) -> io::Result<bool> {
    let others = has_others(path, &["log", PID, migrate::data_dir::IDENTITY_DRAFT, DISK])?;
    Ok(others || has_others(&path.join(DISK), &FIRST_DISK_FILES)?)
}

/// Returns whether a directory has entries with names other than these. A missing directory has no
/// entries.
fn has_others(path: &Path, expected: &[&str]) -> io::Result<bool> {
    let mut entries = match fs::read_dir(path) {
        Ok(entries) => entries,
        Err(missing) if missing.kind() == ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
    };
    entries.try_fold(false, |any, entry| {
        let name = entry?.file_name();
        Ok(any || !(userio::is_draft(&name) || expected.iter().any(|it| name == *it)))
    })
}

/// The format of a data directory; `None` if it has no readable `owner`.
pub(crate) fn format_in(path: &Path) -> Option<u32> {
    format_of(&text::read(path.join(IDENTITY), TextLimits::SMALL).ok()?)
}

/// Reads the identity that a node has recorded in its data directory; `None` if there is none.
/// Fails if the directory has another format.
pub(crate) fn read_identity(path: &Path) -> Result<Option<NodeIdentity>, DataDirError> {
    DataDir::check_format(path)?;
    read_identity_file(&path.join(IDENTITY))
}

/// Reads an `owner` of this or an earlier format; `None` if there is none.
pub(crate) fn read_identity_file(path: &Path) -> Result<Option<NodeIdentity>, DataDirError> {
    let unreadable =
        |reason: String| DataDirError::UnreadableIdentity { path: path.into(), reason };
    let text = match text::read(path, TextLimits::SMALL) {
        Ok(text) => text,
        Err(missing) if missing.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(unreadable(error.to_string())),
    };
    deserialize_toml(&text, keys::OF_OWNER)
        .map(Some)
        .map_err(|error| unreadable(error.message().replace('\n', ", ")))
}

/// Writes the file atomically and durably.
pub(crate) fn write_identity(path: &Path, identity: &NodeIdentity) -> io::Result<()> {
    let text = toml::to_string(identity).expect("an identity is valid TOML");
    userio::write_file(path.join(IDENTITY), text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::running_pid;

    fn identity(cluster: u64, node: u32) -> NodeIdentity {
        let (role, initial_members) = (NodeRole::Controller, vec![NodeId(1), NodeId(2)]);
        NodeIdentity {
            format: NODE_FORMAT,
            cluster,
            node: NodeId(node),
            role,
            shards: 16,
            initial_members,
        }
    }

    /// Starts and stops a node, as far as its data directory is concerned.
    fn run(path: &Path, identity: &NodeIdentity) -> Result<Vec<NodeId>, DataDirError> {
        let data_dir = DataDir::lock(path, identity)?;
        create_dir_durably(&data_dir.disk()).unwrap();
        fs::write(data_dir.disk().join("BOOTS"), "1").unwrap();
        data_dir.record_identity()?;
        fs::write(data_dir.disk().join("log-00000001"), "").unwrap();
        Ok(data_dir.initial_members().to_vec())
    }

    #[test]
    fn a_data_directory_accepts_only_the_node_that_created_it() {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join("node");
        run(&path, &identity(7, 1)).unwrap();
        run(&path, &identity(7, 1)).unwrap();
        let mut larger = identity(7, 1);
        larger.initial_members.push(NodeId(3));
        let members = run(&path, &larger).unwrap();
        assert_eq!(members, [1, 2].map(NodeId), "the members from the first start");
        let others = [
            (identity(8, 1), "cluster 7, not cluster 8"),
            (identity(7, 2), "node S1, not node S2"),
            (NodeIdentity { shards: 8, ..identity(7, 1) }, "shards 16, not shards 8"),
        ];
        for (other, expected) in others {
            let error = run(&path, &other).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        for (format, expected) in [(1, "cluster upgrade"), (5, "format 5 of a newer release")] {
            fs::write(path.join(IDENTITY), format!("format = {format}\nother = 1")).unwrap();
            let error = run(&path, &identity(7, 1)).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains("replace"), "{error}");
        }
        fs::write(path.join(IDENTITY), "format = \"none\"").unwrap();
        let unreadable = run(&path, &identity(7, 1));
        assert!(matches!(unreadable, Err(DataDirError::UnreadableIdentity { .. })));
        fs::remove_file(path.join(IDENTITY)).unwrap();
        let without_identity = run(&path, &identity(7, 1));
        assert!(
            matches!(without_identity, Err(DataDirError::NoIdentity { .. })),
            "the directory is not new"
        );
    }

    #[test]
    fn a_node_that_has_run_does_not_start_without_its_disk() {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join("node");
        // Simulate two failed starts: one before the host has created its files, and one before the
        // identity is recorded.
        drop(DataDir::lock(&path, &identity(7, 1)).unwrap());
        fs::create_dir(path.join(DISK)).unwrap();
        fs::write(path.join(DISK).join("BOOTS"), "1").unwrap();
        assert!(!DataDir::has_owner(&path).unwrap());
        run(&path, &identity(7, 1)).unwrap();
        assert!(DataDir::has_owner(&path).unwrap());
        assert!(DataDir::belongs_to(&path, 7) && !DataDir::belongs_to(&path, 8));
        fs::remove_dir_all(path.join(DISK)).unwrap();
        let refused = || run(&path, &identity(7, 1)).unwrap_err().to_string();
        assert!(refused().contains("the node has run before"), "{}", refused());
        fs::create_dir(path.join(DISK)).unwrap();
        assert!(refused().contains("the node has run before"), "an empty disk: {}", refused());
    }

    /// Both nodes can find an empty directory, but only one may record its identity.
    #[test]
    fn of_two_nodes_that_start_at_once_only_one_gets_a_new_directory() {
        for round in 0..100 {
            let temporary = tempfile::tempdir().unwrap();
            let path = temporary.path().join("node");
            let barrier = std::sync::Barrier::new(2);
            let start = |node| {
                barrier.wait();
                run(&path, &identity(7, node)).is_ok()
            };
            let started = std::thread::scope(|scope| {
                let other = scope.spawn(|| start(2));
                [start(1), other.join().unwrap()]
            });
            assert!(started[0] != started[1], "round {round}: {started:?}");
        }
    }

    #[test]
    fn a_locked_data_directory_shows_the_process_id() {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join("node");
        assert_eq!(running_pid(&path).unwrap(), None);
        let data_dir = DataDir::lock(&path, &identity(7, 1)).unwrap();
        let pid = std::process::id();
        assert_eq!(running_pid(&path).unwrap(), i32::try_from(pid).ok());
        let error = DataDir::lock(&path, &identity(7, 1)).unwrap_err().to_string();
        assert!(error.contains(&format!("process {pid} has locked")), "{error}");
        let _inherited = data_dir._lock.0.try_clone().unwrap();
        drop(data_dir);
        assert_eq!(running_pid(&path).unwrap(), None);
    }

    #[test]
    fn reading_the_process_id_never_prevents_a_start() {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join("node");
        drop(DataDir::lock(&path, &identity(7, 1)).unwrap());
        let read = path.clone();
        let reader = std::thread::spawn(move || (0..2_000).for_each(|_| _ = running_pid(&read)));
        for _ in 0..200 {
            drop(DataDir::lock(&path, &identity(7, 1)).unwrap());
        }
        reader.join().unwrap();
    }
}
