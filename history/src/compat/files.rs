//! Histories in format 1, which 220e376 read. Every client had a number there, and every name in
//! `process` marked an annotation. Today only `nemesis` does.

use crate::version;
use serde_json::Value as Json;
use std::borrow::Cow;

const OPERATIONS: [&str; 9] =
    ["get", "read", "put", "write", "append", "delete", "cas", "scan", "txn"];

/// Whether an entry can be a client's, perhaps with a mistake. To take it for a fault would leave
/// its operation unchecked.
fn resembles_operation(entry: &Json) -> bool {
    let is_named = |f: &str| OPERATIONS.iter().any(|name| name.eq_ignore_ascii_case(f));
    let has_result = entry["type"] == "ok" && entry.get("value").is_some();
    entry["type"] != "info"
        && (entry["f"].as_str().is_some_and(is_named) || entry.get("key").is_some() || has_result)
}

/// Whether a history has faults under other names than `nemesis`, and no client with a name.
pub(crate) fn has_named_faults<'t>(entries: impl Iterator<Item = Cow<'t, Json>>) -> bool {
    let (mut has_client, mut has_fault) = (false, false);
    for entry in entries {
        if version::of(&entry).is_some_and(|version| version != "1") {
            return false;
        }
        match entry["process"].as_str() {
            None => has_client = true,
            Some("nemesis") => {}
            Some(_) if resembles_operation(&entry) => return false,
            Some(_) => has_fault = true,
        }
    }
    has_client && has_fault
}

/// Gives a fault the name `nemesis`.
pub(crate) fn upgrade(mut entry: Cow<'_, Json>) -> Cow<'_, Json> {
    if entry["process"].is_string() {
        entry.to_mut()["process"] = "nemesis".into();
    }
    entry
}
