//! The list of all checks.

pub(crate) mod operation_checks;
mod runner_checks;

pub use runner_checks::RUNNER_CHECKS;

#[cfg(feature = "labs")]
use crate::raft::{Invariants, membership_change};
use crate::ring;
#[cfg(feature = "labs")]
use crate::store::{atomic_commit, expiry, reply_matches_log, stale_read, watch};
use labrpc::sim::EventTime;
use operation_checks::OPERATION_CHECKS;
use sim_model::checks::{CheckInfo, Violation};
use sim_model::plan::Plan;

/// Checks that compare the logs of all groups, or a log with what a server reports.
#[cfg(feature = "labs")]
static CROSS_GROUP_CHECKS: [&CheckInfo; 6] = [
    &membership_change::IN_USE,
    &reply_matches_log::INFO,
    &stale_read::INFO,
    &expiry::INFO,
    &watch::INFO,
    &atomic_commit::INFO,
];
#[cfg(not(feature = "labs"))]
static CROSS_GROUP_CHECKS: [&CheckInfo; 0] = [];

/// All checks: the invariants, the checks across groups, and those of the runner.
#[cfg(feature = "labs")]
pub fn all_checks() -> Vec<&'static CheckInfo> {
    let plan = Plan::default();
    Invariants::new(&plan, Box::new(|_| false))
        .infos()
        .into_iter()
        .chain(CROSS_GROUP_CHECKS)
        .chain(RUNNER_CHECKS)
        .chain(ring::RING_CHECKS)
        .chain(OPERATION_CHECKS)
        .collect()
}

/// The check with this name, among those that the runner reports.
///
/// # Panics
/// If there is none.
pub fn runner_check(id: &str) -> &'static CheckInfo {
    let of_stores = ring::RING_CHECKS.iter().chain(OPERATION_CHECKS);
    let mut checks = RUNNER_CHECKS.iter().chain(CROSS_GROUP_CHECKS).chain(of_stores);
    checks.find(|check| check.id == id).expect("the name is a literal in the runner")
}

/// A violation of one of the runner's checks.
///
/// # Panics
/// If the runner has no check with this name.
pub fn runner_violation(check: &str, detail: String, stamp: EventTime) -> Violation {
    Violation::of(runner_check(check), detail, stamp)
}

#[test]
fn plans_know_the_name_of_each_check() {
    let names = Vec::from_iter(all_checks().iter().map(|check| check.id));
    assert_eq!(names, sim_model::checks::CHECK_NAMES, "update sim/model/src/checks/names.rs");
}
