//! The parts that a teacher names on a command line, such as `2,3A,3B`.

use std::collections::BTreeSet;

/// The parts with these names. The number of a lab stands for all its parts, and no name for all
/// parts of the course.
pub fn select_parts(names: &[String]) -> Result<BTreeSet<&'static str>, String> {
    let all = || tester::PARTS.iter().map(|part| part.name);
    let mut parts = BTreeSet::new();
    for name in names {
        let matches = |part: &&str| part.eq_ignore_ascii_case(name) || lab_of(part) == name;
        if !all().any(|part| matches(&part)) {
            return Err(format!("there is no lab or part `{name}` (see `course parts`)"));
        }
        parts.extend(all().filter(matches));
    }
    Ok(if names.is_empty() { all().collect() } else { parts })
}

/// The number of the lab of a part: `3` for `3B`.
pub fn lab_of(part: &str) -> &str {
    part.trim_end_matches(char::is_alphabetic)
}
