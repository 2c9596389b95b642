//! A store with real revisions that shares no code with the model.

use bytes::Bytes;
use history::{Call, Expect, Key, Reply};
use kvapi::{
    KeyInfo, OpKind, OpResult, OpStatus, Precondition, Requirement, Ttl, Txn, TxnOp, TxnReply,
    decimal_sum,
};
use std::collections::BTreeMap;

#[derive(Clone, Default)]
pub struct PlainStore {
    pub keys: BTreeMap<Key, (Bytes, KeyInfo)>,
    revision: u64,
}

impl PlainStore {
    /// Removes the key if it has a time to live.
    pub fn expire(&mut self, key: &Key) {
        if self.keys.get(key).is_some_and(|(_, info)| info.ttl_millis.is_some()) {
            self.run(&TxnOp::new(key.clone(), OpKind::Delete));
        }
    }

    pub fn execute(&mut self, call: &Call) -> Reply {
        let found = self.keys.get(call.key());
        let value = found.map(|(value, _)| value.clone());
        let version = found.map_or(0, |(_, info)| info.version);
        let mut write = |kind| {
            self.run(&TxnOp::new(call.key().clone(), kind));
            Reply::Written { version: version + 1 }
        };
        match call {
            Call::Get { .. } => Reply::Value { value, version },
            Call::Put { value, .. } => write(OpKind::set(value.clone())),
            Call::Append { value, .. } => write(OpKind::Append(value.clone())),
            Call::Delete { .. } => {
                write(OpKind::Delete);
                Reply::Deleted { existed: value.is_some() }
            }
            Call::Cas { expect, value: new, .. } => {
                let fits = match expect {
                    Expect::Value(expect) => *expect == value,
                    Expect::Version(expect) => *expect == version,
                    Expect::Present => value.is_some(),
                };
                if fits {
                    write(OpKind::set(new.clone()))
                } else {
                    Reply::CasFailed { value, version }
                }
            }
            Call::Scan { .. } => {
                let items = self.keys.iter();
                let items =
                    items.map(|(key, (value, info))| (key.clone(), value.clone(), info.version));
                Reply::Entries { items: items.collect(), more: false, index: 0 }
            }
            Call::Txn(txn) => Reply::Txn(self.transact(txn)),
        }
    }

    fn transact(&mut self, txn: &Txn) -> TxnReply {
        let revision = |key| self.keys.get(key).map_or(0, |(_, info)| info.revision);
        if txn.guards.iter().any(|guard| revision(&guard.key) != guard.revision) {
            return TxnReply::Aborted;
        }
        let (mut results, mut skipped) = (Vec::new(), 0..0);
        for (nth, op) in txn.ops.iter().enumerate() {
            let mut result = self.run(&TxnOp { kind: OpKind::Read, ..op.clone() });
            result.status = match op.clone().kind {
                _ if skipped.contains(&nth) => OpStatus::ConditionFailed,
                OpKind::Require { test, next } if !self.meets(&op.key, &test) => {
                    skipped = nth..nth + 1 + next as usize;
                    OpStatus::ConditionFailed
                }
                action if action.is_extended() => self.extend(action, &op.key, &txn.ops[..nth]),
                _ => self.run(op).status,
            };
            results.push(result);
        }
        TxnReply::Committed(results)
    }

    fn meets(&self, key: &Key, test: &Requirement) -> bool {
        let found = self.keys.get(key);
        let ttl = found.map(|(_, info)| info.ttl_millis.map_or(u128::MAX, u128::from));
        match test {
            Requirement::Absent => found.is_none(),
            Requirement::Present => found.is_some(),
            Requirement::Equal(value) => found.is_some_and(|(old, _)| old == value),
            Requirement::Unequal(value) => found.is_none_or(|(old, _)| old != value),
            Requirement::TtlBelow(millis) => ttl.is_some_and(|ttl| ttl < u128::from(*millis)),
            Requirement::TtlAbove(millis) => ttl.is_some_and(|ttl| ttl > u128::from(*millis)),
        }
    }

