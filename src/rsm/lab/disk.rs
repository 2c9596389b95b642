//! Tells the laboratory what is durable on the disk of a service's server.
//!
//! Raft's decoder reads the log. This file adds the content of the snapshot, from a snapshot file
//! or from the disk engine. An engine that is ahead of the start of the log counts as a snapshot,
//! because the server starts from it. A disk is unusable if its engine is behind the start of the
//! log, or ahead of its end.

use crate::engine::stream::Encoder;
use crate::engine::{
    Checkpoint, DiskEngine, DiskOptions, Engine, HEADERS_END, ReadOnly, have_same_commit,
};
use crate::raft::lab::disk_decoder::snapshot_content;
use crate::raft::lab::{DiskFollower, identity};
use crate::rsm::storage::engine_file;
use bytes::Bytes;
use labrpc::persister::Directory;
use labrpc::sim::DiskView;
use labrpc::{Index, NodeId, Term, lock};
use sim_model::system::{
    DiskPart, DiskSummary, DiskTracker, DurableChange, Recovered, append_changes,
};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

/// The number of conversions that [`Comparable`] remembers.
const REMEMBERED: usize = 16;

/// Converts snapshots to the form that the laboratory compares. The servers of a group often take
/// equal snapshots, so clones share their latest results.
#[derive(Clone)]
pub struct Comparable {
    convert: fn(Index, &[u8]) -> Bytes,
    /// The index, the content and the result.
    latest: Arc<Mutex<VecDeque<(Index, Bytes, Bytes)>>>,
}

impl Comparable {
    pub fn new(convert: fn(Index, &[u8]) -> Bytes) -> Comparable {
        Comparable { convert, latest: Arc::default() }
    }

    fn of(&self, index: Index, content: Bytes) -> Bytes {
        let mut latest = lock(&self.latest);
        if let Some((.., result)) = latest.iter().find(|it| it.0 == index && it.1 == content) {
            return result.clone();
        }
        let result = (self.convert)(index, &content);
        latest.truncate(REMEMBERED - 1);
        latest.push_front((index, content, result.clone()));
        result
    }
}

/// The index and term of the last entry that a snapshot covers, and its content.
type Snapshot = (Index, Term, Bytes);

/// The snapshot in the file of an engine, and the bytes that it was read from.
struct EngineReading {
    name: String,
    headers: Vec<u8>,
    /// The parts after the headers that the engine has read, with their offsets.
    parts: Vec<(usize, Vec<u8>)>,
    snapshot: Snapshot,
}

impl EngineReading {
    /// Whether an engine would read the same from this file. A commit syncs its file many times,
    /// and only one of these syncs changes the state.
    fn holds_for(&self, name: &str, content: &[u8]) -> bool {
        let is_same =
            |(at, part): &(usize, Vec<u8>)| content.get(*at..at + part.len()) == Some(part);
        self.name == name
            && have_same_commit(&self.headers, content)
            && self.parts.iter().all(is_same)
    }
}

/// Finds the snapshots of one server. Remembers the last one, because decoding takes time.
pub struct SnapshotReader {
    owner: String,
    /// `None`: only find out which entries the snapshot covers.
    comparable: Option<Comparable>,
    engine: Option<Arc<EngineReading>>,
    /// The snapshot in a snapshot file.
    file: Option<Snapshot>,
}

impl SnapshotReader {
    pub fn new(node: NodeId, comparable: Option<Comparable>) -> SnapshotReader {
        SnapshotReader { owner: identity(node), comparable, engine: None, file: None }
    }

    /// Adds the snapshot to the state in a log.
    pub fn complete(
        &mut self,
        mut log: Recovered,
        disk: &dyn Directory,
    ) -> Result<Recovered, String> {
        let (base, term) = log.summary().snapshot;
        match self.in_engine(disk, base)? {
            Some((index, term, content)) if index > base => {
                if !log.entries.iter().any(|(at, of, _)| (*at, *of) == (index, term)) {
                    return Err(format!("the engine has applied {index}, which the log lacks"));
                }
                log.apply(&DurableChange::Snapshot { index, term, content });
            }
            _ if log.snapshot.is_none() => {}
            Some(snapshot) if snapshot.0 == base => log.snapshot = Some(snapshot),
            behind => {
                let in_file = self.in_file(disk, base, term).map_err(|missing| match behind {
                    Some((index, ..)) => {
                        format!("the log begins after {base}, but the engine has only {index}")
                    }
                    None => missing,
                });
                log.snapshot = Some(in_file?);
            }
        }
        Ok(log)
    }

    fn in_file(
        &mut self,
        disk: &dyn Directory,
        index: Index,
        term: Term,
    ) -> Result<Snapshot, String> {
        // Read in any case: the file may be gone or damaged.
        let content = snapshot_content(disk, &self.owner, index, term)?;
        let known = self.file.take().filter(|(at, of, _)| (*at, *of) == (index, term));
        let convert =
            || self.comparable.as_ref().map_or_else(Bytes::new, |it| it.of(index, content));
        let snapshot = known.unwrap_or_else(|| (index, term, convert()));
        Ok(self.file.insert(snapshot).clone())
    }

