//! The requests and replies between servers, as in Figures 2 and 13.

use bytes::Bytes;
use labrpc::{Index, Kind, NodeId, Term};
use serde::{Deserialize, Serialize};

/// Vote requests and replies.
pub const VOTE: Kind = Kind::new("vote");
/// Entries, heartbeats and their replies.
pub const APPEND: Kind = Kind::new("append");
/// Snapshots and their replies.
pub const INSTALL: Kind = Kind::new("install");

/// A log entry.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LogEntry {
    /// The term in which a leader received the command.
    pub term: Term,
    /// A command for the service.
    pub command: Bytes,
}

/// A candidate requests a vote.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RequestVoteArgs {
    /// The candidate's term.
    pub term: Term,
    /// The candidate.
    pub candidate: NodeId,
    /// The last index of the candidate's log.
    pub last_log_index: Index,
    /// The term of that entry.
    pub last_log_term: Term,
}

/// The reply to [`RequestVoteArgs`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct VoteReply {
    /// The voter's term.
    pub term: Term,
    /// Whether the candidate received the vote.
    pub vote_granted: bool,
}

/// A leader replicates entries or sends a heartbeat.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AppendEntriesArgs {
    /// The leader's term.
    pub term: Term,
    /// The leader.
    pub leader: NodeId,
    /// The index before the new entries.
    pub prev_log_index: Index,
    /// The term of that entry.
    pub prev_log_term: Term,
    /// The new entries; empty for a heartbeat.
    pub entries: Vec<LogEntry>,
    /// The leader's commit index.
    pub leader_commit: Index,
}

impl AppendEntriesArgs {
    /// After a successful append, the follower's log matches the leader's up to this index.
    pub fn last_new(&self) -> Index {
        Index(self.prev_log_index.0 + self.entries.len() as u64)
    }
}

/// The reply to [`AppendEntriesArgs`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AppendReply {
    /// The follower's term.
    pub term: Term,
    /// Whether the follower accepted the entries: the leader's term is current, and the follower
    /// had the entry before the new ones.
    pub success: bool,
    /// If the follower did not have that entry, a hint about where the logs diverge.
    pub conflict: Option<Conflict>,
}

/// Lets a leader skip a whole term when it decrements nextIndex (§5.3, last paragraphs).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Conflict {
    /// The term of the follower's entry at the previous index. `None` if the follower's log ends
    /// before that index.
    pub term: Option<Term>,
    /// The follower's first index with that term. Without a term, the index after the follower's
    /// last entry.
    pub index: Index,
}

/// A leader sends its snapshot in one message, as in the course.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InstallSnapshotArgs {
    /// The leader's term.
    pub term: Term,
    /// The leader.
    pub leader: NodeId,
    /// The last index that the snapshot covers.
    pub last_included_index: Index,
    /// The term of that entry.
    pub last_included_term: Term,
    /// The state of the service.
    pub data: Bytes,
}

/// The reply to [`InstallSnapshotArgs`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InstallReply {
    /// The follower's term.
    pub term: Term,
}
