//! The commands of Redis that need extended operations: their words, the transaction that they
//! stand for, and the replies that its result requires. Shares no code with `protocols`.

use super::commands::{array, bulk, line, redis_request, start_of_reply};
use super::{LastSeen, Route, Worker, bytes, is_known};
use bytes::Bytes;
use history::{Call, add_decimals, plain_op};
use kvapi::{KeyGuard, OpKind, OpResult, OpStatus, Requirement, Ttl, Txn, TxnOp};
use sim_model::PlannedCall;
use sim_model::plan::{ClientProtocol, ExpireOption, PlannedCommand};

impl Worker {
    /// Returns whether the process of the client may begin another operation.
    pub(super) async fn call_extended(&mut self, call: PlannedCall) -> bool {
        let commands = match call {
            PlannedCall::Redis(commands) => commands,
            PlannedCall::Pipeline(pipeline) => {
                self.send_pipeline(pipeline).await;
                return true;
            }
            PlannedCall::MixedClear { store_of, guarded } => {
                let txn = mixed_clear(bytes(&store_of), self.shards(), guarded);
                return is_known(&self.call(Call::Txn(txn), Route::Leader).await);
            }
            PlannedCall::Clear { store_of, listed } => {
                let clear = OpKind::Clear { shards: self.shards(), listed };
                let ops = vec![plain_op(bytes(&store_of), clear)];
                let clear = Txn { guards: Vec::new(), ops };
                return is_known(&self.call(Call::Txn(clear), Route::Leader).await);
            }
        };
        let (requests, ops): (Vec<_>, Vec<_>) =
            commands.iter().map(|command| resolve(command, &self.last_seen)).unzip();
        let txn = Txn { guards: Vec::new(), ops: ops.concat() };
        // A connection would refuse it before the store can.
        if self.excess(&Call::Txn(txn.clone())).is_some() {
            return is_known(&self.call(Call::Txn(txn), Route::Leader).await);
        }
        let expected = |mut results: &[OpResult]| {
            let replies = commands.iter().zip(&ops).filter_map(|(command, ops)| {
                results.split_off(..ops.len()).map(|own| reply(command, own))
            });
            start_of_reply(commands.len()).bytes().chain(replies.flatten()).collect()
        };
        self.converse(ClientProtocol::Redis, redis_request(&requests), &txn, &expected).await;
        true
    }
}

fn mixed_clear(key: Bytes, shards: u32, is_guarded: bool) -> Txn {
    let clear = plain_op(key.clone(), OpKind::Clear { shards, listed: 0 });
    match is_guarded {
        true => Txn { guards: vec![KeyGuard { key, revision: 0 }], ops: vec![clear] },
        false => Txn { guards: Vec::new(), ops: vec![clear, plain_op(key, OpKind::Read)] },
    }
}

fn require(test: Requirement, key: Bytes, next: u32) -> TxnOp {
    plain_op(key, OpKind::Require { test, next })
}

pub(super) fn set(value: &str) -> OpKind {
    OpKind::Set { value: bytes(value), flags: 0, ttl: Ttl::Never }
}

pub(super) fn returning(op: TxnOp) -> TxnOp {
    TxnOp { returns_value: true, ..op }
}

pub(super) fn add_decimal(key: &str, amount: &str) -> TxnOp {
    returning(plain_op(bytes(key), OpKind::AddDecimal(bytes(amount))))
}

/// The reply to `INCRBYFLOAT`, if the key had the value `old`.
pub(super) fn sum_reply(old: Option<&[u8]>, amount: &[u8]) -> Vec<u8> {
    match add_decimals(old.unwrap_or(b"0"), amount) {
        Ok(sum) => bulk(sum.as_bytes()),
        Err(OpStatus::Overflow) => line("-ERR increment would produce NaN or Infinity"),
        Err(_) => line("-ERR value is not a valid float"),
    }
}

fn amount(hundredths: i32) -> String {
    format!("{hundredths}e-2")
}

/// A request of words from the plan, and then of words that are bytes already.
fn request_with(planned: &[&str], end: &[&[u8]]) -> Vec<u8> {
    let planned: Vec<Bytes> = planned.iter().map(|word| bytes(word)).collect();
    array(&Vec::from_iter(planned.iter().map(|word| &word[..]).chain(end.iter().copied())))
}

