//! The key/value service in the simulator: the course scenarios of parts 3A and 3B, and extended
//! scenarios, each with several seeds and checked for linearizability. `SHARDLAB_SEEDS=1000` runs
//! each scenario with 1,000 seeds.

use labrpc::sim::SimDuration;
use shardlab::suites::kvraft;
use sim::oracle::Mark;
use sim::plan::{Action, Knobs, KvOp, Step};
use sim::runner::Record;
use sim::scenario::Origin;

/// The default number of seeds for each scenario.
const SEEDS: u64 = 2;

fn all_pass(group: Origin) {
    let suite = kvraft();
    let names: Vec<&str> = suite
        .scenarios
        .iter()
        .filter(|scenario| scenario.origin == group)
        .map(|scenario| scenario.name)
        .collect();
    assert!(!names.is_empty());
    names
        .into_iter()
        .for_each(|name| sim::testing::passes_for(&suite, name, sim::testing::seeds_or(SEEDS)));
}

#[test]
fn the_course_scenarios_pass() {
    all_pass(Origin::Course);
}

#[test]
fn the_extended_scenarios_pass() {
    all_pass(Origin::Extended);
}

/// These scenarios would also pass if their damage went unnoticed and did no harm.
#[test]
fn the_scenarios_with_damaged_logs_lead_to_a_repair() {
    let suite = kvraft();
    for name in ["kv-damaged-log", "kv-truncated-log"] {
        for seed in 0..5 {
            let plan = suite.plan(suite.scenario(name).expect("the suite has it"), seed, None);
            let report = sim::testing::execute_plan(&suite.system, &plan, Record::Nothing);
            let counts = [Mark::LogLost, Mark::Repaired].map(|mark| report.marks[mark as usize]);
            assert_eq!(counts, [1, 1], "{name}, seed {seed}");
        }
    }
}

#[test]
fn the_suite_has_all_course_scenarios() {
    let course =
        kvraft().scenarios.iter().filter(|scenario| scenario.origin == Origin::Course).count();
    assert_eq!(course, 23);
}

/// If a planted bug has a targeted scenario, the named check detects the bug there, with each
/// tested seed.
#[cfg(feature = "zoo")]
#[test]
fn the_named_check_detects_each_bug_in_its_targeted_scenario() {
    let suite = kvraft();
    let mut detected = 0;
    for bug in suite.system.bugs() {
        if let Some((scenario, check)) = bug.directed {
            sim::testing::detects(
                &suite,
                bug.name,
                scenario,
                check,
                crate::common::targeted_seeds(),
            );
            detected += 1;
        }
    }
    assert!(detected >= 9, "only {detected} bugs have a targeted scenario");
}

/// `reply-matches-log` compares replies with the log. Without it, the linearizability check detects
/// the same bugs from the client history alone. A history has no durations, so a key that expires
/// a little early is left to `expiry`.
#[cfg(feature = "zoo")]
#[test]
fn linearizability_detects_the_bugs_that_the_log_comparison_detects() {
    let suite = kvraft();
    for bug in suite.system.bugs() {
        if let Some((name, "reply-matches-log")) = bug.directed {
            let scenario = suite.scenario(name).expect("the suite has the scenario");
            for seed in 0..3 {
                let mut plan = suite.plan(scenario, seed, Some(bug.name));
                plan.disabled_checks.push("reply-matches-log".into());
                let report = sim::testing::execute_plan(&suite.system, &plan, Record::Nothing);
                let detected_by = report.violation().map(|violation| violation.check.as_str());
                let is_about_time = bug.name == "ttl-from-last-tick";
                assert_eq!(
                    detected_by,
                    Some(if is_about_time { "expiry" } else { "linearizability" }),
                    "{} in {name}, seed {seed}",
                    bug.name
                );
            }
        }
    }
}

/// The clerk refuses such a write at once, and a retry could not help.
#[test]
fn a_write_beyond_a_limit_counts_as_failed_but_its_clerk_need_not_retry() {
    let suite = kvraft();
    let scenario = suite.scenario("kv-available-after-eviction").expect("the suite has it");
    let violated_check = |at_most| {
        let mut plan = suite.plan(scenario, 0, None);
        plan.knobs.max_sessions = Knobs::default().max_sessions;
        let op = KvOp::Put { key: "k".repeat(2_000), value: String::new() };
        plan.act(Action::Invoke { client: 2, op }).sleep(SimDuration::secs(1));
        plan.then(Step::ExpectFailedOperations { at_most });
        let report = sim::testing::execute_plan(&suite.system, &plan, Record::Nothing);
        report.violation().map(|violation| violation.check.clone())
    };
    assert_eq!(violated_check(1), None);
    assert_eq!(violated_check(0).as_deref(), Some("availability"));
}
