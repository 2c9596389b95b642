//! Repeats the failure of a secret run with a public seed, so that a student can see it.
//!
//! The workers here are new processes, and never receive a secret seed.

use super::grade::printable;
use super::scoring::{FailedPlan, TestUnderGrading};
use crate::planted::{reference_suite, violated_check};
use sim::oracle::{CheckInfo, Violation};
use sim::plan::Plan;
use std::time::Duration;
use tester::worker::{GraderRequest, ShownFailure, WatchRequest, WorkerReply, save_command};

/// The search tries the seeds below this number. It then misses a bug that shows in one of 50 runs
/// with a probability of 2 %.
const PUBLIC_SEEDS: u64 = 200;
/// If that fails, it tries the faults and operations of the secret run with this many seeds.
const RESEEDS: u64 = 50;
/// The budget for shrinking, in runs.
const SHRINK_RUNS: u64 = 200;
/// Shrinking may take this many times as long as a run that hangs.
const SHRINK_TIME_FACTOR: u32 = 6;
/// A public run gets at most this time to show that it is stuck.
const STUCK_AFTER: Duration = Duration::from_secs(3);
/// A longer plan is only written to a file.
const MAX_INLINE_PLAN_BYTES: usize = 16 << 10;

/// Finds a public run that violates the same check as `secret`, and shrinks it.
pub fn public_failure(
    test: &TestUnderGrading<'_>,
    secret: &FailedPlan,
) -> Result<Option<ShownFailure>, String> {
    let is_same = |failure: &FailedPlan| failure.check.id == secret.check.id;
    let is_found = |failures: &[FailedPlan]| failures.last().is_some_and(is_same);
    let series = test.run((0..PUBLIC_SEEDS).map(|seed| test.plan(seed)), is_found)?;
    if let Some(FailedPlan { plan, .. }) = series.failures.into_iter().find(is_same) {
        return explain_fairly(test, &plan);
    }
    let reseeded = |seed| Plan { seed, schedule: seed, sampled: Vec::new(), ..secret.plan.clone() };
    // A scenario could have copied its seed into an operation.
    if reseeded(0).to_json().contains(&secret.plan.seed.to_string()) {
        return Ok(None);
    }
    let series = test.run((0..RESEEDS).map(reseeded), is_found)?;
    let found = series.failures.into_iter().find(is_same);
    found.map_or(Ok(None), |failure| explain_fairly(test, &failure.plan))
}

/// Finds a public run in which the code hangs or crashes.
pub fn public_hang(test: &TestUnderGrading<'_>) -> Result<Option<ShownFailure>, String> {
    let limit = test.rules.hang_after.min(STUCK_AFTER);
    let patience = STUCK_AFTER * SHRINK_TIME_FACTOR;
    for seed in 0..PUBLIC_SEEDS {
        // Only a fresh process can always describe a crash.
        let mut worker = test.start_worker(patience)?;
        match worker.ask(&WatchRequest { watch: test.plan(seed), limit }, patience) {
            Ok(WorkerReply::Verdict(_)) => {}
            Ok(WorkerReply::Explained(shown)) => return Ok(shown),
            _ => break,
        }
    }
    Ok(None)
}

/// A smaller plan can make the submission hang. It can also lack a step that a later expectation
/// needs, so that even a correct solution fails it. In both cases, the student gets the whole plan.
fn explain_fairly(
    test: &TestUnderGrading<'_>,
    plan: &Plan,
) -> Result<Option<ShownFailure>, String> {
    let reference = reference_suite(test.suite.name)?;
    let is_fair = |shown: &ShownFailure| {
        let plan = Plan::from_json(&shown.plan).ok().filter(|it| reference.check_fit(it).is_ok());
        plan.is_some_and(|plan| violated_check(&reference, &plan) == Ok(None))
    };
    match explain(test, plan, SHRINK_RUNS)?.filter(is_fair) {
        None => explain(test, plan, 0),
        shown => Ok(shown),
    }
}

fn explain(
    test: &TestUnderGrading<'_>,
    plan: &Plan,
    runs: u64,
) -> Result<Option<ShownFailure>, String> {
    let limit = test.rules.hang_after * SHRINK_TIME_FACTOR;
    let mut worker = test.start_worker(limit)?;
    Ok(match worker.ask(&GraderRequest::Explain(plan.clone(), runs), limit) {
        Ok(WorkerReply::Explained(shown)) => shown,
        _ => None,
    })
}

/// What a student reads about a failed test.
pub fn text(scenario: &str, check: &CheckInfo, shown: Option<&ShownFailure>) -> String {
    let Some(ShownFailure { report, plan, .. }) = shown else {
        // The name of a test begins with its part.
        let part = scenario.split('-').next().unwrap_or_default().to_uppercase();
        let Violation { property, source, lesson, .. } = tester::lessons::texts_of(&part, check);
        return format!(
            "  Property: {property}\n  Source:   {source}\n  Lesson:   {lesson}\n\
             To find such a run: cargo run -- run {scenario} --seeds 1000\n"
        );
    };
    let (report, file) = (printable(report), format!("{scenario}.json"));
    let fits = plan.len() <= MAX_INLINE_PLAN_BYTES;
    let save = match fits {
        true => format!("Save its plan with:\n{}\n", save_command(scenario, &printable(plan))),
        false => format!("Its plan is too long for this report: ask for {file}.\n"),
    };
    let start = "A run with a public seed fails in the same way.";
    if report.contains(&file) {
        return format!("{start} {save}\n{report}");
    }
    let replay = if fits { format!("cargo run -- replay {file}\n") } else { String::new() };
    format!("{start}\n\n{report}\nThe events above can be those of a shrunk run. {save}{replay}")
}

/// What a student reads about a test that has hung or aborted.
pub fn hang_text(scenario: &str, shown: Option<&ShownFailure>) -> String {
    match shown.map(|shown| printable(&shown.report)) {
        Some(report) => format!("A run with a public seed does not end either.\n\n{report}"),
        None => format!("To find such a run: cargo run -- run {scenario} --seeds 1000\n"),
    }
}
