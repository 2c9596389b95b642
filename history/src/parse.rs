//! Reads histories with the vocabulary of Jepsen. `docs/reference/history-format.md` describes the
//! format.

use super::write::name;
use super::{At, Call, Expect, History, OpId, Operation, Outcome, ProcessId, Reply, Value};
use super::{compat, edn, quoted, txn_json, version};
use bytes::Bytes;
use serde_json::{Map, Value as Json};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Why the input is not a valid history.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{place}: {why}")]
pub struct ParseError {
    /// The line, or the entry of an array. Both are counted from 1.
    pub place: String,
    /// The problem.
    pub why: String,
}

/// The type of the keys, which determines the valid operations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ObjectModel {
    /// `read`, `write` and `cas`. `get` and `put` are synonyms of the first two.
    Register,
    /// `get`, `put`, `append`, `delete`, `cas`, `scan` and `txn`. `read` and `write` are synonyms
    /// of the first two.
    Kv,
}

impl History {
    /// Parses a history: JSON objects or EDN maps, one on each line or all in one array. Their
    /// order is the order of events.
    ///
    /// # Errors
    /// [`ParseError`] for a history in a newer format, or for the first invalid entry.
    pub fn parse(text: &str, model: ObjectModel) -> Result<History, ParseError> {
        History::parse_with_absent(text, model, None)
    }

    /// Parses the history of a system in which an absent key reads as the value `absent`: see
    /// [`History::absent`].
    ///
    /// # Errors
    /// [`ParseError`] for the first entry that is invalid, or that cannot be checked with `absent`.
    pub fn parse_with_absent(
        text: &str,
        model: ObjectModel,
        absent: Option<Value>,
    ) -> Result<History, ParseError> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let is_edn = edn::is_edn(text);
        let value = move |text: &str| -> Result<Json, String> {
            if is_edn {
                return edn::parse(text);
            }
            serde_json::from_str(text).map_err(|error| format!("not JSON: {error}"))
        };
        let history = History { absent, ..History::new() };
        let reader =
            Reader { history, open: BTreeMap::new(), model, unit: "line", has_tuples: false };
        if !text.trim_start().starts_with(['[', '(']) {
            let lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
            return reader.read(lines.map(move |(nth, line)| (nth, value(line).map(Cow::Owned))));
        }
        let array = value(text).map_err(|why| ParseError { place: "the array".into(), why })?;
        let entries = array.as_array().map(Vec::as_slice).unwrap_or_default();
        Reader { unit: "entry", ..reader }
            .read(entries.iter().enumerate().map(|(nth, entry)| (nth, Ok(Cow::Borrowed(entry)))))
    }
}

#[derive(Clone)]
struct Reader {
    history: History,
    /// The open operation of each process.
    open: BTreeMap<ProcessId, OpId>,
    model: ObjectModel,
    /// What an entry is called in messages.
    unit: &'static str,
    /// Whether all values are tuples `[key, value]`.
    has_tuples: bool,
}

impl Reader {
    /// Reads all entries, which are numbered from 0.
    fn read<'t>(
        self,
        entries: impl Iterator<Item = (usize, Result<Cow<'t, Json>, String>)> + Clone,
    ) -> Result<History, ParseError> {
        let error = match self.clone().read_current(entries.clone()) {
            Ok(history) => return Ok(history),
            Err(error) => error,
        };
        // Another version of the format may be the reason. Only then is a second pass worthwhile.
        let parsed = entries.clone().filter_map(|(nth, entry)| Some((nth, entry.ok()?)));
        for (nth, entry) in parsed.clone() {
            version::check(&entry).map_err(|why| self.error(nth, why))?;
        }
        if !compat::files::has_named_faults(parsed.map(|(_, entry)| entry)) {
            return Err(error);
        }
        self.read_current(entries.map(|(nth, entry)| (nth, entry.map(compat::files::upgrade))))
    }

    fn read_current<'t>(
        mut self,
        entries: impl Iterator<Item = (usize, Result<Cow<'t, Json>, String>)> + Clone,
    ) -> Result<History, ParseError> {
        self.has_tuples = entries
            .clone()
            .find_map(|(_, entry)| reads_tuple(entry.ok()?.as_ref()))
            .unwrap_or(false);
        for (nth, entry) in entries {
            let read = entry.and_then(|entry| self.entry(&entry, nth as u64));
            read.map_err(|why| self.error(nth, why))?;
        }
        Ok(self.history)
    }

