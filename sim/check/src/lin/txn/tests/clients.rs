//! Linearizable histories of clients that use transactions during outages.

use super::store::PlainStore;
use crate::lin::tests::random::Dice;
use bytes::Bytes;
use history::{At, Call, Expect, History, Key, OpId, Outcome, Reply, ReportedKey};
use kvapi::{KeyGuard, OpKind, Precondition, Requirement, Ttl, Txn, TxnOp, TxnReply};

/// The parameters of a random history.
#[derive(Clone, Copy, Debug)]
pub struct ClientMix {
    pub operations: usize,
    pub clients: u64,
    pub keys: u64,
    /// The operations to draw from: `g`et, `s`et, set with a `t`ime to live, `a`ppend, `p`repend,
    /// `d`elete, t`o`uch, `i`ncrement by 1, other `c`ounting, set to a `n`umber, `r`equire,
    /// over`w`rite, add a `f`raction, cop`y`, and `x` to clear the store.
    pub kinds: &'static str,
    /// Whether transactions have conditions and guards.
    pub conditions: bool,
    /// Of 4 replies, this many say only as much as Redis does.
    pub partial: u64,
    /// An outage begins at one in this many steps. All open operations get no reply.
    pub outage: u64,
    /// Whether each value is written once.
    pub unique: bool,
}

/// A history in which each operation took effect within its interval. Half of the operations
/// without a reply take effect, some of them much later.
pub fn history(dice: &mut Dice, mix: ClientMix) -> History {
    let (mut history, mut store) = (History::new(), PlainStore::default());
    let mut open: Vec<Option<(OpId, Option<Reply>)>> = vec![None; mix.clients as usize];
    // Clients take their conditions from an earlier state.
    let mut earlier = PlainStore::default();
    let mut late: Vec<(u64, OpId)> = Vec::new();
    for nth in 1.. {
        let at = At { nth, nanos: nth };
        if dice.one_in(mix.outage) {
            for (id, _) in open.iter_mut().filter_map(Option::take).filter(|op| op.1.is_none()) {
                let delay = *dice.pick(&[5, 5, 20, 300]);
                late.extend(dice.one_in(2).then(|| (nth + dice.below(delay), id)));
            }
        }
        for (_, id) in late.iter().filter(|(due, _)| *due == nth) {
            store.execute(&history.operations[id.0].call);
        }
        if dice.one_in(8) {
            store.expire(&key(dice, mix));
        }
        if dice.one_in(4) {
            earlier = store.clone();
        }
        let client = dice.below(mix.clients) as usize;
        open[client] = match open[client].take() {
            None if history.operations.len() >= mix.operations => None,
            None => Some((history.invoke(nth as u32, call(dice, mix, &earlier, nth), at), None)),
            Some((id, None)) => Some((id, Some(store.execute(&history.operations[id.0].call)))),
            Some((id, Some(mut reply))) => {
                if dice.below(4) < mix.partial {
                    reduce(&history.operations[id.0].call, &mut reply);
                }
                history.ret(id, Outcome::Ok { reply, at });
                None
            }
        };
        if history.operations.len() >= mix.operations && open.iter().all(Option::is_none) {
            break;
        }
    }
    history
}

fn key(dice: &mut Dice, mix: ClientMix) -> Key {
    format!("k{}", dice.below(mix.keys)).into()
}

fn call(dice: &mut Dice, mix: ClientMix, earlier: &PlainStore, nth: u64) -> Call {
    let count = *dice.pick(&[1, 1, 1, 2, 3]);
    let ops: Vec<_> = (0..count).map(|part| op(dice, mix, earlier, 3 * nth + part)).collect();
    if let Some(clear) = ops.iter().cloned().map(Txn::from).find(|txn| txn.as_clear().is_some()) {
        return Call::Txn(clear);
    }
    let (TxnOp { key: first, kind, .. }, is_plain) = (ops[0].clone(), mix.partial < 4);
    match kind {
        _ if !is_plain || !dice.one_in(4) => {}
        OpKind::Read if dice.one_in(4) => {
            return Call::Scan { prefix: Bytes::new(), limit: 9, after: None };
        }
        OpKind::Read => return Call::Get { key: first },
        OpKind::Set { value, .. } if mix.conditions && dice.one_in(2) => {
            let expect = Expect::Value(earlier.keys.get(&first).map(|(value, _)| value.clone()));
            return Call::Cas { key: first, expect, value };
        }
        OpKind::Set { value, .. } => return Call::Put { key: first, value },
        OpKind::Append(value) => return Call::Append { key: first, value },
        OpKind::Delete => return Call::Delete { key: first },
        _ => {}
    }
    let guard = (mix.conditions && dice.one_in(5)).then(|| {
        let key = key(dice, mix);
        KeyGuard { revision: earlier.keys.get(&key).map_or(0, |(_, info)| info.revision), key }
    });
    Call::Txn(Txn { guards: guard.into_iter().collect(), ops })
}

