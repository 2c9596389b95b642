//! Inspects the data directory of a node, without changing anything in it.
//!
//! The node may be running. It then changes its files while this module reads them, so a file can
//! seem damaged or missing. In this case, the module reads all files again.

mod command_text;
mod engine;
mod readable;
mod report;
pub mod ring;

use crate::cluster::config::NodeRole;
use crate::cluster::data_dir::{self, NodeIdentity};
use crate::cluster::group_settings;
use crate::cluster::status::ServiceStatus;
use crate::files::{DISK, DataDirError, running_pid};
use bytes::Bytes;
use labrpc::Index;
use labrpc::persister::{self, RecoveryError};
use readable::Readable;
use shardlab::engine::EngineError;
use shardlab::operations::Survivor;
use shardlab::raft::{Payload, Saved};
use shardlab::rsm::{Replica, ServiceConfig, StateMachine, UnknownOperation};
use shardlab::shardkv::{Shard, ShardKv};
use shardlab::shardmaster::{GroupId, MasterQuery, MasterSettings, ShardId, ShardMaster};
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
    /// The state of the service after an entry of the log. With corrupt files, it includes only
    /// the entries that can still be read, and is `None` if there are none.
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
    /// Whether the node can replace the file with a copy from its group.
    pub is_repairable: bool,
}

/// The state of a service.
#[derive(Debug)]
pub struct InspectedState {
    /// The last entry that this state includes.
    pub applied: u64,
    pub service: ServiceStatus,
    /// The keys that the node serves, sorted, if they were requested. The controller has none.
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
/// `until`, or completely: the disk does not record how much of the log is committed. Keeps the
/// keys in memory only if `with_keys` is true.
///
/// # Errors
/// [`InspectionError`] if the directory belongs to no node or is not readable, or if `until` is
/// neither the last entry of the snapshot nor in the log. Damaged files are no errors, but
/// [`Inspection::problems`].
pub fn inspect(
    path: &Path,
    until: Option<u64>,
    with_keys: bool,
) -> Result<Inspection, InspectionError> {
    let node = data_dir::read_identity(path)?
        .ok_or_else(|| InspectionError::NoNode(path.to_path_buf()))?;
    let examine =
        |pid, files: &Contents<'_>| Inspection::of(node.clone(), pid, files, (until, with_keys));
    read_steadily(path, examine, |found| found.problems.is_empty())
}

/// Reads all that is left of a group on the disk of a server that does not run. Also returns what
/// is wrong with the files.
pub(crate) fn read_survivor(
    path: &Path,
    node: &NodeIdentity,
    (name, group): (&str, GroupId),
) -> Result<(Option<Survivor>, Vec<DiskProblem>), InspectionError> {
    let examine = |_, contents: &Contents<'_>| {
        let mut problems = Vec::new();
        let (_, readable) = Readable::find(contents, &node.disk_owner(), |it| problems.push(it));
        let survivor = readable.and_then(|readable| {
            let last = readable.last();
            let state = replay(group_settings(group, node.shards), &readable, last.index);
            let state = state.map_err(|error| problems.push(error.problem(&readable.file))).ok()?;
            Some(Survivor { name: name.into(), last, state })
        });
        Ok((survivor, problems))
    };
    read_steadily(path, examine, |(_, problems)| problems.is_empty())
}

/// Examines the files until they are intact, or have not changed meanwhile.
fn read_steadily<T>(
    path: &Path,
    examine: impl Fn(Option<i32>, &Contents<'_>) -> Result<T, InspectionError>,
    is_intact: fn(&T) -> bool,
) -> Result<T, InspectionError> {
    let disk = path.join(DISK);
    let unreadable = |error| InspectionError::Unreadable { path: disk.clone(), error };
    let mut attempt = 1;
    loop {
        let before = list(&disk).map_err(unreadable)?;
        let files = read(&disk, before.keys()).map_err(unreadable)?;
        if files.is_empty() {
            return Err(DataDirError::NoDisk { path: disk.clone() }.into());
        }
        let pid = running_pid(path).map_err(unreadable)?;
        let contents = Contents { disk: &disk, sizes: &before, files };
        let found = examine(pid, &contents);
        let is_intact = found.as_ref().is_ok_and(is_intact);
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

/// Reads these files, except those of an engine. Omits those that a running node has just removed.
fn read<'a>(
    disk: &Path,
    names: impl Iterator<Item = &'a String>,
) -> io::Result<BTreeMap<String, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for name in names.filter(|name| !name.starts_with("state")) {
        match fs::read(disk.join(name)) {
            Ok(content) => _ = files.insert(name.clone(), content),
            Err(missing) if missing.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(files)
}

/// The files of a node.
struct Contents<'a> {
    disk: &'a Path,
    sizes: &'a BTreeMap<String, (u64, SystemTime)>,
    /// The content of all files except those of an engine.
    files: BTreeMap<String, Vec<u8>>,
}

impl Contents<'_> {
    /// Verifies all files except those of an engine.
    fn verify(&self, owner: &str) -> (Vec<InspectedFile>, Vec<DiskProblem>) {
        let mut files = Vec::new();
        let mut problems = Vec::new();
        for (name, bytes) in &self.files {
            let valid = persister::verify_file(name, bytes, owner).unwrap_or_else(|error| {
                problems.push(DiskProblem::from(error));
                None
            });
            // The zeros of a preallocated log are no unfinished write.
            let used = valid.filter(|end| bytes[*end as usize..].iter().all(|byte| *byte == 0));
            let bytes = used.unwrap_or(bytes.len() as u64);
            files.push(InspectedFile { name: name.clone(), bytes, valid });
        }
        (files, problems)
    }

    fn list_engines(&self, files: &mut Vec<InspectedFile>, verified: Option<String>) {
        for (name, (bytes, _)) in self.sizes.iter().filter(|(it, _)| it.starts_with("state")) {
            let valid = (verified.as_ref() == Some(name)).then_some(*bytes);
            files.push(InspectedFile { name: name.clone(), bytes: *bytes, valid });
        }
    }
}

impl Inspection {
    fn of(
        node: NodeIdentity,
        pid: Option<i32>,
        contents: &Contents<'_>,
        (until, with_keys): (Option<u64>, bool),
    ) -> Result<Inspection, InspectionError> {
        let owner = node.disk_owner();
        let (mut files, mut problems) = contents.verify(&owner);
        let mut report = |problem: DiskProblem| {
            if !problems.contains(&problem) {
                problems.push(problem);
            }
        };
        let (saved, readable) = Readable::find(contents, &owner, &mut report);
        let mut state = None;
        let mut verified = None;
        if let Some(readable) = readable {
            let until = until_index(&readable, until)?;
            let found = service_state(&node, &readable, until, with_keys);
            state = found.map_err(|error| report(error.problem(&readable.file))).ok();
            verified = state.is_some().then_some(readable.file);
        }
        contents.list_engines(&mut files, verified);
        Ok(Inspection { node, pid, files, problems, saved, state })
    }
}

/// Checks that the state after an entry can be computed. The default is the last entry.
fn until_index(readable: &Readable, until: Option<u64>) -> Result<Index, InspectionError> {
    let first = readable.checkpoint.label.index.0;
    let last = readable.last().index.0;
    match until {
        Some(wanted) if !(first..=last).contains(&wanted) => {
            Err(InspectionError::NotInLog { wanted, first, last })
        }
        until => Ok(Index(until.unwrap_or(last))),
    }
}

/// Why the log cannot be applied to a checkpoint.
#[derive(Debug, thiserror::Error)]
enum ReplayError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error("{0}: inspect it with the version that the node runs")]
    UnknownOperation(#[from] UnknownOperation),
}

