//! The log in memory, and how much of it is on the disk.

use super::types::{Entry, EntryId, Index, Term};
use std::collections::VecDeque;

/// `log[]` of Figure 2, without the entries that a snapshot has replaced.
///
/// Invariants: indexes have no gap, and terms never decrease.
#[derive(Debug)]
pub struct Log {
    /// The last compacted entry; [`EntryId::ZERO`] if there is none. Only its id remains, for the
    /// consistency check of AppendEntries (§7).
    start: EntryId,
    entries: VecDeque<Entry>,
    /// A running total of the memory of entries, in bytes: before the first one, and after each.
    totals: VecDeque<u64>,
    /// The disk holds this log up to this index. Lower than `start` until an installed snapshot is
    /// durable.
    durable: Index,
    /// See [`Log::last`].
    last: EntryId,
    /// The first entry that the next write must contain.
    next_to_write: Index,
    /// The last entry on the disk when all writes so far are done.
    last_written: Index,
}

/// A change to the log on disk: `entries` replace everything after `after`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogWrite {
    /// The last entry that stays.
    pub after: Index,
    /// The entries that follow it.
    pub entries: Vec<Entry>,
}

/// The approximate memory of an entry, in bytes.
fn memory_of(entry: &Entry) -> u64 {
    (size_of::<Entry>() + entry.payload.size()) as u64
}

impl Log {
    /// The log that a server found on its disk, after a snapshot that ends with `start`.
    ///
    /// # Panics
    /// If the entries do not follow `start` without a gap.
    pub fn restore(start: EntryId, entries: Vec<Entry>) -> Log {
        let mut last = start.index;
        let mut totals = VecDeque::from([0]);
        for entry in &entries {
            last = last.next();
            assert_eq!(entry.id.index, last, "the log on the disk has a gap");
            totals.push_back(totals[totals.len() - 1] + memory_of(entry));
        }
        let durable = last;
        let next_to_write = last.next();
        let last_written = last;
        let last = entries.last().map_or(start, |entry| entry.id);
        Log { start, last, entries: entries.into(), totals, durable, next_to_write, last_written }
    }

    /// The last compacted entry; [`EntryId::ZERO`] if there is none.
    pub fn last_compacted(&self) -> EntryId {
        self.start
    }

    /// The last entry. If no entry is left in memory, [`Log::last_compacted`].
    pub fn last(&self) -> EntryId {
        self.last
    }

    /// The last index up to which this log is durable.
    pub fn durable(&self) -> Index {
        self.durable
    }

    fn find_last(&mut self) {
        self.last = self.entries.back().map_or(self.start, |entry| entry.id);
    }

    fn slot(&self, index: Index) -> Option<usize> {
        index.0.checked_sub(self.start.index.0 + 1).map(|slot| slot as usize)
    }

    /// The entry at `index`; `None` if it is compacted or does not exist.
    pub fn entry(&self, index: Index) -> Option<&Entry> {
        self.entries.get(self.slot(index)?)
    }

