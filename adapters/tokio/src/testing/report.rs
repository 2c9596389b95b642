//! The messages with which a test fails.

use super::execute::{Detail, FinishedRun, HANG_AFTER};
use super::runs::Runs;
use crate::checks::ENDLESS_LOOP;
use sim_model::plan::Plan;
use sim_triage::failure_report::finding_text;
use sim_triage::layout::{joined, labelled};
use sim_triage::shrink::{Options, Runner, Size, shrink};
use sim_triage::{Finding, Job};
use std::time::Duration;
use timeline::text::Screen;

/// A failure is shrunk with the runs that cost about this time.
const SHRINK_COST: Duration = Duration::from_secs(30);
/// A service can compute far longer than its events suggest.
const SHRINK_TIME: Duration = Duration::from_secs(300);
/// Two runs that can differ may be equal by chance.
const COMPARISONS: usize = 5;

/// Whether each repetition of this failure would take long.
pub(super) fn is_slow(run: &FinishedRun) -> bool {
    run.summary.violation.as_ref().is_some_and(|it| it.check == ENDLESS_LOOP.id)
}

/// Shrinks a plan that has failed in `run`, saves it, and returns the report.
pub(super) fn failure(runs: &Runs, plan: &Plan, run: FinishedRun) -> Result<String, String> {
    let (shrunk, run) = match runs.test.options.is_without_replay {
        true => (plan.clone(), run),
        false if is_slow(&run) => (plan.clone(), runs.run(plan, Detail::Report)?),
        false => {
            let cost =
                runs.test.suite.system.options().event_cost.mul_f64(run.summary.events as f64);
            let budget = (SHRINK_COST.div_duration_f64(cost) as u64).clamp(20, 300);
            let violation = run.summary.violation.map(|it| it.detail).unwrap_or_default();
            smallest(runs, plan, budget)?.ok_or_else(|| lost_failure(&violation))?
        }
    };
    Ok(format!(
        "{}\n  Drawn:   {}\n  Shrunk:  {}\n{}",
        run.story.unwrap_or_default(),
        Size::of(plan),
        Size::of(&shrunk),
        runs.save([plan, &shrunk], run.page.as_deref())
    ))
}

/// `None` if not even the original plan fails again.
fn smallest(runs: &Runs, plan: &Plan, budget: u64) -> Result<Option<(Plan, FinishedRun)>, String> {
    let own = runs.clone();
    let execute = move |plan: &Plan| Some(own.attempt(plan, Detail::Summary).ok()?.summary);
    let time = Some(SHRINK_TIME);
    let options = Options { jobs: 1, budget, time, hang_after: HANG_AFTER, quiet: true };
    let runner = Runner::with(&runs.test.suite.system, Box::new(execute), plan, options);
    let shrunk = runner.ok().map(|mut runner| shrink(plan, &mut runner));
    for plan in shrunk.into_iter().chain([plan.clone()]) {
        let run = runs.run(&plan, Detail::Report)?;
        if run.story.is_some() {
            return Ok(Some((plan, run)));
        }
    }
    Ok(None)
}

fn lost_failure(failure: &str) -> String {
    let advice = "Call `without_replay`, which reports each failure from the run that has it.";
    format!(
        "a run has failed, but does not fail again: {failure}\n{}",
        joined(labelled("Next", advice))
    )
}

/// Shows where two runs of a plan begin to differ.
pub(super) fn difference(
    runs: &Runs,
    plan: &Plan,
    failure: Option<String>,
) -> Result<String, String> {
    let first = runs.run(plan, Detail::Trace)?.trace;
    let mut other = first.clone();
    for _ in 0..COMPARISONS {
        if other == first {
            other = runs.run(plan, Detail::Trace)?.trace;
        }
    }
    let (divergence, places) = first.compare(&other);
    let place = match places {
        Some([one, other]) if one == other => one,
        Some([one, other]) => format!("A: {one}; B: {other}"),
        None if other == first => "unknown, because further runs were equal".into(),
        None => "in data that the trace does not show, such as encrypted or random bytes".into(),
    };
    let source = "Each run had a fresh process, so no static is the cause. Look for a real file, the \
                  CPU's counter or random numbers, or a C library with entropy of its own.";
    let next = "To test the service as it is, call `without_replay`.";
    let rows = [("Where", &*place), ("Cause", source), ("Next", next)];
    let rows = rows.into_iter().chain(failure.as_deref().map(|it| ("Failure", it)));
    let found = Finding::Diverged(Box::new(divergence));
    let text = finding_text((&Job::of(plan), &found), None, Screen::PLAIN, |_| None);
    Ok(text + &joined(rows.flat_map(|(label, text)| labelled(label, text))))
}