    fn error(&self, nth: usize, why: String) -> ParseError {
        ParseError { place: format!("{} {}", self.unit, nth + 1), why }
    }

    fn entry(&mut self, entry: &Json, nth: u64) -> Result<(), String> {
        version::check(entry)?;
        let entry = entry.as_object().ok_or("not an object")?;
        let at = At { nth, nanos: nanos(entry)? };
        let kind = string(entry, "type")?;
        let f = string(entry, "f")?;
        if entry.get("process").and_then(Json::as_str) == Some("nemesis") {
            let detail = entry.get("value").filter(|value| !value.is_null());
            let detail = detail.map_or(String::new(), |value| {
                value.as_str().map_or_else(|| value.to_string(), Into::into)
            });
            self.history.annotate(at, f, detail);
            return Ok(());
        }
        let process = process_id(entry)?;
        let split;
        let entry = if self.has_tuples && matches!(kind, "invoke" | "ok") {
            split = split_tuple(entry)?;
            &split
        } else {
            entry
        };
        if kind == "invoke" {
            self.invoke(process, entry, f, at)
        } else {
            self.complete(process, entry, (kind, f), at)
        }
    }

    fn invoke(
        &mut self,
        process: ProcessId,
        entry: &Map<String, Json>,
        f: &str,
        at: At,
    ) -> Result<(), String> {
        if let Some(open) = self.open.get(&process) {
            let open = self.history.operations[open.0].invoked.nth + 1;
            return Err(format!(
                "process {process} already has an open operation, invoked in {} {open}",
                self.unit
            ));
        }
        let call = self.call(entry, f)?;
        if let Some(absent) = &self.history.absent
            && self.model == ObjectModel::Kv
            && is_unsupported(&call, absent)
        {
            return Err(format!(
                "cannot check this `{f}` if absent keys read as {}: see \
                 docs/reference/history-format.md",
                quoted(absent)
            ));
        }
        self.open.insert(process.clone(), OpId(self.history.operations.len()));
        let outcome = Outcome::Unknown;
        self.history.operations.push(Operation { process, call, invoked: at, outcome });
        Ok(())
    }

    fn complete(
        &mut self,
        process: ProcessId,
        entry: &Map<String, Json>,
        (kind, f): (&str, &str),
        at: At,
    ) -> Result<(), String> {
        let id = self.open.remove(&process).ok_or_else(|| {
            let named = matches!(process, ProcessId::Name(_));
            let hint = if named { "; the process of a fault must be `nemesis`" } else { "" };
            format!("process {process} has no open operation{hint}")
        })?;
        let call = &self.history.operations[id.0].call;
        if name(call) != canonical(f) {
            return Err(format!("process {process} invoked `{}`, not `{f}`", name(call)));
        }
        if let Some(key) = entry.get("key").filter(|key| !key.is_null())
            && bytes(key) != *call.key()
        {
            return Err(format!("process {process} invoked `{f}` with another key"));
        }
        let outcome = match kind {
            "ok" => Outcome::Ok { reply: reply(call, entry)?, at },
            "fail" if entry.contains_key("found") => {
                Outcome::Ok { reply: cas_failed(call, entry)?, at }
            }
            "fail" => Outcome::Fail { at },
            "info" => Outcome::Unknown,
            other => {
                return Err(format!("`type` is `{other}`; it must be invoke, ok, fail or info"));
            }
        };
        self.history.ret(id, outcome);
        Ok(())
    }

    fn call(&self, entry: &Map<String, Json>, f: &str) -> Result<Call, String> {
        let key = entry.get("key").map_or(Bytes::new(), bytes);
        let value = || {
            entry
                .get("value")
                .filter(|value| !value.is_null())
                .map(bytes)
                .ok_or("`value` is missing")
        };
        let kv = self.model == ObjectModel::Kv;
        Ok(match canonical(f) {
            "get" => Call::Get { key },
            "put" => Call::Put { key, value: value()? },
            "append" if kv => Call::Append { key, value: value()? },
            "delete" if kv => Call::Delete { key },
            "txn" if kv => Call::Txn(txn_json::read_txn(entry)?),
            "scan" if kv => {
                let limit = match entry.get("limit") {
                    None => u32::MAX,
                    Some(limit) => limit
                        .as_u64()
                        .and_then(|limit| limit.try_into().ok())
                        .ok_or("`limit` must be a number")?,
                };
                let after = entry.get("after").and_then(nullable);
                Call::Scan { prefix: key, limit, after }
            }
            "cas" => {
                let Some([expect, value]) =
                    entry.get("value").and_then(Json::as_array).map(Vec::as_slice)
                else {
                    return Err("`value` of a cas must be [expected value, new value]".into());
                };
                Call::Cas { key, expect: condition(expect, kv)?, value: bytes(value) }
            }
            _ if kv => {
                return Err(format!(
                    "`f` is `{f}`; it must be get, put, append, delete, cas, scan or txn"
                ));
            }
            _ => return Err(format!("`f` is `{f}`; for a register it must be read, write or cas")),
        })
    }
}

