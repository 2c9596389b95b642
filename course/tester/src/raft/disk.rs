//! Reads the durable state of a server from its disk, without any code of the submission.

use labrpc::persister::Directory;
use labrpc::sim::DiskView;
use labrpc::{EntryPayload, Index};
use shardlab_labs::raft::Entry;
use shardlab_labs::raft::storage::{self, FILE, SaveRecord};
use sim::system::{DiskPart, DiskSummary, DiskTracker, DurableChange, Recovered, append_changes};

/// The state that a server would recover from this disk.
pub fn recover(disk: &dyn Directory) -> Recovered {
    let state = storage::recover(&disk.content(FILE).unwrap_or_default());
    let snapshot = state.log.snapshot().clone();
    let first = snapshot.index.next();
    let entries = state.log.entries_from(first).into_iter().zip(first.0..);
    Recovered {
        term: state.term,
        vote: state.voted_for,
        entries: entries
            .map(|(entry, index)| (Index(index), entry.term, EntryPayload::Command(entry.command)))
            .collect(),
        snapshot: (first > Index(1)).then_some((snapshot.index, snapshot.term, snapshot.data)),
    }
}

/// Follows the file of a server. After a sync, it reads only the new records.
#[derive(Default)]
pub struct StateFileTracker {
    state: Recovered,
    /// The size of the records that `state` includes, in bytes.
    read: usize,
}

impl StateFileTracker {
    fn add_record(&mut self, record: SaveRecord, changes: &mut Vec<DurableChange>) {
        let start = changes.len();
        let SaveRecord { term, voted_for: vote, first, entries, .. } = record;
        if (term, vote) != (self.state.term, self.state.vote) {
            changes.push(DurableChange::HardState { term, vote });
        }
        if first <= self.state.last().0 {
            changes.push(DurableChange::Truncated { from: first });
        }
        for (Entry { term, command }, index) in entries.into_iter().zip(first.0..) {
            let content = EntryPayload::Command(command);
            changes.push(DurableChange::Entry { index: Index(index), term, content });
        }
        changes[start..].iter().for_each(|change| self.state.apply(change));
    }
}

impl DiskTracker for StateFileTracker {
    fn changed(
        &mut self,
        disk: &DiskView<'_>,
        what: DiskPart<'_>,
        changes: &mut Vec<DurableChange>,
    ) -> Result<(), String> {
        let content = disk.content(FILE).unwrap_or_default();
        match what {
            DiskPart::File(FILE) => {
                let (records, size) = storage::read_records(&content[self.read..]);
                records.into_iter().for_each(|record| self.add_record(record, changes));
                self.read += size;
            }
            DiskPart::File(_) => {}
            DiskPart::Directory | DiskPart::Everything => {
                let found = recover(disk);
                append_changes(&self.state, &found, changes);
                (self.state, self.read) = (found, storage::read_records(&content).1);
            }
        }
        Ok(())
    }

    fn expected(&self, disk: &DiskView<'_>) -> Result<DiskSummary, String> {
        Ok(recover(disk).summary())
    }
}
