//! Runs the reference solution with its planted bugs, in this process. The reference is trusted, so
//! these runs need no sandbox.

use shardlab_labs::PlantedBug;
use sim::campaign::run_with_timeout;
use sim::plan::Plan;
use sim::runner::Record;
use sim::scenario::Suite;
use std::time::Duration;

/// Real time after which a run counts as hung.
const HANG_AFTER: Duration = Duration::from_secs(60);

/// All planted bugs, in the order of their parts.
pub fn all_bugs() -> Vec<&'static PlantedBug> {
    let mut bugs = Vec::from_iter(solution::submission().bugs.iter().copied().flatten());
    bugs.sort_by_key(|bug| bug.part);
    bugs
}

pub fn bug_named(name: &str) -> Result<&'static PlantedBug, String> {
    let bug = all_bugs().into_iter().find(|bug| bug.name == name);
    bug.ok_or_else(|| format!("the reference solution has no planted bug `{name}`"))
}

/// The tests of a part, for the reference solution.
pub fn reference_suite(part: &str) -> Result<Suite, String> {
    let found = tester::PARTS.iter().find(|it| it.name == part);
    let found = found.ok_or_else(|| format!("there is no part `{part}` (see `course parts`)"))?;
    Ok(found.suite(solution::submission()))
}

/// The check that a plan violates. A hung run is an error, because it depends on the machine.
pub fn violated_check(suite: &Suite, plan: &Plan) -> Result<Option<String>, String> {
    let report =
        run_with_timeout(&suite.system, plan, Record::Nothing, HANG_AFTER).ok_or_else(|| {
            let (scenario, seed) = (&plan.scenario, plan.seed);
            let bug = plan.bug.as_ref().map_or(String::new(), |bug| format!(" with `{bug}`"));
            format!("seed {seed} of `{scenario}`{bug} did not end within {HANG_AFTER:?}")
        })?;
    Ok(report.violation().map(|violation| violation.check.clone()))
}