    /// The term of the entry at `index`. Also known for [`Log::last_compacted`].
    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.start.index {
            return Some(self.start.term);
        }
        self.entry(index).map(|entry| entry.id.term)
    }

    /// The id of the entry at `index`. Also known for [`Log::last_compacted`].
    pub fn id_at(&self, index: Index) -> Option<EntryId> {
        self.term_at(index).map(|term| EntryId::new(term, index))
    }

    /// Whether the log contains this entry. Also true for [`Log::last_compacted`].
    pub fn contains(&self, id: EntryId) -> bool {
        self.term_at(id.index) == Some(id.term)
    }

    /// The entries starting at `from`: at most `count` entries, and at most `bytes` bytes of
    /// payload in total. Only the first entry may be larger than that. Empty if the entry at `from`
    /// is compacted.
    pub fn slice(&self, from: Index, count: usize, bytes: usize) -> Vec<Entry> {
        let Some(slot) = self.slot(from) else { return Vec::new() };
        let mut remaining = bytes;
        let count = count.min(self.entries.len().saturating_sub(slot));
        if count == 0 {
            return Vec::new();
        }
        let mut slice = Vec::with_capacity(count);
        for entry in (slot..slot + count).map(|slot| &self.entries[slot]) {
            let size = entry.payload.size();
            if size > remaining && !slice.is_empty() {
                break;
            }
            remaining = remaining.saturating_sub(size);
            slice.push(entry.clone());
        }
        slice
    }

    /// The memory of the entries after this index, in bytes. Compacted entries take none.
    pub fn bytes_after(&self, index: Index) -> u64 {
        let count = self.entries.len();
        let skipped = self.slot(index.next()).map_or(0, |slot| slot.min(count));
        self.totals[count] - self.totals[skipped]
    }

    /// The index just before the longest suffix of the log that fits in `bytes` bytes of memory.
    pub fn before_last_bytes(&self, bytes: u64) -> Index {
        let end = self.totals[self.entries.len()];
        Index(self.start.index.0 + self.totals.partition_point(|total| end - total > bytes) as u64)
    }

    /// The index of the first entry that has the same term as the entry at `index`.
    pub fn first_of_term_at(&self, index: Index) -> Index {
        let term = self.term_at(index);
        let mut first = index;
        while first.prev() > self.start.index && self.term_at(first.prev()) == term {
            first = first.prev();
        }
        first
    }

    /// The last entry at or before `index` whose term is at most `term`; [`Log::last_compacted`] if
    /// there is none.
    pub fn last_of_term_at_most(&self, term: Term, index: Index) -> EntryId {
        let mut at = index.min(self.last().index);
        while at > self.start.index {
            match self.term_at(at) {
                Some(found) if found > term => at = at.prev(),
                Some(found) => return EntryId::new(found, at),
                None => break,
            }
        }
        self.start
    }

    /// Appends an entry.
    ///
    /// # Panics
    /// If the entry does not directly follow the last one, or if its term is older. Both would
    /// break Log Matching.
    pub fn append(&mut self, entry: Entry) {
        let id = entry.id;
        let last = self.last();
        assert_eq!(id.index, last.index.next(), "entry {id} leaves a gap after {last}");
        assert!(id.term >= last.term, "entry {id} is of an older term than {last}");
        self.totals.push_back(self.totals[self.entries.len()] + memory_of(&entry));
        self.entries.push_back(entry);
        self.last = id;
    }

    /// Removes the entry at `from` and all entries after it.
    ///
    /// # Panics
    /// If the entry at `from` is compacted.
    pub fn truncate(&mut self, from: Index) {
        let keep = self.slot(from).expect("entries that a snapshot covers are never truncated");
        self.entries.truncate(keep);
        self.find_last();
        self.totals.truncate(keep + 1);
        self.durable = self.durable.min(from.prev());
        self.next_to_write = self.next_to_write.min(from);
    }

    /// Removes the entries up to and including `to`, which becomes [`Log::last_compacted`].
    ///
    /// # Panics
    /// If the log ends before `to`.
    pub fn compact(&mut self, to: EntryId) {
        if to.index <= self.start.index {
            return;
        }
        let removed = self.slot(to.index).expect("`to` is after the start") + 1;
        assert!(removed <= self.entries.len(), "the log ends before {to}");
        self.entries.drain(..removed);
        self.totals.drain(..removed);
        self.start = to;
        self.find_last();
        self.next_to_write = self.next_to_write.max(to.index.next());
    }

    /// Replaces the whole log with an empty one that starts after `to`, the last entry of a
    /// snapshot. The old log is known to match the snapshot up to `agreed`.
    pub fn reset(&mut self, to: EntryId, agreed: Index) {
        self.entries.clear();
        self.totals.truncate(1);
        self.start = to;
        self.find_last();
        self.durable = self.durable.min(agreed);
        self.next_to_write = to.index.next();
        self.last_written = self.last_written.max(to.index);
    }

    /// Returns the write that brings the disk up to date with this log; `None` if the disk needs
    /// none.
    pub fn take_write(&mut self) -> Option<LogWrite> {
        if !self.needs_write() {
            return None;
        }
        let last = self.last().index;
        let after = self.next_to_write.prev();
        let entries = self.slice(self.next_to_write, usize::MAX, usize::MAX);
        self.next_to_write = last.next();
        self.last_written = last;
        Some(LogWrite { after, entries })
    }

    /// Whether [`Log::take_write`] would return a write.
    pub fn needs_write(&self) -> bool {
        self.next_to_write <= self.last.index || self.next_to_write <= self.last_written
    }

    /// A write that ended with the entry `id` is durable. If the entry has been truncated since
    /// then, the write says nothing about this log.
    pub fn mark_durable(&mut self, id: EntryId) {
        if id.index > self.durable && self.contains(id) && id.index < self.next_to_write {
            self.durable = id.index;
        }
    }

    /// A snapshot up to `index` is durable. Snapshots cover only committed entries, so this log
    /// agrees with the snapshot.
    pub fn mark_snapshot_durable(&mut self, index: Index) {
        self.durable = self.durable.max(index);
    }
}

#[cfg(test)]
#[path = "log_tests.rs"]
mod tests;
