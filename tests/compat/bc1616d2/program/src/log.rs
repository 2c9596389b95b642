//! The log after the snapshot, and how much of it is durable.

use crate::message::LogEntry;
use labrpc::{Index, Term};
use serde::{Deserialize, Serialize};

/// The entries from `base + 1`. `base` is the last index that the snapshot covers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct EntryLog {
    base: Index,
    base_term: Term,
    entries: Vec<LogEntry>,
    /// The log is durable up to this index.
    #[serde(skip)]
    stable: Index,
    /// The value of `stable` after the current save.
    #[serde(skip)]
    being_saved: Index,
}

impl EntryLog {
    pub fn base(&self) -> (Index, Term) {
        (self.base, self.base_term)
    }

    pub fn entries(&self) -> &[LogEntry] {
        &self.entries
    }

    pub fn last(&self) -> Index {
        Index(self.base.0 + self.entries.len() as u64)
    }

    pub fn last_term(&self) -> Term {
        self.entries.last().map_or(self.base_term, |entry| entry.term)
    }

    pub fn get(&self, index: Index) -> Option<&LogEntry> {
        self.entries.get(index.0.checked_sub(self.base.0 + 1)? as usize)
    }

    /// The term at `index`, which may also be the last index of the snapshot.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base {
            Some(self.base_term)
        } else {
            self.get(index).map(|entry| entry.term)
        }
    }

    /// The entries after `prev`. `prev` must not be before the base.
    pub fn entries_after(&self, prev: Index) -> &[LogEntry] {
        &self.entries[(prev.0 - self.base.0) as usize..]
    }

    /// The index of the first entry that has the same term as the entry at `index`.
    pub fn first_of_term_at(&self, index: Index) -> Index {
        let term = self.term_at(index);
        let earlier = (self.base.0 + 1..index.0).rev().map(Index);
        earlier.take_while(|at| self.term_at(*at) == term).last().unwrap_or(index)
    }

    /// The index of the last entry before `end` that has this term.
    pub fn last_of_term(&self, term: Term, end: Index) -> Option<Index> {
        (self.base.0..end.0).rev().map(Index).find(|at| self.term_at(*at) == Some(term))
    }

    pub fn push(&mut self, entry: LogEntry) {
        self.entries.push(entry);
    }

    /// Removes the entry at `from` and all entries after it.
    pub fn truncate_from(&mut self, from: Index) {
        self.entries.truncate((from.0 - self.base.0 - 1) as usize);
        self.stable = self.stable.min(from.prev());
        self.being_saved = self.being_saved.min(from.prev());
    }

    /// Replaces the log up to `index` with a snapshot. If the entry at `index` has this term, the
    /// entries after it stay. If not, the whole log is discarded (Figure 13, rules 6 and 7).
    pub fn cover(&mut self, index: Index, term: Term) {
        if self.term_at(index) == Some(term) {
            self.entries.drain(..(index.0 - self.base.0) as usize);
            (self.stable, self.being_saved) = (self.stable.max(index), self.being_saved.max(index));
        } else {
            self.entries.clear();
            (self.stable, self.being_saved) = (index, index);
        }
        (self.base, self.base_term) = (index, term);
    }

    pub fn stable(&self) -> Index {
        self.stable
    }

    /// Marks the current log as being written.
    pub fn begin_save(&mut self) {
        self.being_saved = self.last();
    }

    /// Marks the written log as durable.
    pub fn end_save(&mut self) {
        self.stable = self.being_saved;
    }
}
