//! The parts that a teacher names on a command line, such as `2,3A,3B`.

use std::collections::BTreeSet;

/// The name that stands for each part of the course.
pub const ALL: &str = "all";

/// The parts with these names. The number of a lab stands for all its parts.
pub fn select_parts(names: &[String]) -> Result<BTreeSet<&'static str>, String> {
    let all = || tester::PARTS.iter().map(|part| part.name);
    let mut parts = BTreeSet::new();
    for name in names {
        let matches =
            |part: &&str| [part, lab_of(part), ALL].iter().any(|it| it.eq_ignore_ascii_case(name));
        if !all().any(|part| matches(&part)) {
            return Err(format!("there is no lab or part `{name}` (see `course parts`)"));
        }
        parts.extend(all().filter(matches));
    }
    Ok(parts)
}

/// The number of the lab of a part: `3` for `3B`.
pub fn lab_of(part: &str) -> &str {
    part.trim_end_matches(char::is_alphabetic)
}

#[test]
fn a_name_selects_a_part_a_lab_or_the_whole_course() {
    let selected =
        |names: &[&str]| select_parts(&Vec::from_iter(names.iter().map(|it| (*it).into())));
    assert_eq!(selected(&["ALL"]), Ok(tester::PARTS.iter().map(|part| part.name).collect()));
    assert_eq!(selected(&["1", "3b", "4"]), Ok(BTreeSet::from(["1", "3B", "4A", "4B", "4C"])));
}