    fn in_engine(&mut self, disk: &dyn Directory, base: Index) -> Result<Option<Snapshot>, String> {
        let names = disk.names();
        let Some(name) = engine_file(&names, base) else { return Ok(None) };
        let content = disk.shared_content(name).unwrap_or_default();
        if let Some(known) = self.engine.as_ref().filter(|it| it.holds_for(name, &content)) {
            return Ok(Some(known.snapshot.clone()));
        }
        let headers = content[..HEADERS_END.min(content.len())].to_vec();
        let parts = Arc::new(Mutex::new(Vec::new()));
        let read_parts = parts.clone();
        let file = ReadOnly(move |offset: u64, buffer: &mut [u8]| {
            let at = offset as usize;
            let Some(part) = content.get(at..at + buffer.len()) else { return Ok(false) };
            lock(&read_parts).extend((at >= HEADERS_END).then(|| (at, part.to_vec())));
            buffer.copy_from_slice(part);
            Ok(true)
        });
        let options = DiskOptions { name, owner: &self.owner, cache_bytes: 1 << 20 };
        let read = || {
            let engine = DiskEngine::open(Box::new(file), options)?;
            let Checkpoint { label, head, view } = engine.checkpoint()?;
            let snapshot = self.comparable.as_ref().map_or_else(Bytes::new, |comparable| {
                let whole = Encoder::new(head).read((0, u64::MAX), |id, key| view.rows(id, key));
                comparable.of(label.index, whole.0)
            });
            self.comparable.as_ref().map_or(Ok(()), |_| engine.verify_space())?;
            view.check().map(|()| (label.index, label.term, snapshot))
        };
        let snapshot = read().map_err(|error| error.to_string())?;
        let parts = std::mem::take(&mut *lock(&parts));
        let reading = EngineReading { name: name.clone(), headers, parts, snapshot };
        Ok(Some(self.engine.insert(Arc::new(reading)).snapshot.clone()))
    }
}

/// Follows the log and the snapshots of one server.
pub struct ServiceDisk {
    node: NodeId,
    log: DiskFollower,
    snapshots: SnapshotReader,
    /// The state after all changes that were reported.
    reported: Recovered,
}

impl ServiceDisk {
    pub fn new(node: NodeId, comparable: Comparable) -> ServiceDisk {
        let snapshots = SnapshotReader::new(node, Some(comparable));
        let log = DiskFollower::new(node, true);
        let reported = Recovered::default();
        ServiceDisk { node, log, snapshots, reported }
    }
}

impl DiskTracker for ServiceDisk {
    fn changed(
        &mut self,
        disk: &DiskView<'_>,
        what: DiskPart<'_>,
        changes: &mut Vec<DurableChange>,
    ) -> Result<(), String> {
        let known = changes.len();
        let mut outcome = self.log.changed(disk, what, changes);
        let is_snapshot = |change: &DurableChange| matches!(change, DurableChange::Snapshot { .. });
        let affects_snapshot = match what {
            DiskPart::File(file) => file.starts_with("state-"),
            DiskPart::Directory | DiskPart::Everything => true,
        };
        if outcome.is_ok() && (affects_snapshot || changes[known..].iter().any(is_snapshot)) {
            match self.snapshots.complete(self.log.decoded.state.clone(), disk) {
                Ok(found) => {
                    changes.truncate(known);
                    append_changes(&self.reported, &found, changes);
                    self.reported = found;
                    return Ok(());
                }
                Err(why) => outcome = Err(why),
            }
        }
        // The content of a snapshot is unknown here, so the oracle keeps the previous one.
        changes.extract_if(known.., |change| is_snapshot(change)).for_each(drop);
        changes[known..].iter().for_each(|change| self.reported.apply(change));
        outcome
    }

    fn expected(&self, disk: &DiskView<'_>) -> Result<DiskSummary, String> {
        // A starting server reads no rows, so it need not notice damage to them.
        let mut snapshots = SnapshotReader::new(self.node, None);
        snapshots.engine = self.snapshots.engine.clone();
        Ok(snapshots.complete(self.log.expected_state(disk)?, disk)?.summary())
    }

    /// The file of an engine has a minimum size and free segments. So each engine counts with the
    /// size of the state, which includes rows that should have been deleted.
    fn used_bytes(&self, disk: &DiskView<'_>) -> u64 {
        let state = self.reported.snapshot.as_ref().map_or(0, |(_, _, content)| content.len());
        let size = |file: &str| match file.starts_with("state") {
            true => state,
            false => disk.read(file).map_or(0, |content| content.len()),
        };
        disk.files().map(size).sum::<usize>() as u64
    }
}
