//! Runs the reference solution, with and without its planted bugs.

use sim::runner::Record;
use sim::testing::{execute_plan, passes_for, seeds_or};

/// A bug that needs more seeds than a grading has would cost no points.
const SEEDS_TO_DETECT: u64 = 50;

#[test]
fn the_reference_solution_passes_every_test() {
    for suite in tester::suites(solution::submission()) {
        for scenario in &suite.scenarios {
            passes_for(&suite, scenario.name, seeds_or(3));
        }
    }
}

#[test]
fn each_planted_bug_fails_its_test_with_its_check() {
    let suites = tester::suites(solution::submission());
    // `mapreduce.rs` tests the bugs of lab 1.
    for bug in solution::submission().bugs.iter().copied().flatten().filter(|it| it.part != "1") {
        let suite = suites.iter().find(|suite| suite.name == bug.part).expect(bug.part);
        let scenario = suite.scenario(bug.scenario).expect(bug.scenario);
        let is_detected = |seed| {
            let plan = suite.plan(scenario, seed, Some(bug.name));
            let report = execute_plan(&suite.system, &plan, Record::Nothing);
            report.violation().is_some_and(|violation| violation.check == bug.check)
        };
        assert!((0..SEEDS_TO_DETECT).any(is_detected), "{bug:?} is not detected");
    }
}

#[test]
fn each_plan_is_valid_and_survives_its_file() {
    for suite in tester::suites(solution::submission()) {
        for scenario in &suite.scenarios {
            assert!(scenario.name.starts_with(&format!("{}-", suite.name.to_lowercase())));
            let plan = suite.plan(scenario, 1, None);
            assert_eq!(sim::plan::Plan::from_json(&plan.to_json()).as_ref(), Ok(&plan));
            assert_eq!(suite.check_fit(&plan), Ok(()), "{}", scenario.name);
        }
    }
}

#[test]
fn an_empty_submission_fails_every_test_as_not_written() {
    for suite in tester::suites(shardlab_labs::Submission::EMPTY) {
        for scenario in &suite.scenarios {
            let plan = suite.plan(scenario, 0, None);
            let report = execute_plan(&suite.system, &plan, Record::Nothing);
            let check = report.violation().map(|violation| violation.check.as_str());
            assert_eq!(check, Some("not-written"), "{}", scenario.name);
        }
    }
}

/// The shrinker removes servers, so a correct Raft must pass with few of them.
#[test]
fn the_reference_raft_passes_with_one_and_with_two_servers() {
    let suites = tester::suites(solution::submission());
    for suite in suites.iter().filter(|suite| suite.name.starts_with('3')) {
        for servers in [1, 2] {
            let mut plan = sim::plan::Plan::new("custom", 0, servers);
            (plan.knobs.noop, plan.final_phase.converge) = (false, false);
            let report = execute_plan(&suite.system, &plan, Record::Nothing);
            assert_eq!(report.violation(), None, "{} with {servers} servers", suite.name);
        }
    }
}
