//! Writes and reads transactions and their replies as JSON. `docs/reference/history-format.md`
//! describes the format.

use super::ReportedKey;
use super::parse::{bytes, nullable, string};
use super::write::text;
use kvapi::{
    KeyGuard, KeyInfo, OpKind, OpResult, OpStatus, Precondition, Requirement, Ttl, Txn, TxnOp,
    TxnReply,
};
use serde_json::{Map, Value as Json, json};
use std::num::NonZeroU32;

pub(super) type Fields = Map<String, Json>;

/// The names of the statuses without a count.
const STATUSES: [(&str, OpStatus); 6] = [
    ("done", OpStatus::Done),
    ("condition-failed", OpStatus::ConditionFailed),
    ("not-a-number", OpStatus::NotANumber),
    ("overflow", OpStatus::Overflow),
    ("value-too-large", OpStatus::ValueTooLarge),
    ("reply-too-large", OpStatus::ReplyTooLarge),
];

/// The `value` of an invocation.
pub(super) fn write_ops(txn: &Txn) -> Json {
    txn.ops.iter().map(write_op).collect()
}

/// The field `guards`.
pub(super) fn write_guards(txn: &Txn) -> Json {
    txn.guards.iter().map(|guard| json!([text(&guard.key), guard.revision])).collect()
}

fn write_op(op: &TxnOp) -> Json {
    let mut json = write_kind(&op.kind);
    match op.condition {
        Precondition::Always => {}
        Precondition::Absent => json["if"] = json!("absent"),
        Precondition::Present => json["if"] = json!("present"),
        Precondition::Version(version) => json["if"] = json!({ "version": version }),
        Precondition::ValueRevision(at) => json["if"] = json!({ "value_revision": at }),
    }
    json["key"] = text(&op.key);
    if op.returns_value {
        json["get"] = json!(true);
    }
    json
}

fn write_kind(kind: &OpKind) -> Json {
    let write_ttl = |ttl: Ttl| match ttl {
        Ttl::Keep => json!("keep"),
        Ttl::Never => Json::Null,
        Ttl::Millis(millis) => json!(millis),
    };
    match *kind {
        OpKind::Read => json!({"f": "read"}),
        OpKind::Set { ref value, flags, ttl } => {
            json!({"f": "set", "value": text(value), "flags": flags, "ttl": write_ttl(ttl)})
        }
        OpKind::Append(ref value) => json!({"f": "append", "value": text(value)}),
        OpKind::Prepend(ref value) => json!({"f": "prepend", "value": text(value)}),
        OpKind::Delete => json!({"f": "delete"}),
        OpKind::Touch(ttl) => json!({"f": "touch", "ttl": write_ttl(ttl)}),
        OpKind::Incr(by) => json!({"f": "incr", "value": by}),
        OpKind::IncrUnsigned(by) => json!({"f": "incr-unsigned", "value": by}),
        OpKind::DecrUnsigned(by) => json!({"f": "decr-unsigned", "value": by}),
        OpKind::Require { ref test, next } => {
            let (test, value) = match test {
                Requirement::Absent => ("absent", Json::Null),
                Requirement::Present => ("present", Json::Null),
                Requirement::Equal(value) => ("equal", text(value)),
                Requirement::Unequal(value) => ("unequal", text(value)),
                Requirement::TtlBelow(millis) => ("ttl-below", json!(millis)),
                Requirement::TtlAbove(millis) => ("ttl-above", json!(millis)),
            };
            json!({"f": "require", "test": test, "value": value, "next": next})
        }
        OpKind::SetRange { offset, ref bytes } => {
            json!({"f": "set-range", "offset": offset, "value": text(bytes)})
        }
        OpKind::AddDecimal(ref amount) => json!({"f": "add-decimal", "value": text(amount)}),
        OpKind::CopyPrevious => json!({"f": "copy-previous"}),
        OpKind::Clear { shards, listed } => {
            json!({"f": "clear", "shards": shards, "listed": listed})
        }
    }
}

/// The `value` of a completion.
pub(super) fn write_reply(reply: &TxnReply) -> Json {
    match reply {
        TxnReply::Aborted => json!("aborted"),
        TxnReply::Committed(results) => results.iter().map(write_result).collect(),
    }
}

