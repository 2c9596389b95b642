//! The persistent state on the disk. The tester reads the same file; a submission never needs this
//! module.
//!
//! The file is a sequence of checksummed records, each with the changes of one save. A torn record
//! at the end was never synced, so it does not count. A new snapshot replaces the whole file.

use super::log::LogMark;
use super::{Entry, Log, Persistent, Snapshot};
use labrpc::{BlockingDisk, BlockingFile, DiskError, Index, NodeId, Term};
use serde::{Deserialize, Serialize};

/// The name of the file.
pub const FILE: &str = "raft";
const NEXT_FILE: &str = "raft.next";

/// The changes of one save.
#[derive(Debug, Serialize, Deserialize)]
pub struct SaveRecord {
    /// The current term.
    pub term: Term,
    /// The vote in this term.
    pub voted_for: Option<NodeId>,
    /// Only the first record of the file has a snapshot.
    pub snapshot: Option<Snapshot>,
    /// The index of the first of `entries`. They replace all stored entries from there on.
    pub first: Index,
    /// The new entries.
    pub entries: Vec<Entry>,
}

/// Decodes the complete records at the start of `bytes`. Also returns their size.
pub fn read_records(bytes: &[u8]) -> (Vec<SaveRecord>, usize) {
    let (mut records, mut size) = (Vec::new(), 0);
    while let Ok(frame) = labgob::frame::parse(&bytes[size..], bytes.len())
        && let Ok(record) = labgob::decode(frame.payload)
    {
        records.push(record);
        size += frame.size;
    }
    (records, size)
}

/// The state in a file with this content.
pub fn recover(bytes: &[u8]) -> Persistent {
    let mut state = Persistent { term: Term(0), voted_for: None, log: Log::new() };
    for record in read_records(bytes).0 {
        (state.term, state.voted_for) = (record.term, record.voted_for);
        record.snapshot.into_iter().for_each(|snapshot| state.log.compact(snapshot));
        state.log.truncate_from(record.first);
        record.entries.into_iter().for_each(|entry| state.log.push(entry));
    }
    state
}

/// Turns the changes of a state into records.
pub(super) struct ChangeTracker {
    saved: (Term, Option<NodeId>, LogMark),
}

impl ChangeTracker {
    pub fn new(saved: &Persistent) -> ChangeTracker {
        ChangeTracker { saved: (saved.term, saved.voted_for, saved.log.mark()) }
    }

    /// The record for the changes since the last call, if there are any.
    pub fn next_record(&mut self, state: &Persistent) -> Option<SaveRecord> {
        let current = (state.term, state.voted_for, state.log.mark());
        let before = std::mem::replace(&mut self.saved, current);
        (before != current).then(|| match state.log.changes_since(before.2) {
            changes if changes.has_new_snapshot => whole_state(state),
            changes => record(state, None, changes.first_new),
        })
    }
}

fn record(state: &Persistent, snapshot: Option<Snapshot>, first: Index) -> SaveRecord {
    let entries = state.log.entries_from(first);
    SaveRecord { term: state.term, voted_for: state.voted_for, snapshot, first, entries }
}

fn whole_state(state: &Persistent) -> SaveRecord {
    let snapshot = state.log.snapshot();
    record(state, Some(snapshot.clone()), snapshot.index.next())
}

/// The open file of a server.
pub(super) struct StateFile {
    disk: BlockingDisk,
    file: Box<dyn BlockingFile>,
    size: u64,
}

impl StateFile {
    /// Reads the state, and writes it to a new file. That removes a torn record, and makes durable
    /// what the previous boot wrote but did not sync.
    pub fn open(disk: BlockingDisk) -> Result<(StateFile, Persistent), DiskError> {
        let state = match disk.read(FILE) {
            Err(DiskError::NotFound(_)) => recover(&[]),
            content => recover(&content?),
        };
        Ok((StateFile::replace(disk, &whole_state(&state))?, state))
    }

    /// Makes a record durable.
    pub fn save(&mut self, record: &SaveRecord) -> Result<(), DiskError> {
        if record.snapshot.is_some() {
            *self = StateFile::replace(self.disk.clone(), record)?;
            return Ok(());
        }
        self.size += write_synced(&*self.file, self.size, record)?;
        Ok(())
    }

    /// A crash leaves either the old file or the new one.
    fn replace(disk: BlockingDisk, record: &SaveRecord) -> Result<StateFile, DiskError> {
        let size = write_synced(&*disk.create(NEXT_FILE)?, 0, record)?;
        disk.rename(NEXT_FILE, FILE)?;
        disk.sync_dir()?;
        Ok(StateFile { file: disk.open(FILE)?, disk, size })
    }
}

/// Returns the number of bytes written.
fn write_synced(file: &dyn BlockingFile, at: u64, record: &SaveRecord) -> Result<u64, DiskError> {
    let mut bytes = Vec::new();
    labgob::frame::append_with(&mut bytes, |out| {
        labgob::encode_into(out, record).expect("the state is below the size limit");
    });
    file.write_at(at, &bytes)?;
    file.sync()?;
    Ok(bytes.len() as u64)
}
