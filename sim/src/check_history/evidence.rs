//! Dismisses the doubts that the operations refute, so that a real violation keeps its verdict.

use history::file::{Doubt, DoubtTopic};
use history::{Call, History, Key, Outcome, Reply, Value};
use serde_json::Value as Json;
use std::collections::{BTreeMap, BTreeSet};

pub fn weigh(mut doubt: Doubt, history: &History) -> Option<Doubt> {
    match doubt.topic {
        DoubtTopic::Model if reads_resemble_writes(history) => return None,
        DoubtTopic::Versions if versions_count_writes(history) => {
            doubt.topic = DoubtTopic::Unlikely;
            doubt.reason = "`version` counts the writes of each key".into();
        }
        DoubtTopic::Unlikely => doubt.reason = "keys begin absent".into(),
        _ => {}
    }
    Some(doubt)
}

/// Whether the keys hold documents. The reads of a bank or a set have other shapes than its writes.
fn reads_resemble_writes(history: &History) -> bool {
    let (mut written, mut read) = (BTreeSet::new(), BTreeSet::new());
    for operation in &history.operations {
        match (&operation.call, &operation.outcome) {
            (Call::Put { value, .. } | Call::Cas { value, .. } | Call::Append { value, .. }, _) => {
                written.extend(shape(value));
            }
            (_, Outcome::Ok { reply: Reply::Value { value: Some(value), .. }, .. }) => {
                read.extend(shape(value));
            }
            _ => {}
        }
    }
    !read.is_empty() && read.is_subset(&written)
}

/// A list or a map without its scalars.
fn shape(value: &Value) -> Option<String> {
    fn erase(value: &mut Json) {
        match value {
            Json::Array(items) => items.iter_mut().for_each(erase),
            Json::Object(fields) => fields.values_mut().for_each(erase),
            scalar => *scalar = 0.into(),
        }
    }
    let mut value = serde_json::from_slice(value).ok()?;
    erase(&mut value);
    (!value.is_number()).then(|| value.to_string())
}

#[derive(Default)]
struct KeyVersions {
    written: Vec<u64>,
    unknown_writes: u64,
    can_restart: bool,
}

/// Whether the versions of named keys go 1, 2, 3, with one slip and another for every ten writes.
/// Revisions of a store, timestamps, terms and constants do not.
fn versions_count_writes(history: &History) -> bool {
    let mut keys: BTreeMap<&Key, KeyVersions> = BTreeMap::new();
    for operation in history.operations.iter().filter(|it| !it.call.is_read()) {
        let key = keys.entry(operation.call.key()).or_default();
        key.can_restart |= matches!(operation.call, Call::Delete { .. } | Call::Txn(_));
        match operation.outcome {
            Outcome::Ok { reply: Reply::Written { version }, .. } => key.written.push(version),
            Outcome::Unknown => key.unknown_writes += 1,
            _ => {}
        }
    }
    let (mut writes, mut slips, mut has_grown) = (0, 0_u64, false);
    for (name, mut key) in keys {
        key.written.sort_unstable();
        let (Some(&first), Some(&last)) = (key.written.first(), key.written.last()) else {
            continue;
        };
        if name.is_empty() || !(1..=1 + key.unknown_writes).contains(&first) {
            return false;
        }
        if !key.can_restart {
            let all = key.written.len() as u64;
            let distinct = key.written.chunk_by(u64::eq).count() as u64;
            let gaps = last.saturating_sub(distinct + key.unknown_writes);
            slips = slips.saturating_add(gaps).saturating_add(all - distinct);
            writes += all;
            has_grown |= first < last;
        }
    }
    has_grown && slips <= 1 + writes / 10
}