fn write_result(result: &OpResult) -> Json {
    let mut json = match result.status {
        // No counter is outside of the range of JSON's integers, but a faulty reply can be.
        OpStatus::Counted(count) => {
            let count = serde_json::to_value(count).unwrap_or_else(|_| count.to_string().into());
            json!({ "count": count })
        }
        status => {
            let name = STATUSES.iter().find(|(_, other)| *other == status).map(|(name, _)| name);
            json!({ "status": name })
        }
    };
    match ReportedKey::of(result.before) {
        ReportedKey::Nothing => {}
        ReportedKey::Absent => json["before"] = Json::Null,
        ReportedKey::Present { len, flags } => json["before"] = json!({"len": len, "flags": flags}),
        ReportedKey::Full(info) => {
            json["before"] = json!({"len": info.len, "flags": info.flags, "version": info.version,
                "revision": info.revision, "value_revision": info.value_revision,
                "ttl": info.ttl_millis});
        }
    }
    if let Some(value) = &result.value {
        json["value"] = text(value);
    }
    json
}

/// Reads the transaction of an invocation.
pub(super) fn read_txn(entry: &Fields) -> Result<Txn, String> {
    let ops = entry.get("value").and_then(Json::as_array);
    let ops = read_each(ops.ok_or("`value` of a txn must be a list")?, "operation", read_op)?;
    let guard = |guard: &Json| match guard.as_array()?.as_slice() {
        [key, revision] => Some(KeyGuard { key: bytes(key), revision: revision.as_u64()? }),
        _ => None,
    };
    let guards = match entry.get("guards") {
        None | Some(Json::Null) => Some(Vec::new()),
        Some(guards) => guards.as_array().and_then(|guards| guards.iter().map(guard).collect()),
    };
    Ok(Txn { guards: guards.ok_or("`guards` must be a list of [key, revision]")?, ops })
}

/// Reads a list of objects. An error names the object as `what` with its number, counted from 1.
fn read_each<T>(
    list: &[Json],
    what: &str,
    read: fn(&Fields) -> Result<T, String>,
) -> Result<Vec<T>, String> {
    let read_one = |(item, nth): (&Json, usize)| {
        let item = item.as_object().ok_or_else(|| "not an object".to_string()).and_then(read);
        item.map_err(|why| format!("{what} {nth}: {why}"))
    };
    list.iter().zip(1..).map(read_one).collect()
}

fn read_op(op: &Fields) -> Result<TxnOp, String> {
    let kind = read_kind(op)?;
    if !kind.takes_condition() && op.get("if").is_some_and(|condition| !condition.is_null()) {
        return Err(format!("`{}` takes no `if`; put a `require` before it", string(op, "f")?));
    }
    let condition = read_condition(op)?;
    let key = op.get("key").and_then(nullable).ok_or("`key` is missing")?;
    let returns_value = op.get("get").map_or(Some(false), Json::as_bool);
    let returns_value = returns_value.ok_or("`get` must be true or false")?;
    Ok(TxnOp { key, condition, kind, returns_value })
}

fn read_kind(op: &Fields) -> Result<OpKind, String> {
    let value = || op.get("value").and_then(nullable).ok_or("`value` is missing");
    let ttl = || match op.get("ttl").and_then(Json::as_str) {
        Some("keep") => Ok(Ttl::Keep),
        _ => integer(op, "ttl").map(|millis| millis.map_or(Ttl::Never, Ttl::Millis)),
    };
    Ok(match string(op, "f")? {
        "read" => OpKind::Read,
        "set" => {
            OpKind::Set { value: value()?, flags: integer(op, "flags")?.unwrap_or(0), ttl: ttl()? }
        }
        "append" => OpKind::Append(value()?),
        "prepend" => OpKind::Prepend(value()?),
        "delete" => OpKind::Delete,
        "touch" => OpKind::Touch(ttl()?),
        "incr" => OpKind::Incr(required(op, "value")?),
        "incr-unsigned" => OpKind::IncrUnsigned(required(op, "value")?),
        "decr-unsigned" => OpKind::DecrUnsigned(required(op, "value")?),
        "require" => {
            let test = match string(op, "test")? {
                "absent" => Requirement::Absent,
                "present" => Requirement::Present,
                "equal" => Requirement::Equal(value()?),
                "unequal" => Requirement::Unequal(value()?),
                "ttl-below" => Requirement::TtlBelow(required(op, "value")?),
                "ttl-above" => Requirement::TtlAbove(required(op, "value")?),
                _ => {
                    let tests = "absent, present, equal, unequal, ttl-below or ttl-above";
                    return Err(format!("`test` must be {tests}"));
                }
            };
            OpKind::Require { test, next: required(op, "next")? }
        }
        "set-range" => OpKind::SetRange { offset: required(op, "offset")?, bytes: value()? },
        "add-decimal" => OpKind::AddDecimal(value()?),
        "copy-previous" => OpKind::CopyPrevious,
        "clear" => {
            let shards = required::<NonZeroU32>(op, "shards")?.get();
            OpKind::Clear { shards, listed: required(op, "listed")? }
        }
        other => {
            return Err(format!(
                "`f` is `{other}`; it must be read, set, append, prepend, delete, touch, incr, \
                 incr-unsigned, decr-unsigned, require, set-range, add-decimal, copy-previous or \
                 clear"
            ));
        }
    })
}

