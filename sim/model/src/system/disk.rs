//! The durable state of a server, and how it changes.

use super::SystemUnderTest;
use bytes::Bytes;
use labrpc::sim::DiskView;
use labrpc::{EntryPayload, Index, NodeId, Term};
use std::fmt;
use std::sync::Arc;

/// The state that a server recovers from its disk.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Recovered {
    /// The current term.
    pub term: Term,
    /// The vote in that term.
    pub vote: Option<NodeId>,
    /// The index and term of the last entry that the snapshot covers, and the service's content.
    /// `None`: there is no snapshot.
    pub snapshot: Option<(Index, Term, Bytes)>,
    /// The log after the snapshot, without a gap.
    pub entries: Vec<(Index, Term, EntryPayload)>,
}

/// A summary of the durable state, to compare two states.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskSummary {
    /// The current term.
    pub term: Term,
    /// The vote in that term.
    pub vote: Option<NodeId>,
    /// The last entry that the snapshot covers; index 0 without a snapshot.
    pub snapshot: (Index, Term),
    /// The last entry of the log, or of the snapshot if no entry follows it.
    pub last: (Index, Term),
}

impl fmt::Display for DiskSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let vote = self.vote.map_or("no vote".into(), |vote| format!("vote for {vote}"));
        let ((snapshot, _), (last, last_term)) = (self.snapshot, self.last);
        write!(f, "{}, {vote}, snapshot {snapshot}, last entry {last} of {last_term}", self.term)
    }
}

impl Recovered {
    /// A summary of the state, to compare two states.
    pub fn summary(&self) -> DiskSummary {
        DiskSummary {
            term: self.term,
            vote: self.vote,
            snapshot: self.covered(),
            last: self.last(),
        }
    }

    /// The last entry that the snapshot covers.
    fn covered(&self) -> (Index, Term) {
        self.snapshot.as_ref().map_or((Index(0), Term(0)), |(index, term, _)| (*index, *term))
    }

    /// The index and term of the last entry, which the snapshot covers if no entry follows it.
    pub fn last(&self) -> (Index, Term) {
        self.entries.last().map_or(self.covered(), |(index, term, _)| (*index, *term))
    }

    /// Applies a change to this state.
    pub fn apply(&mut self, change: &DurableChange) {
        match change {
            DurableChange::HardState { term, vote } => (self.term, self.vote) = (*term, *vote),
            DurableChange::Truncated { from } => {
                let first = self.entries.first().map_or(*from, |(index, _, _)| *index);
                self.entries.truncate(from.0.saturating_sub(first.0) as usize);
            }
            DurableChange::Entry { index, term, content } => {
                self.entries.push((*index, *term, content.clone()))
            }
            DurableChange::Snapshot { index, term, content } => {
                match self.entries.iter().position(|(at, of, _)| (at, of) == (index, term)) {
                    Some(at) => drop(self.entries.drain(..=at)),
                    None => self.entries.clear(),
                }
                self.snapshot = Some((*index, *term, content.clone()));
            }
        }
    }
}

/// A change to the durable state of a server.
#[derive(Clone, PartialEq, Eq, Debug)]
// A plain tag, so that a match needs no arithmetic.
#[repr(u8)]
pub enum DurableChange {
    /// The hard state: term and vote.
    HardState {
        /// The current term.
        term: Term,
        /// The vote in that term.
        vote: Option<NodeId>,
    },
    /// The log is truncated.
    Truncated {
        /// The first entry that is removed.
        from: Index,
    },
    /// An entry is appended to the log.
    Entry {
        /// The index of the entry.
        index: Index,
        /// The term of the entry.
        term: Term,
        /// The content of the entry.
        content: EntryPayload,
    },
    /// A snapshot replaces the log up to its last entry. If the log does not contain that entry,
    /// the snapshot replaces the whole log.
    Snapshot {
        /// The last entry that the snapshot covers.
        index: Index,
        /// The term of that entry.
        term: Term,
        /// The service's content.
        content: Bytes,
    },
}

/// Follows the durable state of one server's disk.
pub trait DiskTracker: Send {
    /// Reads what has changed on the disk, and appends to `changes` how the durable state changed.
    ///
    /// # Errors
    /// Why a server could not start from the disk.
    fn changed(
        &mut self,
        disk: &DiskView<'_>,
        what: DiskPart<'_>,
        changes: &mut Vec<DurableChange>,
    ) -> Result<(), String>;

    /// The state that a server must recover if it starts from this disk. The view of the disk
    /// includes unsynced writes.
    ///
    /// # Errors
    /// Why the server must refuse to start, or what its own code gets wrong when it reads the disk.
    fn expected(&self, disk: &DiskView<'_>) -> Result<DiskSummary, String>;

    /// The space that the server uses on this disk, in bytes. The default is the size of all files.
    fn used_bytes(&self, disk: &DiskView<'_>) -> u64 {
        disk.files().filter_map(|file| disk.read(file)).map(|content| content.len() as u64).sum()
    }
}

/// The part of a disk that has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskPart<'a> {
    /// This file was synced.
    File(&'a str),
    /// The directory was synced.
    Directory,
    /// Any part: the power failed, or a file was truncated since the last sync.
    Everything,
}

/// Reads the whole disk after each change.
pub(super) struct WholeDisk<S: ?Sized> {
    system: Arc<S>,
    node: NodeId,
    last: Recovered,
}

impl<S: ?Sized> WholeDisk<S> {
    pub fn new(system: Arc<S>, node: NodeId) -> WholeDisk<S> {
        WholeDisk { system, node, last: Recovered::default() }
    }
}

impl<S: SystemUnderTest + ?Sized> DiskTracker for WholeDisk<S> {
    fn changed(
        &mut self,
        disk: &DiskView<'_>,
        _: DiskPart<'_>,
        changes: &mut Vec<DurableChange>,
    ) -> Result<(), String> {
        let found = self.system.recover(self.node, disk)?;
        append_changes(&self.last, &found, changes);
        self.last = found;
        Ok(())
    }

    fn expected(&self, disk: &DiskView<'_>) -> Result<DiskSummary, String> {
        self.system.recover(self.node, disk).map(|found| found.summary())
    }
}

/// Appends the changes that lead from one durable state to another.
pub fn append_changes(old: &Recovered, new: &Recovered, changes: &mut Vec<DurableChange>) {
    if (old.term, old.vote) != (new.term, new.vote) {
        changes.push(DurableChange::HardState { term: new.term, vote: new.vote });
    }
    let (mut covered, _) = old.covered();
    if new.snapshot != old.snapshot
        && let Some((index, term, content)) = &new.snapshot
    {
        covered = *index;
        changes.push(DurableChange::Snapshot {
            index: *index,
            term: *term,
            content: content.clone(),
        });
    }
    let mut same = 0;
    for kept in old.entries.iter().filter(|(index, _, _)| *index > covered) {
        if new.entries.get(same) != Some(kept) {
            changes.push(DurableChange::Truncated { from: kept.0 });
            break;
        }
        same += 1;
    }
    for (index, term, content) in &new.entries[same..] {
        changes.push(DurableChange::Entry { index: *index, term: *term, content: content.clone() });
    }
}

/// The content of a snapshot of the runner's service. A system with its own state machine converts
/// its snapshots to this form for the checks.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
pub struct ServiceSnapshot {
    /// The last entry that the snapshot covers.
    pub index: Index,
    /// The digest of the state. For the runner's service, the digest is the whole state.
    pub digest: u64,
    /// Padding, which gives the snapshot the size that the plan asks for or that the original has.
    pub ballast: bytes::Bytes,
}
