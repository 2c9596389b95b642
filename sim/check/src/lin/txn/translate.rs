//! Translates the calls and replies on the keys of a component into steps of the model.

use super::model::{KeyStep, KeyTest, Sighting, StepEffect, TxnModel, TxnSteps};
use super::values::{ValueId, ValueTable};
use crate::lin::{KeyAccess, PartitionOp, Timed};
use bytes::Bytes;
use history::{Call, ClearedStore, Expect, History, Reply, ReportedKey, Value, cleared_store};
use kvapi::{
    KeyGuard, OpKind, OpResult, OpStatus, Precondition, Requirement, Ttl, Txn, TxnOp, TxnReply,
};
use std::collections::BTreeSet;

/// The model and the operations, in the same order. `keys` is sorted. Each access has the position
/// of its key, or of the first key of its transaction.
pub fn translate(
    history: &History,
    keys: &[&[u8]],
    accesses: &[(usize, PartitionOp<'_>)],
) -> (TxnModel, Vec<Timed<TxnSteps>>) {
    let mut observed = BTreeSet::new();
    accesses.iter().for_each(|(_, op)| collect_observed(op.access, &mut observed));
    let txns = Vec::from_iter(accesses.iter().map(|(_, op)| history.operation(op.id).call.txn()));
    let all_ops = || txns.iter().flatten().flat_map(|txn| &txn.ops);
    for op in all_ops() {
        if let OpKind::Require { test, .. } = &op.kind
            && let Requirement::Equal(value) | Requirement::Unequal(value) = test
        {
            observed.insert(value.clone());
        }
    }
    let has = |is_wanted: fn(&TxnOp) -> bool| all_ops().any(is_wanted);
    let has_prepends = has(|op| matches!(op.kind, OpKind::Prepend(_)));
    let mut translator = Translator { keys, values: ValueTable::new(observed, has_prepends) };
    translator.values.has_rewrites = has(is_rewrite);
    let mut counts_versions = vec![false; keys.len()];
    let mut ops = Vec::new();
    for ((key, PartitionOp { access, invoked, returned, .. }), txn) in accesses.iter().zip(&txns) {
        let op = match (txn, access) {
            (Some(txn), KeyAccess::Call(_, None)) => translator.txn(txn, None),
            (Some(txn), KeyAccess::Call(_, Some(Reply::Txn(reply)))) => {
                translator.txn(txn, Some(reply))
            }
            _ => translator.access(*key, *access),
        };
        let op = op.unwrap_or(TxnSteps::Any(Vec::new()));
        for step in op.steps() {
            counts_versions[step.key] |= matches!(step.seen.version, Some(1..))
                || matches!(step.test, KeyTest::Version(1..));
        }
        ops.push(Timed { op, invoked: *invoked, returned: *returned });
    }
    (TxnModel { values: translator.values, counts_versions, is_incomplete: false }, ops)
}

/// Whether the model needs the bytes of any old value to compute the new one.
fn is_rewrite(op: &TxnOp) -> bool {
    use OpKind::*;
    match op.kind {
        SetRange { .. } | AddDecimal(_) => true,
        Read | Set { .. } | Append(_) | Prepend(_) | Delete | Touch(_) => false,
        Incr(_) | IncrUnsigned(_) | DecrUnsigned(_) => false,
        Require { .. } | CopyPrevious | Clear { .. } => false,
    }
}

/// Adds the values that an operation returned or expected.
fn collect_observed(access: KeyAccess<'_>, observed: &mut BTreeSet<Bytes>) {
    if let KeyAccess::Call(Call::Cas { expect: Expect::Value(value), .. }, _) = access {
        observed.extend(value.clone());
    }
    match access {
        KeyAccess::Listed(value, _) => observed.extend([Bytes::copy_from_slice(value)]),
        KeyAccess::Call(_, Some(Reply::Value { value, .. } | Reply::CasFailed { value, .. })) => {
            observed.extend(value.clone());
        }
        KeyAccess::Call(_, Some(Reply::Txn(TxnReply::Committed(results)))) => {
            observed.extend(results.iter().filter_map(|result| result.value.clone()));
        }
        _ => {}
    }
}

/// Its functions return `None` for a reply that no store gives.
struct Translator<'a> {
    keys: &'a [&'a [u8]],
    values: ValueTable,
}

