//! A checker without any pruning: it tries every order.

use history::{Call, Expect, History, Key, Outcome, Reply, Value};
use std::collections::BTreeMap;

type NaiveStore = BTreeMap<Key, (Value, u64)>;

/// Whether the history is linearizable.
pub fn is_linearizable(history: &History) -> bool {
    let all: Vec<usize> = (0..history.operations.len())
        .filter(|op| !matches!(history.operations[*op].outcome, Outcome::Fail { .. }))
        .collect();
    search(history, &all, &NaiveStore::new())
}

fn search(history: &History, left: &[usize], store: &NaiveStore) -> bool {
    let returned = |op: &usize| history.operations[*op].returned().map(|at| at.nth);
    if left.iter().all(|op| returned(op).is_none()) {
        return true;
    }
    let first_return = left.iter().filter_map(returned).min().expect("one did return");
    left.iter().enumerate().any(|(nth, op)| {
        let operation = &history.operations[*op];
        if operation.invoked.nth > first_return {
            return false;
        }
        let mut after = store.clone();
        let reply = execute(&mut after, &operation.call);
        let fits = match &operation.outcome {
            Outcome::Ok { reply: seen, .. } => fits_reply(&reply, seen),
            _ => true,
        };
        let rest = [&left[..nth], &left[nth + 1..]].concat();
        fits && search(history, &rest, &after)
    })
}

/// Applies a call to a store and returns the reply.
pub fn execute(store: &mut NaiveStore, call: &Call) -> Reply {
    let key = call.key();
    let there = store.get(key).cloned();
    let (value, version) =
        there.clone().map_or((None, 0), |(value, version)| (Some(value), version));
    let mut write = |value: Value| {
        store.insert(key.clone(), (value, version + 1));
        Reply::Written { version: version + 1 }
    };
    match call {
        Call::Get { .. } => Reply::Value { value, version },
        Call::Put { value, .. } => write(value.clone()),
        Call::Append { value: more, .. } => {
            write([value.unwrap_or_default(), more.clone()].concat().into())
        }
        Call::Delete { .. } => Reply::Deleted { existed: store.remove(key).is_some() },
        Call::Cas { expect, value: new, .. } => {
            let fits = match expect {
                Expect::Value(expect) => *expect == value,
                Expect::Version(expect) => *expect == version,
                Expect::Present => value.is_some(),
            };
            if fits { write(new.clone()) } else { Reply::CasFailed { value, version } }
        }
        Call::Scan { prefix, limit, after } => {
            let matches = |key: &Key| {
                key.starts_with(prefix) && after.as_ref().is_none_or(|after| key > after)
            };
            let all: Vec<_> = store.iter().filter(|(key, _)| matches(key)).collect();
            let more = all.len() > *limit as usize;
            let items = all.into_iter().take(*limit as usize);
            let items = items
                .map(|(key, (value, version))| (key.clone(), value.clone(), *version))
                .collect();
            Reply::Entries { items, more, index: 0 }
        }
        Call::Txn(_) => unreachable!("the tests in `txn` have their own store"),
    }
}

/// Whether a reply is the one that the client saw. A version of 0 was not reported, and matches any
/// version.
fn fits_reply(reply: &Reply, seen: &Reply) -> bool {
    let versions = |there: u64, seen: u64| seen == 0 || there == seen;
    match (reply, seen) {
        (Reply::Value { value, version }, Reply::Value { value: seen, version: of }) => {
            value == seen && versions(*version, *of)
        }
        (Reply::CasFailed { value, version }, Reply::CasFailed { value: seen, version: of }) => {
            value == seen && versions(*version, *of)
        }
        (Reply::Written { version }, Reply::Written { version: seen }) => versions(*version, *seen),
        (reply, seen) => reply == seen,
    }
}
