//! The messages of hashicorp/raft, as faults select them and as the checks read them.
//!
//! A message is the frame of its sender. A request has the position of its kind in [`METHODS`], the
//! term, the index and the term of an entry, and further fields. A reply has the term, its success,
//! and the last entry that a success covers, which only the checks use. A reply to a pre-vote has
//! the term of its sender in that place.

use bytes::Bytes;
use sim::prelude::{Direction, Index, Kind, MessageClass, MessageSummary, Term};
use sim_wasm::GuestFrame;

const VOTE: Kind = Kind::new("vote");
pub const PRE_VOTE: Kind = Kind::new("pre-vote");
const APPEND: Kind = Kind::new("append");
const HEARTBEAT: Kind = Kind::new("heartbeat");
pub const SNAPSHOT: Kind = Kind::new("snapshot");
pub const TIMEOUT_NOW: Kind = Kind::new("timeout-now");
pub const METHODS: [Kind; 6] = [VOTE, APPEND, HEARTBEAT, SNAPSHOT, TIMEOUT_NOW, PRE_VOTE];

pub fn kinds(class: MessageClass) -> &'static [Kind] {
    match class {
        MessageClass::VoteRequest | MessageClass::VoteReply => &[VOTE, PRE_VOTE],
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

/// The data of a request to append has the index, term, type, length and data of each entry.
pub fn flaw(kind: Kind, direction: Direction, body: &[u8]) -> Option<String> {
    let is_append = kind == APPEND && direction == Direction::Request;
    let frame = GuestFrame::decode(is_append.then(|| Bytes::copy_from_slice(body))?)?;
    let mut rest = &frame.data[..];
    let indexes = std::iter::from_fn(|| {
        let [index, _, _, len] = [(); 4].map(|()| varint(&mut rest));
        rest = rest.get(len? as usize..)?;
        index
    });
    sim_library::misplaced_entry(frame.numbers.get(4)? + 1, indexes)
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let digits = bytes.split_off(..=bytes.iter().position(|byte| *byte < 0x80)?)?;
    Some(digits.iter().rev().fold(0, |number, digit| number << 7 | u64::from(digit & 0x7f)))
}

fn request(kind: Kind, fields: &[u64]) -> Option<MessageSummary> {
    if kind == TIMEOUT_NOW {
        return Some(MessageSummary::Other { term: Term(0) });
    }
    let [term, index, entry_term, size] = *fields.first_chunk()?;
    let (term, last) = (Term(term), (Index(index), Term(entry_term)));
    Some(if kind == VOTE || kind == PRE_VOTE {
        MessageSummary::VoteRequest { term, last, pre: kind == PRE_VOTE }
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
    } else if kind == PRE_VOTE {
        // Even a refusal may repeat the term of the request. The checks need that of its sender.
        let term = if granted { term } else { Term(*fields.get(2)?) };
        MessageSummary::VoteReply { term, granted, pre: true }
    } else if kind == SNAPSHOT {
        MessageSummary::InstallReply { term, match_index }
    } else {
        MessageSummary::AppendReply { term, match_index }
    })
}

#[test]
fn an_entry_that_does_not_follow_the_previous_one_is_a_flaw() {
    let flaw_of = |second: u8| {
        let numbers = [0_u64, 0, 0, 1, 127, 1, 2, 0].map(u64::to_le_bytes);
        let entries = [0x80, 1, 1, 0, 1, b'x', second, 1, 1, 0, 0];
        flaw(APPEND, Direction::Request, &[&[1, 8], numbers.as_flattened(), &entries].concat())
    };
    assert_eq!([flaw_of(0x81), flaw_of(0x82)], [None, Some("it has #130 in place of #129".into())]);
}
