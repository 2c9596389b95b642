//! The messages of openraft, as faults select them and as the checks read them.

use crate::types::{Types, position, term};
use labgob::decode;
use openraft::error::{InstallSnapshotError, RaftError};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft_shared::Replied;
use sim::prelude::{Direction, Kind, MessageClass, MessageSummary};

pub const VOTE: Kind = Kind::new("vote");
pub const APPEND: Kind = Kind::new("append");
pub const SNAPSHOT: Kind = Kind::new("snapshot");

pub type ChunkResult = Result<InstallSnapshotResponse<u32>, RaftError<u32, InstallSnapshotError>>;

pub fn kinds(class: MessageClass) -> &'static [Kind] {
    match class {
        MessageClass::VoteRequest | MessageClass::VoteReply => &[VOTE],
        MessageClass::Append | MessageClass::AppendReply => &[APPEND],
        MessageClass::Install | MessageClass::InstallReply => &[SNAPSHOT],
        _ => &[],
    }
}

pub fn summary(kind: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
    if direction == Direction::Request { request(kind, body) } else { reply(kind, body) }
}

pub fn flaw(append: &[u8]) -> Option<String> {
    let it: AppendEntriesRequest<Types> = decode(append).ok()?;
    let first = it.prev_log_id.map_or(0, |prev| prev.index + 1);
    sim_library::misplaced_entry(first, it.entries.iter().map(|entry| entry.log_id.index))
}

fn request(kind: Kind, body: &[u8]) -> Option<MessageSummary> {
    if kind == APPEND {
        let it: AppendEntriesRequest<Types> = decode(body).ok()?;
        let entries = it.entries.iter().filter(|entry| entry.log_id.index > 0).count() as u64;
        let (prev, (commit, _)) = (position(it.prev_log_id), position(it.leader_commit));
        Some(MessageSummary::Append { term: term(it.vote.leader_id), prev, entries, commit })
    } else if kind == VOTE {
        let it: VoteRequest<u32> = decode(body).ok()?;
        let (term, last) = (term(it.vote.leader_id), position(it.last_log_id));
        Some(MessageSummary::VoteRequest { term, last, pre: false })
    } else if kind == SNAPSHOT {
        let it: InstallSnapshotRequest<Types> = decode(body).ok()?;
        let (last, chunk) = (position(it.meta.last_log_id), (it.offset, it.data.len() as u64));
        Some(MessageSummary::Install { term: term(it.vote.leader_id), last, chunk })
    } else {
        None
    }
}

fn reply(kind: Kind, body: &[u8]) -> Option<MessageSummary> {
    if kind == APPEND {
        let (term, match_index) = match decode::<Replied<_>>(body).ok()? {
            (AppendEntriesResponse::HigherVote(vote), ..) => (term(vote.leader_id), None),
            (AppendEntriesResponse::Success, term, last) => (term, last),
            (_, term, _) => (term, None),
        };
        Some(MessageSummary::AppendReply { term, match_index })
    } else if kind == VOTE {
        let (it, ..): Replied<VoteResponse<u32>> = decode(body).ok()?;
        let (term, granted) = (term(it.vote.leader_id), it.vote_granted);
        Some(MessageSummary::VoteReply { term, granted, pre: false })
    } else if kind == SNAPSHOT {
        // Only the last chunk reaches the protocol. The other replies promise nothing.
        let (result, asked, last): Replied<ChunkResult> = decode(body).ok()?;
        let is_installed = last.is_some() && term(result.ok()?.vote.leader_id) == asked;
        is_installed.then_some(MessageSummary::InstallReply { term: asked, match_index: last })
    } else {
        None
    }
}

pub fn describe_chunk_reply(body: &[u8]) -> Option<String> {
    Some(match decode::<Replied<ChunkResult>>(body).ok()?.0 {
        Ok(reply) => format!("received in {}", term(reply.vote.leader_id)),
        Err(error) => error.to_string(),
    })
}
