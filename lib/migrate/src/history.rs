//! Histories in format 1, which 0.1.0 read. Every client had a number there, and every name in
//! `process` marked an annotation. Today only `nemesis` does.
//!
//! A history can be larger than memory, so this module judges its entries one by one.

use serde_json::Value as Json;

const OPERATIONS: [&str; 9] =
    ["get", "read", "put", "write", "append", "delete", "cas", "scan", "txn"];

/// Whether an entry can be a client's, perhaps with a mistake. To take it for a fault would leave
/// its operation unchecked.
fn resembles_operation(entry: &Json, is_foreign_operation: fn(&str) -> bool) -> bool {
    let is_named = |f: &str| {
        is_foreign_operation(f) || OPERATIONS.iter().any(|name| name.eq_ignore_ascii_case(f))
    };
    let has_result = entry["type"] == "ok" && entry.get("value").is_some();
    entry["type"] != "info"
        && (entry["f"].as_str().is_some_and(is_named) || entry.get("key").is_some() || has_result)
}

/// Whether a history has faults under other names than `nemesis`, and no client with a name.
#[derive(Default)]
pub struct NamedFaults {
    has_client: bool,
    has_fault: bool,
    is_excluded: bool,
}

impl NamedFaults {
    /// Takes the next entry, and the `version` that it states. `is_foreign_operation` recognizes
    /// the operations of models that the reader lacks.
    pub fn observe(
        &mut self,
        entry: &Json,
        version: Option<&str>,
        is_foreign_operation: fn(&str) -> bool,
    ) {
        self.is_excluded |= version.is_some_and(|version| version != "1");
        match entry["process"].as_str() {
            None => self.has_client = true,
            Some("nemesis") => {}
            Some(_) if resembles_operation(entry, is_foreign_operation) => self.is_excluded = true,
            Some(_) => self.has_fault = true,
        }
    }

    /// Whether the entries so far are those of such a history.
    pub fn are_present(&self) -> bool {
        self.has_client && self.has_fault && !self.is_excluded
    }
}

/// Whether an entry is a fault, in a history with [`NamedFaults`].
pub fn is_fault(entry: &Json) -> bool {
    entry["process"].is_string()
}

/// Whether an operation is written exactly as by 0.1.0 and 0.1.1, which added no mark.
pub fn is_own(entry: &Json, text: &[u8]) -> bool {
    ["index", "time", "process"].iter().all(|field| entry[field].is_u64())
        && (entry["key"].is_string() || entry["value"][0]["f"].is_string())
        && !matches!(entry["f"].as_str(), Some("read" | "write"))
        && serde_json::to_vec(entry).is_ok_and(|own| own == text)
}
