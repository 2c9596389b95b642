//! Reads the calls and replies of a history, with the vocabulary of Jepsen.
//! `docs/reference/history-format.md` describes the format.

use super::txn_json::{self, Fields};
use super::write::name;
use super::{Call, Expect, Operation, ProcessId, Reply, Value, quoted};
use bytes::Bytes;
use serde_json::{Map, Value as Json};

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

/// The call of an invocation.
pub(super) fn call(
    entry: &Fields,
    model: ObjectModel,
    absent: Option<&Value>,
) -> Result<Call, String> {
    let (f, kv) = (string(entry, "f")?, model == ObjectModel::Kv);
    let call = call_of_model(entry, f, kv)?;
    match absent {
        Some(absent) if kv && is_unsupported(&call, absent) => Err(format!(
            "cannot check this `{f}` if absent keys read as {}: see \
             docs/reference/history-format.md",
            quoted(absent)
        )),
        _ => Ok(call),
    }
}

/// Refuses a completion that belongs to another call.
pub(super) fn check_completion(operation: &Operation, entry: &Fields) -> Result<(), String> {
    let (process, call) = (&operation.process, &operation.call);
    let f = string(entry, "f")?;
    if name(call) != canonical(f) {
        return Err(format!("process {process} invoked `{}`, not `{f}`", name(call)));
    }
    match entry.get("key").and_then(nullable) {
        Some(key) if key != operation.call.key() => {
            Err(format!("process {process} invoked `{f}` with another key"))
        }
        _ => Ok(()),
    }
}

/// The model of Jepsen that has this operation, if no checker here has that model.
pub(super) fn foreign_model(f: &str) -> Option<&'static str> {
    match f {
        "transfer" | "deposit" | "withdraw" => Some("a bank"),
        "add" | "inc" | "incr" | "increment" | "decrement" => Some("a set or a counter"),
        "enqueue" | "dequeue" | "drain" | "send" | "poll" => Some("a queue"),
        "acquire" | "release" => Some("a lock"),
        _ => None,
    }
}

fn call_of_model(entry: &Fields, f: &str, kv: bool) -> Result<Call, String> {
    let key = entry.get("key").map_or(Bytes::new(), bytes);
    let value = || {
        entry.get("value").filter(|value| !value.is_null()).map(bytes).ok_or("`value` is missing")
    };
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
                    .ok_or("`limit` must be a whole number")?,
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
        _ => {
            let valid = match kv {
                true => "it must be get, put, append, delete, cas, scan or txn",
                false => "for a register it must be read, write or cas",
            };
            let model = foreign_model(f).map(|model| format!(" ({model} cannot be checked)"));
            return Err(format!("`f` is `{f}`; {valid}{}", model.unwrap_or_default()));
        }
    })
}

/// The condition of a compare-and-set. Only a key/value store (`kv`) has versions and absent keys.
fn condition(expect: &Json, kv: bool) -> Result<Expect, String> {
    // An object with more fields is a value, such as a document with its own version.
    let field = |name: &str| expect.as_object().filter(|it| it.len() == 1)?.get(name);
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
pub(super) fn canonical(f: &str) -> &str {
    match f {
        "read" => "get",
        "write" => "put",
        other => other,
    }
}

pub(super) fn reply(call: &Call, entry: &Map<String, Json>) -> Result<Reply, String> {
    let version = number(entry, "version")?;
    let value = entry.get("value").unwrap_or(&Json::Null);
    Ok(match call {
        Call::Get { .. } if !entry.contains_key("value") => {
            return Err("`value` is missing; use null for an absent key".into());
        }
        Call::Get { .. } => Reply::Value { value: nullable(value), version },
        Call::Cas { .. } if *value == false => {
            return Err("this cas is `ok` with the value false; a mismatch must be `fail`".into());
        }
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

pub(super) fn cas_failed(call: &Call, entry: &Map<String, Json>) -> Result<Reply, String> {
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
    // Some tools write the number 1 as `1.0`. Above 2^53, a float may be rounded.
    let is_whole = |number: &f64| number.fract() == 0.0 && number.abs() < 9e15;
    if let Some(number) = json.as_f64().filter(is_whole) {
        return Bytes::copy_from_slice((number as i64).to_string().as_bytes());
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
    // A copy has no spare capacity.
    Bytes::copy_from_slice(&decoded.unwrap_or_else(|| json.to_string().into_bytes()))
}

pub(super) fn nullable(json: &Json) -> Option<Bytes> {
    if json.is_null() { None } else { Some(bytes(json)) }
}

/// The client. Any number, name or boolean identifies one.
pub(super) fn process_id(entry: &Map<String, Json>) -> Result<ProcessId, String> {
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
pub(super) fn nanos(entry: &Map<String, Json>) -> Result<u64, String> {
    match entry.get("time") {
        None | Some(Json::Null) => Ok(0),
        Some(time) => time
            .as_u64()
            .or_else(|| time.as_f64().map(|time| time as u64))
            .ok_or_else(|| "`time` must be a number".into()),
    }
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
    use crate::{At, History};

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
            "line 1: `f` is `add`; it must be get, put, append, delete, cas, scan or txn \
             (a set or a counter cannot be checked)"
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
