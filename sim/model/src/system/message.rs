//! Messages of the protocol, as faults select them and as the checks read them.

use labrpc::{Index, Term};

/// The content of a message, as far as the checks need it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MessageSummary {
    /// A candidate requests a vote or, with `pre`, a pre-vote.
    VoteRequest {
        /// The candidate's term. For a pre-vote, the term that it would campaign in.
        term: Term,
        /// The last entry of the candidate's log.
        last: (Index, Term),
        /// Whether this is a request for a pre-vote, which changes no term and no vote.
        pre: bool,
    },
    /// The reply to a request for a vote.
    VoteReply {
        /// The voter's term. For a granted pre-vote, the term of the request.
        term: Term,
        /// Whether the vote is granted.
        granted: bool,
        /// Whether this is the reply to a request for a pre-vote.
        pre: bool,
    },
    /// A leader sends entries or a heartbeat.
    Append {
        /// The leader's term.
        term: Term,
        /// The entry that precedes `entries` in the leader's log (`prevLogIndex`, `prevLogTerm`).
        prev: (Index, Term),
        /// The number of entries.
        entries: u64,
        /// The leader's commit index.
        commit: Index,
    },
    /// The reply to entries or a heartbeat.
    AppendReply {
        /// The follower's term.
        term: Term,
        /// The follower's durable log matches the leader's up to this index. `None`: the follower
        /// rejects the request.
        match_index: Option<Index>,
    },
    /// A leader sends a chunk of a snapshot.
    Install {
        /// The leader's term.
        term: Term,
        /// The last entry that the snapshot covers.
        last: (Index, Term),
        /// The offset of the chunk, and its size in bytes.
        chunk: (u64, u64),
    },
    /// The reply to a chunk of a snapshot.
    InstallReply {
        /// The follower's term.
        term: Term,
        /// The follower's durable state matches the leader's up to this index. `None`: the follower
        /// has not installed the snapshot.
        match_index: Option<Index>,
    },
    /// Any other message that contains its sender's term.
    Other {
        /// The sender's term.
        term: Term,
    },
}

impl MessageSummary {
    /// The sender's term. `None` for a pre-vote request and a granted pre-vote: they contain the
    /// term in which the candidate would campaign, and their sender has not entered that term.
    pub fn term(&self) -> Option<Term> {
        match self {
            MessageSummary::VoteRequest { pre: true, .. }
            | MessageSummary::VoteReply { pre: true, granted: true, .. } => None,
            MessageSummary::VoteRequest { term, .. }
            | MessageSummary::VoteReply { term, .. }
            | MessageSummary::Append { term, .. }
            | MessageSummary::AppendReply { term, .. }
            | MessageSummary::Install { term, .. }
            | MessageSummary::InstallReply { term, .. }
            | MessageSummary::Other { term } => Some(*term),
        }
    }
}
