//! A second ring passes the scenarios that fit its features, and the simulator detects its bugs.

use foreign::ring::ForeignRing;
use sim::runner::Record;
use sim::scenario::Suite;
use sim::testing::{detects, execute_plan, passes_for, seeds_or};
use std::sync::Arc;

/// A message in this scenario is delayed for longer than the grace period of a tombstone.
const LATE_MESSAGE: &str = "ring-write-arrives-after-its-tombstone";

/// The scenarios that are left out, by the feature that they test and that this ring lacks.
const LEFT_OUT: &[(&str, &[&str])] = &[
    (
        "sloppy quorums and hinted handoff",
        &[
            "ring-writes-on-both-sides",
            "ring-write-after-handoff",
            "ring-sloppy-without-homes",
            "ring-hints-wait-for-their-homes",
            "ring-handoff",
            "ring-hint-of-a-deleted-value",
        ],
    ),
    ("joining and leaving", &["ring-join", "ring-moves-at-once", "ring-read-during-a-join"]),
    (
        "last-writer-wins",
        &["ring-lww-with-skewed-clocks", "ring-lww-loses-an-update", "ring-lww-in-a-partition"],
    ),
    ("a failure detector", &["ring-dead-server-returns"]),
    ("safe collection under any delay", &[LATE_MESSAGE]),
    ("all of these", &["ring-swarm"]),
];

fn suite() -> Suite {
    sim::scenario::ring::suite(Arc::new(ForeignRing))
}

fn left_out() -> impl Iterator<Item = &'static str> {
    LEFT_OUT.iter().flat_map(|(_, scenarios)| scenarios.iter().copied())
}

#[test]
fn the_ring_passes_each_scenario_that_fits_its_features() {
    let suite = suite();
    for scenario in suite.scenarios.iter().filter(|it| left_out().all(|name| name != it.name)) {
        passes_for(&suite, scenario.name, seeds_or(10));
    }
}

/// Only the swarm has crashes, pauses and failing disks under load.
#[test]
fn the_ring_passes_the_plans_of_the_swarm_that_fit_its_features() {
    const NEEDS_MORE: [&str; 3] = ["servers are cut off", "last writer wins", "late objects"];
    let suite = suite();
    let swarm = suite.scenario("ring-swarm").unwrap();
    let fits = |seed: &u64| {
        let sampled = suite.plan(swarm, *seed, None).sampled.join("\n");
        !NEEDS_MORE.iter().any(|choice| sampled.contains(choice))
    };
    let seeds = Vec::from_iter(seeds_or(40).filter(fits));
    assert!(!seeds.is_empty(), "no plan fits; select more seeds");
    for seed in seeds {
        passes_for(&suite, swarm.name, seed..seed + 1);
    }
}

#[test]
fn the_named_check_detects_each_bug_of_the_ring() {
    let suite = suite();
    let bugs = suite.system.bugs();
    assert_eq!(bugs.len(), 2);
    for bug in bugs {
        let (scenario, check) = bug.directed.expect("the bug names its scenario");
        detects(&suite, bug.name, scenario, check, seeds_or(10));
    }
}

#[test]
fn the_simulator_shows_the_limits_of_the_design() {
    let suite = suite();
    for (name, check) in [
        (LATE_MESSAGE, "no-resurrection"),
        ("ring-sloppy-without-homes", "availability"),
        ("ring-join", "availability"),
    ] {
        let plan = suite.plan(suite.scenario(name).unwrap(), 0, None);
        let report = execute_plan(&suite.system, &plan, Record::Nothing);
        assert_eq!(report.violation().map(|it| &*it.check), Some(check), "{name}");
    }
}

#[test]
fn the_page_names_each_scenario_that_is_left_out() {
    let (page, suite) = (include_str!("../../../../docs/how-to/bring-your-own-raft.md"), suite());
    for (feature, scenarios) in LEFT_OUT {
        let names = Vec::from_iter(scenarios.iter().map(|name| format!("`{name}`")));
        let row = format!("| {feature} | {} |", names.join(", "));
        assert!(page.contains(&row), "the page lacks {row}");
    }
    assert!(left_out().all(|name| suite.scenario(name).is_some()));
}