/// The condition of a compare-and-set. Only a key/value store (`kv`) has versions and absent keys.
fn condition(expect: &Json, kv: bool) -> Result<Expect, String> {
    let field = |name: &str| expect.as_object().and_then(|expect| expect.get(name));
    match (field("version"), field("present")) {
        (Some(_), _) if !kv => Err("a register has no versions".into()),
        (Some(version), _) => {
            Ok(Expect::Version(version.as_u64().ok_or("`version` must be a number")?))
        }
        (None, Some(Json::Bool(true))) if kv => Ok(Expect::Present),
        _ => Ok(Expect::Value(nullable(expect))),
    }
}

/// The name of an operation without synonyms.
fn canonical(f: &str) -> &str {
    match f {
        "read" => "get",
        "write" => "put",
        other => other,
    }
}

fn reply(call: &Call, entry: &Map<String, Json>) -> Result<Reply, String> {
    let version = number(entry, "version")?;
    let value = entry.get("value").unwrap_or(&Json::Null);
    Ok(match call {
        Call::Get { .. } if !entry.contains_key("value") => {
            return Err("`value` is missing; use null for an absent key".into());
        }
        Call::Get { .. } => Reply::Value { value: nullable(value), version },
        Call::Put { .. } | Call::Append { .. } | Call::Cas { .. } => Reply::Written { version },
        Call::Delete { .. } => Reply::Deleted {
            existed: value.as_bool().ok_or("`value` of a delete must be true or false")?,
        },
        Call::Txn(_) => Reply::Txn(txn_json::read_reply(value)?),
        Call::Scan { .. } => {
            let items = value.as_array().ok_or("`value` of a scan must be a list")?;
            let item = |item: &Json| match item.as_array().map(Vec::as_slice) {
                Some([key, value]) => Ok((bytes(key), bytes(value), 0)),
                Some([key, value, version]) => Ok((
                    bytes(key),
                    bytes(value),
                    version.as_u64().ok_or("a version must be a number")?,
                )),
                _ => Err("entries of a scan must be [key, value] or [key, value, version]"),
            };
            let more = entry.get("more").and_then(Json::as_bool).unwrap_or(false);
            let items = items.iter().map(item).collect::<Result<_, _>>()?;
            Reply::Entries { items, more, index: number(entry, "log")? }
        }
    })
}

fn cas_failed(call: &Call, entry: &Map<String, Json>) -> Result<Reply, String> {
    if !matches!(call, Call::Cas { .. }) {
        return Err("only a cas can have the field `found`".into());
    }
    Ok(Reply::CasFailed { value: nullable(&entry["found"]), version: number(entry, "version")? })
}

/// The bytes of a JSON string or of `{"hex": ...}`. Any other value becomes its JSON text.
pub(super) fn bytes(json: &Json) -> Bytes {
    if let Json::String(text) = json {
        return Bytes::copy_from_slice(text.as_bytes());
    }
    let hex = json
        .as_object()
        .filter(|object| object.len() == 1)
        .and_then(|object| object.get("hex")?.as_str());
    let decoded = hex.filter(|hex| hex.is_ascii() && hex.len() % 2 == 0).and_then(|hex| {
        let pairs =
            (0..hex.len() / 2).map(|nth| u8::from_str_radix(&hex[2 * nth..2 * nth + 2], 16).ok());
        pairs.collect::<Option<Vec<u8>>>()
    });
    decoded.unwrap_or_else(|| json.to_string().into_bytes()).into()
}

pub(super) fn nullable(json: &Json) -> Option<Bytes> {
    if json.is_null() { None } else { Some(bytes(json)) }
}

