//! The frames between the adapter and its guest, each with its numbers. `node/frames.go` has the
//! same list. A set of servers is a number with a bit for each.

use bytes::Bytes;
use labrpc::{EntryPayload, Index, Members, NodeId, Term};
use sim_library::StoredEntry;
use sim_wasm::GuestFrame;

// In both directions.

/// The id of an earlier frame, and its result.
pub const ANSWER: u8 = 0;
/// An id, the other server, and a [request](crate::wire). The answer is empty without a reply.
pub const REQUEST: u8 = 1;
/// The term, the term and the candidate of the last vote, and whether this write ends a vote.
pub const VOTE: u8 = 3;
/// The index, the term, the `LogType`, the voters and the learners. The data is the entry's.
pub const ENTRY: u8 = 4;
/// The index, the term, the index and the length of the configuration, its voters and learners, and
/// whether this server has taken it. The data is the configuration, 8 bytes, and the state.
pub const SNAPSHOT: u8 = 5;
/// The successor. The guest adds whether the transfer begins or ends.
pub const TRANSFER: u8 = 12;
/// To the guest: a snapshot is due. From the guest: an id, whose answer is the state.
pub const SAVE: u8 = 14;

// From the guest.

/// The id of a request, and the [reply](crate::wire) if there is one.
pub const REPLY: u8 = 2;
/// The first and the last index, and whether they are the end of the log.
pub const DELETE: u8 = 6;
/// An id. The writes since the last such frame become durable together.
pub const SYNC: u8 = 7;
/// The `RaftState` and the term.
pub const ROLE: u8 = 8;
/// The commit index.
pub const COMMIT: u8 = 9;
/// Pairs of a voter and its match index.
pub const MATCH: u8 = 10;
/// The voters and the learners in use.
pub const MEMBERS: u8 = 11;
/// Like [`ENTRY`], for the service.
pub const APPLY: u8 = 13;
/// The index. The data is the state.
pub const RESTORE: u8 = 15;

// To the guest.

/// Follows the records of the disk. The initial voters, if this server is one.
pub const START: u8 = 16;
/// An id. The data is the command.
pub const PROPOSE: u8 = 17;
/// An id.
pub const READ: u8 = 18;
/// An id, one of the next three numbers, the server, and the index of the previous configuration.
pub const CHANGE: u8 = 19;
pub const ADD_LEARNER: u64 = 0;
pub const ADD_VOTER: u64 = 1;
pub const REMOVE_SERVER: u64 = 2;

pub fn decode(message: &Bytes) -> GuestFrame {
    GuestFrame::decode(message.clone()).expect("the guest writes whole frames")
}

pub fn members(voters: u64, learners: u64) -> Members {
    let nodes = |set: u64| (0..u64::BITS).filter(|id| set >> id & 1 == 1).map(NodeId).collect();
    Members::new(nodes(voters), nodes(learners))
}

/// The entry of a frame. Its `extra` is the frame without a command.
pub fn entry(message: &Bytes, GuestFrame { numbers, data, .. }: &GuestFrame) -> StoredEntry {
    let (payload, command) = match numbers[3] {
        0 if data.is_empty() => (EntryPayload::Noop, 0),
        0 => (EntryPayload::Command(data.clone()), data.len()),
        voters => (EntryPayload::Membership(members(voters, numbers[4]).into()), 0),
    };
    let extra = message.slice(..message.len() - command);
    StoredEntry { id: (Index(numbers[0]), Term(numbers[1])), payload, extra }
}
