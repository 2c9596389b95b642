//! The messages that servers exchange.
//!
//! Figure 2 needs only [`RequestVote`], [`AppendEntries`] and their replies. A reply is a one-way
//! message like any other and may arrive late or twice, so it carries enough information for the
//! receiver to tell whether it is still relevant.

use super::types::{Entry, EntryId, Index, SnapshotMeta, Term};
use bytes::Bytes;
use labrpc::Kind;
use serde::{Deserialize, Serialize};

/// Sent by candidates to gather votes (Figure 2, RequestVote).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RequestVote {
    /// The candidate's term.
    pub term: Term,
    /// The last entry of the candidate's log (`lastLogIndex` and `lastLogTerm`).
    pub last_log: EntryId,
    /// Whether the leader asked for this election. If so, servers answer even if they hear from a
    /// leader (thesis 4.2.3).
    pub transfer: bool,
}

/// The reply to [`RequestVote`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RequestVoteReply {
    /// The voter's term. A granted vote counts in this term only.
    pub term: Term,
    /// Whether the candidate received the vote (`voteGranted`).
    pub granted: bool,
}

/// Sent by pre-candidates to ask whether they could win an election (thesis 9.6). The receiver
/// changes neither its term nor its vote.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PreVote {
    /// The term in which the sender would campaign.
    pub term: Term,
    /// The last entry of the sender's log.
    pub last_log: EntryId,
}

/// The reply to [`PreVote`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PreVoteReply {
    /// If granted, the term of the request; if denied, the voter's own term.
    pub term: Term,
    /// Whether the voter would vote for the sender.
    pub granted: bool,
}

/// Sent by leaders to replicate entries, and as a heartbeat (Figure 2, AppendEntries).
///
/// `round`, `match_index` and `match_term` belong to extensions. The fields are ordered so that an
/// observer can decode the start of the message without decoding the entries.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AppendEntries {
    /// The leader's term.
    pub term: Term,
    /// The entry immediately before the new ones (`prevLogIndex` and `prevLogTerm`).
    pub prev_log: EntryId,
    /// The leader's commit index (`leaderCommit`).
    pub leader_commit: Index,
    /// The leader's latest round of heartbeats, for reads. Every reply except
    /// [`AppendOutcome::StaleTerm`] confirms that the leader still led when it sent this message.
    pub round: u64,
    /// The last entry that the receiver has acknowledged in this term, as far as the leader knows.
    /// If the receiver's log does not match up to this entry, its disk has lost entries that may be
    /// committed.
    pub match_index: Index,
    /// The new entries; usually empty in a heartbeat.
    pub entries: Vec<Entry>,
    /// The term of the entry at `match_index`. If the leader has compacted this entry, the term of
    /// the last compacted entry.
    pub match_term: Term,
}

/// The reply to [`AppendEntries`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AppendEntriesReply {
    /// The follower's term. Except for [`AppendOutcome::StaleTerm`], this is also the term of the
    /// request.
    pub term: Term,
    /// The round of the request.
    pub round: u64,
    /// Whether the follower accepted the entries (`success`).
    pub outcome: AppendOutcome,
}

impl AppendEntriesReply {
    /// Whether this acceptance tells the leader everything that an earlier one does.
    pub(super) fn supersedes(&self, earlier: &AppendEntriesReply) -> bool {
        let (
            AppendOutcome::Accepted { match_index },
            AppendOutcome::Accepted { match_index: earlier_match },
        ) = (&self.outcome, &earlier.outcome)
        else {
            return false;
        };
        self.term == earlier.term && earlier_match <= match_index && earlier.round <= self.round
    }
}

/// A follower's answer to [`AppendEntries`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum AppendOutcome {
    /// The follower's durable log matches the leader's up to `match_index`.
    Accepted {
        /// The last entry of *this* request, not of the follower's log. Without entries, the index
        /// of `prev_log`, or the last durable entry before it.
        match_index: Index,
    },
    /// The follower's log does not contain `prev_log`.
    Rejected {
        /// The index of `prev_log`, which identifies the request.
        prev: Index,
        /// The first index at which the logs may differ: the one after the follower's last entry,
        /// or the follower's first entry of the conflicting term (§5.3, last paragraphs).
        conflict: Index,
        /// The term of the follower's entry at `prev`, if it has one.
        conflict_term: Option<Term>,
    },
    /// The term of the request is older than the follower's term.
    StaleTerm,
    /// The follower has lost entries that it acknowledged in this term.
    EntriesLost {
        /// The last index at which the logs may still match.
        last: Index,
    },
}

/// Sent by leaders to followers that need compacted entries (Figure 13, InstallSnapshot).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct InstallSnapshot {
    /// The leader's term.
    pub term: Term,
    /// The last entry that the snapshot covers, and the membership there.
    pub snapshot: SnapshotMeta,
    /// The position of this chunk in the snapshot, in bytes.
    pub offset: u64,
    /// Whether this is the last chunk.
    pub done: bool,
    /// The bytes of the chunk.
    pub data: Bytes,
}

