//! The messages of Figures 2 and 13. The tester reads them, to check each one against the disk of
//! its sender.
//!
//! A reply is a separate message, so it repeats what the leader needs to know of the request.

use super::{Entry, Snapshot};
use labrpc::{Index, Kind, Term};
use serde::{Deserialize, Serialize};

/// A message from one server to another.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Message {
    RequestVote(RequestVote),
    RequestVoteReply(RequestVoteReply),
    AppendEntries(AppendEntries),
    AppendEntriesReply(AppendEntriesReply),
    InstallSnapshot(InstallSnapshot),
    InstallSnapshotReply(InstallSnapshotReply),
}

/// A candidate asks for a vote (§5.2).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RequestVote {
    /// The candidate's term.
    pub term: Term,
    /// The index of the candidate's last entry.
    pub last_log_index: Index,
    /// The term of this entry.
    pub last_log_term: Term,
}

/// The reply to [`RequestVote`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RequestVoteReply {
    /// The voter's term.
    pub term: Term,
    /// Whether the candidate has the vote.
    pub vote_granted: bool,
}

/// A leader replicates entries (§5.3). Without entries, this is a heartbeat.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AppendEntries {
    /// The leader's term.
    pub term: Term,
    /// The index before the new entries.
    pub prev_log_index: Index,
    /// The term of the entry there.
    pub prev_log_term: Term,
    /// The new entries.
    pub entries: Vec<Entry>,
    /// The leader's commit index.
    pub leader_commit: Index,
}

/// The reply to [`AppendEntries`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AppendEntriesReply {
    /// The follower's term.
    pub term: Term,
    /// What the follower did.
    pub outcome: AppendOutcome,
}

/// The field `success` of Figure 2, with the details that a leader needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum AppendOutcome {
    /// The request has an older term than the follower.
    StaleTerm,
    /// The follower lacks the entry before the new ones.
    Mismatch {
        /// `prev_log_index` of the request.
        prev_log_index: Index,
        /// The first index that the leader should send next, at most `prev_log_index`.
        retry_from: Index,
    },
    /// The follower has stored the entries.
    Success {
        /// `prev_log_index` of the request, plus the number of its entries.
        match_index: Index,
    },
}

/// A leader sends its snapshot, in one message (Figure 13).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InstallSnapshot {
    /// The leader's term.
    pub term: Term,
    /// The snapshot.
    pub snapshot: Snapshot,
}

/// The reply to [`InstallSnapshot`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InstallSnapshotReply {
    /// The follower's term.
    pub term: Term,
    /// The index of the snapshot in the request. `None`: the request has an older term.
    pub match_index: Option<Index>,
}

impl Message {
    /// The name of the variant.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Message::RequestVote(_) => "RequestVote",
            Message::RequestVoteReply(_) => "RequestVoteReply",
            Message::AppendEntries(_) => "AppendEntries",
            Message::AppendEntriesReply(_) => "AppendEntriesReply",
            Message::InstallSnapshot(_) => "InstallSnapshot",
            Message::InstallSnapshotReply(_) => "InstallSnapshotReply",
        }
    }

    /// The kinds of the variants, in their order. Traces and faults use them.
    pub const KINDS: [Kind; 6] = [
        Kind::new("vote"),
        Kind::new("vote reply"),
        Kind::new("append"),
        Kind::new("append reply"),
        Kind::new("install"),
        Kind::new("install reply"),
    ];

    /// The term of the sender.
    pub fn term(&self) -> Term {
        match self {
            Message::RequestVote(RequestVote { term, .. })
            | Message::RequestVoteReply(RequestVoteReply { term, .. })
            | Message::AppendEntries(AppendEntries { term, .. })
            | Message::AppendEntriesReply(AppendEntriesReply { term, .. })
            | Message::InstallSnapshot(InstallSnapshot { term, .. })
            | Message::InstallSnapshotReply(InstallSnapshotReply { term, .. }) => *term,
        }
    }

    pub(super) fn kind(&self) -> Kind {
        Message::KINDS[match self {
            Message::RequestVote(_) => 0,
            Message::RequestVoteReply(_) => 1,
            Message::AppendEntries(_) => 2,
            Message::AppendEntriesReply(_) => 3,
            Message::InstallSnapshot(_) => 4,
            Message::InstallSnapshotReply(_) => 5,
        }]
    }
}
