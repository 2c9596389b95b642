//! The operations of a history as reads and writes of registers.
//!
//! Other operations are omitted, and so are all operations on the keys that they may change. What
//! remains can only be more consistent than the whole history.

use history::{Call, Expect, History, Key, OpId, Operation, Outcome, Reply, Value};
use std::collections::{BTreeMap, BTreeSet};

/// A key with one of its values. Both are numbers, and value 0 means that the key is absent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct KeyValue {
    pub key: usize,
    pub value: usize,
}

/// A read, a write, or a compare-and-set, which is both.
#[derive(Clone, Copy, Debug)]
pub struct RegisterAccess {
    pub op: OpId,
    pub session: usize,
    pub reads: Option<KeyValue>,
    pub writes: Option<KeyValue>,
    /// False if the outcome is unknown. Such a write need not happen, and if it does, it need not
    /// precede the later operations of its session.
    pub is_certain: bool,
}

pub struct Accesses {
    /// In the order of their invocation.
    pub list: Vec<RegisterAccess>,
    /// Why some operations, or parts of their replies, are missing.
    pub omitted: Option<&'static str>,
}

/// A value, or the absence of one.
type Content<'h> = Option<&'h Value>;

/// What an operation reads and writes. `None` if it is no operation of a register.
fn effects(operation: &Operation) -> Option<(Option<Content<'_>>, Option<Content<'_>>)> {
    let reply = match &operation.outcome {
        Outcome::Ok { reply, .. } => Some(reply),
        _ => None,
    };
    match (&operation.call, reply) {
        // No register gives this reply.
        (Call::Cas { expect: Expect::Value(old), .. }, Some(Reply::CasFailed { value, .. }))
            if old == value =>
        {
            None
        }
        (_, Some(Reply::Value { value, .. } | Reply::CasFailed { value, .. })) => {
            Some((Some(value.as_ref()), None))
        }
        (Call::Put { value, .. }, _) => Some((None, Some(Some(value)))),
        (_, Some(Reply::Deleted { existed: false })) => Some((Some(None), None)),
        (Call::Delete { .. }, _) => Some((None, Some(None))),
        (Call::Cas { expect: Expect::Value(old), value, .. }, _) => {
            Some((Some(old.as_ref()), Some(Some(value))))
        }
        _ => None,
    }
}

fn number<T: Ord>(numbers: &mut BTreeMap<T, usize>, item: T) -> usize {
    let next = numbers.len();
    *numbers.entry(item).or_insert(next)
}

impl Accesses {
    pub fn of(history: &History) -> Accesses {
        let matters = |(_, operation): &(usize, &Operation)| match operation.outcome {
            Outcome::Ok { .. } => true,
            Outcome::Fail { .. } => false,
            Outcome::Unknown => !operation.call.is_read(),
        };
        let operations = || history.operations.iter().enumerate().filter(matters);
        let others = || operations().filter(|(_, it)| effects(it).is_none()).map(|(_, it)| it);
        let changed: BTreeSet<&Key> =
            others().filter(|it| !it.call.is_read()).flat_map(|it| it.call.keys()).collect();
        let (mut sessions, mut keys) = (BTreeMap::new(), BTreeMap::new());
        let mut values = BTreeMap::new();
        values.insert(history.absent.as_ref(), 0);
        let mut list: Vec<RegisterAccess> = Vec::new();
        for (at, operation) in operations().filter(|(_, it)| !changed.contains(it.call.key())) {
            let Some((reads, writes)) = effects(operation) else { continue };
            let key = number(&mut keys, operation.call.key());
            let [reads, writes] = [reads, writes].map(|content| {
                Some(KeyValue {
                    key,
                    value: number(&mut values, content?.or(history.absent.as_ref())),
                })
            });
            let session = number(&mut sessions, &operation.process);
            let is_certain = operation.outcome != Outcome::Unknown;
            list.push(RegisterAccess { op: OpId(at), session, reads, writes, is_certain });
        }
        // Such writes need not have happened, and a history can have very many of them.
        let read: BTreeSet<KeyValue> = list.iter().flat_map(|access| access.reads).collect();
        list.retain(|access| {
            access.is_certain || access.writes.is_some_and(|it| read.contains(&it))
        });
        let has_found = |(_, it): (usize, &Operation)| {
            matches!(it.outcome, Outcome::Ok { reply: Reply::Deleted { existed: true }, .. })
        };
        let omitted = if others().next().is_some() {
            Some("only get, put and compare-and-set of a value can be checked completely")
        } else {
            operations().any(has_found).then_some("a delete does not say which value it has found")
        };
        Accesses { list, omitted }
    }
}

/// For each access, the last certain one before it in its session.
pub fn predecessors(list: &[RegisterAccess]) -> Vec<Option<usize>> {
    let mut last = BTreeMap::new();
    let predecessor = |(at, access): (usize, &RegisterAccess)| match access.is_certain {
        true => last.insert(access.session, at),
        false => last.get(&access.session).copied(),
    };
    list.iter().enumerate().map(predecessor).collect()
}