/// The request for a command, and its operations.
fn resolve(command: &PlannedCommand, seen: &LastSeen) -> (Vec<u8>, Vec<TxnOp>) {
    let request = |words: &[&str]| request_with(words, &[]);
    let op = |key: &String, kind| plain_op(bytes(key), kind);
    let compared = |start: &[&str], equal: bool, then: TxnOp| {
        let value = seen.in_transactions.value(&then.key);
        let (option, test): (_, fn(Bytes) -> Requirement) =
            if equal { ("IFEQ", Requirement::Equal) } else { ("IFNE", Requirement::Unequal) };
        let request = request_with(start, &[option.as_bytes(), &value]);
        (request, vec![require(test(value), then.key.clone(), 1), then])
    };
    match command {
        PlannedCommand::Set { key, value, equal } => {
            compared(&["SET", key, value], *equal, op(key, set(value)))
        }
        PlannedCommand::Delex { key, equal } => {
            compared(&["DELEX", key], *equal, op(key, OpKind::Delete))
        }
        PlannedCommand::Pexpire { key, millis, option } => {
            let (word, test) = expire_option(*option, (*millis).into());
            let touch = op(key, OpKind::Touch(Ttl::Millis((*millis).into())));
            let ops = vec![require(test, bytes(key), 1), touch];
            (request(&["PEXPIRE", key, &millis.to_string(), word]), ops)
        }
        PlannedCommand::PexpireTime { key } => {
            (request(&["PEXPIRETIME", key]), vec![op(key, OpKind::Read)])
        }
        PlannedCommand::GetRange { key, start, end } => {
            let ops = vec![returning(op(key, OpKind::Read))];
            (request(&["GETRANGE", key, &start.to_string(), &end.to_string()]), ops)
        }
        PlannedCommand::SetRange { key, offset, value } => {
            let write = OpKind::SetRange { offset: (*offset).into(), bytes: bytes(value) };
            let op =
                if value.is_empty() { op(key, OpKind::Read) } else { plain_op(bytes(key), write) };
            (request(&["SETRANGE", key, &offset.to_string(), value]), vec![op])
        }
        PlannedCommand::IncrByFloat { key, hundredths } => {
            let add = add_decimal(key, &amount(*hundredths));
            (request(&["INCRBYFLOAT", key, &amount(*hundredths)]), vec![add])
        }
        PlannedCommand::MsetNx { keys: [one, other], value } => {
            let absent = |key, next| require(Requirement::Absent, bytes(key), next);
            let set = |key| op(key, set(value));
            let ops = vec![absent(one, 3), absent(other, 2), set(one), set(other)];
            (request(&["MSETNX", one, value, other, value]), ops)
        }
        PlannedCommand::Rename { from, to, nx } => {
            let name = if *nx { "RENAMENX" } else { "RENAME" };
            (request(&[name, from, to]), rename(bytes(from), bytes(to), *nx))
        }
    }
}

fn expire_option(option: ExpireOption, millis: u64) -> (&'static str, Requirement) {
    match option {
        ExpireOption::Nx => ("NX", Requirement::TtlAbove(u64::MAX)),
        ExpireOption::Xx => ("XX", Requirement::TtlBelow(u64::MAX)),
        ExpireOption::Gt => ("GT", Requirement::TtlBelow(millis)),
        ExpireOption::Lt => ("LT", Requirement::TtlAbove(millis)),
    }
}

fn rename(from: Bytes, to: Bytes, nx: bool) -> Vec<TxnOp> {
    let read = plain_op(from.clone(), OpKind::Read);
    if from == to && !nx {
        return vec![read];
    }
    let is_free = nx.then(|| require(Requirement::Absent, to.clone(), 3));
    let moves = [read, plain_op(to, OpKind::CopyPrevious), plain_op(from, OpKind::Delete)];
    is_free.into_iter().chain(moves).collect()
}

fn reply(command: &PlannedCommand, results: &[OpResult]) -> Vec<u8> {
    let OpResult { status, before, value } = results.last().expect("a command has an operation");
    let is_done = *status == OpStatus::Done;
    let number: i128 = match command {
        PlannedCommand::Set { .. } => return line(if is_done { "+OK" } else { "$-1" }),
        PlannedCommand::Rename { .. } if before.is_none() => return line("-ERR no such key"),
        PlannedCommand::Rename { nx: false, .. } => return line("+OK"),
        PlannedCommand::Rename { .. } | PlannedCommand::MsetNx { .. } => is_done.into(),
        PlannedCommand::Delex { .. } | PlannedCommand::Pexpire { .. } => {
            (is_done && before.is_some()).into()
        }
        // The wall clock of a simulated connection shows 0.
        PlannedCommand::PexpireTime { .. } => {
            before.map_or(-2, |key| key.ttl_millis.map_or(-1, i128::from))
        }
        PlannedCommand::GetRange { start, end, .. } => {
            let bytes = value.iter().flatten().copied().take(usize::from(*end) + 1);
            return bulk(&Vec::from_iter(bytes.skip((*start).into())));
        }
        PlannedCommand::SetRange { offset, value, .. } => {
            let len = bytes(value).len() as u64;
            let end = if len == 0 { 0 } else { u64::from(*offset) + len };
            before.map_or(0, |key| key.len).max(end).into()
        }
        PlannedCommand::IncrByFloat { hundredths, .. } => {
            return sum_reply(value.as_deref(), amount(*hundredths).as_bytes());
        }
    };
    line(format!(":{number}"))
}