/// The reply to [`InstallSnapshot`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct InstallSnapshotReply {
    /// The follower's term.
    pub term: Term,
    /// The last entry that the snapshot covers. It identifies the snapshot.
    pub snapshot: EntryId,
    /// The offset of the chunk that this reply answers, in bytes.
    pub offset: u64,
    /// The offset at which the follower wants to continue, in bytes. Meaningless if `done`.
    pub next: u64,
    /// Whether everything that the snapshot covers is durable on the follower.
    pub done: bool,
}

/// Sent by a leader to ask its chosen successor to start an election at once (thesis 3.10).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TimeoutNow {
    /// The leader's term.
    pub term: Term,
}

/// Sent by a follower to ask its leader for the index of a read (thesis 6.4).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadIndex {
    /// The follower's term.
    pub term: Term,
    /// Identifies the request. After a restart, a follower continues with another random number.
    pub number: u64,
}

/// The reply to [`ReadIndex`]. A server that cannot confirm its leadership does not reply.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadIndexReply {
    /// The leader's term.
    pub term: Term,
    /// The number of the request.
    pub number: u64,
    /// The follower may read when its service has applied this entry.
    pub index: Index,
}

/// Any message between servers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
// A plain tag, so that a match needs no arithmetic.
#[repr(u8)]
pub enum Message {
    PreVote(PreVote),
    PreVoteReply(PreVoteReply),
    RequestVote(RequestVote),
    RequestVoteReply(RequestVoteReply),
    AppendEntries(AppendEntries),
    AppendEntriesReply(AppendEntriesReply),
    InstallSnapshot(InstallSnapshot),
    InstallSnapshotReply(InstallSnapshotReply),
    TimeoutNow(TimeoutNow),
    ReadIndex(ReadIndex),
    ReadIndexReply(ReadIndexReply),
}

/// The message kinds, as traces and fault plans name them.
pub mod kind {
    use labrpc::Kind;

    pub const PRE_VOTE: Kind = Kind::new("pre-vote");
    pub const PRE_VOTE_REPLY: Kind = Kind::new("pre-vote-reply");
    pub const VOTE: Kind = Kind::new("vote");
    pub const VOTE_REPLY: Kind = Kind::new("vote-reply");
    pub const APPEND: Kind = Kind::new("append");
    pub const APPEND_REPLY: Kind = Kind::new("append-reply");
    pub const INSTALL: Kind = Kind::new("install");
    pub const INSTALL_REPLY: Kind = Kind::new("install-reply");
    pub const TIMEOUT_NOW: Kind = Kind::new("timeout-now");
    pub const READ_INDEX: Kind = Kind::new("read-index");
    pub const READ_INDEX_REPLY: Kind = Kind::new("read-index-reply");
}

impl Message {
    /// The kind under which the message is sent.
    pub fn kind(&self) -> Kind {
        match self {
            Message::PreVote(_) => kind::PRE_VOTE,
            Message::PreVoteReply(_) => kind::PRE_VOTE_REPLY,
            Message::RequestVote(_) => kind::VOTE,
            Message::RequestVoteReply(_) => kind::VOTE_REPLY,
            Message::AppendEntries(_) => kind::APPEND,
            Message::AppendEntriesReply(_) => kind::APPEND_REPLY,
            Message::InstallSnapshot(_) => kind::INSTALL,
            Message::InstallSnapshotReply(_) => kind::INSTALL_REPLY,
            Message::TimeoutNow(_) => kind::TIMEOUT_NOW,
            Message::ReadIndex(_) => kind::READ_INDEX,
            Message::ReadIndexReply(_) => kind::READ_INDEX_REPLY,
        }
    }

    /// The sender's term. `None` for a pre-vote and for a reply that grants one: these messages
    /// name a term that their sender has not entered, so they must not change the receiver's term.
    pub fn term(&self) -> Option<Term> {
        match self {
            Message::PreVote(_) | Message::PreVoteReply(PreVoteReply { granted: true, .. }) => None,
            Message::PreVoteReply(PreVoteReply { term, .. })
            | Message::RequestVote(RequestVote { term, .. })
            | Message::RequestVoteReply(RequestVoteReply { term, .. })
            | Message::AppendEntries(AppendEntries { term, .. })
            | Message::AppendEntriesReply(AppendEntriesReply { term, .. })
            | Message::InstallSnapshot(InstallSnapshot { term, .. })
            | Message::InstallSnapshotReply(InstallSnapshotReply { term, .. })
            | Message::TimeoutNow(TimeoutNow { term })
            | Message::ReadIndex(ReadIndex { term, .. })
            | Message::ReadIndexReply(ReadIndexReply { term, .. }) => Some(*term),
        }
    }
}
