//! Translates the names of checks. Functions with an old name accept and return the old names.

use crate::oracle::{CheckInfo, all_checks};
use std::sync::LazyLock;

/// The checks that have another name today, each with that name.
const RENAMED: [(&str, &str); 7] = [
    ("ack-honest", "reply-matches-log"),
    ("no-un-append", "acked-entry-retained"),
    ("ordering", "index-order"),
    ("refused-disk", "recovery-refused"),
    ("snapshot-honest", "snapshot-matches-log"),
    ("stuck", "budget-exceeded"),
    ("undecided", "checker-inconclusive"),
];

pub fn current_name(check: &str) -> &str {
    RENAMED.iter().find(|(old, _)| *old == check).map_or(check, |(_, current)| current)
}

pub fn old_name(check: &str) -> &str {
    RENAMED.iter().find(|(_, current)| *current == check).map_or(check, |(old, _)| old)
}

/// All checks, also those that are newer than the release.
pub fn with_old_names() -> &'static [CheckInfo] {
    static CHECKS: LazyLock<Vec<CheckInfo>> = LazyLock::new(|| {
        let rename = |check: &CheckInfo| CheckInfo { id: old_name(check.id), ..*check };
        all_checks().into_iter().map(rename).collect()
    });
    &CHECKS
}
