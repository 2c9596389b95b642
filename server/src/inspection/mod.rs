//! Inspects the data directory of a node, without changing anything in it.
//!
//! The node may be running. It then changes its files while this module reads them, so a file can
//! seem damaged or missing. In this case, the module reads all files again.

mod command_text;
mod report;

use super::cluster_config::NodeRole;
use super::data_dir::{self, DISK, DataDirError, NodeIdentity};
use super::node::group_settings;
use super::status::ServiceStatus;
use bytes::Bytes;
use labrpc::Index;
use labrpc::persister::{self, RecoveryError};
use shardlab::raft::{Payload, Saved, storage};
use shardlab::rsm::{Malformed, Replica, ServiceConfig, StateMachine};
use shardlab::shardkv::{Shard, ShardKv};
use shardlab::shardmaster::{MasterQuery, MasterSettings, ShardId, ShardMaster};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// How many times to read the files of a running node that seem damaged.
const ATTEMPTS: u32 = 10;

/// Why a data directory cannot be inspected.
#[derive(Debug, thiserror::Error)]
pub enum InspectionError {
    #[error("no node has run in `{}`: it contains no `owner`", .0.display())]
    NoNode(PathBuf),
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error("cannot read `{}`: {error}", .path.display())]
    Unreadable { path: PathBuf, error: io::Error },
    #[error("the state after entry {wanted} is unknown: use an index from {first} to {last}")]
    NotInLog { wanted: u64, first: u64, last: u64 },
}

/// The content of a node's data directory.
#[derive(Debug)]
pub struct Inspection {
    pub node: NodeIdentity,
    /// The process that runs the node.
    pub pid: Option<i32>,
    pub files: Vec<InspectedFile>,
    /// Why the node cannot start from these files. Empty if all of them are intact.
    pub problems: Vec<DiskProblem>,
    /// The term, the vote, the latest snapshot and the log after it. `None` if the log is damaged.
    pub saved: Option<Saved>,
    /// The state of the service after an entry of the log. `None` if a problem prevents this.
    pub state: Option<InspectedState>,
}

/// A file of the Raft server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InspectedFile {
    pub name: String,
    pub bytes: u64,
    /// The length of the part with correct checksums. What follows is an unfinished write. `None`
    /// if the file is damaged, or if it does not belong to the log or the snapshots.
    pub valid: Option<u64>,
}

/// Damage to the files of a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DiskProblem {
    pub file: String,
    /// Where the damage begins, if the file exists and belongs to the node.
    pub offset: Option<u64>,
    /// The whole problem in one line.
    pub message: String,
}

