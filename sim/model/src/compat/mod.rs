//! The plans, traits and methods of release 220e376. Its other names are in the package `sim`.
//!
//! A system of that release implements the traits in [`raft`] and [`kv`]. These cannot be aliases:
//! its code names fields that have other names today, and matches enums that have grown.

// The old names refer to each other. Constants and functions stand in for renamed variants.
#![allow(deprecated, non_snake_case, non_upper_case_globals)]

mod adapter;
mod items;
pub mod kv;
mod members;
mod option_methods;
mod plan_lines;
pub(crate) mod plan_meaning;
pub(crate) mod plan_words;
pub mod raft;
mod raft_data;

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
