//! Work for the driver that helps a follower to catch up. Safety never depends on it, so it is not
//! part of [`crate::raft::Ready`], and only the driver of [`crate::raft::Node`] takes it.

use crate::raft::core::Raft;
use crate::raft::types::{Entry, EntryId, Index};
use labrpc::NodeId;
use std::fmt;

#[derive(Debug)]
pub(crate) enum Errand {
    File(FileJob),
    /// Ask the service for a snapshot of its current state.
    TakeSnapshot,
    /// The transfer to this server has carried this many bytes.
    Advanced(NodeId, Cargo, u64),
    Finished(NodeId),
    Abandon(NodeId),
}

/// A job for a segment of the [archive](super::archive). The entry before a segment names it.
#[derive(Debug)]
pub(crate) enum FileJob {
    Store(EntryId, Vec<Entry>),
    /// The result goes to [`Raft::on_segment_loaded`].
    Load(EntryId),
    Remove(EntryId),
}

/// What a transfer carries.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Cargo {
    SnapshotTo(NodeId, Index),
    SnapshotFrom(NodeId, Index),
    EntriesTo(NodeId),
}

impl fmt::Display for Cargo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cargo::SnapshotTo(to, at) => write!(f, "sending the snapshot at entry {at} to {to}"),
            Cargo::SnapshotFrom(from, at) => {
                write!(f, "receiving the snapshot at entry {at} from {from}")
            }
            Cargo::EntriesTo(to) => write!(f, "sending missed entries to {to}"),
        }
    }
}

impl Raft {
    pub(crate) fn ask_driver(&mut self, errand: Errand) {
        if self.has_errand_runner {
            self.errands.push(errand);
        }
    }

    pub(crate) fn report_transfer(&mut self, to: NodeId, cargo: Cargo, bytes: u64, done: bool) {
        self.ask_driver(Errand::Advanced(to, cargo, bytes));
        if done {
            self.ask_driver(Errand::Finished(to));
        }
    }
}
