//! Translates the names of checks. Functions with an old name accept and return the old names.

use crate::compat::files::CHECKS;
use crate::oracle::{CheckInfo, all_checks};
use std::sync::LazyLock;

pub(crate) use crate::compat::files::check_name as current_name;

pub fn old_name(check: &str) -> &str {
    CHECKS.iter().find(|(_, current)| *current == check).map_or(check, |(old, _)| old)
}

/// All checks, also those that are newer than the release.
pub fn with_old_names() -> &'static [CheckInfo] {
    static CHECKS: LazyLock<Vec<CheckInfo>> = LazyLock::new(|| {
        let rename = |check: &CheckInfo| CheckInfo { id: old_name(check.id), ..*check };
        all_checks().into_iter().map(rename).collect()
    });
    &CHECKS
}
