//! Histories of clients on a bad network. A quarter of the operations get no reply. About half of
//! these can still take effect, perhaps much later.

use super::{At, Call, Expect, History, OpId, Outcome, Reply};
use bytes::Bytes;

const CLIENTS: u64 = 8;
const KEYS: u64 = 3;
/// One operation in four gets no reply.
const UNKNOWN: u64 = 4;
/// At each step, each delayed operation takes effect with a probability of 1 in 60.
const LATE: u64 = 60;

/// A value and its version, if the key exists.
type There = Option<(Bytes, u64)>;

enum ClientPhase {
    Idle,
    Asked(OpId, usize),
    Done(OpId, usize, Reply),
}

/// A history of `operations` operations. `below` draws a random number below its argument.
pub fn history(below: &mut dyn FnMut(u64) -> u64, operations: usize) -> History {
    let mut history = History::new();
    let mut keys: [There; KEYS as usize] = Default::default();
    // What clients last read from each key, and the operations that may still take effect.
    let mut known: [There; KEYS as usize] = Default::default();
    let mut late: Vec<(OpId, usize)> = Vec::new();
    let mut clients: Vec<ClientPhase> = (0..CLIENTS).map(|_| ClientPhase::Idle).collect();
    let mut nth = 0;
    while history.operations.len() < operations {
        nth += 1;
        let at = At { nth, nanos: nth * 1000 };
        if !late.is_empty() && below(LATE) < late.len() as u64 {
            let (id, key) = late.swap_remove(below(late.len() as u64) as usize);
            execute_on(&mut keys[key], &history.operations[id.0].call);
        }
        let who = below(CLIENTS) as usize;
        clients[who] = match std::mem::replace(&mut clients[who], ClientPhase::Idle) {
            ClientPhase::Idle => {
                let key = below(KEYS) as usize;
                let id = history.invoke(who as u32, call(below, key, &known[key], nth), at);
                match below(UNKNOWN) {
                    0 if below(2) == 0 => {
                        late.push((id, key));
                        ClientPhase::Idle
                    }
                    0 => ClientPhase::Idle,
                    _ => ClientPhase::Asked(id, key),
                }
            }
            ClientPhase::Asked(id, key) => {
                let reply = execute_on(&mut keys[key], &history.operations[id.0].call);
                ClientPhase::Done(id, key, reply)
            }
            ClientPhase::Done(id, key, reply) => {
                if let Reply::Value { value, version } | Reply::CasFailed { value, version } =
                    &reply
                {
                    known[key] = value.clone().map(|value| (value, *version));
                }
                history.ret(id, Outcome::Ok { reply, at });
                ClientPhase::Idle
            }
        };
    }
    history
}

fn call(below: &mut dyn FnMut(u64) -> u64, key: usize, known: &There, nth: u64) -> Call {
    let key = Bytes::from(format!("k{key}"));
    let value = Bytes::from(format!("{nth};"));
    match below(20) {
        0..=8 => Call::Get { key },
        9..=12 => Call::Append { key, value },
        13 | 14 => Call::Put { key, value },
        15 => Call::Delete { key },
        16 | 17 => {
            let expect = Expect::Value(known.as_ref().map(|(value, _)| value.clone()));
            Call::Cas { key, expect, value }
        }
        _ => {
            let expect = Expect::Version(known.as_ref().map_or(0, |(_, version)| *version));
            Call::Cas { key, expect, value }
        }
    }
}

/// Applies a call to a key and returns the reply.
fn execute_on(there: &mut There, call: &Call) -> Reply {
    let (value, version) =
        there.clone().map_or((None, 0), |(value, version)| (Some(value), version));
    let mut write = |value: Bytes| {
        *there = Some((value, version + 1));
        Reply::Written { version: version + 1 }
    };
    match call {
        Call::Put { value, .. } => write(value.clone()),
        Call::Append { value: more, .. } => {
            write([value.unwrap_or_default(), more.clone()].concat().into())
        }
        Call::Cas { expect: Expect::Value(expect), value: new, .. } if *expect == value => {
            write(new.clone())
        }
        Call::Cas { expect: Expect::Version(expect), value: new, .. } if *expect == version => {
            write(new.clone())
        }
        Call::Cas { expect: Expect::Present, value: new, .. } if value.is_some() => {
            write(new.clone())
        }
        Call::Cas { .. } => Reply::CasFailed { value, version },
        Call::Delete { .. } => Reply::Deleted { existed: there.take().is_some() },
        Call::Get { .. } | Call::Scan { .. } => Reply::Value { value, version },
        Call::Txn(_) => unreachable!("these clients use no transactions"),
    }
}