impl ReplayError {
    fn problem(&self, checkpoint_file: &str) -> DiskProblem {
        match self {
            ReplayError::Engine(error) => engine::problem(checkpoint_file, error),
            ReplayError::UnknownOperation(_) => DiskProblem {
                file: "log".into(),
                offset: None,
                message: self.to_string(),
                is_repairable: false,
            },
        }
    }
}

/// The state of the node's service after the entry `until`.
fn service_state(
    node: &NodeIdentity,
    readable: &Readable,
    until: Index,
    with_keys: bool,
) -> Result<InspectedState, ReplayError> {
    let (service, mut keys) = match node.role {
        NodeRole::Controller => {
            let settings = MasterSettings { shards: node.shards, ..MasterSettings::default() };
            let replica = replay::<ShardMaster>(settings, readable, until)?;
            (ServiceStatus::from(&replica.query(&MasterQuery(None))), Vec::new())
        }
        NodeRole::Group(group) => {
            let settings = group_settings(group, node.shards);
            let replica = replay::<ShardKv>(settings, readable, until)?;
            let keys = if with_keys { keys_of(replica.machine()) } else { Vec::new() };
            (replica.machine().status().into(), keys)
        }
    };
    readable.checkpoint.view.check()?;
    keys.sort_unstable();
    Ok(InspectedState { applied: until.0, service, keys })
}

/// Verifies all rows of a checkpoint, and applies the log to it, as a server does.
fn replay<M: StateMachine>(
    settings: M::Settings,
    readable: &Readable,
    until: Index,
) -> Result<Replica<M>, ReplayError> {
    let Readable { checkpoint, entries, .. } = readable;
    let config = ServiceConfig::default();
    let applied = checkpoint.label.index;
    let mut replica = match applied {
        Index(0) => Replica::<M>::new(config, settings),
        _ => Replica::open(config, settings, checkpoint).map_err(EngineError::from)?,
    };
    let verified = replica.verify_tables();
    // A read that has failed explains the rest.
    checkpoint.view.check()?;
    verified.map_err(EngineError::from)?;
    for entry in entries.iter().take_while(|entry| entry.id.index <= until) {
        let command: &[u8] = match &entry.payload {
            Payload::Command(command) => command,
            Payload::Noop | Payload::Membership(_) => &[],
        };
        replica.try_apply(entry.id.index, command)?;
        // Without an observer, the events would only take memory.
        replica.take_events();
    }
    Ok(replica)
}

fn keys_of(group: &ShardKv) -> Vec<InspectedKey> {
    let of_shard = |(shard, content): (ShardId, &Shard)| {
        let keys = content.kv.iter().map(move |(key, value, version)| InspectedKey {
            key,
            value,
            version,
            shard,
        });
        keys.collect::<Vec<_>>()
    };
    group.owned().flat_map(of_shard).collect()
}

impl From<RecoveryError> for DiskProblem {
    fn from(error: RecoveryError) -> DiskProblem {
        let message = error.problem();
        let is_repairable = error.is_repairable();
        let (file, offset) = match error {
            RecoveryError::Damaged { file, damage } => (file, Some(damage.offset)),
            RecoveryError::Missing { missing, .. } => (missing.to_string(), None),
            RecoveryError::WrongOwner { file, .. } => (file, None),
            RecoveryError::Disk(_) => (String::new(), None),
        };
        DiskProblem { file, offset, message, is_repairable }
    }
}
