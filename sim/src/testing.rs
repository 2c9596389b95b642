//! Runs scenarios as `cargo test` tests. A test panics with the failure report of the first seed
//! that fails.
//!
//! `SHARDLAB_SEEDS=1000` selects the seeds 0 to 999, and `SHARDLAB_SEEDS=17..18` only seed 17.

use crate::campaign::{Finding, Job, ReportStyle, RunCommands, Seeds, cargo_run, run_or_stop};
use crate::plan::Plan;
use crate::runner::{Record, RunReport};
use crate::scenario::Suite;
use crate::system::System;
use sim_triage::evidence::Evidence;
use std::io::Write;
use std::time::Duration;

/// The number of seeds without `SHARDLAB_SEEDS`.
const SEEDS: u64 = 50;
/// Targeted scenarios whose crash point is reached only with the planted bug.
const ONLY_WITH_THE_BUG: [&str; 1] = ["crash-while-the-log-is-rewritten"];
/// The limit of a run: see [`run_or_stop`].
const HANG_AFTER: Duration = Duration::from_secs(60);

/// The seeds that `SHARDLAB_SEEDS` selects, or else 0 to 49.
///
/// # Panics
/// If `SHARDLAB_SEEDS` is invalid.
pub fn seeds() -> std::ops::Range<u64> {
    seeds_or(SEEDS)
}

/// The seeds that `SHARDLAB_SEEDS` selects, or else the first `default` seeds.
///
/// # Panics
/// If `SHARDLAB_SEEDS` is invalid.
pub fn seeds_or(default: u64) -> std::ops::Range<u64> {
    match std::env::var("SHARDLAB_SEEDS") {
        Ok(text) => text.parse::<Seeds>().unwrap_or_else(|why| panic!("SHARDLAB_SEEDS: {why}")).0,
        Err(_) => 0..default,
    }
}

/// Executes a run.
///
/// # Panics
/// With the last events, if the run hangs: see [`run_or_stop`]. If other tests cannot go on after
/// that, for example after endless allocation, the report ends the process. So does a stack
/// overflow; `replay` then shows the last events of its seed.
pub fn execute_plan(system: &System, plan: &Plan, record: Record) -> RunReport {
    run_or_stop(system, plan, record, HANG_AFTER).unwrap_or_else(|stuck| {
        let commands = RunCommands::of_job(&program(), &Job::of(plan));
        let report = stuck.report(&commands, Some(timeline::text::Screen::PLAIN));
        if stuck.has_spoiled_process() {
            // The harness would keep the message of a panic until all tests have ended.
            _ = writeln!(std::io::stderr(), "\n{report}");
            std::process::exit(101);
        }
        panic!("{report}")
    })
}

/// Asserts that a scenario passes for the seeds that `SHARDLAB_SEEDS` selects, or else for 50
/// seeds.
///
/// # Panics
/// With the failure report of the first seed that fails, if `SHARDLAB_SEEDS` is invalid, or if the
/// suite has no such scenario.
pub fn passes(suite: &Suite, scenario: &str) {
    passes_for(suite, scenario, seeds());
}

/// Asserts that a scenario passes for these seeds.
///
/// # Panics
/// With the failure report of the first seed that fails, if the runs have hardly tested the system,
/// or if the suite has no such scenario.
pub fn passes_for(suite: &Suite, scenario: &str, seeds: std::ops::Range<u64>) {
    let scenario = suite
        .scenario(scenario)
        .unwrap_or_else(|| panic!("{} has no scenario `{scenario}`", suite.name));
    let mut evidence = Evidence::default();
    for seed in seeds {
        let report =
            execute_plan(&suite.system, &suite.plan(scenario, seed, None), Record::Nothing);
        if report.violation().is_some() {
            panic!("{}", failure_text(suite, seed, scenario.name, None));
        }
        evidence.count(&report.summary());
    }
    if let Some(doubt) = evidence.doubt(&[]) {
        panic!("INCONCLUSIVE  {} {}: {doubt}", suite.name, scenario.name);
    }
}

/// Asserts that a scenario detects a planted bug: with the bug, `check` is the first check to fail,
/// for every seed. Without the bug, every seed passes and reaches the situation under test.
///
/// # Panics
/// At the first seed for which this does not hold, or if the suite has no such scenario.
pub fn detects(suite: &Suite, bug: &str, scenario: &str, check: &str, seeds: std::ops::Range<u64>) {
    let scenario = suite
        .scenario(scenario)
        .unwrap_or_else(|| panic!("{} has no scenario `{scenario}`", suite.name));
    let name = scenario.name;
    for seed in seeds {
        let clean = execute_plan(&suite.system, &suite.plan(scenario, seed, None), Record::Nothing);
        if clean.violation().is_some() {
            panic!("without the bug: {}", failure_text(suite, seed, name, None));
        }
        assert!(
            !clean.skipped,
            "{name}, seed {seed}: without the bug, the run does not reach the situation under test"
        );
        assert!(
            clean.unreached.is_empty() || ONLY_WITH_THE_BUG.contains(&name),
            "{name}, seed {seed}: without the bug: {}",
            clean.unreached.join("; ")
        );
        let buggy =
            execute_plan(&suite.system, &suite.plan(scenario, seed, Some(bug)), Record::Nothing);
        match buggy.violation() {
            None => panic!("{name}, seed {seed} does not detect {bug}"),
            Some(violation) if violation.check != check => {
                panic!(
                    "{bug} is detected by {} and not by {check}: {}",
                    violation.check,
                    failure_text(suite, seed, name, Some(bug))
                )
            }
            Some(_) => {}
        }
    }
}

/// Repeats a failed run with a recording, and returns its failure report.
fn failure_text(suite: &Suite, seed: u64, scenario: &str, bug: Option<&str>) -> String {
    let job = Job {
        suite: suite.name.into(),
        scenario: scenario.into(),
        seed,
        bug: bug.map(String::from),
        disabled_checks: Vec::new(),
    };
    let plan = job.plan(std::slice::from_ref(suite));
    let mut report = execute_plan(&suite.system, &plan, Record::Everything);
    crate::runner::inspect_failure(&plan, &mut report, |it| {
        Some(execute_plan(&suite.system, &plan, it))
    });
    match report.violation() {
        Some(violation) => {
            let found = Finding::Violation(Box::new(violation.clone()));
            format!(
                "\n{}",
                ReportStyle::BRIEF.report(
                    &RunCommands::of_job(&program(), &job),
                    (&job, &found),
                    Some(&report),
                    timeline::text::Screen::PLAIN
                )
            )
        }
        None => format!(
            "{} {scenario}, seed {seed} failed, but passed when it was recorded: the run is \
             nondeterministic; `run --check-determinism` shows where two runs differ",
            suite.name
        ),
    }
}

/// The command that runs the package under test.
fn program() -> String {
    let member = std::env::var("CARGO_PKG_NAME").ok().filter(|name| name != "shardlab");
    format!("{}{} --", cargo_run(), member.map_or(String::new(), |name| format!(" -p {name}")))
}
