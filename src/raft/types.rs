//! Basic types: entries, memberships, snapshots, and the state that survives a crash.

use bytes::Bytes;
use labrpc::NodeId;
pub use labrpc::{Index, Role, Term};
use serde::{Deserialize, Serialize};
use std::fmt;

/// Identifies an entry. If two logs contain an entry with the same id, the logs are identical up to
/// that entry (Log Matching, §5.3).
///
/// Ids are compared as §5.4.1 compares the last entries of two logs: first by term, then by index.
/// This depends on the order of the fields.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct EntryId {
    /// The term of the leader that created the entry.
    pub term: Term,
    /// The position in the log. The first entry has index 1.
    pub index: Index,
}

impl EntryId {
    /// The position before the first entry.
    pub const ZERO: EntryId = EntryId { term: Term(0), index: Index(0) };

    pub const fn new(term: Term, index: Index) -> EntryId {
        EntryId { term, index }
    }
}

impl fmt::Debug for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// What an entry carries.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Payload {
    /// Nothing. By default, a new leader appends a no-op, because it can commit the entries of
    /// earlier terms only together with an entry of its own term (§5.4.2, §8).
    Noop,
    /// A command of the service. Raft does not interpret it.
    Command(Bytes),
    /// A new membership of the cluster. A server uses this membership as soon as the entry is in
    /// the server's log (thesis 4.1).
    Membership(Membership),
}

impl Payload {
    /// The approximate size in bytes.
    pub fn size(&self) -> usize {
        match self {
            Payload::Noop => 0,
            Payload::Command(command) => command.len(),
            Payload::Membership(members) => 4 * (members.voters.len() + members.learners.len()),
        }
    }
}

/// One entry of the log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Entry {
    pub id: EntryId,
    pub payload: Payload,
}

/// The members of the cluster. Both lists are sorted and disjoint.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Membership {
    /// The nodes that vote, and whose acknowledgements commit entries.
    pub voters: Vec<NodeId>,
    /// The nodes that receive the log and have no vote (thesis 4.2.1).
    pub learners: Vec<NodeId>,
}

impl Membership {
    /// A membership of these voters, without learners.
    pub fn of(voters: impl IntoIterator<Item = NodeId>) -> Membership {
        let mut voters: Vec<NodeId> = voters.into_iter().collect();
        voters.sort_unstable();
        voters.dedup();
        Membership { voters, learners: Vec::new() }
    }

    /// Whether the node is a voter or a learner.
    pub fn contains(&self, node: NodeId) -> bool {
        self.members().any(|member| member == node)
    }

    /// All members: first the voters, then the learners.
    pub fn members(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.voters.iter().chain(&self.learners).copied()
    }
}

impl From<Membership> for labrpc::Members {
    fn from(Membership { voters, learners }: Membership) -> labrpc::Members {
        labrpc::Members::new(voters, learners)
    }
}

/// What Raft remembers of the entries that a snapshot replaces (§7, thesis 5.1).
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct SnapshotMeta {
    /// The last entry that the snapshot covers; [`EntryId::ZERO`] if there is no snapshot.
    pub last: EntryId,
    /// The membership in force at `last`. If there is no snapshot, the initial membership.
    pub membership: Membership,
}

/// The current term and the vote in that term. Together with the log, this is the persistent state
/// of Figure 2.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct HardState {
    /// `currentTerm`: the latest term that this server has seen.
    pub term: Term,
    /// `votedFor`: the candidate that received the vote of this server in that term.
    pub vote: Option<NodeId>,
}

/// The state that a server recovers from its disk when it starts.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Saved {
    /// The term and the vote.
    pub hard_state: HardState,
    /// The latest snapshot.
    pub snapshot: Option<SnapshotMeta>,
    /// The log after the snapshot, without a gap.
    pub entries: Vec<Entry>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_term_beats_a_longer_log() {
        let id = |term, index| EntryId::new(Term(term), Index(index));
        assert!(id(3, 1) > id(2, 9), "§5.4.1: the later last term is more up-to-date");
        assert!(id(2, 9) > id(2, 8), "§5.4.1: for equal terms, the longer log is more up-to-date");
    }

    #[test]
    fn the_size_of_a_payload_counts_its_bytes_or_its_node_ids() {
        let members =
            Membership { learners: vec![NodeId(3)], ..Membership::of([1, 2].map(NodeId)) };
        let payloads =
            [Payload::Noop, Payload::Command("12345".into()), Payload::Membership(members)];
        assert_eq!(payloads.map(|payload| payload.size()), [0, 5, 3 * size_of::<NodeId>()]);
    }
}
