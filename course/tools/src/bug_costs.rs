//! `course bugs`: what each planted bug costs with our grader, and with the checks of the Go tests.
//!
//! The Go tests do not run here. A model stands for them, and gives them the benefit of each doubt:
//! see [`MODEL`].

use crate::grader::{POINTS_PER_TEST, earns_half};
use crate::output::wrap;
use crate::planted::{all_bugs, bug_named, reference_suite, violated_check};
use crate::selection::{ALL, select_parts};
use shardlab_labs::PlantedBug;
use sim::plan::Plan;
use sim::scenario::{Origin, Scenario, Suite};
use sim::zoo::Method;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// The seeds of each test in a grading.
const SEEDS: u32 = 50;
/// The number of gradings with the Go tests. Each runs every test once.
const SINGLE_RUNS: u64 = 20;

/// The Go tests see more than clients do: they ask the servers who leads, and measure the log.
const ALSO_IN_GO: [&str; 2] = ["election-safety", "resources"];

const COLUMNS: &str = "\
Each row is the reference solution with one planted bug, graded on the tests of one part.

- **Our grade**: each test runs for the seeds 0 to 49, with all checks. It earns 2 points if all
  seeds pass, 1 point if at least 90 % pass, and otherwise none.
- **Go tests**: each test runs once, and passes or fails. The column is the mean of 20 gradings.
- **Unnoticed**: how many of these 20 gradings give full marks.
";

const MODEL: &str = "\
## The model of the Go tests, and its limits

The Go tests cannot run a solution in Rust. The columns come from our scenarios that have a Go test
as their origin, in our simulator, with fewer checks.

- For Raft, the model keeps the checks of what services and clients see, of message counts, of the
  size of the log, and of two leaders in one term. It omits the invariants that need the state, the
  disk or the messages of a server.
- For the other labs, the model keeps every check. It differs from our grade only in the number of
  runs, and in the scenarios that the course does not have.
- The model favours the Go tests. It checks at every event what they check at a few moments. Our
  scenarios also end with a final phase, which the Go tests do not have.
- The model can also miss what the Go tests find. They run on real threads and clocks, so they meet
  other schedules and data races.
- A course can run its tests several times, and students often do. A bug that goes unnoticed in its
  own part can also fail the tests of a later part. The table shows neither effect.
- We chose the bugs, and wrote our tests with them in mind. They are no sample of students' bugs.
";

#[derive(clap::Args)]
pub struct BugCostsArgs {
    /// Grade the planted bugs in these labs or parts, such as 2,3A or all.
    #[arg(long, value_delimiter = ',', value_name = "LABS", default_value = ALL)]
    labs: Vec<String>,
    /// Grade only these bugs.
    #[arg(long, value_delimiter = ',', value_name = "NAMES", conflicts_with = "labs")]
    bugs: Vec<String>,
    /// Also write the table, with its explanation, as a Markdown page.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// The two grades of one bug.
#[derive(Default)]
struct BugCost {
    points: u32,
    max_points: u32,
    /// The checks that have failed in our grading.
    checks: BTreeSet<String>,
    go_tests: u64,
    /// The seed of each failed run of a Go test.
    go_failures: Vec<u64>,
}

pub fn compare(args: &BugCostsArgs) -> Result<u8, String> {
    let parts = select_parts(&args.labs)?;
    let mut bugs = args.bugs.iter().map(|name| bug_named(name)).collect::<Result<Vec<_>, _>>()?;
    if bugs.is_empty() {
        bugs.extend(all_bugs().into_iter().filter(|bug| parts.contains(bug.part)));
    }
    let mut table = "| part | bug | our grade | Go tests | unnoticed | our checks that fail |\n\
                     |---|---|--:|--:|--:|---|\n"
        .to_owned();
    userio::out!("{table}");
    let mut costs = Vec::new();
    for bug in bugs {
        let cost = BugCost::of(bug)?;
        userio::out!("{}", cost.row(bug));
        table += &cost.row(bug);
        costs.push(cost);
    }
    let summary = wrap(&summary(&costs), "");
    userio::out!("\n{summary}");
    if let Some(out) = &args.out {
        let page = format!(
            "# What each planted bug costs\n\n`shardlab course bugs --out FILE` writes this \
             page.\n\n{summary}\n{COLUMNS}\n{table}\n{MODEL}"
        );
        userio::write_file(out, page)
            .map_err(|why| format!("cannot write `{}`: {why}", out.display()))?;
    }
    Ok(exit_code(&costs))
}

fn exit_code(costs: &[BugCost]) -> u8 {
    if costs.iter().all(BugCost::loses_points) { sim::cli::OK } else { sim::cli::VIOLATION }
}

fn summary(costs: &[BugCost]) -> String {
    let (all, ours) = (costs.len(), costs.iter().filter(|cost| cost.loses_points()).count());
    let unnoticed = Vec::from_iter(costs.iter().filter_map(BugCost::unnoticed));
    let count = |gradings: u64| unnoticed.iter().filter(|it| **it == gradings).count();
    let (compared, always, never) = (unnoticed.len(), count(0), count(SINGLE_RUNS));
    format!(
        "With our grader, {ours} of {all} bugs lose points. The Go tests cover the parts of \
         {compared} bugs. Of these, {always} lose points in every grading, {} in some, and {never} \
         in none.",
        compared - always - never
    )
}

impl BugCost {
    fn of(bug: &PlantedBug) -> Result<BugCost, String> {
        let (suite, mut cost) = (reference_suite(bug.part)?, BugCost::default());
        for scenario in &suite.scenarios {
            cost.add_test(&suite, scenario, bug.name)?;
        }
        Ok(cost)
    }

