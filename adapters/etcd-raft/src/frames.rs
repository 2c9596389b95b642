//! The frames between the adapter and its guest, each with its numbers. `node/frames.go` has the
//! same list. A set of servers is a number with a bit for each. *Members* are three sets: the
//! voters, the outgoing voters of a joint configuration, and the learners.

use bytes::Bytes;
use labrpc::{EntryPayload, Index, Members, NodeId, Term};
use sim::prelude::NodeSet;
use sim_library::StoredEntry;

// In both directions.

/// The id of an earlier frame, and its result. A call that has failed has none.
pub(crate) const ANSWER: u8 = 0;
/// A [message](crate::wire) between servers.
pub(crate) const MESSAGE: u8 = 1;
/// An entry of the store: its index, its term, and the members after it if it changes them.
pub(crate) const ENTRY: u8 = 2;
/// A snapshot of the store: its index, its term, and the length of its `ConfState`. The data is the
/// `ConfState` and the state.
pub(crate) const SNAPSHOT: u8 = 3;
/// The term, the vote, and the index and term of the last committed entry, in the store.
pub(crate) const HARD_STATE: u8 = 4;
/// To the guest: a snapshot is due. From the guest: an id, the last applied entry and the last one
/// to purge, each with its term. The data is the `ConfState`, and the answer is the state.
pub(crate) const COMPACT: u8 = 5;
/// The successor. The guest adds whether the transfer begins or ends.
pub(crate) const TRANSFER: u8 = 6;

// From the guest.

/// Writes the records since the last such frame together.
pub(crate) const WRITE: u8 = 7;
/// An id, which is answered when all writes are durable.
pub(crate) const SYNC: u8 = 8;
/// An id, which is answered after this many nanoseconds.
pub(crate) const SLEEP: u8 = 9;
/// Like [`ENTRY`], for the service.
pub(crate) const APPLY: u8 = 10;
/// The index. The data is the state.
pub(crate) const RESTORE: u8 = 11;
/// The members in use.
pub(crate) const MEMBERS: u8 = 12;
/// The term and the vote.
pub(crate) const TERM: u8 = 13;
/// The `StateType` and the term.
pub(crate) const ROLE: u8 = 14;
/// Like [`ENTRY`], for the log in memory.
pub(crate) const APPENDED: u8 = 15;
/// The first index that the log in memory has lost.
pub(crate) const TRUNCATED: u8 = 16;
/// The index and the term of a snapshot that has replaced the log in memory.
pub(crate) const INSTALLED: u8 = 17;
/// The commit index.
pub(crate) const COMMITTED: u8 = 18;
/// A follower, its match index, and its next index.
pub(crate) const PROGRESS: u8 = 19;
/// The sender and the later term of a message that the library has dropped by design.
pub(crate) const IGNORED: u8 = 20;

// To the guest.

/// Follows the records of the store. The initial voters.
pub(crate) const START: u8 = 21;
pub(crate) const TICK: u8 = 22;
/// An id. The data is the command. The answer is an index and a term.
pub(crate) const PROPOSE: u8 = 23;
/// An id. The answer is the read index, once the service has applied it.
pub(crate) const READ: u8 = 24;
/// An id. A leader that may change its members answers with them, the index of their entry, and the
/// servers that have all committed entries.
pub(crate) const SURVEY: u8 = 25;
/// An id, the index from a survey, the `ConfChangeTransition`, and the servers that become voters,
/// become learners, and leave.
pub(crate) const CHANGE: u8 = 26;

pub(crate) fn node(id: u64) -> NodeId {
    NodeId(id as u32)
}

pub(crate) fn nodes(set: u64) -> NodeSet {
    (0..u64::BITS).filter(|id| set >> id & 1 == 1).map(NodeId).collect()
}

pub(crate) fn bits(nodes: NodeSet) -> u64 {
    nodes.iter().map(|node| 1 << node.0).sum()
}

pub(crate) fn members(sets: [u64; 3]) -> Members {
    let [voters, outgoing, learners] = sets.map(|set| nodes(set).iter().collect());
    Members::joint(vec![outgoing, voters], learners)
}

/// The `extra` of a change of members is its whole frame.
pub(crate) fn entry(message: Bytes, numbers: &[u64], data: Bytes) -> StoredEntry {
    let (payload, extra) = match numbers[2..].try_into() {
        Ok(sets) => (EntryPayload::Membership(members(sets).into()), message),
        Err(_) if data.is_empty() => (EntryPayload::Noop, Bytes::new()),
        Err(_) => (EntryPayload::Command(data), Bytes::new()),
    };
    StoredEntry { id: (Index(numbers[0]), Term(numbers[1])), payload, extra }
}