fn read_condition(op: &Fields) -> Result<Precondition, String> {
    Ok(match op.get("if").unwrap_or(&Json::Null) {
        Json::Null => Precondition::Always,
        name if name == "absent" => Precondition::Absent,
        name if name == "present" => Precondition::Present,
        Json::Object(test) if test.contains_key("version") => {
            Precondition::Version(required(test, "version")?)
        }
        Json::Object(test) => Precondition::ValueRevision(required(test, "value_revision")?),
        _ => return Err("`if` must be absent, present, a version or a value revision".into()),
    })
}

/// Reads the `value` of a completion.
pub(super) fn read_reply(value: &Json) -> Result<TxnReply, String> {
    match value {
        Json::Array(results) => read_each(results, "result", read_result).map(TxnReply::Committed),
        name if name == "aborted" => Ok(TxnReply::Aborted),
        _ => Err("`value` of a completed txn must be a list or `aborted`".into()),
    }
}

fn read_result(result: &Fields) -> Result<OpResult, String> {
    let status = match integer(result, "count")? {
        Some(count) => OpStatus::Counted(count),
        None => {
            let name = string(result, "status")?;
            let found = STATUSES.iter().find(|(other, _)| *other == name).ok_or_else(|| {
                let names = STATUSES.map(|(name, _)| name).join(", ");
                format!("`status` is `{name}`; it must be one of {names}")
            })?;
            found.1
        }
    };
    let before = match result.get("before") {
        None => ReportedKey::Nothing,
        Some(Json::Null) => ReportedKey::Absent,
        Some(Json::Object(key)) => match integer(key, "version")? {
            None | Some(0) => {
                ReportedKey::Present { len: integer(key, "len")?, flags: integer(key, "flags")? }
            }
            Some(version) => ReportedKey::Full(KeyInfo {
                len: required(key, "len")?,
                flags: required(key, "flags")?,
                version,
                revision: required(key, "revision")?,
                value_revision: required(key, "value_revision")?,
                ttl_millis: integer(key, "ttl")?,
            }),
        },
        Some(_) => return Err("`before` must be an object or null".into()),
    };
    Ok(OpResult { status, before: before.before(), value: result.get("value").and_then(nullable) })
}

/// The integer in a field, as a number or as a string. `None` if the field is missing or null.
fn integer<T: std::str::FromStr>(fields: &Fields, name: &str) -> Result<Option<T>, String> {
    let digits = match fields.get(name) {
        None | Some(Json::Null) => return Ok(None),
        Some(Json::String(digits)) => digits.clone(),
        Some(other) => other.to_string(),
    };
    digits.parse().map(Some).map_err(|_| format!("`{name}` is not a whole number in its range"))
}

