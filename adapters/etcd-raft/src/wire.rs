//! The messages of the library, as faults select them and as the checks read them.
//!
//! A message is the frame of its sender, whose data is the `raftpb.Message`. Its numbers repeat
//! `Type`, `To`, `Term`, `Index`, `LogTerm`, `Commit` and `Reject`, and count the entries. With a
//! snapshot, they have its index, its term and its bytes instead.

use crate::frames::node;
use bytes::Bytes;
use labrpc::Event;
use sim::prelude::{Env, Index, Kind, MessageClass, MessageSummary, Term};
use sim_wasm::GuestFrame;

const VOTE: Kind = Kind::new("vote");
const VOTE_REPLY: Kind = Kind::new("vote-reply");
const PRE_VOTE: Kind = Kind::new("pre-vote");
const PRE_VOTE_REPLY: Kind = Kind::new("pre-vote-reply");
const APPEND: Kind = Kind::new("append");
const APPEND_REPLY: Kind = Kind::new("append-reply");
const HEARTBEAT: Kind = Kind::new("heartbeat");
const HEARTBEAT_REPLY: Kind = Kind::new("heartbeat-reply");
const SNAPSHOT: Kind = Kind::new("snapshot");
const READ: Kind = Kind::new("read-index");
const READ_REPLY: Kind = Kind::new("read-index-reply");

pub(crate) fn kinds(class: MessageClass) -> &'static [Kind] {
    match class {
        MessageClass::VoteRequest => &[VOTE, PRE_VOTE],
        MessageClass::VoteReply => &[VOTE_REPLY, PRE_VOTE_REPLY],
        MessageClass::Append => &[APPEND, HEARTBEAT],
        MessageClass::AppendReply => &[APPEND_REPLY, HEARTBEAT_REPLY],
        MessageClass::Install => &[SNAPSHOT],
        MessageClass::InstallReply => &[APPEND_REPLY],
        MessageClass::ReadIndex => &[READ],
        MessageClass::ReadIndexReply => &[READ_REPLY],
        _ => &[],
    }
}

fn kind_of(message_type: u64) -> Kind {
    match message_type {
        3 => APPEND,
        4 => APPEND_REPLY,
        5 => VOTE,
        6 => VOTE_REPLY,
        7 => SNAPSHOT,
        8 => HEARTBEAT,
        9 => HEARTBEAT_REPLY,
        14 => Kind::new("timeout-now"),
        15 => READ,
        16 => READ_REPLY,
        17 => PRE_VOTE,
        18 => PRE_VOTE_REPLY,
        _ => Kind::new("forwarded"),
    }
}

pub(crate) fn send(env: &Env, numbers: &[u64], message: Bytes) {
    let (kind, to) = (kind_of(numbers[0]), node(numbers[1]));
    if kind == SNAPSHOT {
        env.emit(&Event::SnapshotSent { to, index: Index(numbers[3]) });
    }
    env.send(to, kind, message);
}

pub(crate) fn summary(kind: Kind, body: &[u8]) -> Option<MessageSummary> {
    let frame = GuestFrame::decode(Bytes::copy_from_slice(body))?;
    let [_, _, term, index, log_term, commit, reject, size] = frame.numbers.try_into().ok()?;
    let (term, last, granted) = (Term(term), (Index(index), Term(log_term)), reject == 0);
    Some(if kind == VOTE || kind == PRE_VOTE {
        MessageSummary::VoteRequest { term, last, pre: kind == PRE_VOTE }
    } else if kind == VOTE_REPLY || kind == PRE_VOTE_REPLY {
        MessageSummary::VoteReply { term, granted, pre: kind == PRE_VOTE_REPLY }
    } else if kind == APPEND || kind == HEARTBEAT {
        // A heartbeat names no entry, so both it and its reply have index 0.
        MessageSummary::Append { term, prev: last, entries: size, commit: Index(commit) }
    } else if kind == APPEND_REPLY || kind == HEARTBEAT_REPLY {
        MessageSummary::AppendReply { term, match_index: granted.then_some(last.0) }
    } else if kind == SNAPSHOT {
        MessageSummary::Install { term, last, chunk: (0, size) }
    } else {
        // A forwarded request has no term.
        (term.0 > 0).then_some(MessageSummary::Other { term })?
    })
}