    fn add_test(&mut self, suite: &Suite, scenario: &Scenario, bug: &str) -> Result<(), String> {
        let is_in_go = scenario.origin == Origin::Course;
        let mut failures = 0;
        for seed in 0..u64::from(SEEDS) {
            let plan = suite.plan(scenario, seed, Some(bug));
            let is_single_run = is_in_go && seed < SINGLE_RUNS;
            if points(failures) > 0 {
                // A run that passes all checks also passes those of the Go tests.
                let Some(check) = violated_check(suite, &plan)? else { continue };
                self.checks.insert(check);
                failures += 1;
            }
            if is_single_run && violated_check(suite, &with_go_checks(suite, plan))?.is_some() {
                self.go_failures.push(seed);
            }
        }
        self.points += points(failures);
        self.max_points += points(0);
        self.go_tests += u64::from(is_in_go);
        Ok(())
    }

    fn loses_points(&self) -> bool {
        self.points < self.max_points
    }

    /// The number of gradings in which all Go tests pass. `None` if the part has no Go tests.
    fn unnoticed(&self) -> Option<u64> {
        let noticed = BTreeSet::from_iter(&self.go_failures).len() as u64;
        (self.go_tests > 0).then_some(SINGLE_RUNS - noticed)
    }

    fn row(&self, bug: &PlantedBug) -> String {
        let BugCost { points, max_points, .. } = self;
        let go = self.unnoticed().map_or("no tests | -".to_owned(), |unnoticed| {
            let runs = self.go_tests * SINGLE_RUNS;
            let passed = runs - self.go_failures.len() as u64;
            format!("{} % | {unnoticed} of {SINGLE_RUNS}", 100 * passed / runs)
        });
        let checks = Vec::from_iter(self.checks.iter().map(|it| format!("`{it}`"))).join(", ");
        let (part, name, share) = (bug.part, bug.name, 100 * points / max_points);
        format!("| {part} | `{name}` | {share} % ({points}/{max_points}) | {go} | {checks} |\n")
    }
}

/// The points of a test for which this many seeds fail.
fn points(failures: usize) -> u32 {
    match failures {
        0 => POINTS_PER_TEST,
        _ if earns_half(failures, SEEDS) => POINTS_PER_TEST / 2,
        _ => 0,
    }
}

fn with_go_checks(suite: &Suite, mut plan: Plan) -> Plan {
    let own = suite.own_checks();
    let is_in_go = |id: &str| ALSO_IN_GO.contains(&id) || own.iter().any(|check| check.id == id);
    let unknown_to_go = Method::Course.disabled_checks().into_iter().filter(|id| !is_in_go(id));
    plan.disabled_checks.extend(unknown_to_go);
    plan
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bug_that_loses_no_points_fails_the_command() {
        let planted = *bug_named("votes-twice").unwrap();
        let harmless = PlantedBug { name: "planted-nowhere", ..planted };
        let costs = [planted, harmless].map(|bug| BugCost::of(&bug).unwrap());
        assert_eq!(exit_code(&costs[..1]), sim::cli::OK);
        assert_eq!(exit_code(&costs), sim::cli::VIOLATION);
    }
}