pub(super) fn required<T: std::str::FromStr>(fields: &Fields, name: &str) -> Result<T, String> {
    integer(fields, name)?.ok_or_else(|| format!("`{name}` is missing"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{At, Call, History, ObjectModel, Outcome, Reply};

    #[test]
    fn a_prepend_stays_a_prepend_whatever_version_it_expects() {
        for tag in 0..16 {
            let version = 0xff6f_7000_0000_0001_u64 + (tag << 32);
            let op = json!({"f": "prepend", "key": "k", "value": "12345678",
                "if": {"version": version}});
            let read = read_op(op.as_object().unwrap()).unwrap();
            assert_eq!(read.kind, OpKind::Prepend("12345678".into()));
            assert_eq!(read.condition, Precondition::Version(version));
        }
    }

    #[test]
    fn transactions_survive_writing_and_parsing() {
        let set = |flags, ttl| OpKind::Set { value: vec![0xff].into(), flags, ttl };
        let ops = vec![
            TxnOp::get("a"),
            TxnOp::new("b", set(7, Ttl::Millis(5))).only_if(Precondition::Absent),
            TxnOp::new("b", set(0, Ttl::Keep)).only_if(Precondition::Present).returning_value(),
            TxnOp::new("b", OpKind::Append("x".into())).only_if(Precondition::Version(0)),
            TxnOp::new("b", OpKind::Prepend("y".into())).only_if(Precondition::ValueRevision(9)),
            TxnOp::new("b", OpKind::Delete),
            TxnOp::new("b", OpKind::Touch(Ttl::Never)),
            TxnOp::new("b", OpKind::Incr(i64::MIN)),
            TxnOp::new("b", OpKind::IncrUnsigned(u64::MAX)),
            TxnOp::new("b", OpKind::DecrUnsigned(1)),
            TxnOp::require("b", Requirement::Absent, 1),
            TxnOp::require("b", Requirement::Present, 0),
            TxnOp::require("b", Requirement::Equal("x".into()), 2),
            TxnOp::require("b", Requirement::Unequal("".into()), 1),
            TxnOp::require("b", Requirement::EXPIRES, 1),
            TxnOp::require("b", Requirement::TtlAbove(5), 1),
            TxnOp::new("b", OpKind::SetRange { offset: 2, bytes: "x".into() }),
            TxnOp::new("b", OpKind::AddDecimal("1.50".into())).returning_value(),
            TxnOp::new("a", OpKind::CopyPrevious),
            TxnOp::new("a", OpKind::Clear { shards: 2, listed: 3 }),
        ];
        let ttl_millis = Some(6);
        let info =
            KeyInfo { len: 1, flags: 2, version: 3, revision: 5, value_revision: 4, ttl_millis };
        let keys = [
            ReportedKey::Nothing,
            ReportedKey::Absent,
            ReportedKey::PRESENT,
            ReportedKey::Present { len: Some(1), flags: Some(2) },
            ReportedKey::Full(info),
        ];
        let counts = [-1, u64::MAX.into(), i128::MAX].map(OpStatus::Counted);
        let statuses = STATUSES.map(|(_, status)| status).into_iter().chain(counts);
        let results = statuses.zip(keys.iter().cycle()).map(|(status, key)| {
            let value = (status == OpStatus::Done).then(|| "v".into());
            OpResult { status, before: key.before(), value }
        });
        let guards = vec![KeyGuard { key: "g".into(), revision: 3 }];
        let mut history = History::new();
        for (nth, txn, reply) in [
            (0, Txn { guards: Vec::new(), ops }, TxnReply::Committed(results.collect())),
            (2, Txn { guards, ops: Vec::new() }, TxnReply::Aborted),
            (4, Txn::default(), TxnReply::Committed(Vec::new())),
        ] {
            let id = history.invoke(0, Call::Txn(txn), At { nth, nanos: 0 });
            let at = At { nth: nth + 1, nanos: 0 };
            history.ret(id, Outcome::Ok { reply: Reply::Txn(reply), at });
        }
        let lines = history.to_lines();
        assert_eq!(History::parse(&lines, ObjectModel::Kv), Ok(history), "{lines}");
    }

    #[test]
    fn an_error_names_the_operation_or_the_result() {
        let error = |ops: &str, results: &str| {
            let line = |kind: &str, value: &str| {
                format!("{{\"process\":0,\"type\":\"{kind}\",\"f\":\"txn\",\"value\":{value}}}\n")
            };
            let text = line("invoke", ops) + &line("ok", results);
            History::parse(&text, ObjectModel::Kv).expect_err("it is malformed").to_string()
        };
        assert_eq!(error("3", "[]"), "line 1: `value` of a txn must be a list");
        assert_eq!(error(r#"[{"f":"read"}]"#, "[]"), "line 1: operation 1: `key` is missing");
        assert_eq!(
            error(r#"[{"f":"read","key":1},{"f":"incr-unsigned","key":1,"value":-1}]"#, "[]"),
            "line 1: operation 2: `value` is not a whole number in its range"
        );
        assert_eq!(
            error("[]", r#"[{"status":"done","before":{"version":1}}]"#),
            "line 2: result 1: `len` is missing"
        );
    }
}
