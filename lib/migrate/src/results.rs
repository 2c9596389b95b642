//! Lines of results in formats 1 and 2.

use crate::checks::check_name;
use serde_json::{Map, Value};

/// The keys that have another name today, each with that name.
const KEYS: [(&str, &str); 2] = [("mute", "disabled_checks"), ("unmet", "unreached")];

/// Converts a line that states this `format`, or none, for a reader that counts `marks` coverage
/// marks. Returns the format in which the line was written.
pub fn upgrade(line: &mut Map<String, Value>, format: Option<u64>, marks: usize) -> u64 {
    let format = format.unwrap_or_else(|| unmarked_format(line, marks));
    if format <= 2
        && let Some(Value::Array(counts)) = line.get_mut("marks")
        && counts.len() == marks_of(format)
    {
        counts.resize(marks, 0.into());
    }
    if format == 1 {
        reword(line);
    }
    format
}

/// What a reader of a report must know if `runs` of its runs are in an older format.
pub fn remark(format: u64, runs: &str) -> String {
    let marks = marks_of(format);
    format!(
        "in format {format}: {runs}; they count only the first {marks} marks, and their seeds may \
         give other runs today\n"
    )
}

/// How many coverage marks an older format counts. They are the first ones of today.
fn marks_of(format: u64) -> usize {
    if format == 1 { 42 } else { 84 }
}

/// The format of a line without the key `format`, which neither 0.1.0 nor 0.1.1 wrote.
fn unmarked_format(line: &Map<String, Value>, current_marks: usize) -> u64 {
    let marks = line.get("marks").and_then(Value::as_array).map(Vec::len);
    match marks {
        // A program has serialized a `RunSummary` itself.
        Some(marks) if marks == current_marks => 3,
        _ if marks == Some(marks_of(1)) || line.contains_key("mute") => 1,
        _ => 2,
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
