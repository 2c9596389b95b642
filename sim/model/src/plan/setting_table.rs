//! The names and ranges of all settings. A system reads them from [`labrpc::Env::tuning`].

use std::ops::RangeInclusive;

/// A number that a plan can [set](super::Plan::set) by name.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SettingInfo {
    /// The key in the `settings` of a plan.
    pub name: &'static str,
    /// The values that a plan may set.
    pub range: RangeInclusive<u64>,
    /// What the value means.
    pub about: &'static str,
}

const fn setting(
    name: &'static str,
    range: RangeInclusive<u64>,
    about: &'static str,
) -> SettingInfo {
    SettingInfo { name, range, about }
}

/// All settings. A system ignores those that it does not have.
pub const SETTINGS: &[SettingInfo] = &[
    setting("triggers_from_millis", 0..=86_400_000, "triggers ignore events before this time"),
    setting(
        "failed_sync_keeps_cache",
        0..=1,
        "1: after a failed sync, reads still return the data that the disk has lost, as on Linux",
    ),
];
