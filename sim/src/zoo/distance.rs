//! Measures how close `explain` comes to a planted bug, which it knows nothing about.
//!
//! The run without the bug shows the first event that the bug changes. The measurement counts the
//! causal steps between this event and the point of no return.

use crate::explain::{ExplainError, ExplainOptions, explain};
use crate::plan::Plan;
use crate::runner::Record;
use crate::scenario::Suite;
use crate::system::BugInfo;
use sim_runner::run_plan;
use std::fmt;
use timeline::Causality;

/// The distance between the first effect of a bug and the point of no return.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum JumpDistance {
    /// The number of causal steps: see [`Causality::distance`].
    Steps(usize),
    /// Neither curve has a jump.
    NoJump,
    /// No chain of messages connects the two events.
    Unconnected,
    /// The bug has no targeted scenario, or its run could not be explained.
    NotMeasured,
}

/// Measures the distance in the run of the bug's targeted scenario with seed 0.
pub fn jump_distance(suite: &Suite, bug: &BugInfo, options: ExplainOptions) -> JumpDistance {
    let Some(scenario) = bug.directed.and_then(|(scenario, _)| suite.scenario(scenario)) else {
        return JumpDistance::NotMeasured;
    };
    let plan = suite.plan(scenario, 0, Some(bug.name));
    measure(suite, &plan, options).unwrap_or(JumpDistance::NotMeasured)
}

fn measure(
    suite: &Suite,
    plan: &Plan,
    options: ExplainOptions,
) -> Result<JumpDistance, ExplainError> {
    let record = |plan: &Plan| run_plan(&suite.system, plan, Record::Everything).timeline();
    let mut without_bug = plan.clone();
    without_bug.bug = None;
    let run = record(plan);
    let correct = record(&without_bug);
    let explanation = explain(&suite.system, plan, &run, options)?;
    let Some(jump) = explanation.largest_jump().and_then(|it| run.position(it.after.event)) else {
        return Ok(JumpDistance::NoJump);
    };
    // If no event shows the effect, the check at the last event is the first to see it.
    let effect = run.first_difference(&correct).unwrap_or(usize::MAX).min(run.events.len() - 1);
    let steps = Causality::of(&run).distance(effect, jump);
    Ok(steps.map_or(JumpDistance::Unconnected, JumpDistance::Steps))
}

impl fmt::Display for JumpDistance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            JumpDistance::Steps(steps) => write!(f, "{steps}"),
            JumpDistance::NoJump => f.write_str("no jump"),
            JumpDistance::Unconnected => f.write_str("unconnected"),
            JumpDistance::NotMeasured => f.write_str("not measured"),
        }
    }
}
