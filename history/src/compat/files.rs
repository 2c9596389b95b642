//! Histories in format 1, which 220e376 read. Every client had a number there, and every name in
//! `process` marked an annotation. Today only `nemesis` does.

use crate::version;
use serde_json::Value as Json;
use std::borrow::Cow;

/// The operations of format 1.
const OPERATIONS: [&str; 8] = ["get", "read", "put", "write", "append", "delete", "cas", "scan"];

/// Whether a history has faults under other names than `nemesis`, and no client with a name.
pub(crate) fn has_named_faults<'t>(entries: impl Iterator<Item = Cow<'t, Json>>) -> bool {
    let (mut has_client, mut has_fault) = (false, false);
    for entry in entries {
        if version::of(&entry).is_some_and(|version| version != "1") {
            return false;
        }
        let is_operation = entry["f"].as_str().is_some_and(|f| OPERATIONS.contains(&f));
        match entry["process"].as_str() {
            None => has_client = true,
            Some("nemesis") => {}
            Some(_) if is_operation && entry["type"] != "info" => return false,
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
