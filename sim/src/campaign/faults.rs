//! The line that says how many faults of each kind the runs have had.

use super::layout::{joined, wrapped};
use super::statistics::format_count;
use crate::oracle::pairs::STRIKES;
use std::collections::BTreeMap;

/// Adds the faults of one run to those of a campaign.
pub(crate) fn add_faults(total: &mut BTreeMap<String, u64>, of_run: &BTreeMap<String, u64>) {
    for (kind, count) in of_run {
        let sum = total.entry(kind.clone()).or_default();
        *sum = sum.saturating_add(*count);
    }
}

/// Empty if there were no faults.
pub(crate) fn faults_text(faults: &BTreeMap<String, u64>) -> String {
    let count = |kind: &&str| {
        let count = *faults.get(*kind)?;
        Some(match (*kind, count) {
            ("process crash", 2..) => format!("{count} process crashes"),
            ("disk errors", _) => format_count(count, "failing disk"),
            ("cut link", _) => format_count(count, "partition"),
            ("disk damage", _) => format_count(count, "damaged disk"),
            _ => format_count(count, kind),
        })
    };
    match Vec::from_iter(STRIKES.iter().filter_map(count)) {
        kinds if kinds.is_empty() => String::new(),
        kinds => joined(wrapped("", 4, &format!("faults: {}", kinds.join(", ")))),
    }
}

#[cfg(test)]
#[test]
fn each_kind_of_fault_is_summed_up_and_named() {
    let mut total = BTreeMap::new();
    assert_eq!(faults_text(&total), "");
    let of_run = |kinds: &[&str]| BTreeMap::from_iter(kinds.iter().map(|it| (it.to_string(), 1)));
    add_faults(&mut total, &of_run(&["lost message", "process crash", "disk errors"]));
    add_faults(&mut total, &of_run(&["lost message", "process crash"]));
    assert_eq!(faults_text(&total), "faults: 2 process crashes, 1 failing disk, 2 lost messages\n");
}
