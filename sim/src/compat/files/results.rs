//! Lines of results in formats 1 and 2, and the keys of format 1 that programs still read.

use super::check_name;
use crate::oracle::MARKS;
use serde_json::{Map, Value};

/// The keys that have another name today, each with that name.
const KEYS: [(&str, &str); 2] = [("mute", "disabled_checks"), ("unmet", "unreached")];

/// How many coverage marks an older format counts. They are the first ones of today.
fn marks_of(format: u64) -> usize {
    if format == 1 { 42 } else { 84 }
}

/// The format of a line without the key `format`, which neither 220e376 nor 6f36aba7 wrote.
pub(crate) fn unmarked_format(line: &Map<String, Value>) -> u64 {
    let marks = line.get("marks").and_then(Value::as_array).map(Vec::len);
    match marks {
        // A program has serialized a `RunSummary` itself.
        Some(marks) if marks == MARKS.len() => 3,
        _ if marks == Some(marks_of(1)) || line.contains_key("mute") => 1,
        _ => 2,
    }
}

/// Converts a line of an older format.
pub(crate) fn upgrade(line: &mut Map<String, Value>, format: u64) {
    if let Some(Value::Array(marks)) = line.get_mut("marks")
        && marks.len() == marks_of(format)
    {
        marks.resize(MARKS.len(), 0.into());
    }
    if format == 1 {
        reword(line);
    }
}

fn reword(line: &mut Map<String, Value>) {
    for (old, new) in KEYS {
        if let Some(value) = line.remove(old) {
            line.insert(new.into(), value);
        }
    }
    for (key, value) in line {
        match (key.as_str(), value) {
            ("disabled_checks" | "not_checked", Value::Array(names)) => {
                names.iter_mut().for_each(rename_check);
            }
            ("violation", violation) => {
                violation.get_mut("check").into_iter().for_each(rename_check)
            }
            _ => {}
        }
    }
}

fn rename_check(name: &mut Value) {
    if let Value::String(name) = name {
        *name = check_name(name).into();
    }
}

/// The values of a new line that format 1 has under other keys, with those keys.
pub(crate) fn earlier_keys(line: &Value) -> Map<String, Value> {
    KEYS.iter().filter_map(|(old, new)| Some((old.to_string(), line.get(new)?.clone()))).collect()
}

/// What a reader of a report must know if `runs` of its runs are in an older format.
pub(crate) fn remark(format: u64, runs: &str) -> String {
    let marks = marks_of(format);
    format!(
        "in format {format}: {runs}; they count only the first {marks} marks, and their seeds may \
         give other runs today\n"
    )
}
