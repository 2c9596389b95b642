//! One call of a server's method, as the rules see it.

use labrpc::{Index, NodeId, Term, Time};
use shardlab_labs::raft::{
    AppendEntries, AppendOutcome, Io, Log, Message, RaftConfig, RaftStatus, ServerRole, StepPhase,
};
use sim::oracle::CheckInfo;
use std::fmt;

/// The place of an entry. Of two logs, the one whose end is greater is more up-to-date (§5.4.1).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryPlace {
    pub term: Term,
    pub index: Index,
}

impl EntryPlace {
    /// What a snapshot covers is committed, so it matches the log of the current leader.
    pub fn is_in(self, log: &Log) -> bool {
        self.index < log.snapshot().index || log.term_at(self.index) == Some(self.term)
    }

    pub fn before(request: &AppendEntries) -> EntryPlace {
        EntryPlace { term: request.prev_log_term, index: request.prev_log_index }
    }

    /// The first entry of a request that a log lacks.
    pub fn first_missing(request: &AppendEntries, log: &Log) -> Option<EntryPlace> {
        let entries = request.entries.iter().zip(request.prev_log_index.0.saturating_add(1)..);
        entries
            .map(|(entry, index)| EntryPlace { term: entry.term, index: Index(index) })
            .find(|place| !place.is_in(log))
    }
}

impl fmt::Display for EntryPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

/// The state of a server without its entries.
#[derive(Clone, Copy)]
pub struct ServerOutline {
    pub term: Term,
    pub vote: Option<NodeId>,
    pub role: ServerRole,
    pub snapshot: Index,
    pub last: EntryPlace,
    pub commit: Index,
    pub deadline: Time,
}

impl ServerOutline {
    pub fn of(status: RaftStatus<'_>, deadline: Time) -> ServerOutline {
        let RaftStatus { state, role, commit_index: commit } = status;
        let last = EntryPlace { term: state.log.last_term(), index: state.log.last_index() };
        let (term, vote, snapshot) = (state.term, state.voted_for, state.log.snapshot().index);
        ServerOutline { term, vote, role, snapshot, last, commit, deadline }
    }
}

#[derive(Clone, Copy)]
pub enum StepCause {
    Boot,
    Timeout,
    Message(NodeId, Term, MessageGist),
    /// With the result of the call.
    Start(Option<Index>),
    Snapshot(Index),
}

/// A message, compared with the log of its receiver before the step.
#[derive(Clone, Copy)]
pub enum MessageGist {
    RequestVote { last: EntryPlace },
    Append(AppendGist),
    Install { last: EntryPlace, fits: bool },
    Vote,
    Acknowledgement(Index),
    Refusal,
}

#[derive(Clone, Copy)]
pub struct AppendGist {
    pub prev: EntryPlace,
    /// Whether the receiver had the previous entry.
    pub fits: bool,
    pub first_missing: Option<EntryPlace>,
    pub end: Index,
    pub commit: Index,
}

impl StepCause {
    pub fn of(from: NodeId, message: &Message, log: &Log) -> StepCause {
        let gist = match message {
            Message::RequestVote(it) => MessageGist::RequestVote {
                last: EntryPlace { term: it.last_log_term, index: it.last_log_index },
            },
            Message::AppendEntries(request) => {
                let (prev, commit) = (EntryPlace::before(request), request.leader_commit);
                let end = Index(prev.index.0.saturating_add(request.entries.len() as u64));
                let (fits, first_missing) =
                    (prev.is_in(log), EntryPlace::first_missing(request, log));
                MessageGist::Append(AppendGist { prev, fits, first_missing, end, commit })
            }
            Message::InstallSnapshot(it) => {
                let last = EntryPlace { term: it.snapshot.term, index: it.snapshot.index };
                MessageGist::Install { last, fits: last.is_in(log) }
            }
            reply if is_vote(reply) => MessageGist::Vote,
            reply => acknowledged(reply).map_or(MessageGist::Refusal, MessageGist::Acknowledgement),
        };
        StepCause::Message(from, message.term(), gist)
    }
}

pub fn is_vote(message: &Message) -> bool {
    matches!(message, Message::RequestVoteReply(reply) if reply.vote_granted)
}

pub fn is_from_leader(message: &Message) -> bool {
    matches!(message, Message::AppendEntries(_) | Message::InstallSnapshot(_))
}

/// The index up to which a reply confirms the leader's log.
pub fn acknowledged(message: &Message) -> Option<Index> {
    match message {
        Message::AppendEntriesReply(reply) => match reply.outcome {
            AppendOutcome::Success { match_index } => Some(match_index),
            _ => None,
        },
        Message::InstallSnapshotReply(reply) => reply.match_index,
        _ => None,
    }
}

pub struct BrokenRule {
    pub check: &'static CheckInfo,
    /// What the server did: a sentence without its subject.
    pub detail: String,
    pub phase: StepPhase,
}

pub struct ServerStep<'a> {
    pub config: &'a RaftConfig,
    pub cause: StepCause,
    pub before: ServerOutline,
    pub after: ServerOutline,
    /// The log after the step.
    pub log: &'a Log,
    pub io: &'a Io,
    pub broken: Vec<BrokenRule>,
}

impl ServerStep<'_> {
    /// The trace shows the whole step first. If it violates a check of the laboratory too, the run
    /// reports that check.
    #[cold]
    pub fn breaks(&mut self, check: &'static CheckInfo, detail: String) {
        self.broken.push(BrokenRule { check, detail, phase: StepPhase::AfterEffects });
    }

    /// For a message that contradicts its sender's memory. The laboratory would blame the disk.
    #[cold]
    pub fn breaks_before_sending(&mut self, check: &'static CheckInfo, detail: String) {
        self.broken.push(BrokenRule { check, detail, phase: StepPhase::BeforeEffects });
    }

    pub fn majority(&self) -> usize {
        let servers = self.config.peers.len() + 1;
        servers / 2 + 1
    }

    /// The message of this step and its sender, if it has the server's term.
    pub fn current_message(&self) -> Option<(NodeId, MessageGist)> {
        match self.cause {
            StepCause::Message(from, term, gist) if term == self.after.term => Some((from, gist)),
            _ => None,
        }
    }

    pub fn hears_leader(&self) -> bool {
        use MessageGist::{Append, Install};
        matches!(self.current_message(), Some((_, Append(_) | Install { .. })))
    }

    pub fn changes_term(&self) -> bool {
        self.after.term != self.before.term
    }

    /// Whether the server enters a term that no message has told it of.
    pub fn campaigns(&self) -> bool {
        self.after.term > self.before.term && self.current_message().is_none()
    }

    pub fn wins(&self) -> bool {
        self.after.role == ServerRole::Leader && self.before.role != ServerRole::Leader
    }

    /// A server may leave work to its next tick, but not to its election timeout.
    pub fn ticks_soon(&self) -> bool {
        self.after.deadline.since(self.io.now()) <= self.config.heartbeat
    }

    /// A server may act on a deadline that has come in any of its methods.
    pub fn is_due(&self) -> bool {
        self.before.deadline <= self.io.now()
    }
}
