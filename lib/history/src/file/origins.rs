//! Looks for innocent origins of values that no client wrote: a stand-in for an absent key, an
//! initial value, or an object that is no register.

use super::contents::{Doubt, DoubtTopic, HistoryFile};
use super::micro::{MicroOp, TxnWorkload, ValueLabels};
use super::options::HistoryOptions;
use crate::{Call, Expect, Key, Operation, Outcome, Reply, Value, quoted};
use kvapi::{OpKind, TxnReply};
use std::collections::{BTreeMap, BTreeSet};

/// Programs begin with these values so often that a write of one is no evidence against that.
const ZEROS: [&[u8]; 2] = [b"", b"0"];

/// An unlikely meaning is worth a second check only up to this many operations.
const SHORT: usize = 100_000;

enum ValueUse {
    Saw(Option<Value>),
    Wrote(Value),
    /// Any change whose result depends on the value before it.
    Changed,
    Deleted,
}

/// Events of a key, by their numbers.
#[derive(Default)]
struct FirstWrites {
    returned: Option<u64>,
    change_invoked: Option<u64>,
}

#[derive(Default)]
struct ValueOrigins {
    written: BTreeSet<(Key, Value)>,
    first: BTreeMap<Key, FirstWrites>,
    has_deletes: bool,
    saw_null: bool,
    saw_empty: bool,
    /// Whether two reads of a key differ before any write of it has returned.
    has_early_change: bool,
    /// The first value that no client wrote, and the first list or map of that kind.
    unwritten: Option<Value>,
    collection: Option<Value>,
    /// What a read may have found before all writes of its key, and whether no write explains it.
    early: BTreeMap<Key, (Value, bool)>,
}

impl HistoryFile {
    /// The doubts that only a violation raises. Their topics follow those of `doubts`.
    pub fn doubts_about_values(&self, options: &HistoryOptions) -> Vec<Doubt> {
        if self.is_own || options.initial.is_some() || !options.initial_of.is_empty() {
            return Vec::new();
        }
        let (mut origins, mut were_absent) = (ValueOrigins::default(), BTreeSet::new());
        self.each_use(&mut |operation, key, used| origins.add_write(operation, key, used));
        self.each_use(&mut |operation, key, used| match used {
            ValueUse::Saw(Some(value)) if options.absent.as_ref() != Some(&value) => {
                origins.add_read(operation, key, value);
            }
            ValueUse::Saw(_) => _ = were_absent.insert(key),
            _ => {}
        });
        origins.saw_null = !were_absent.is_empty();
        origins.early.retain(|key, _| origins.has_deletes || !were_absent.contains(key));
        let refusal = |what: String| {
            let reason = format!(
                "{what}, as in a bank, a set, a counter or a queue, which cannot be checked; if \
                 the history is complete and of a known model, add `--initial VALUE` or \
                 `--initial null`"
            );
            Doubt { topic: DoubtTopic::Model, reason, choices: None, other: None }
        };
        let mut doubts = Vec::from_iter(origins.absent(options));
        doubts.extend(origins.collection.as_ref().map(|value| {
            let text = String::from_utf8_lossy(&value[..value.len().min(40)]);
            let more = if value.len() > 40 { "..." } else { "" };
            let what = format!("a read returns a collection that no client wrote, {text}{more}");
            refusal(what)
        }));
        if origins.first.is_empty() && origins.has_early_change {
            doubts.push(refusal("values change without any write".into()));
        }
        let is_short = self.history.operations.len() <= SHORT;
        doubts.extend(
            origins.initial(options).filter(|it| is_short || it.topic < DoubtTopic::Unlikely),
        );
        doubts
    }

    fn each_use(&self, visit: &mut dyn FnMut(&Operation, Key, ValueUse)) {
        let Some(txns) = &self.txns else {
            for operation in &self.history.operations {
                uses(operation, &mut |key, used| visit(operation, key.clone(), used));
            }
            return;
        };
        if txns.workload == TxnWorkload::ListAppend {
            return;
        }
        let text = |number: u64| Value::copy_from_slice(txns.labels.text(number).as_bytes());
        for (operation, steps) in self.history.operations.iter().zip(&txns.steps) {
            for step in steps {
                let used = match step {
                    MicroOp::Write(_, ValueLabels::NIL) => ValueUse::Deleted,
                    MicroOp::Write(_, value) => ValueUse::Wrote(text(*value)),
                    MicroOp::Read(_, values) => match values[..] {
                        [ValueLabels::NIL] => ValueUse::Saw(None),
                        [value] => ValueUse::Saw(Some(text(value))),
                        _ => continue,
                    },
                };
                visit(operation, text(step.key()), used);
            }
        }
    }
}

fn reply(operation: &Operation) -> Option<(&Reply, u64)> {
    if let Outcome::Ok { reply, at } = &operation.outcome { Some((reply, at.nth)) } else { None }
}

