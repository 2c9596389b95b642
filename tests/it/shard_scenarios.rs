//! The shard controller and the sharded store in the simulator: the course scenarios of part 4, and
//! extended scenarios, each with several seeds. `SHARDLAB_SEEDS=1000` runs each scenario with 1,000
//! seeds.

use sim::runner::Record;
use sim::scenario::{Origin, Suite};

/// The default number of seeds for each scenario.
const SEEDS: u64 = 2;

fn all_pass(suite: &Suite, group: Origin, count: usize) {
    let names: Vec<&str> = suite
        .scenarios
        .iter()
        .filter(|scenario| scenario.origin == group)
        .map(|scenario| scenario.name)
        .collect();
    assert!(names.len() >= count, "{names:?}");
    names
        .into_iter()
        .for_each(|name| sim::testing::passes_for(suite, name, sim::testing::seeds_or(SEEDS)));
}

#[test]
fn the_course_scenarios_of_the_controller_pass() {
    all_pass(&shardlab::suites::shardmaster(), Origin::Course, 2);
}

#[test]
fn the_extended_scenarios_of_the_controller_pass() {
    all_pass(&shardlab::suites::shardmaster(), Origin::Extended, 3);
}

#[test]
fn the_course_scenarios_of_the_store_pass() {
    all_pass(&shardlab::suites::shardkv(), Origin::Course, 13);
}

#[test]
fn the_extended_scenarios_of_the_store_pass() {
    all_pass(&shardlab::suites::shardkv(), Origin::Extended, 11);
}

/// Each planted bug names a targeted scenario and a check. In this scenario, the check detects the
/// bug with each tested seed.
#[cfg(feature = "zoo")]
#[test]
fn the_named_check_detects_each_bug_in_its_targeted_scenario() {
    // The bugs after the targeted ones measure the swarm.
    for (suite, least, targeted) in [
        (shardlab::suites::shardmaster(), 6, shardlab::Bug::targeted_in("shardmaster").count()),
        (shardlab::suites::shardkv(), 19, shardlab::Bug::targeted_in("shardkv").count()),
    ] {
        let bugs = &suite.system.bugs()[..targeted];
        assert!(bugs.len() >= least);
        for bug in bugs {
            let (scenario, check) = bug.directed.expect("each bug has a targeted scenario");
            sim::testing::detects(
                &suite,
                bug.name,
                scenario,
                check,
                crate::common::targeted_seeds(),
            );
        }
    }
}

/// The store provides the information that every check needs, including the check that compares
/// replies with the logs of the groups.
#[test]
fn every_check_applies_to_the_store() {
    let suite = shardlab::suites::shardkv();
    for name in ["shard-join-leave", "shard-moves-under-load"] {
        let plan = suite.plan(suite.scenario(name).expect("the suite has the scenario"), 0, None);
        let report = sim::testing::execute_plan(&suite.system, &plan, Record::Nothing);
        assert!(report.not_checked.is_empty(), "{name}: {:?}", report.not_checked);
    }
}

/// The check that detects a bug in a scenario when the `disabled` checks are off.
#[cfg(feature = "zoo")]
fn detected_by(
    suite: &Suite,
    bug: &str,
    name: &str,
    seed: u64,
    disabled: &[&str],
) -> Option<String> {
    let mut plan =
        suite.plan(suite.scenario(name).expect("the suite has the scenario"), seed, Some(bug));
    plan.disabled_checks = disabled.iter().copied().map(String::from).collect();
    let report = sim::testing::execute_plan(&suite.system, &plan, Record::Nothing);
    report.violation().map(|violation| violation.check.clone())
}

/// `reply-matches-log` compares replies with the logs. Without it, the linearizability check
/// detects the same bugs from the client history alone. A key that never expires violates `expiry`
/// before the history is checked.
#[cfg(feature = "zoo")]
#[test]
fn linearizability_detects_the_bugs_that_the_log_comparison_detects() {
    let suite = shardlab::suites::shardkv();
    let mut bugs = 0;
    for bug in suite.system.bugs() {
        if let Some((name, "reply-matches-log")) = bug.directed {
            bugs += 1;
            for seed in 0..3 {
                let by = detected_by(&suite, bug.name, name, seed, &["reply-matches-log"]);
                let is_about_time = bug.name == "ttl-lost-in-move";
                assert_eq!(
                    by.as_deref(),
                    Some(if is_about_time { "expiry" } else { "linearizability" }),
                    "{} in {name}, seed {seed}",
                    bug.name
                );
            }
        }
    }
    assert_eq!(bugs, 7);
}

/// Without the checks of shard moves, the oracle still detects a command that two groups execute.
#[cfg(feature = "zoo")]
#[test]
fn a_command_that_two_groups_execute_is_detected() {
    let suite = shardlab::suites::shardkv();
    let disabled = ["shard-ownership", "convergence", "shard-storage"];
    let by = (0..20).find_map(|seed| {
        detected_by(&suite, "dedup-not-migrated", "shard-unreliable-1", seed, &disabled)
    });
    assert_eq!(by.as_deref(), Some("reply-matches-log"));
}

/// The plan lacks the limit on disk usage and the convergence phase, so only a check during the run
/// can detect the copy.
#[cfg(feature = "zoo")]
#[test]
fn a_copy_that_is_never_deleted_is_detected_during_the_run() {
    let suite = shardlab::suites::shardkv();
    let mut plan = suite.plan(
        suite.scenario("shard-deletion").expect("the suite has the scenario"),
        0,
        Some("shard-never-gced"),
    );
    plan.final_phase.converge = false;
    plan.script.truncate(plan.script.len() - 2);
    let report = sim::testing::execute_plan(&suite.system, &plan, Record::Nothing);
    assert_eq!(report.violation().map(|violation| &*violation.check), Some("shard-storage"));
}
