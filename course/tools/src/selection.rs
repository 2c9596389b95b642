//! The parts that a teacher names on a command line, such as `2,3A,3B`.

use std::collections::BTreeSet;

/// The name that stands for each part of the course.
pub const ALL: &str = "all";
/// The only part that a command takes only if it is named.
pub const MAP_REDUCE: &str = "1";

/// The parts with these names. The number of a lab stands for all its parts. No name stands for
/// labs 2 to 5, so that a command line from release 0.1.3 gives the same grades and quizzes.
pub fn select_parts(names: &[String]) -> Result<BTreeSet<&'static str>, String> {
    let all = || tester::all_parts().map(|part| part.name);
    let mut parts = BTreeSet::new();
    for name in names {
        let matches =
            |part: &&str| [part, lab_of(part), ALL].iter().any(|it| it.eq_ignore_ascii_case(name));
        if !all().any(|part| matches(&part)) {
            return Err(format!("there is no lab or part `{name}` (see `course parts`)"));
        }
        parts.extend(all().filter(matches));
    }
    Ok(if names.is_empty() { all().filter(|it| *it != MAP_REDUCE).collect() } else { parts })
}

/// The number of the lab of a part: `3` for `3B`.
pub fn lab_of(part: &str) -> &str {
    part.trim_end_matches(char::is_alphabetic)
}

#[test]
fn lab_1_is_selected_only_by_a_name() {
    let selected =
        |names: &[&str]| select_parts(&Vec::from_iter(names.iter().map(|it| (*it).into())));
    let later = BTreeSet::from_iter(tester::PARTS.iter().map(|part| part.name));
    assert_eq!(selected(&[]), Ok(later.clone()));
    assert_eq!(selected(&["ALL"]), Ok(&later | &BTreeSet::from(["1"])));
    assert_eq!(selected(&["1", "2"]), Ok(BTreeSet::from(["1", "2"])));
}
