//! Checks that no key expires early. The linearizability checker ignores time, so it cannot.
//!
//! After a write with a time to live, a key can be absent only if that write or a later one has
//! expired. If all writes have the same time to live, that takes at least this time from the start
//! of the first write.

use bytes::Bytes;
use kvapi::{OpKind, OpStatus, Precondition, TxnReply};
use sim::history::{Call, History, Operation, Outcome, Reply, describe};
use std::time::Duration;

/// Returns the errors in the keys that `selects` accepts, and how many replies show an expiry.
/// Clients may only read these keys and set them with `ttl`, each in an operation of its own.
pub fn errors(
    history: &History,
    selects: impl Fn(&Bytes) -> bool,
    ttl: Duration,
) -> (Vec<String>, usize) {
    let (mut errors, mut expiries) = (Vec::new(), 0);
    let mut writes: Vec<&Operation> = Vec::new();
    for operation in history.operations.iter().filter(|operation| selects(operation.call.key())) {
        let Outcome::Ok { reply, at } = &operation.outcome else { continue };
        let (was_absent, has_written) = effect(&operation.call, reply);
        let precedes = |write: &&&Operation| {
            write.call.key() == operation.call.key() && write.returned() < Some(operation.invoked)
        };
        if was_absent && let Some(write) = writes.iter().rfind(precedes) {
            expiries += 1;
            let lived = Duration::from_nanos(at.nanos - write.invoked.nanos);
            if lived < ttl {
                let (write, read) = (describe(write), describe(operation));
                errors.push(format!("a key expired early, within {lived:?}:\n  {write}\n  {read}"));
            }
        }
        writes.extend(has_written.then_some(operation));
    }
    (errors, expiries)
}

/// Whether an operation found its key absent, and whether it wrote the key.
fn effect(call: &Call, reply: &Reply) -> (bool, bool) {
    match (call, reply) {
        (Call::Txn(txn), Reply::Txn(TxnReply::Committed(results))) => {
            let (op, result) = (&txn.ops[0], &results[0]);
            let has_written = op.kind != OpKind::Read && result.status == OpStatus::Done;
            let has_created = has_written && op.condition == Precondition::Absent;
            (result.before.is_none() || has_created, has_written)
        }
        _ => (matches!(reply, Reply::Value { value: None, .. }), false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvapi::{OpResult, TxnOp};
    use sim::history::At;

    /// A write from 100 to 150 ns with a time to live of 100 ns, and a read that finds no key.
    fn absent_between(invoked: u64, returned: u64) -> (usize, usize) {
        let at = |nanos| At { nth: nanos, nanos };
        let mut history = History::new();
        let set = history.invoke(0, Call::Txn(TxnOp::new("k", OpKind::set("v")).into()), at(100));
        let result = OpResult { status: OpStatus::Done, before: None, value: None };
        let reply = Reply::Txn(TxnReply::Committed(vec![result]));
        history.ret(set, Outcome::Ok { reply, at: at(150) });
        let get = history.invoke(1, Call::Get { key: "k".into() }, at(invoked));
        let reply = Reply::Value { value: None, version: 0 };
        history.ret(get, Outcome::Ok { reply, at: at(returned) });
        let (errors, expiries) = errors(&history, |_| true, Duration::from_nanos(100));
        (errors.len(), expiries)
    }

    #[test]
    fn a_key_lives_for_its_time_from_the_start_of_its_write() {
        assert_eq!(absent_between(160, 199), (1, 1));
        assert_eq!(absent_between(160, 200), (0, 1));
        assert_eq!(absent_between(140, 160), (0, 0), "the read may precede the write");
    }
}