fn uses(operation: &Operation, visit: &mut dyn FnMut(&Key, ValueUse)) {
    let key = operation.call.key();
    match (&operation.call, reply(operation).map(|(reply, _)| reply)) {
        (_, Some(Reply::Value { value, .. } | Reply::CasFailed { value, .. })) => {
            visit(key, ValueUse::Saw(value.clone()));
        }
        (_, Some(Reply::Entries { items, .. })) => {
            items.iter().for_each(|item| visit(&item.0, ValueUse::Saw(Some(item.1.clone()))));
        }
        (Call::Cas { expect: Expect::Value(old), value, .. }, Some(_)) => {
            visit(key, ValueUse::Saw(old.clone()));
            visit(key, ValueUse::Wrote(value.clone()));
        }
        (Call::Put { value, .. } | Call::Cas { value, .. }, _) => {
            visit(key, ValueUse::Wrote(value.clone()));
        }
        (Call::Append { .. }, _) => visit(key, ValueUse::Changed),
        (Call::Delete { .. }, _) => visit(key, ValueUse::Deleted),
        (Call::Txn(_), reply) => {
            for (nth, op) in operation.call.txn().iter().flat_map(|txn| &txn.ops).enumerate() {
                if let Some(Reply::Txn(TxnReply::Committed(results))) = reply
                    && let Some(value) = results.get(nth).and_then(|result| result.value.clone())
                {
                    visit(&op.key, ValueUse::Saw(Some(value)));
                }
                match op.kind {
                    OpKind::Read => {}
                    OpKind::Delete => visit(&op.key, ValueUse::Deleted),
                    OpKind::Set { ref value, .. } => visit(&op.key, ValueUse::Wrote(value.clone())),
                    _ => visit(&op.key, ValueUse::Changed),
                }
            }
        }
        (Call::Get { .. } | Call::Scan { .. }, _) => {}
    }
}

impl ValueOrigins {
    fn add_write(&mut self, operation: &Operation, key: Key, used: ValueUse) {
        if matches!(used, ValueUse::Saw(_)) {
            return;
        }
        let first = self.first.entry(key.clone()).or_default();
        first.returned = first.returned.into_iter().chain(reply(operation).map(|it| it.1)).min();
        match used {
            ValueUse::Wrote(value) => _ = self.written.insert((key, value)),
            ValueUse::Changed => _ = first.change_invoked.get_or_insert(operation.invoked.nth),
            _ => self.has_deletes = true,
        }
    }

    fn add_read(&mut self, operation: &Operation, key: Key, value: Value) {
        let (first, returned) = (self.first.get(&key), reply(operation).map_or(0, |it| it.1));
        let is_written = self.written.contains(&(key.clone(), value.clone()));
        let is_unwritten =
            !is_written && first.and_then(|it| it.change_invoked).is_none_or(|at| returned < at);
        self.saw_empty |= value.is_empty();
        if is_unwritten {
            self.unwritten.get_or_insert_with(|| value.clone());
        }
        if !is_written
            && self.collection.is_none()
            && matches!(value.first(), Some(b'[' | b'{'))
            && serde_json::from_slice::<serde_json::Value>(&value).is_ok()
        {
            self.collection = Some(value.clone());
        }
        if first.and_then(|it| it.returned).is_none_or(|at| operation.invoked.nth <= at) {
            let rank = |(value, is_unwritten): &(Value, bool)| (*is_unwritten, is_zero(value));
            self.has_early_change |= self.early.get(&key).is_some_and(|old| old.0 != value);
            let new = (value, is_unwritten);
            if self.early.get(&key).is_none_or(|old| rank(old) < rank(&new)) {
                self.early.insert(key, new);
            }
        }
    }

    fn absent(&self, options: &HistoryOptions) -> Option<Doubt> {
        let value = match &self.unwritten {
            _ if self.saw_null || options.absent.is_some() => return None,
            _ if self.saw_empty => Value::new(),
            Some(value) if self.has_deletes => value.clone(),
            _ => return None,
        };
        let reason = format!("a read returns {}, which may mean an absent key", quoted(&value));
        let choices = ["--initial null", &format!("--absent {}", shell_word(&value))];
        let other = HistoryOptions { absent: Some(value), ..options.clone() };
        Some(Doubt::between(DoubtTopic::Absent, reason, choices, other))
    }

    fn initial(&self, options: &HistoryOptions) -> Option<Doubt> {
        let early = || self.early.values();
        let likely = early().filter(|(value, is_unwritten)| *is_unwritten || is_zero(value));
        let mut values = BTreeSet::from_iter(likely.map(|it| &it.0));
        let mut topic = DoubtTopic::Initial;
        // A read of a failed or a later write is the better explanation of other values.
        if values.is_empty() {
            (values, topic) = (early().map(|it| &it.0).collect(), DoubtTopic::Unlikely);
        }
        let (key, (value, _)) = self.early.iter().find(|(_, it)| values.contains(&it.0))?;
        let mut other = options.clone();
        let choice = if values.len() == 1 && (!self.saw_null || key.is_empty()) {
            other.initial = Some(Some(value.clone()));
            format!("--initial {}", shell_word(value))
        } else {
            let keys = self.early.iter().filter(|(_, it)| !self.saw_null || values.contains(&it.0));
            other.initial_of = keys.map(|(key, it)| (key.clone(), it.0.clone())).collect();
            let option = |(key, value): (&Key, &Value)| {
                format!("--initial-of {}", shell_word(&[&key[..], b"=", value].concat()))
            };
            let shown = Vec::from_iter(other.initial_of.iter().take(5).map(option));
            shown.join(" ") + if shown.len() < other.initial_of.len() { " ..." } else { "" }
        };
        let holder = if key.is_empty() { "the register".into() } else { quoted(key) };
        let reason = format!("{holder} may have had the value {} from the start", quoted(value));
        Some(Doubt::between(topic, reason, ["--initial null", &choice], other))
    }
}

fn is_zero(value: &[u8]) -> bool {
    ZEROS.contains(&value)
}

fn shell_word(value: &[u8]) -> String {
    let text = String::from_utf8_lossy(value);
    match value.iter().all(|byte| byte.is_ascii_alphanumeric() || b"=-_./".contains(byte)) {
        true if value.is_empty() => "\"\"".into(),
        true => text.into(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}
