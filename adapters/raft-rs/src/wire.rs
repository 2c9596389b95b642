//! The messages of raft-rs, as faults select them and as the checks read them.

use protobuf::Message as _;
use raft::eraftpb::Message;
use raft::eraftpb::MessageType::*;
use sim::prelude::{Env, Index, Kind, MessageClass, MessageSummary, NodeId, Term};

const VOTE: Kind = Kind::new("vote");
const VOTE_REPLY: Kind = Kind::new("vote-reply");
const APPEND: Kind = Kind::new("append");
const APPEND_REPLY: Kind = Kind::new("append-reply");
const HEARTBEAT: Kind = Kind::new("heartbeat");
const HEARTBEAT_REPLY: Kind = Kind::new("heartbeat-reply");
const SNAPSHOT: Kind = Kind::new("snapshot");
const READ: Kind = Kind::new("read-index");
const READ_REPLY: Kind = Kind::new("read-index-reply");

pub fn node(id: u64) -> NodeId {
    NodeId(id as u32)
}

pub fn kinds(class: MessageClass) -> &'static [Kind] {
    match class {
        MessageClass::VoteRequest => &[VOTE],
        MessageClass::VoteReply => &[VOTE_REPLY],
        MessageClass::Append => &[APPEND, HEARTBEAT],
        MessageClass::AppendReply => &[APPEND_REPLY, HEARTBEAT_REPLY],
        MessageClass::Install => &[SNAPSHOT],
        MessageClass::InstallReply => &[APPEND_REPLY],
        MessageClass::ReadIndex => &[READ],
        MessageClass::ReadIndexReply => &[READ_REPLY],
        _ => &[],
    }
}

#[track_caller]
pub fn send(env: &Env, message: &Message) {
    let kind = match message.msg_type {
        MsgRequestVote | MsgRequestPreVote => VOTE,
        MsgRequestVoteResponse | MsgRequestPreVoteResponse => VOTE_REPLY,
        MsgAppend => APPEND,
        MsgAppendResponse => APPEND_REPLY,
        MsgHeartbeat => HEARTBEAT,
        MsgHeartbeatResponse => HEARTBEAT_REPLY,
        MsgSnapshot => SNAPSHOT,
        MsgReadIndex => READ,
        MsgReadIndexResp => READ_REPLY,
        MsgTimeoutNow => Kind::new("timeout-now"),
        _ => Kind::new("forwarded"),
    };
    env.send(node(message.to), kind, message.write_to_bytes().expect("a message encodes"));
}

pub fn flaw(body: &[u8]) -> Option<String> {
    let it = Message::parse_from_bytes(body).ok().filter(|it| it.msg_type == MsgAppend)?;
    sim_library::misplaced_entry(it.index + 1, it.entries.iter().map(|entry| entry.index))
}

pub fn summary(body: &[u8]) -> Option<MessageSummary> {
    let it = Message::parse_from_bytes(body).ok()?;
    let (term, entry) = (Term(it.term), (Index(it.index), Term(it.log_term)));
    let pre = matches!(it.msg_type, MsgRequestPreVote | MsgRequestPreVoteResponse);
    Some(match it.msg_type {
        MsgRequestVote | MsgRequestPreVote => {
            MessageSummary::VoteRequest { term, last: entry, pre }
        }
        MsgRequestVoteResponse | MsgRequestPreVoteResponse => {
            MessageSummary::VoteReply { term, granted: !it.reject, pre }
        }
        // A heartbeat names no entry, so both it and its reply have index 0.
        MsgAppend | MsgHeartbeat => {
            let (entries, commit) = (it.entries.len() as u64, Index(it.commit));
            MessageSummary::Append { term, prev: entry, entries, commit }
        }
        MsgAppendResponse | MsgHeartbeatResponse => {
            MessageSummary::AppendReply { term, match_index: (!it.reject).then_some(entry.0) }
        }
        MsgSnapshot => {
            let (last, size) =
                (crate::storage::last_of(it.get_snapshot()), it.get_snapshot().data.len());
            MessageSummary::Install { term, last, chunk: (0, size as u64) }
        }
        _ if it.term == 0 => return None,
        _ => MessageSummary::Other { term },
    })
}