/// The client. Any number, name or boolean identifies one.
fn process_id(entry: &Map<String, Json>) -> Result<ProcessId, String> {
    match entry.get("process") {
        None | Some(Json::Null) => Err("`process` is missing".into()),
        Some(Json::Array(_) | Json::Object(_)) => {
            Err("`process` must be a number or a name".into())
        }
        Some(Json::String(name)) => Ok(ProcessId::Name(name.as_str().into())),
        Some(other) => {
            let number = other.as_u64().and_then(|number| u32::try_from(number).ok());
            let name = || ProcessId::Name(other.to_string().into());
            Ok(number.map_or_else(name, ProcessId::Number))
        }
    }
}

/// The time in whole nanoseconds, or 0 if it is missing or negative: only human readers use it.
fn nanos(entry: &Map<String, Json>) -> Result<u64, String> {
    match entry.get("time") {
        None | Some(Json::Null) => Ok(0),
        Some(time) => time
            .as_u64()
            .or_else(|| time.as_f64().map(|time| time as u64))
            .ok_or_else(|| "`time` must be a number".into()),
    }
}

/// For the invocation of a read, returns whether its value is a tuple `[key, value]`, as in tests
/// that use `jepsen.independent`. Other reads have no value yet.
fn reads_tuple(entry: &Json) -> Option<bool> {
    if entry.get("type")?.as_str()? != "invoke" {
        return None;
    }
    if entry.get("key").is_some() || entry.get("f")? == "txn" {
        return Some(false);
    }
    if canonical(entry.get("f")?.as_str()?) != "get" {
        return None;
    }
    Some(entry.get("value").and_then(Json::as_array).is_some_and(|value| value.len() == 2))
}

/// Splits the tuple `[key, value]` into the fields `key` and `value`.
fn split_tuple(entry: &Map<String, Json>) -> Result<Map<String, Json>, String> {
    let Some([key, value]) = entry.get("value").and_then(Json::as_array).map(Vec::as_slice) else {
        return Err("`value` must be [key, value], as in the first read".into());
    };
    let mut split = entry.clone();
    split.insert("key".into(), key.clone());
    split.insert("value".into(), value.clone());
    Ok(split)
}

/// Whether the model of a key/value store cannot express this call if an absent key and a key with
/// the value `absent` are the same state.
fn is_unsupported(call: &Call, absent: &[u8]) -> bool {
    match call {
        Call::Append { value, .. } => value.is_empty() || !absent.is_empty(),
        Call::Cas { expect: Expect::Version(_) | Expect::Present, .. } | Call::Txn(_) => true,
        Call::Cas { value, .. } => value == absent,
        _ => false,
    }
}

pub(super) fn string<'a>(entry: &'a Map<String, Json>, name: &str) -> Result<&'a str, String> {
    let there = entry.get(name).ok_or_else(|| format!("`{name}` is missing"))?;
    there.as_str().ok_or_else(|| format!("`{name}` must be a string"))
}