impl Translator<'_> {
    fn access(&mut self, key: usize, access: KeyAccess<'_>) -> Option<TxnSteps> {
        let step = match access {
            KeyAccess::Call(call, reply) => self.call(key, call, reply)?,
            KeyAccess::Listed(value, version) => {
                read(key, self.found(Some(&Bytes::copy_from_slice(value)), version)?)
            }
            KeyAccess::NotListed => read(key, ABSENT),
            KeyAccess::MalformedScan => return None,
        };
        Some(TxnSteps::All(vec![step]))
    }

    /// A call that is not a transaction.
    fn call(&mut self, key: usize, call: &Call, reply: Option<&Reply>) -> Option<KeyStep> {
        let mut status = OpStatus::Done;
        let seen = match (call, reply) {
            (_, None) => Sighting::default(),
            (Call::Get { .. }, Some(Reply::Value { value, version })) => {
                self.found(value.as_ref(), *version)?
            }
            (Call::Cas { .. }, Some(Reply::CasFailed { value, version })) => {
                status = OpStatus::ConditionFailed;
                self.found(value.as_ref(), *version)?
            }
            (Call::Delete { .. }, Some(Reply::Deleted { existed })) => {
                if *existed {
                    present()
                } else {
                    ABSENT
                }
            }
            (
                Call::Put { .. } | Call::Append { .. } | Call::Cas { .. },
                Some(Reply::Written { version }),
            ) => Sighting { version: version.checked_sub(1), ..Sighting::default() },
            _ => return None,
        };
        let action = match call {
            Call::Put { value, .. } | Call::Cas { value, .. } => {
                OpKind::Set { value: value.clone(), flags: 0, ttl: Ttl::Never }
            }
            Call::Append { value, .. } => OpKind::Append(value.clone()),
            Call::Delete { .. } => OpKind::Delete,
            Call::Get { .. } | Call::Scan { .. } | Call::Txn(_) => OpKind::Read,
        };
        let test = match call {
            Call::Cas { expect, .. } => match expect {
                Expect::Value(Some(value)) => KeyTest::Value(self.values.exact(value.clone())),
                Expect::Value(None) => KeyTest::Version(0),
                Expect::Version(version) => KeyTest::Version(*version),
                Expect::Present => KeyTest::Present,
            },
            _ => KeyTest::Always,
        };
        let effect = self.effect(&action, None, reply.is_some());
        Some(KeyStep { test, effect, status: reply.map(|_| status), ..read(key, seen) })
    }

    /// A key with this value and version. Version 0 of an existing key is unknown.
    fn found(&mut self, value: Option<&Value>, version: u64) -> Option<Sighting> {
        let Some(value) = value else { return (version == 0).then_some(ABSENT) };
        let value = Some(self.values.exact(value.clone()));
        Some(Sighting { value, version: (version != 0).then_some(version), ..present() })
    }

    fn txn(&mut self, txn: &Txn, reply: Option<&TxnReply>) -> Option<TxnSteps> {
        let results = match reply {
            None => None,
            Some(TxnReply::Committed(results)) if results.len() == txn.ops.len() => Some(results),
            Some(TxnReply::Committed(_)) => return None,
            Some(TxnReply::Aborted) => {
                let steps = txn.guards.iter().map(|guard| self.failed_guard(guard));
                return Some(TxnSteps::Any(steps.collect()));
            }
        };
        if let Some(clear) = cleared_store(txn) {
            return self.clear(clear, &txn.ops[0], results.map(|results| &results[0]));
        }
        // If the outcome is unknown, an abort is the same as no execution.
        let mut steps: Vec<_> = txn.guards.iter().map(|guard| self.passed_guard(guard)).collect();
        for (nth, op) in txn.ops.iter().enumerate() {
            let result = results.map(|results| &results[nth]);
            steps.push(self.op(op, txn.ops[..nth].last(), result)?);
        }
        let mut named = BTreeSet::new();
        steps.iter_mut().for_each(|step| step.is_first = named.insert(step.key));
        Some(TxnSteps::All(steps))
    }

    /// Deletes the keys of the component that are in the store.
    fn clear(
        &mut self,
        clear: ClearedStore,
        op: &TxnOp,
        result: Option<&OpResult>,
    ) -> Option<TxnSteps> {
        let seen = result.map_or(Some(Sighting::default()), |result| self.seen(op, result))?;
        let (effect, status) = (StepEffect::Touch(Ttl::Millis(0)), result.map(|it| it.status));
        let covered = self.keys.iter().enumerate().filter(|(_, key)| clear.contains(key));
        let steps = covered.map(|(position, key)| {
            let seen = if op.key == *key { seen } else { Sighting::default() };
            KeyStep { effect, status, ..read(position, seen) }
        });
        Some(TxnSteps::All(steps.collect()))
    }

    fn passed_guard(&self, guard: &KeyGuard) -> KeyStep {
        let unchanged = Sighting { revision: Some(guard.revision), ..present() };
        read(self.position(&guard.key), if guard.revision == 0 { ABSENT } else { unchanged })
    }

    fn failed_guard(&self, guard: &KeyGuard) -> KeyStep {
        let test = match guard.revision {
            0 => KeyTest::Version(0),
            revision => KeyTest::Revision(revision),
        };
        let step = read(self.position(&guard.key), Sighting::default());
        KeyStep { test, status: Some(OpStatus::ConditionFailed), ..step }
    }

    fn op(
        &mut self,
        op: &TxnOp,
        previous: Option<&TxnOp>,
        result: Option<&OpResult>,
    ) -> Option<KeyStep> {
        let test = match op.condition {
            Precondition::Always => KeyTest::Always,
            Precondition::Absent => KeyTest::Version(0),
            Precondition::Present => KeyTest::Present,
            Precondition::Version(version) => KeyTest::Version(version),
            Precondition::ValueRevision(revision) => KeyTest::ValueRevision(revision),
        };
        let mut seen = result.map_or(Some(Sighting::default()), |result| self.seen(op, result))?;
        // The search aims for the versions that it knows in advance.
        if let (KeyTest::Version(version), Some(OpResult { status, .. })) = (test, result)
            && matches!(status, OpStatus::Done | OpStatus::Counted(_))
        {
            seen.version = seen.version.or(Some(version));
        }
        let (test, dependents) = match (&op.kind, previous) {
            (OpKind::Require { test, next }, _) => (self.requirement(test.clone()), *next),
            (OpKind::CopyPrevious, None) | (OpKind::Clear { .. }, _) => (KeyTest::Never, 0),
            _ => (test, 0),
        };
        Some(KeyStep {
            test,
            dependents,
            effect: self.effect(&op.kind, previous, result.is_some()),
            returns_value: op.returns_value,
            status: result.map(|result| result.status),
            ..read(self.position(&op.key), seen)
        })
    }

    fn requirement(&mut self, test: Requirement) -> KeyTest {
        match test {
            Requirement::Absent => KeyTest::Version(0),
            Requirement::Present => KeyTest::Present,
            Requirement::Equal(value) => KeyTest::Value(self.values.exact(value)),
            Requirement::Unequal(value) => KeyTest::OtherValue(self.values.exact(value)),
            Requirement::TtlBelow(millis) => KeyTest::TtlBelow(millis),
            Requirement::TtlAbove(millis) => KeyTest::TtlAbove(millis),
        }
    }

    fn seen(&mut self, op: &TxnOp, result: &OpResult) -> Option<Sighting> {
        let seen = match ReportedKey::of(result.before) {
            ReportedKey::Nothing => Sighting::default(),
            ReportedKey::Absent => ABSENT,
            ReportedKey::Present { len, flags } => Sighting { len, flags, ..present() },
            ReportedKey::Full(info) => Sighting {
                version: Some(info.version),
                len: Some(info.len),
                flags: Some(info.flags),
                ttl: Some(info.ttl_millis),
                revision: Some(info.revision),
                value_revision: Some(info.value_revision),
                ..present()
            },
        };
        let has_value = op.returns_value && result.status != OpStatus::ReplyTooLarge;
        match &result.value {
            Some(value) => has_value.then(|| Sighting {
                must_exist: true,
                value: Some(self.values.exact(value.clone())),
                ..seen
            }),
            None if has_value => (!seen.must_exist).then_some(ABSENT),
            None => Some(seen),
        }
    }

    fn effect(
        &mut self,
        action: &OpKind,
        previous: Option<&TxnOp>,
        has_returned: bool,
    ) -> StepEffect {
        // To hide a part is slow, and pays off only if it makes optional operations equal.
        let mut part = |bytes: &Bytes| -> ValueId {
            let id = if has_returned { ValueTable::exact } else { ValueTable::part };
            id(&mut self.values, bytes.clone())
        };
        match *action {
            // `Translator::clear` takes a `Clear` that is all of its transaction.
            OpKind::Read | OpKind::Require { .. } | OpKind::Clear { .. } => StepEffect::Read,
            OpKind::Append(ref bytes) => StepEffect::Append(part(bytes)),
            OpKind::Prepend(ref bytes) => StepEffect::Prepend(part(bytes)),
            OpKind::Delete | OpKind::Set { ttl: Ttl::Millis(0), .. } => {
                StepEffect::Touch(Ttl::Millis(0))
            }
            OpKind::Set { ref value, flags, ttl } => {
                StepEffect::Set { value: self.values.whole(value.clone()), flags, ttl }
            }
            OpKind::Touch(ttl) => StepEffect::Touch(ttl),
            OpKind::Incr(by) => StepEffect::Incr(by),
            OpKind::IncrUnsigned(by) => StepEffect::IncrUnsigned(i128::from(by)),
            OpKind::DecrUnsigned(by) => StepEffect::IncrUnsigned(-i128::from(by)),
            OpKind::SetRange { offset, ref bytes } => {
                StepEffect::SetRange(offset as usize, self.values.exact(bytes.clone()))
            }
            OpKind::AddDecimal(ref amount) => {
                StepEffect::AddDecimal(self.values.exact(amount.clone()))
            }
            OpKind::CopyPrevious => {
                previous.map_or(StepEffect::Read, |it| StepEffect::Copy(self.position(&it.key)))
            }
        }
    }

    fn position(&self, key: &[u8]) -> usize {
        self.keys.binary_search(&key).expect("a component has all keys of its transactions")
    }
}

const ABSENT: Sighting = Sighting {
    must_exist: false,
    version: Some(0),
    value: None,
    len: None,
    flags: None,
    ttl: None,
    revision: None,
    value_revision: None,
};

fn present() -> Sighting {
    Sighting { must_exist: true, ..Sighting::default() }
}

/// A step that only looks at a key.
fn read(key: usize, seen: Sighting) -> KeyStep {
    let (test, effect) = (KeyTest::Always, StepEffect::Read);
    KeyStep {
        key,
        is_first: true,
        test,
        dependents: 0,
        effect,
        returns_value: false,
        seen,
        status: None,
    }
}
