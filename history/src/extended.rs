//! The extended operations of transactions, as text and as JSON.

use super::parse::{nullable, string};
use super::quoted;
use super::txn_json::{Fields, required};
use super::write::text;
use kvapi::{ExtendedOp, Requirement};
use serde_json::{Value as Json, json};
use std::num::NonZeroU32;

/// `key` is quoted.
pub(super) fn describe(op: &ExtendedOp, key: &str) -> String {
    match op {
        ExtendedOp::Require { test, next } => {
            let test = match test {
                Requirement::Absent => "is absent".into(),
                Requirement::Present => "is present".into(),
                Requirement::Equal(value) => format!("is {}", quoted(value)),
                Requirement::Unequal(value) => format!("is not {}", quoted(value)),
                Requirement::TtlBelow(u64::MAX) => "has a ttl".into(),
                Requirement::TtlAbove(u64::MAX) => "has no ttl".into(),
                Requirement::TtlBelow(millis) => format!("lives less than {millis} ms"),
                Requirement::TtlAbove(millis) => format!("lives more than {millis} ms"),
            };
            format!("skip {next} unless {key} {test}")
        }
        ExtendedOp::SetRange { offset, bytes } => {
            format!("set {key} from byte {offset} to {}", quoted(bytes))
        }
        ExtendedOp::AddDecimal(amount) => format!("add {} to {key}", quoted(amount)),
        ExtendedOp::CopyPrevious => format!("copy that key to {key}"),
        ExtendedOp::Clear { .. } => format!("clear the store of {key}"),
    }
}

pub(super) fn write(op: &ExtendedOp) -> Json {
    match op {
        ExtendedOp::Require { test, next } => {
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
        ExtendedOp::SetRange { offset, bytes } => {
            json!({"f": "set-range", "offset": offset, "value": text(bytes)})
        }
        ExtendedOp::AddDecimal(amount) => json!({"f": "add-decimal", "value": text(amount)}),
        ExtendedOp::CopyPrevious => json!({"f": "copy-previous"}),
        ExtendedOp::Clear { shards, listed } => {
            json!({"f": "clear", "shards": shards, "listed": listed})
        }
    }
}

/// `None` if `f` names no extended operation.
pub(super) fn read(op: &Fields) -> Result<Option<ExtendedOp>, String> {
    let value = || op.get("value").and_then(nullable).ok_or("`value` is missing");
    let name = string(op, "f")?;
    let extended = match name {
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
            ExtendedOp::Require { test, next: required(op, "next")? }
        }
        "set-range" => ExtendedOp::SetRange { offset: required(op, "offset")?, bytes: value()? },
        "add-decimal" => ExtendedOp::AddDecimal(value()?),
        "copy-previous" => ExtendedOp::CopyPrevious,
        "clear" => {
            let shards = required::<NonZeroU32>(op, "shards")?.get();
            ExtendedOp::Clear { shards, listed: required(op, "listed")? }
        }
        _ => return Ok(None),
    };
    if op.get("if").is_some_and(|condition| !condition.is_null()) {
        return Err(format!("`{name}` takes no `if`; put a `require` before it"));
    }
    Ok(Some(extended))
}