/// The number in a field, or 0 if the field is missing or null.
fn number(entry: &Map<String, Json>, name: &str) -> Result<u64, String> {
    match entry.get(name) {
        None | Some(Json::Null) => Ok(0),
        Some(number) => number.as_u64().ok_or_else(|| format!("`{name}` must be a whole number")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(text: &str) -> String {
        History::parse(text, ObjectModel::Kv).expect_err("it is malformed").to_string()
    }

    const INVOKE: &str = r#"{"process":1,"type":"invoke","f":"get","key":"x"}"#;

    #[test]
    fn errors_contain_the_line_number() {
        assert!(error("\n{").starts_with("line 2: not JSON: "));
        assert!(error("[{}, 1\n2]").starts_with("the array: not JSON: "));
        assert_eq!(error("3"), "line 1: not an object");
        assert_eq!(error(&format!("[{INVOKE},\n3]")), "entry 2: not an object");
        assert_eq!(error(r#"{"process":1,"f":"get"}"#), "line 1: `type` is missing");
        assert_eq!(
            error(&format!("{INVOKE}\n{INVOKE}")),
            "line 2: process 1 already has an open operation, invoked in line 1"
        );
        assert_eq!(
            error(r#"{"process":2,"type":"ok","f":"get"}"#),
            "line 1: process 2 has no open operation"
        );
        let ok = |rest: &str| error(&format!("{INVOKE}\n{{\"process\":1,{rest}}}"));
        assert_eq!(ok(r#""type":"ok","f":"put""#), "line 2: process 1 invoked `get`, not `put`");
        assert_eq!(
            ok(r#""type":"ok","f":"get""#),
            "line 2: `value` is missing; use null for an absent key"
        );
        assert_eq!(
            ok(r#""type":"okay","f":"get""#),
            "line 2: `type` is `okay`; it must be invoke, ok, fail or info"
        );
        let add = INVOKE.replace("get", "add");
        assert_eq!(
            error(&add),
            "line 1: `f` is `add`; it must be get, put, append, delete, cas, scan or txn"
        );
        let register = History::parse(&INVOKE.replace("get", "scan"), ObjectModel::Register);
        assert_eq!(
            register.expect_err("a register has no scan").to_string(),
            "line 1: `f` is `scan`; for a register it must be read, write or cas"
        );
    }

    /// Parses a history of registers.
    fn registers(text: &str) -> History {
        History::parse(text, ObjectModel::Register).expect("it is a history")
    }

    #[test]
    fn lines_arrays_and_edn_are_equivalent() {
        let json = [
            r#"{"process":0,"type":"invoke","f":"write","value":"a","time":-5}"#,
            r#"{"process":"nemesis","type":"info","f":"cut","value":["n1"],"time":0.5}"#,
            r#"{"process":0,"type":"ok","f":"write","value":"a","time":7.9}"#,
        ];
        let edn = [
            r#"{:process 0, :type :invoke, :f :write, :value "a"}"#,
            r#"{:process :nemesis, :type :info, :f :cut, :value ["n1"]}"#,
            r#"#jepsen.history.Op{:process 0, :type :ok, :f :write, :value "a", :time 7}"#,
        ];
        let expected = registers(&json.join("\n"));
        assert_eq!((expected.operations.len(), expected.annotations.len()), (1, 1));
        assert_eq!(expected.operations[0].returned(), Some(At { nth: 2, nanos: 7 }));
        for text in [
            format!("[{}]", json.join(",\n")),
            edn.join("\n"),
            format!("[{}]", edn.join("\n")),
            format!("({})", edn.join(" ")),
        ] {
            assert_eq!(registers(&text), expected, "{text}");
        }
    }

    #[test]
    fn any_number_or_name_identifies_a_process() {
        let processes = ["0", r#""0""#, r#""client a""#, "-1", "1.5", "true", "4294967296"];
        let invoke = |process: &str| {
            format!("{{\"process\":{process},\"type\":\"invoke\",\"f\":\"read\"}}\n")
        };
        let history = registers(&processes.map(invoke).concat());
        assert_eq!(history.operations.len(), processes.len());
        assert_eq!(history.operations[2].process.to_string(), "client a");
        assert_eq!(error(&invoke("[1]")), "line 1: `process` must be a number or a name");
        assert_eq!(
            error(r#"{"process":"chaos","type":"info","f":"kill"}"#),
            "line 1: process chaos has no open operation; the process of a fault must be `nemesis`"
        );
    }

    #[test]
    fn tuples_of_independent_keys_are_split() {
        let tuples = r#"{"process":0,"type":"invoke","f":"cas","value":[7,[1,2]]}
            {"process":1,"type":"invoke","f":"read","value":[8,null]}
            {"process":0,"type":"info","f":"cas","value":[7,[1,2]]}
            {"process":1,"type":"ok","f":"read","value":[8,[3,4]]}"#;
        let fields = r#"{"process":0,"type":"invoke","f":"cas","key":7,"value":[1,2]}
            {"process":1,"type":"invoke","f":"read","key":8}
            {"process":0,"type":"info","f":"cas"}
            {"process":1,"type":"ok","f":"read","value":[3,4]}"#;
        assert_eq!(registers(tuples), registers(fields));
        assert_eq!(
            error(&tuples.replace("[8,[3,4]]", "3")),
            "line 4: `value` must be [key, value], as in the first read"
        );
    }

    #[test]
    fn calls_that_the_model_cannot_express_are_refused() {
        let parse = |f: &str, value: &str, absent: &'static str| {
            let line = format!(r#"{{"process":0,"type":"invoke","f":"{f}","value":{value}}}"#);
            History::parse_with_absent(&line, ObjectModel::Kv, Some(absent.into())).is_ok()
        };
        assert!(parse("append", "1", "") && parse("put", "\"\"", "") && parse("cas", "[0,1]", "0"));
        assert!(!parse("append", "\"\"", "") && !parse("append", "1", "0"));
        assert!(!parse("cas", "[1,0]", "0") && !parse("cas", r#"[{"version":1},2]"#, ""));
        assert!(!parse("cas", r#"[{"present":true},2]"#, ""));
    }
}