    fn extend(&mut self, op: OpKind, key: &Key, earlier: &[TxnOp]) -> OpStatus {
        let old = self.keys.get(key).map(|(value, _)| value.to_vec());
        match op {
            OpKind::SetRange { offset, bytes } => {
                let mut start = old.unwrap_or_default();
                let end = start.split_off(start.len().min(offset as usize + bytes.len()));
                start.resize(offset as usize, 0);
                self.write(key, [start, bytes.to_vec(), end].concat().into());
            }
            OpKind::AddDecimal(by) => match decimal_sum(old.as_deref().unwrap_or(b"0"), &by) {
                Ok(sum) => _ = self.write(key, sum.into()),
                Err(status) => return status,
            },
            OpKind::CopyPrevious => {
                let source = earlier.last().and_then(|op| self.keys.get(&op.key));
                let Some((value, from)) = source.cloned() else { return OpStatus::ConditionFailed };
                let to = self.write(key, value);
                (to.flags, to.ttl_millis) = (from.flags, from.ttl_millis);
            }
            OpKind::Clear { .. } => self.keys.clear(),
            _ => {}
        }
        OpStatus::Done
    }

    fn run(&mut self, op: &TxnOp) -> OpResult {
        let (value, before) = self.keys.get(&op.key).cloned().unzip();
        let holds = match op.condition {
            Precondition::Always => true,
            Precondition::Absent => before.is_none(),
            Precondition::Present => before.is_some(),
            Precondition::Version(version) => before.map_or(0, |info| info.version) == version,
            Precondition::ValueRevision(at) => before.is_some_and(|info| info.value_revision == at),
        };
        let status = if holds { self.change(op, value.clone()) } else { OpStatus::ConditionFailed };
        OpResult { status, before, value: value.filter(|_| op.returns_value) }
    }

    fn change(&mut self, op: &TxnOp, old: Option<Bytes>) -> OpStatus {
        let text = old.as_ref().map_or("0".into(), |old| String::from_utf8_lossy(old).to_string());
        let (signed, unsigned) = (text.parse::<i64>().ok(), text.parse::<u64>().ok());
        let old = old.unwrap_or_default();
        let count: Option<i128> = match &op.kind {
            OpKind::Incr(by) => {
                let signed = signed.filter(|old| old.to_string() == text);
                if signed.is_some_and(|old| old.checked_add(*by).is_none()) {
                    return OpStatus::Overflow;
                }
                signed.map(|old| (old + by).into())
            }
            OpKind::IncrUnsigned(by) => unsigned.map(|old| old.wrapping_add(*by).into()),
            OpKind::DecrUnsigned(by) => unsigned.map(|old| old.saturating_sub(*by).into()),
            kind => {
                match kind {
                    OpKind::Set { value, flags, ttl } => {
                        self.write(&op.key, value.clone()).flags = *flags;
                        self.touch(&op.key, *ttl);
                    }
                    OpKind::Append(end) => _ = self.write(&op.key, [&old[..], end].concat().into()),
                    OpKind::Prepend(start) => {
                        self.write(&op.key, [start, &old[..]].concat().into());
                    }
                    OpKind::Delete => self.touch(&op.key, Ttl::Millis(0)),
                    OpKind::Touch(ttl) => self.touch(&op.key, *ttl),
                    _ => {}
                }
                return OpStatus::Done;
            }
        };
        count.map_or(OpStatus::NotANumber, |count| {
            self.write(&op.key, count.to_string().into());
            OpStatus::Counted(count)
        })
    }

    fn write(&mut self, key: &Key, value: Bytes) -> &mut KeyInfo {
        self.revision += 1;
        let old = self.keys.get(key).map(|(_, info)| *info);
        let info = KeyInfo {
            len: value.len() as u64,
            flags: old.map_or(0, |old| old.flags),
            version: old.map_or(0, |old| old.version) + 1,
            revision: self.revision,
            value_revision: self.revision,
            ttl_millis: old.and_then(|old| old.ttl_millis),
        };
        self.keys.insert(key.clone(), (value, info));
        &mut self.keys.get_mut(key).expect("the key exists now").1
    }

    fn touch(&mut self, key: &Key, ttl: Ttl) {
        let Some((_, info)) = self.keys.get_mut(key) else { return };
        info.ttl_millis = match ttl {
            Ttl::Millis(millis) => Some(millis),
            Ttl::Never if info.ttl_millis.is_some() => None,
            Ttl::Never | Ttl::Keep => return,
        };
        self.revision += 1;
        info.revision = self.revision;
        if ttl == Ttl::Millis(0) {
            self.keys.remove(key);
        }
    }
}
