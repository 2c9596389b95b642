//! The checks detect every planted bug of Raft. Each bug names a targeted scenario and a check. In
//! this scenario, the check detects the bug with each tested seed. Without the bug, the scenario
//! passes with these seeds.

use shardlab::raft::Bug;
use sim::scenario::Origin;
use std::collections::BTreeSet;

#[test]
fn the_named_check_detects_each_bug_in_its_targeted_scenario() {
    let suite = shardlab::suites::raft();
    for bug in suite.system.bugs() {
        let Some((scenario, check)) = bug.directed else { continue };
        sim::testing::detects(&suite, bug.name, scenario, check, crate::common::targeted_seeds());
    }
}

#[test]
fn each_targeted_scenario_belongs_to_one_bug() {
    let suite = shardlab::suites::raft();
    let bugs = suite.system.bugs();
    let directed: BTreeSet<&str> =
        bugs.iter().filter_map(|bug| bug.directed).map(|(scenario, _)| scenario).collect();
    assert_eq!(directed.len(), Bug::targeted_in("raft").count(), "two bugs share a scenario");
    let scenarios = suite.scenarios.iter().filter(|scenario| scenario.origin == Origin::Targeted);
    let listed: BTreeSet<&str> = scenarios.map(|scenario| scenario.name).collect();
    assert_eq!(directed, listed);
}

#[test]
fn every_named_check_exists() {
    let known: Vec<&str> = sim::oracle::all_checks().iter().map(|card| card.id).collect();
    for bug in shardlab::suites::raft().system.bugs() {
        let Some((_, check)) = bug.directed else { continue };
        assert!(known.contains(&check), "{}: there is no check `{check}`", bug.name);
    }
}
