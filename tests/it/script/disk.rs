//! The disk of one server, in memory: the durable records, and at most one write that is not
//! durable.

use super::say;
use bytes::Bytes;
use shardlab::raft::{EntryId, Index, Saved, Write, storage};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct ScriptDisk {
    /// The records of the log, as the driver would write them.
    records: Vec<Vec<u8>>,
    snapshots: BTreeMap<EntryId, Bytes>,
    pending: Option<Pending>,
}

/// A write that is not durable yet.
struct Pending {
    seq: u64,
    text: String,
    records: Vec<Vec<u8>>,
    snapshot: Option<(EntryId, Bytes)>,
}

impl ScriptDisk {
    pub fn with(saved: &Saved) -> ScriptDisk {
        let records = storage::records_of(saved).iter().map(<[u8]>::to_vec).collect();
        ScriptDisk { records, ..ScriptDisk::default() }
    }

    /// Returns what a server finds when it starts.
    pub fn saved(&self) -> Saved {
        let records = self.records.iter().map(Vec::as_slice);
        Saved::recover(records).expect("the core writes no log with a gap")
    }

    /// The bytes of a snapshot.
    pub fn snapshot(&self, last: EntryId) -> Bytes {
        let content = self.snapshots.get(&last).cloned();
        content.expect("a snapshot is durable before the record that names it")
    }

    /// Starts a write.
    pub fn begin(&mut self, write: &Write, snapshot: Option<(EntryId, Bytes)>) {
        assert!(
            self.pending.is_none(),
            "the core returned a write before the last one was durable"
        );
        let records = storage::records(write).iter().map(<[u8]>::to_vec).collect();
        self.pending = Some(Pending { seq: write.seq, text: say::write(write), records, snapshot });
    }

    /// Makes the pending write durable and returns its number.
    pub fn sync(&mut self) -> Option<u64> {
        let done = self.pending.take()?;
        self.records.extend(done.records);
        if let Some((last, content)) = done.snapshot {
            self.snapshots = BTreeMap::from([(last, content)]);
        }
        Some(done.seq)
    }

    /// Loses all entries after `last`.
    pub fn damage(&mut self, last: Index) {
        let mut saved = self.saved();
        saved.entries.retain(|entry| entry.id.index <= last);
        self.records = storage::records_of(&saved).iter().map(<[u8]>::to_vec).collect();
    }

    /// Loses the pending write and returns its description.
    pub fn lose(&mut self) -> Option<String> {
        self.pending.take().map(|write| write.text)
    }
}
