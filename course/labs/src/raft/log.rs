//! The log of a server: a snapshot, and the entries after it.
//!
//! The log does the arithmetic of indexes, and enforces no rule of Raft. It also remembers what has
//! changed, so that a save writes only the difference.

use bytes::Bytes;
use labrpc::{Index, SourceLine, Term};
use serde::{Deserialize, Serialize};
use std::panic::Location;

/// What an entry needs on the disk besides its command, in bytes.
const ENTRY_OVERHEAD: u64 = 32;

/// An entry of the log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// The term in which a leader received the command.
    pub term: Term,
    /// A command for the service.
    pub command: Bytes,
}

/// The state of the service after an entry. Before the first snapshot: index 0, term 0, no data.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Snapshot {
    /// The last entry that the snapshot covers.
    pub index: Index,
    /// The term of this entry.
    pub term: Term,
    /// The encoded state.
    pub data: Bytes,
}

/// A log. The first entry has index 1.
#[derive(Debug)]
pub struct Log {
    snapshot: Snapshot,
    /// Each entry with its serial number: how many entries were pushed up to it, ever.
    entries: Vec<(Entry, u64)>,
    pushes: u64,
    compactions: u64,
    bytes: u64,
    pub(super) sources: LogSources,
}

/// The lines of code that last changed a log, for traces.
#[derive(Debug, Default)]
pub(super) struct LogSources {
    pub push: Option<SourceLine>,
    pub truncate: Option<SourceLine>,
    pub compact: Option<SourceLine>,
}

/// The log as a reader last saw it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct LogMark {
    pushes: u64,
    compactions: u64,
    last: Index,
}

/// The changes since a [`LogMark`].
pub(super) struct LogChanges {
    pub has_new_snapshot: bool,
    /// The entries from this index on are new. All entries before it are unchanged.
    pub first_new: Index,
    /// Whether the reader has seen an entry at `first_new`, which is gone now.
    pub is_truncated: bool,
}

impl Log {
    pub(super) fn new() -> Log {
        let (snapshot, sources) = Default::default();
        Log { snapshot, entries: Vec::new(), pushes: 0, compactions: 0, bytes: 0, sources }
    }

    /// The snapshot that precedes the entries.
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// The index of the last entry, or else that of the snapshot.
    pub fn last_index(&self) -> Index {
        Index(self.snapshot.index.0 + self.entries.len() as u64)
    }

    /// The term at [`last_index`](Self::last_index).
    pub fn last_term(&self) -> Term {
        self.entries.last().map_or(self.snapshot.term, |(entry, _)| entry.term)
    }

    /// The entry at `index`. `None` if the log ends before it, or the snapshot covers it.
    pub fn get(&self, index: Index) -> Option<&Entry> {
        self.entries.get(self.position(index)?).map(|(entry, _)| entry)
    }

    /// The term at `index`, which may also be the index of the snapshot. So the term at 0 is 0.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.snapshot.index {
            return Some(self.snapshot.term);
        }
        self.get(index).map(|entry| entry.term)
    }

    /// The entries from `index` to the end. Empty if the log ends before `index`.
    ///
    /// # Panics
    /// If the snapshot covers `index`.
    #[track_caller]
    pub fn entries_from(&self, index: Index) -> Vec<Entry> {
        let rest = self.entries.get(self.position_after_snapshot(index)..).unwrap_or_default();
        rest.iter().map(|(entry, _)| entry.clone()).collect()
    }

    /// Appends an entry.
    #[track_caller]
    pub fn push(&mut self, entry: Entry) {
        self.sources.push = Some(Location::caller());
        self.pushes += 1;
        self.bytes += size(&entry);
        self.entries.push((entry, self.pushes));
    }

    /// Removes the entry at `index` and all entries after it.
    ///
    /// # Panics
    /// If the snapshot covers `index`.
    #[track_caller]
    pub fn truncate_from(&mut self, index: Index) {
        self.sources.truncate = Some(Location::caller());
        let kept = self.position_after_snapshot(index).min(self.entries.len());
        self.bytes -= self.entries.drain(kept..).map(|(entry, _)| size(&entry)).sum::<u64>();
    }

    /// Replaces the snapshot, and removes the entries that the new one covers. The entries after it
    /// stay, whatever their terms are.
    ///
    /// # Panics
    /// If the new snapshot has a lower index than the current one.
    #[track_caller]
    pub fn compact(&mut self, snapshot: Snapshot) {
        let (old, new) = (self.snapshot.index, snapshot.index);
        assert!(new >= old, "the snapshot at {new} is older than the log's snapshot at {old}");
        let covered = ((new.0 - old.0) as usize).min(self.entries.len());
        self.bytes -= self.entries.drain(..covered).map(|(entry, _)| size(&entry)).sum::<u64>();
        self.snapshot = snapshot;
        self.compactions += 1;
        self.sources.compact = Some(Location::caller());
    }

    /// The approximate size of the entries on the disk, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn mark(&self) -> LogMark {
        LogMark { pushes: self.pushes, compactions: self.compactions, last: self.last_index() }
    }

    pub(super) fn changes_since(&self, mark: LogMark) -> LogChanges {
        let new = self.entries.iter().rev().take_while(|(_, serial)| *serial > mark.pushes).count();
        let first_new = Index(self.last_index().0 + 1 - new as u64);
        LogChanges {
            has_new_snapshot: self.compactions != mark.compactions,
            first_new,
            is_truncated: first_new <= mark.last,
        }
    }

    fn position(&self, index: Index) -> Option<usize> {
        index.0.checked_sub(self.snapshot.index.0 + 1).map(|position| position as usize)
    }

    #[track_caller]
    fn position_after_snapshot(&self, index: Index) -> usize {
        let first = self.snapshot.index.next();
        let Some(position) = self.position(index) else {
            panic!("the log has no entry {index}: it begins at {first}");
        };
        position
    }
}

fn size(entry: &Entry) -> u64 {
    entry.command.len() as u64 + ENTRY_OVERHEAD
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log_of(terms: &[u64]) -> Log {
        let mut log = Log::new();
        terms.iter().for_each(|term| log.push(Entry { term: Term(*term), command: Bytes::new() }));
        log
    }

    #[test]
    fn an_entry_that_replaces_another_counts_as_a_truncation() {
        let mut log = log_of(&[1, 1, 1]);
        let mark = log.mark();
        log.truncate_from(Index(3));
        log.push(Entry { term: Term(2), command: Bytes::new() });
        let changes = log.changes_since(mark);
        assert_eq!((changes.first_new, changes.is_truncated), (Index(3), true));
    }

    #[test]
    fn a_snapshot_beyond_the_log_leaves_no_entries() {
        let mut log = log_of(&[1, 1]);
        log.compact(Snapshot { index: Index(5), term: Term(2), data: Bytes::new() });
        assert_eq!((log.last_index(), log.last_term(), log.bytes()), (Index(5), Term(2), 0));
        assert_eq!((log.term_at(Index(4)), log.term_at(Index(5))), (None, Some(Term(2))));
    }
}
