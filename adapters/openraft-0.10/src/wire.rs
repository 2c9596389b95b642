//! The messages of openraft, as faults select them and as the checks read them.

use crate::types::{TenTypes, position, term};
use bytes::Bytes;
use labgob::decode;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest, VoteResponse};
use openraft::type_config::alias::{LogIdOf, SnapshotMetaOf, VoteOf};
use openraft_shared::Replied;
use serde::{Deserialize, Serialize};
use sim::prelude::{Direction, Kind, MessageClass, MessageSummary};

pub(crate) const VOTE: Kind = Kind::new("vote");
pub(crate) const PRE_VOTE: Kind = Kind::new("pre-vote");
pub(crate) const TRANSFER: Kind = Kind::new("transfer");
pub(crate) const APPEND: Kind = Kind::new("append");
pub(crate) const SNAPSHOT: Kind = Kind::new("snapshot");

/// The library leaves the transport of a snapshot to the application. Here it is one message.
pub(crate) type WholeSnapshot = (VoteOf<TenTypes>, SnapshotMetaOf<TenTypes>, Bytes);

/// An `AppendResult`, which has no encoding of its own.
#[derive(Serialize, Deserialize)]
pub(crate) enum AppendVerdict {
    Matches(Option<LogIdOf<TenTypes>>),
    /// With the ids of the hint.
    Conflict(LogIdOf<TenTypes>, Option<Vec<LogIdOf<TenTypes>>>),
    HigherVote(VoteOf<TenTypes>),
}

pub(crate) fn kinds(class: MessageClass) -> &'static [Kind] {
    match class {
        MessageClass::VoteRequest | MessageClass::VoteReply => &[VOTE, PRE_VOTE],
        MessageClass::Append | MessageClass::AppendReply => &[APPEND],
        MessageClass::Install | MessageClass::InstallReply => &[SNAPSHOT],
        _ => &[],
    }
}

pub(crate) fn summary(kind: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
    if direction == Direction::Request { request(kind, body) } else { reply(kind, body) }
}

pub(crate) fn flaw(append: &[u8]) -> Option<String> {
    let it: AppendEntriesRequest<TenTypes> = decode(append).ok()?;
    let first = it.prev_log_id.map_or(0, |prev| prev.index + 1);
    sim_library::misplaced_entry(first, it.entries.iter().map(|entry| entry.log_id.index))
}

fn request(kind: Kind, body: &[u8]) -> Option<MessageSummary> {
    if kind == APPEND {
        let it: AppendEntriesRequest<TenTypes> = decode(body).ok()?;
        let entries = it.entries.iter().filter(|entry| entry.log_id.index > 0).count() as u64;
        let (prev, (commit, _)) = (position(it.prev_log_id), position(it.leader_commit));
        Some(MessageSummary::Append { term: term(it.vote.leader_id), prev, entries, commit })
    } else if kind == VOTE || kind == PRE_VOTE {
        let it: VoteRequest<TenTypes> = decode(body).ok()?;
        let (term, last) = (term(it.vote.leader_id), position(it.last_log_id));
        Some(MessageSummary::VoteRequest { term, last, pre: kind == PRE_VOTE })
    } else if kind == SNAPSHOT {
        let (vote, meta, state): WholeSnapshot = decode(body).ok()?;
        let (last, chunk) = (position(meta.last_log_id), (0, state.len() as u64));
        Some(MessageSummary::Install { term: term(vote.leader_id), last, chunk })
    } else if kind == TRANSFER {
        let it: TransferLeaderRequest<TenTypes> = decode(body).ok()?;
        Some(MessageSummary::Other { term: term(it.from_leader().leader_id) })
    } else {
        None
    }
}

fn reply(kind: Kind, body: &[u8]) -> Option<MessageSummary> {
    if kind == APPEND {
        let (term, match_index) = match decode::<Replied<_>>(body).ok()? {
            (AppendVerdict::HigherVote(vote), ..) => (term(vote.leader_id), None),
            (AppendVerdict::Matches(last), term, _) => (term, Some(position(last).0)),
            (_, term, _) => (term, None),
        };
        Some(MessageSummary::AppendReply { term, match_index })
    } else if kind == VOTE || kind == PRE_VOTE {
        let (it, asked, _): Replied<VoteResponse<TenTypes>> = decode(body).ok()?;
        let granted = it.vote_granted;
        let term = if granted && kind == PRE_VOTE { asked } else { term(it.vote.leader_id) };
        Some(MessageSummary::VoteReply { term, granted, pre: kind == PRE_VOTE })
    } else if kind == SNAPSHOT {
        let (vote, asked, last): Replied<VoteOf<TenTypes>> = decode(body).ok()?;
        let term = term(vote.leader_id);
        Some(MessageSummary::InstallReply { term, match_index: last.filter(|_| term == asked) })
    } else {
        None
    }
}
