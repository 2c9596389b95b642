//! Shrinking: reduces a plan that violates a check to a minimal counterexample.
//!
//! The aim is a plan in which every part contributes to the violation. The algorithm is delta
//! debugging (Zeller and Hildebrandt, *Simplifying and Isolating Failure-Inducing Input*, 2002):
//! remove halves of a list, then quarters and finally single elements, and keep each smaller plan
//! that still fails.
//!
//! The search itself runs nothing. [`shrink`] asks a [`Tester`] which smaller plans fail, and
//! [`Runner`] answers by running them.
//!
//! A plan can become so small that every system fails it: without the step that heals a network
//! partition, no cluster makes progress. [`FairnessGuard`] prevents such plans.

use crate::campaign::IsolatedRuns;
use crate::plan::Plan;
use crate::system::System;
use sim_triage::shrink::in_this_process;

pub use sim_triage::shrink::Size;
pub use sim_triage::shrink::{FairnessGuard, Options, Runner, ShrinkError, Tester, shrink};

/// Like [`Runner::new`], for a command. If a worker of this program has the same run, the search
/// uses workers, so that a smaller plan that crashes counts as one that passes.
pub(crate) fn runner_of_command(
    system: &System,
    plan: &Plan,
    options: Options,
) -> Result<Runner, ShrinkError> {
    let hang_after = options.hang_after;
    let here = in_this_process(system, hang_after);
    let workers = IsolatedRuns::default();
    let apart = move |plan: &Plan| workers.run(plan, hang_after);
    let digest = here(plan).ok_or(ShrinkError::Hung)?.digest;
    let is_same = apart(plan).is_some_and(|run| run.digest == digest);
    Runner::with(system, if is_same { Box::new(apart) } else { here }, plan, options)
}
