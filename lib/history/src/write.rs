//! Writes histories as JSON lines, with the vocabulary of Jepsen.
//! `docs/reference/history-format.md` describes the format.

use super::{Annotation, At, Call, Expect, History, Operation, Outcome, ProcessId, Reply};
use super::{txn_json, version};
use bytes::Bytes;
use serde_json::{Map, Value as Json, json};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::io;

impl History {
    /// The history as JSON lines.
    pub fn to_lines(&self) -> String {
        let mut lines = Vec::new();
        self.write(&mut lines).expect("writing to memory cannot fail");
        String::from_utf8(lines).expect("JSON is text")
    }

    /// Writes the history line by line, because the whole text would need much more memory than the
    /// history.
    ///
    /// # Errors
    /// The errors of `out`.
    pub fn write(&self, out: &mut dyn io::Write) -> io::Result<()> {
        let mut lines: Vec<((At, u8), LineContent<'_>)> = Vec::new();
        let mut open = BTreeMap::new();
        for operation in &self.operations {
            // A process that continues must first give up its operation with an unknown outcome.
            if let Some(unknown) = open.remove(&operation.process) {
                lines.push((
                    (operation.invoked, 0),
                    LineContent::GiveUp(unknown, operation.invoked),
                ));
            }
            lines.push(((operation.invoked, 0), LineContent::Invoke(operation)));
            if let Some(at) = operation.returned() {
                lines.push(((at, 1), LineContent::Return(operation)));
            } else {
                open.insert(&operation.process, operation);
            }
        }
        lines.extend(
            self.annotations
                .iter()
                .map(|annotation| ((annotation.at, 2), LineContent::Annotation(annotation))),
        );
        lines.sort_by_key(|(at, _)| *at);
        for (nth, (_, line)) in lines.into_iter().enumerate() {
            let mut entry = line.json();
            if nth == 0 {
                version::mark(&mut entry);
            }
            writeln!(out, "{}", Json::Object(entry))?;
        }
        Ok(())
    }
}

/// The content of a line.
enum LineContent<'a> {
    Invoke(&'a Operation),
    Return(&'a Operation),
    GiveUp(&'a Operation, At),
    Annotation(&'a Annotation),
}

impl LineContent<'_> {
    fn json(&self) -> Map<String, Json> {
        match self {
            LineContent::Invoke(operation) => line(operation, "invoke", operation.invoked),
            LineContent::Return(operation) => {
                let line = |kind: &str, at: At| line(operation, kind, at);
                match &operation.outcome {
                    Outcome::Ok { reply, at } => {
                        let kind =
                            if matches!(reply, Reply::CasFailed { .. }) { "fail" } else { "ok" };
                        let mut line = line(kind, *at);
                        line.extend(reply_fields(reply));
                        line
                    }
                    Outcome::Fail { at } => line("fail", *at),
                    Outcome::Unknown => Map::new(),
                }
            }
            LineContent::GiveUp(operation, at) => line(operation, "info", *at),
            LineContent::Annotation(Annotation { at, what, detail }) => {
                let entry = json!({"process": "nemesis", "type": "info", "f": what, "value": detail,
                    "time": at.nanos, "index": at.nth});
                entry.as_object().cloned().unwrap_or_default()
            }
        }
    }
}

/// The name of an operation in the field `f`.
pub(super) fn name(call: &Call) -> &'static str {
    match call {
        Call::Get { .. } => "get",
        Call::Put { .. } => "put",
        Call::Append { .. } => "append",
        Call::Delete { .. } => "delete",
        Call::Cas { .. } => "cas",
        Call::Scan { .. } => "scan",
        Call::Txn(_) => "txn",
    }
}

fn line(operation: &Operation, kind: &str, at: At) -> Map<String, Json> {
    let call = &operation.call;
    let f = name(call);
    let process = match &operation.process {
        ProcessId::Number(number) => json!(number),
        ProcessId::Name(name) => json!(name),
    };
    let line = json!({"process": process, "type": kind, "f": f, "key": text(call.key()),
        "value": arguments(call), "time": at.nanos, "index": at.nth});
    let mut line = line.as_object().cloned().unwrap_or_default();
    if let Call::Scan { limit, after, .. } = call {
        line.insert("limit".into(), json!(limit));
        line.extend(after.iter().map(|after| ("after".to_string(), text(after))));
    }
    if let Call::Txn(txn) = call
        && !txn.guards.is_empty()
    {
        line.insert("guards".into(), txn_json::write_guards(txn));
    }
    line
}

/// The `value` of an invocation.
fn arguments(call: &Call) -> Json {
    match call {
        Call::Get { .. } | Call::Delete { .. } | Call::Scan { .. } => Json::Null,
        Call::Put { value, .. } | Call::Append { value, .. } => text(value),
        Call::Cas { expect: Expect::Value(expect), value, .. } => {
            json!([optional(expect), text(value)])
        }
        Call::Cas { expect: Expect::Version(expect), value, .. } => {
            json!([{ "version": expect }, text(value)])
        }
        Call::Cas { expect: Expect::Present, value, .. } => {
            json!([{ "present": true }, text(value)])
        }
        Call::Txn(txn) => txn_json::write_ops(txn),
    }
}

/// The fields of a completion that differ from those of the invocation.
fn reply_fields(reply: &Reply) -> Map<String, Json> {
    let fields = match reply {
        Reply::Value { value, version } => json!({"value": optional(value), "version": version}),
        Reply::Written { version } => json!({"version": version}),
        Reply::Deleted { existed } => json!({"value": existed}),
        Reply::CasFailed { value, version } => {
            json!({"found": optional(value), "version": version})
        }
        Reply::Entries { items, more, index } => {
            let items =
                items.iter().map(|(key, value, version)| json!([text(key), text(value), version]));
            json!({"value": items.collect::<Vec<_>>(), "more": more, "log": index})
        }
        Reply::Txn(reply) => json!({"value": txn_json::write_reply(reply)}),
    };
    fields.as_object().cloned().unwrap_or_default()
}

/// Returns UTF-8 text as a JSON string, and other bytes as `{"hex": ...}`.
pub fn text(bytes: &[u8]) -> Json {
    match std::str::from_utf8(bytes) {
        Ok(text) => json!(text),
        Err(_) => {
            let hex = bytes.iter().fold(String::new(), |mut hex, byte| {
                let _ = write!(hex, "{byte:02x}");
                hex
            });
            json!({ "hex": hex })
        }
    }
}

fn optional(value: &Option<Bytes>) -> Json {
    value.as_ref().map_or(Json::Null, |value| text(value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ObjectModel;

    #[test]
    fn a_history_survives_writing_and_parsing() {
        let (key, value) = (Bytes::from_static(b"k"), Bytes::from_static(&[0xff, 0]));
        let mut history = History::new();
        let calls = [
            (
                Call::Put { key: key.clone(), value: value.clone() },
                Some(Reply::Written { version: 1 }),
            ),
            (
                Call::Get { key: key.clone() },
                Some(Reply::Value { value: Some(value.clone()), version: 1 }),
            ),
            (Call::Append { key: key.clone(), value: value.clone() }, None),
            (
                Call::Cas { key: key.clone(), expect: Expect::Version(3), value: key.clone() },
                Some(Reply::CasFailed { value: Some(value.clone()), version: 1 }),
            ),
            (
                Call::Cas { key: key.clone(), expect: Expect::Value(None), value: key.clone() },
                Some(Reply::Written { version: 2 }),
            ),
            (
                Call::Cas { key: key.clone(), expect: Expect::Present, value: key.clone() },
                Some(Reply::Written { version: 3 }),
            ),
            (
                Call::Scan { prefix: key.clone(), limit: 3, after: None },
                Some(Reply::Entries { items: vec![(key.clone(), value, 2)], more: true, index: 7 }),
            ),
            (
                Call::Scan { prefix: Bytes::new(), limit: 3, after: Some(key.clone()) },
                Some(Reply::Entries { items: Vec::new(), more: false, index: 8 }),
            ),
            (Call::Delete { key }, Some(Reply::Deleted { existed: true })),
        ];
        let mut now = 0;
        let mut at = || {
            now += 1;
            At { nth: now - 1, nanos: now * 1000 }
        };
        for (process, (call, reply)) in (0..).zip(calls) {
            let id = history.invoke(process, call, at());
            if let Some(reply) = reply {
                history.ret(id, Outcome::Ok { reply, at: at() });
            }
        }
        let id = history.invoke(9, Call::Get { key: Bytes::new() }, at());
        history.ret(id, Outcome::Fail { at: at() });
        history.annotate(at(), "crash", "S1");
        let lines = history.to_lines();
        assert_eq!(History::parse(&lines, ObjectModel::Kv), Ok(history), "{lines}");
    }
}
