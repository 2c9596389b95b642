//! What a replica reports to the laboratory and to tests.

use crate::raft::types::Payload;
use bytes::Bytes;
use labrpc::{Index, Term};

/// An action of a replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Observation<'a> {
    /// The replica applied a log entry.
    Applied {
        index: Index,
        term: Term,
        payload: &'a Payload,
        /// True if this entry executed a command of a session; false for duplicates.
        executed: bool,
        /// The digest of the state after this entry.
        digest: u64,
    },
    /// The service rejected a command or a query.
    Refused {
        /// The last entry that the replica had applied.
        index: Index,
        /// The encoded [`super::LogCommand`], or the encoded query.
        request: &'a Bytes,
        is_query: bool,
    },
    /// The replica replaced its state with a snapshot, at boot or from the leader.
    Restored {
        /// The last entry that the snapshot covers.
        index: Index,
        digest: u64,
    },
    /// The replica began a checkpoint.
    Snapshot {
        /// The last entry that the checkpoint covers.
        index: Index,
        digest: u64,
    },
}

/// Receives the observations of one replica, in order. It sees each executed or rejected command
/// before the client gets the reply.
pub type Observer = Box<dyn FnMut(Observation<'_>) + Send>;
