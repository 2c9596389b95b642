//! The earlier names of checks.

/// The checks that have another name today, each with that name.
const CHECKS: [(&str, &str); 7] = [
    ("ack-honest", "reply-matches-log"),
    ("no-un-append", "acked-entry-retained"),
    ("ordering", "index-order"),
    ("refused-disk", "recovery-refused"),
    ("snapshot-honest", "snapshot-matches-log"),
    ("stuck", "budget-exceeded"),
    ("undecided", "checker-inconclusive"),
];

/// Today's name of a check.
pub(crate) fn check_name(name: &str) -> &str {
    CHECKS.iter().find(|(old, _)| *old == name).map_or(name, |(_, new)| new)
}
