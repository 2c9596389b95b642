//! The example of a protocol that the runner does not know passes, and its bugs are detected.

#[allow(dead_code)] // its `main`
#[path = "../../examples/multi_paxos.rs"]
mod example;

use sim::runner::{Record, RunReport};
use sim::testing::{execute_plan, passes_for, seeds_or};

/// The first run of the swarm that fails.
fn failure(bug: &str, disabled: &[&str]) -> RunReport {
    let suite = example::suite();
    let mut runs = (0..40).map(|seed| {
        let mut plan = suite.plan(suite.scenario("paxos-swarm").unwrap(), seed, Some(bug));
        plan.disabled_checks.extend(disabled.iter().map(ToString::to_string));
        assert_eq!((plan.check_with(disabled), suite.check_fit(&plan)), (Ok(()), Ok(())));
        execute_plan(&suite.system, &plan, Record::Everything)
    });
    runs.find(|report| report.violation().is_some()).expect("a seed shows the bug")
}

#[test]
fn the_example_passes_its_scenarios() {
    passes_for(&example::suite(), "paxos-basic", seeds_or(2));
    passes_for(&example::suite(), "paxos-swarm", seeds_or(20));
}

#[test]
fn a_lost_value_shows_on_the_disks_then_in_the_logs_and_then_to_clients() {
    let checks = ["slot-durability", "slot-agreement", "linearizability"];
    for (nth, check) in checks.iter().enumerate() {
        let report = failure("ignores-accepted-values", &checks[..nth]);
        assert_eq!(report.violation().unwrap().check, *check);
    }
}

#[test]
fn the_page_of_a_value_in_the_wrong_slot_points_at_the_step_that_applies_it() {
    let timeline = failure("learns-twice", &["slot-durability"]).timeline();
    let failed = timeline.violation.unwrap();
    assert_eq!(failed.check, "slot-agreement");
    assert!(timeline.events[failed.event].text.starts_with("applies #"));
}
