//! The records of a store, and the state that they add up to.

use bytes::Bytes;
use labrpc::{EntryPayload, Event, Index, Members, NodeId, Term};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::ops::RangeBounds;

/// Identifies an entry in all logs.
pub type LogId = (Index, Term);

/// An entry of the log.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct StoredEntry {
    /// Its index and term.
    pub id: LogId,
    /// What the checks see.
    #[serde(with = "StoredPayload")]
    pub payload: EntryPayload,
    /// What else the library needs to get its entry back.
    pub extra: Bytes,
}

impl StoredEntry {
    /// The event for this entry.
    pub fn appended(&self) -> Event {
        Event::Appended { index: self.id.0, term: self.id.1, content: self.payload.clone() }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "EntryPayload")]
enum StoredPayload {
    Noop,
    Command(Bytes),
    Membership(#[serde(with = "members")] Box<Members>),
}

mod members {
    use super::{Deserialize, Members, Serialize};
    use labrpc::NodeId;

    /// Separates the sets of voters on the disk. No node has this id.
    const SEPARATOR: NodeId = NodeId(0);

    pub fn serialize<S: serde::Serializer>(it: &Members, to: S) -> Result<S::Ok, S::Error> {
        (Vec::from_iter(it.voter_sets()).join(&SEPARATOR), &it.learners).serialize(to)
    }

    pub fn deserialize<'a, D: serde::Deserializer<'a>>(from: D) -> Result<Box<Members>, D::Error> {
        let (voters, learners): (Vec<NodeId>, _) = Deserialize::deserialize(from)?;
        let sets = voters.split(|node| *node == SEPARATOR).map(Vec::from).collect();
        Ok(Members::joint(sets, learners).into())
    }
}

/// A snapshot of the service.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct StoredSnapshot {
    /// The last entry that it covers.
    pub last: LogId,
    /// The library's description of it, in any encoding.
    pub meta: Bytes,
    /// The result of [`KvService::snapshot`](crate::KvService::snapshot).
    pub state: Bytes,
}

/// One change of a store.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum LogRecord {
    /// Sets the term, the vote, and a number that the library keeps with them.
    Vote(Term, Option<NodeId>, u64),
    /// Sets the last entry that is known to be committed.
    Commit(LogId),
    /// Appends an entry.
    Entry(StoredEntry),
    /// Removes this entry and all after it.
    Truncate(Index),
    /// Replaces the snapshot, and leaves the log as it is.
    Snapshot(StoredSnapshot),
    /// Removes this entry and all before it.
    Purge(LogId),
}

/// The content of a store, with the writes that are not durable yet.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct LogImage {
    /// The latest [`LogRecord::Vote`].
    pub vote: (Term, Option<NodeId>, u64),
    /// The latest [`LogRecord::Commit`].
    pub commit: Option<LogId>,
    /// The latest [`LogRecord::Snapshot`].
    pub snapshot: Option<StoredSnapshot>,
    /// The latest [`LogRecord::Purge`].
    pub purged: Option<LogId>,
    entries: VecDeque<StoredEntry>,
}

impl LogImage {
    /// The last entry, even if it is purged.
    pub fn last(&self) -> Option<LogId> {
        self.entries.back().map(|entry| entry.id).or(self.purged)
    }

    /// The last entry that the snapshot covers; index 0 without a snapshot.
    pub fn covered(&self) -> LogId {
        self.snapshot.as_ref().map_or_else(LogId::default, |snapshot| snapshot.last)
    }

    /// Those entries with these indexes that the log has.
    pub fn entries(&self, indexes: impl RangeBounds<u64>) -> impl Iterator<Item = &StoredEntry> {
        let from_start = (indexes.start_bound(), std::ops::Bound::Unbounded);
        let first = self.entries.partition_point(|entry| !from_start.contains(&entry.id.0.0));
        self.entries.range(first..).take_while(move |entry| indexes.contains(&entry.id.0.0))
    }

    pub(super) fn apply(&mut self, record: LogRecord) {
        let before = |index: Index| self.entries.partition_point(|entry| entry.id.0 < index);
        match record {
            LogRecord::Vote(term, vote, extra) => self.vote = (term, vote, extra),
            LogRecord::Commit(id) => self.commit = Some(id),
            LogRecord::Entry(entry) => self.entries.push_back(entry),
            LogRecord::Truncate(from) => self.entries.truncate(before(from)),
            LogRecord::Snapshot(snapshot) => self.snapshot = Some(snapshot),
            LogRecord::Purge(id) => {
                self.entries.drain(..before(id.0.next()));
                self.purged = Some(id);
            }
        }
    }

    /// The records that give this content.
    pub(super) fn records(&self) -> Vec<LogRecord> {
        let mut records = vec![LogRecord::Vote(self.vote.0, self.vote.1, self.vote.2)];
        records.extend(self.commit.map(LogRecord::Commit));
        records.extend(self.snapshot.clone().map(LogRecord::Snapshot));
        records.extend(self.purged.map(LogRecord::Purge));
        records.extend(self.entries.iter().cloned().map(LogRecord::Entry));
        records
    }
}
