//! Lines of results in format 1, and the keys of that format that programs still read.

use super::check_name;
use crate::oracle::MARKS;
use serde_json::{Map, Value};

/// The keys that have another name today, each with that name.
const KEYS: [(&str, &str); 2] = [("mute", "disabled_checks"), ("unmet", "unreached")];

/// Format 1 counts this many coverage marks. They are the first ones of today.
const OLD_MARKS: usize = 42;

/// The format of a line without the key `format`, which neither 220e376 nor 6f36aba7 wrote.
pub(crate) fn unmarked_format(line: &Map<String, Value>) -> u64 {
    let marks = line.get("marks").and_then(Value::as_array).map(Vec::len);
    if marks == Some(OLD_MARKS) || line.contains_key("mute") { 1 } else { 2 }
}

/// Converts a line of format 1.
pub(crate) fn upgrade(line: &mut Map<String, Value>) {
    for (old, new) in KEYS {
        if let Some(value) = line.remove(old) {
            line.insert(new.into(), value);
        }
    }
    if let Some(Value::Array(marks)) = line.get_mut("marks")
        && marks.len() == OLD_MARKS
    {
        marks.resize(MARKS.len(), 0.into());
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

/// What a reader of a report must know if `runs` of its runs are in format 1.
pub(crate) fn remark(runs: &str) -> String {
    format!(
        "in format 1: {runs}; they count only the first {OLD_MARKS} marks, and their seeds may \
         give other runs today\n"
    )
}
