//! The messages of hashicorp/raft, as faults select them and as the checks read them.
//!
//! A message is the frame of its sender. A request has the position of its kind in [`METHODS`], the
//! term, the index and the term of an entry, and further fields. A reply has the term, its success,
//! and the last entry that a success covers, which only the checks use.

use bytes::Bytes;
use sim::prelude::{Direction, Index, Kind, MessageClass, MessageSummary, Term};
use sim_wasm::GuestFrame;

const VOTE: Kind = Kind::new("vote");
const APPEND: Kind = Kind::new("append");
const HEARTBEAT: Kind = Kind::new("heartbeat");
pub const SNAPSHOT: Kind = Kind::new("snapshot");
pub const TIMEOUT_NOW: Kind = Kind::new("timeout-now");
pub const METHODS: [Kind; 5] = [VOTE, APPEND, HEARTBEAT, SNAPSHOT, TIMEOUT_NOW];

pub fn kinds(class: MessageClass) -> &'static [Kind] {
    match class {
        MessageClass::VoteRequest | MessageClass::VoteReply => &[VOTE],
        MessageClass::Append | MessageClass::AppendReply => &[APPEND, HEARTBEAT],
        MessageClass::Install | MessageClass::InstallReply => &[SNAPSHOT],
        _ => &[],
    }
}

pub fn summary(kind: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
    let frame = GuestFrame::decode(Bytes::copy_from_slice(body))?;
    match direction {
        Direction::Request => request(kind, frame.numbers.get(3..)?),
        _ => reply(kind, frame.numbers.get(1..)?),
    }
}

fn request(kind: Kind, fields: &[u64]) -> Option<MessageSummary> {
    if kind == TIMEOUT_NOW {
        return Some(MessageSummary::Other { term: Term(0) });
    }
    let [term, index, entry_term, size] = *fields.first_chunk()?;
    let (term, last) = (Term(term), (Index(index), Term(entry_term)));
    Some(if kind == VOTE {
        MessageSummary::VoteRequest { term, last, pre: false }
    } else if kind == SNAPSHOT {
        MessageSummary::Install { term, last, chunk: (0, size) }
    } else {
        MessageSummary::Append { term, prev: last, entries: size, commit: Index(*fields.get(4)?) }
    })
}

fn reply(kind: Kind, fields: &[u64]) -> Option<MessageSummary> {
    let (term, granted) = (Term(*fields.first()?), *fields.get(1)? == 1);
    let match_index = fields.get(2).copied().filter(|_| granted).map(Index);
    Some(if kind == VOTE {
        MessageSummary::VoteReply { term, granted, pre: false }
    } else if kind == SNAPSHOT {
        MessageSummary::InstallReply { term, match_index }
    } else {
        MessageSummary::AppendReply { term, match_index }
    })
}