/// The state of a service.
#[derive(Debug)]
pub struct InspectedState {
    /// The last entry that this state includes.
    pub applied: u64,
    pub service: ServiceStatus,
    /// The keys that the node serves, sorted. The controller has none.
    pub keys: Vec<InspectedKey>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct InspectedKey {
    pub key: Bytes,
    pub value: Bytes,
    pub version: u64,
    pub shard: ShardId,
}

/// Reads the data directory of a node and verifies all checksums. Applies the log up to entry
/// `until`, or completely: the disk does not record how much of the log is committed.
///
/// # Errors
/// [`InspectionError`] if the directory belongs to no node or is not readable, or if `until` is
/// neither the last entry of the snapshot nor in the log. Damaged files are no errors, but
/// [`Inspection::problems`].
pub fn inspect(path: &Path, until: Option<u64>) -> Result<Inspection, InspectionError> {
    let node = data_dir::read_identity(path)?
        .ok_or_else(|| InspectionError::NoNode(path.to_path_buf()))?;
    let disk = path.join(DISK);
    let unreadable = |error| InspectionError::Unreadable { path: disk.clone(), error };
    let mut attempt = 1;
    loop {
        let before = list(&disk).map_err(unreadable)?;
        let files = read(&disk, before.keys()).map_err(unreadable)?;
        if files.is_empty() {
            return Err(DataDirError::NoDisk { path: disk.clone() }.into());
        }
        let pid = data_dir::running_pid(path).map_err(unreadable)?;
        let found = Inspection::of(node.clone(), pid, &files, until);
        let is_intact = found.as_ref().is_ok_and(|found| found.problems.is_empty());
        if is_intact || attempt == ATTEMPTS || list(&disk).map_err(unreadable)? == before {
            return found;
        }
        attempt += 1;
    }
}

/// The files of a directory, each with its length and the time of its last change.
fn list(disk: &Path) -> io::Result<BTreeMap<String, (u64, SystemTime)>> {
    let mut files = BTreeMap::new();
    let entries = match fs::read_dir(disk) {
        Ok(entries) => entries,
        Err(missing) if missing.kind() == ErrorKind::NotFound => return Ok(files),
        Err(error) => return Err(error),
    };
    for entry in entries {
        let entry = entry?;
        // Follows symbolic links, as the node does.
        let metadata = match fs::metadata(entry.path()) {
            Ok(metadata) => metadata,
            Err(missing) if missing.kind() == ErrorKind::NotFound => continue,
            Err(error) => return Err(error),
        };
        if let Ok(name) = entry.file_name().into_string()
            && metadata.is_file()
        {
            files.insert(name, (metadata.len(), metadata.modified()?));
        }
    }
    Ok(files)
}

/// Reads these files. Omits those that a running node has just removed.
fn read<'a>(
    disk: &Path,
    names: impl Iterator<Item = &'a String>,
) -> io::Result<BTreeMap<String, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for name in names {
        match fs::read(disk.join(name)) {
            Ok(content) => _ = files.insert(name.clone(), content),
            Err(missing) if missing.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(files)
}

impl Inspection {
    fn of(
        node: NodeIdentity,
        pid: Option<i32>,
        content: &BTreeMap<String, Vec<u8>>,
        until: Option<u64>,
    ) -> Result<Inspection, InspectionError> {
        let owner = node.disk_owner();
        let (mut files, mut problems) = (Vec::new(), Vec::new());
        for (name, bytes) in content {
            let valid = persister::verify_file(name, bytes, &owner).unwrap_or_else(|error| {
                problems.push(DiskProblem::from(error));
                None
            });
            files.push(InspectedFile { name: name.clone(), bytes: bytes.len() as u64, valid });
        }
        let mut report = |problem: DiskProblem| {
            if !problems.contains(&problem) {
                problems.push(problem);
            }
        };
        let saved = saved(content, &owner).map_err(&mut report).ok();
        let state = match &saved {
            Some(saved) => {
                let until = until_index(saved, until)?;
                state(&node, content, saved, until).map_err(&mut report).ok()
            }
            None => None,
        };
        Ok(Inspection { node, pid, files, problems, saved, state })
    }
}

/// What a server would recover from its log.
fn saved(content: &BTreeMap<String, Vec<u8>>, owner: &str) -> Result<Saved, DiskProblem> {
    let records = persister::read_records(content, owner)?.unwrap_or_default();
    Saved::recover(records.iter()).map_err(|error| {
        let file = persister::current_log(content).map_or_else(String::new, |(name, _)| name);
        let message = format!("`{file}`: {error}");
        DiskProblem { file, offset: None, message }
    })
}

/// Checks that the state after an entry can be computed. The default is the last entry.
fn until_index(saved: &Saved, until: Option<u64>) -> Result<Index, InspectionError> {
    let first = saved.snapshot.as_ref().map_or(0, |meta| meta.last.index.0);
    let last = saved.last().index.0;
    match until {
        Some(wanted) if !(first..=last).contains(&wanted) => {
            Err(InspectionError::NotInLog { wanted, first, last })
        }
        until => Ok(Index(until.unwrap_or(last))),
    }
}

/// The state of the node's service after the entry `until`.
fn state(
    node: &NodeIdentity,
    content: &BTreeMap<String, Vec<u8>>,
    saved: &Saved,
    until: Index,
) -> Result<InspectedState, DiskProblem> {
    let snapshot = saved.snapshot.as_ref().map(|meta| storage::snapshot_id(meta.last));
    let owner = node.disk_owner();
    let snapshot = snapshot.map(|id| persister::read_snapshot(content, id, &owner)).transpose()?;
    let snapshot = snapshot.as_deref();
    let unreadable = |error: Malformed| DiskProblem {
        file: "snapshot".into(),
        offset: None,
        message: format!("the latest snapshot is {error}"),
    };
    let (service, mut keys) = match node.role {
        NodeRole::Controller => {
            let settings = MasterSettings { shards: node.shards, ..MasterSettings::default() };
            let replica = replay::<ShardMaster>(settings, snapshot, saved, until);
            let latest = replica.map_err(unreadable)?.query(&MasterQuery(None));
            (ServiceStatus::from(&latest), Vec::new())
        }
        NodeRole::Group(group) => {
            let settings = group_settings(group, node.shards);
            let replica = replay::<ShardKv>(settings, snapshot, saved, until);
            let replica = replica.map_err(unreadable)?;
            (replica.machine().status().into(), keys_of(replica.machine()))
        }
    };
    keys.sort_unstable();
    Ok(InspectedState { applied: until.0, service, keys })
}

/// Applies the log to the snapshot, as a server does.
fn replay<M: StateMachine>(
    settings: M::Settings,
    snapshot: Option<&[u8]>,
    saved: &Saved,
    until: Index,
) -> Result<Replica<M>, Malformed> {
    let config = ServiceConfig::default();
    let mut replica = match (snapshot, &saved.snapshot) {
        (Some(content), Some(meta)) => {
            Replica::restore(config, settings, meta.last.index, content)?
        }
        _ => Replica::new(config, settings),
    };
    for entry in saved.entries.iter().take_while(|entry| entry.id.index <= until) {
        let command: &[u8] = match &entry.payload {
            Payload::Command(command) => command,
            Payload::Noop | Payload::Membership(_) => &[],
        };
        replica.apply(entry.id.index, command);
        // Without an observer, the events would only take memory.
        replica.take_events();
    }
    Ok(replica)
}

fn keys_of(group: &ShardKv) -> Vec<InspectedKey> {
    let of_shard = |(shard, content): (ShardId, &Shard)| {
        let keys = content.kv.iter().map(move |(key, value, version)| InspectedKey {
            key: key.clone(),
            value: Bytes::copy_from_slice(value),
            version,
            shard,
        });
        keys.collect::<Vec<_>>()
    };
    group.owned().flat_map(of_shard).collect()
}

impl From<RecoveryError> for DiskProblem {
    fn from(error: RecoveryError) -> DiskProblem {
        let (file, offset, message) = match error {
            RecoveryError::Damaged { file, damage } => {
                let message = format!("`{file}` is {damage}");
                (file, Some(damage.offset), message)
            }
            RecoveryError::Missing { missing, present } => {
                let message = format!("the {missing} is missing, but {present} exists");
                (missing, None, message)
            }
            RecoveryError::WrongOwner { file, found, expected } => {
                let message = format!("`{file}` was written by {found}, not by {expected}");
                (file, None, message)
            }
            RecoveryError::Disk(error) => (String::new(), None, error.to_string()),
        };
        DiskProblem { file, offset, message }
    }
}