fn op(dice: &mut Dice, mix: ClientMix, earlier: &PlainStore, nth: u64) -> TxnOp {
    let key = key(dice, mix);
    let value = Bytes::from(format!("<{}>", if mix.unique { nth } else { dice.below(2) }));
    let ttl = *dice.pick(&[Ttl::Keep, Ttl::Never, Ttl::Millis(50), Ttl::Millis(90)]);
    let kind = match dice.pick(mix.kinds.as_bytes()) {
        b'g' => return TxnOp::get(key),
        b'r' => {
            let seen = earlier.keys.get(&key).map_or(value, |(value, _)| value.clone());
            let tests = [
                Requirement::Absent,
                Requirement::Present,
                Requirement::Equal(seen.clone()),
                Requirement::Unequal(seen),
                Requirement::TtlBelow(70),
                Requirement::TtlAbove(70),
                Requirement::EXPIRES,
                Requirement::NEVER_EXPIRES,
            ];
            return TxnOp::require(key, dice.pick(&tests).clone(), 1 + dice.below(2) as u32);
        }
        b'w' => {
            return TxnOp::new(
                key,
                OpKind::SetRange { offset: dice.below(5) as u32, bytes: value },
            );
        }
        b'f' => return TxnOp::new(key, OpKind::AddDecimal("0.5".into())),
        b'y' => return TxnOp::new(key, OpKind::CopyPrevious),
        b'x' => return TxnOp::new(key, OpKind::Clear { shards: 1, listed: 0 }),
        b's' => OpKind::set(value),
        b't' => OpKind::Set { value, flags: dice.below(3) as u32, ttl },
        b'n' => OpKind::set(dice.below(100).to_string()),
        b'a' => OpKind::Append(value),
        b'p' => OpKind::Prepend(value),
        b'd' => OpKind::Delete,
        b'o' => OpKind::Touch(ttl),
        b'i' => OpKind::Incr(1),
        _ => match dice.below(3) {
            0 => OpKind::Incr(dice.below(9) as i64 - 3),
            1 => OpKind::IncrUnsigned(dice.below(9)),
            _ => OpKind::DecrUnsigned(dice.below(4)),
        },
    };
    let info = earlier.keys.get(&key).map(|(_, info)| *info);
    let condition = match dice.below(if mix.conditions { 12 } else { 1 }) {
        1 => Precondition::Absent,
        2 => Precondition::Present,
        3 => Precondition::Version(info.map_or(0, |info| info.version)),
        4 => Precondition::ValueRevision(info.map_or(1, |info| info.value_revision)),
        _ => Precondition::Always,
    };
    TxnOp { key, condition, kind, returns_value: dice.one_in(6) }
}

/// Removes from a reply what Redis does not tell.
fn reduce(call: &Call, reply: &mut Reply) {
    let (Call::Txn(txn), Reply::Txn(TxnReply::Committed(results))) = (call, reply) else { return };
    for (op, result) in txn.ops.iter().zip(results) {
        let reported = match (&op.kind, result.before) {
            (OpKind::Delete | OpKind::Touch(_), None) => ReportedKey::Absent,
            (OpKind::Delete | OpKind::Touch(_), Some(_)) => ReportedKey::PRESENT,
            (OpKind::Append(_), Some(info)) => {
                ReportedKey::Present { len: Some(info.len), flags: None }
            }
            (OpKind::Append(_), None) => ReportedKey::Absent,
            _ => ReportedKey::Nothing,
        };
        result.before = reported.before();
    }
}
