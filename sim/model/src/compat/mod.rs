//! The plans and check names of earlier releases.

pub(crate) mod plan_meaning;
pub(crate) mod plan_words;

/// The checks that have another name today, each with that name.
pub const CHECKS: [(&str, &str); 7] = [
    ("ack-honest", "reply-matches-log"),
    ("no-un-append", "acked-entry-retained"),
    ("ordering", "index-order"),
    ("refused-disk", "recovery-refused"),
    ("snapshot-honest", "snapshot-matches-log"),
    ("stuck", "budget-exceeded"),
    ("undecided", "checker-inconclusive"),
];

/// Today's name of a check.
pub fn check_name(name: &str) -> &str {
    CHECKS.iter().find(|(old, _)| *old == name).map_or(name, |(_, new)| new)
}
