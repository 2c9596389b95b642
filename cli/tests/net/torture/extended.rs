//! The load of the Redis commands that need extended operations, and what their replies reveal.
//!
//! Each shard has four keys for them: a lock, its spare name, a buffer and a sum. A flush would
//! delete the evidence of all other checks, so it comes only at the end of a run.

use super::text_client::{done, ended, found, resp, text};
use bytes::Bytes;
use kvapi::{OpKind, OpResult, OpStatus, Requirement, Ttl, TxnOp};
use labrpc::Rng;
use sim::history::ReportedKey;

pub const KINDS: [&str; 4] = ["lock", "spare", "buffer", "sum"];
/// What each `INCRBYFLOAT` adds. An `f64` holds its multiples exactly.
const STEP: f64 = 0.25;

/// Draws the operations of one command. `word` is a unique value.
pub fn draw(rng: &mut Rng, keys: [Bytes; 4], word: Bytes) -> Vec<TxnOp> {
    let any = rng.pick(&keys).clone();
    let [mut lock, mut spare, buffer, sum] = keys;
    if rng.chance(500_000) {
        std::mem::swap(&mut lock, &mut spare);
    }
    // Few values, so that comparisons often succeed.
    let [owner, next] = [(); 2].map(|()| Bytes::from(*rng.pick(&["ann", "bob"])));
    let on_lock = |kind| TxnOp::new(lock.clone(), kind);
    let guarded =
        |test: Requirement, kind| vec![TxnOp::require(lock.clone(), test, 1), on_lock(kind)];
    let touch = OpKind::Touch(Ttl::Millis(300));
    match rng.below(13) {
        0 => guarded(Requirement::Equal(owner), OpKind::set(next)),
        1 => guarded(Requirement::Unequal(owner), OpKind::set(next)),
        2 | 3 => guarded(Requirement::Equal(owner), OpKind::Delete),
        4 => guarded(Requirement::NEVER_EXPIRES, touch),
        5 => guarded(Requirement::TtlBelow(300), touch),
        6 => vec![
            TxnOp::require(lock.clone(), Requirement::Absent, 3),
            TxnOp::require(spare.clone(), Requirement::Absent, 2),
            on_lock(OpKind::set(owner)),
            TxnOp::new(spare, OpKind::set(next)),
        ],
        7 => {
            vec![
                on_lock(OpKind::Read),
                TxnOp::new(spare, OpKind::CopyPrevious),
                on_lock(OpKind::Delete),
            ]
        }
        8 => {
            vec![TxnOp::new(buffer, OpKind::SetRange { offset: rng.below(3) as u32, bytes: word })]
        }
        9 => vec![TxnOp::new(sum, OpKind::AddDecimal(STEP.to_string().into())).returning_value()],
        _ => vec![TxnOp::get(any)],
    }
}

/// The command for operations from [`draw`]; `None` if none of them is extended.
pub fn command(ops: &[TxnOp]) -> Option<String> {
    let key = |nth: usize| text(&ops[nth].key);
    let value = |nth: usize| text(ops[nth].kind.value().expect("the operation sets a value"));
    Some(match ops.iter().map(|op| op.kind.clone()).find(OpKind::is_extended)? {
        OpKind::Require { test, .. } => match (test, &ops[1].kind) {
            (Requirement::Equal(old), OpKind::Delete) => {
                resp(&["DELEX", key(0), "IFEQ", text(&old)])
            }
            (Requirement::Equal(old), _) => resp(&["SET", key(0), value(1), "IFEQ", text(&old)]),
            (Requirement::Unequal(old), _) => resp(&["SET", key(0), value(1), "IFNE", text(&old)]),
            (test, OpKind::Touch(Ttl::Millis(millis))) => {
                let option = if test == Requirement::NEVER_EXPIRES { "NX" } else { "GT" };
                resp(&["PEXPIRE", key(0), &millis.to_string(), option])
            }
            _ => resp(&["MSETNX", key(2), value(2), key(3), value(3)]),
        },
        OpKind::SetRange { offset, bytes } => {
            resp(&["SETRANGE", key(0), &offset.to_string(), text(&bytes)])
        }
        OpKind::AddDecimal(amount) => resp(&["INCRBYFLOAT", key(0), text(&amount)]),
        OpKind::CopyPrevious => resp(&["RENAME", key(0), key(1)]),
        other => unreachable!("the load has no {other:?}"),
    })
}

/// The results, given whether the first key `existed`, and the last line of the reply.
pub fn results(ops: &[TxnOp], existed: bool, reply: &str) -> Vec<OpResult> {
    let (passed, failed) = (ended(OpStatus::Done), ended(OpStatus::ConditionFailed));
    let extended = ops
        .iter()
        .map(|op| op.kind.clone())
        .find(OpKind::is_extended)
        .expect("there was a command");
    let mut results = match (extended, reply) {
        (OpKind::AddDecimal(_), sum) => match sum.parse::<f64>().expect(sum) - STEP {
            0.0 => vec![done(ReportedKey::Absent)],
            old => vec![found(ReportedKey::PRESENT, old.to_string())],
        },
        (OpKind::SetRange { .. }, _) if reply.starts_with(':') => vec![passed],
        (OpKind::CopyPrevious, "-ERR no such key") => vec![passed.clone(), failed, passed],
        (OpKind::Require { test: Requirement::Absent, .. }, ":0") if !existed => {
            vec![passed, failed.clone(), failed.clone(), failed]
        }
        (_, "+OK" | ":1") => vec![passed; ops.len()],
        (_, "$-1" | ":0") => vec![failed; ops.len()],
        _ => panic!("Redis answered {ops:?} with `{reply}`"),
    };
    results[0].before = if existed { ReportedKey::PRESENT } else { ReportedKey::Absent }.before();
    results
}
