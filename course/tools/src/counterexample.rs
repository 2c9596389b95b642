//! A small run that shows a planted bug of the reference solution, for the book and the quiz.

use crate::planted::{reference_suite, violated_check};
use shardlab_labs::PlantedBug;
use sim::plan::Plan;
use sim::runner::{Record, RunReport, run_plan};
use sim::shrink::{self, Runner};
use std::time::Duration;

/// The search for a failing seed ends after this many.
const MAX_SEEDS: u64 = 500;
/// A number of runs and not a time, so that the result is the same on every machine.
const SHRINK_RUNS: u64 = 150;

/// A shrunk plan in which a bug violates its check. Without the bug, the plan passes.
pub struct ShrunkRun {
    /// The plan, with the bug.
    pub plan: Plan,
    /// The recorded run of the plan.
    pub report: RunReport,
}

impl ShrunkRun {
    /// Shrinks the first failing run of the bug's scenario, from this seed on.
    ///
    /// # Errors
    /// No seed shows the bug, so its description is outdated.
    pub fn of(bug: &PlantedBug, first_seed: u64) -> Result<ShrunkRun, String> {
        let not_shown = || format!("`{}` does not show the bug `{}`", bug.scenario, bug.name);
        let suite = reference_suite(bug.part)?;
        let scenario = suite.scenario(bug.scenario).ok_or_else(not_shown)?;
        let fails = |plan: &Plan| {
            let report = run_plan(&suite.system, plan, Record::Nothing);
            report.violation().is_some_and(|violation| violation.check == bug.check)
        };
        let plan = (0..MAX_SEEDS)
            .map(|nth| suite.plan(scenario, first_seed.wrapping_add(nth), Some(bug.name)))
            .find(fails)
            .ok_or_else(not_shown)?;
        let options = shrink::Options {
            jobs: std::thread::available_parallelism().map_or(1, usize::from),
            budget: SHRINK_RUNS,
            time: None,
            hang_after: Duration::from_secs(600),
            quiet: true,
        };
        let mut runner = Runner::new(&suite.system, &plan, options).map_err(|_| not_shown())?;
        let small = shrink::shrink(&plan, &mut runner);
        // Shrinking can remove a step that a later expectation needs.
        let is_fair = violated_check(&suite, &Plan { bug: None, ..small.clone() })?.is_none();
        let plan = if is_fair { small } else { plan };
        Ok(ShrunkRun { report: run_plan(&suite.system, &plan, Record::Everything), plan })
    }
}
