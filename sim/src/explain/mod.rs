//! Explains a failure by forking its run: when it became inevitable, and what it needs.
//!
//! A fork shares the events of the run up to a point, and has other random draws from there on. The
//! share of such futures that violate the same check rises from the base rate of the plan to 100 %.
//! The event with the largest rise is the *point of no return*. `docs/explanation/forks.md` says
//! what these measurements mean, and what they do not.

mod counterfactuals;
mod curve;
mod futures;
mod report;
pub(crate) mod shared_prefix;

pub use report::explanation_text;

use self::futures::Futures;
use crate::plan::Plan;
use crate::runner::RunFork;
use crate::system::System;
use labrpc::sim::Fork;
use std::time::Duration;
use timeline::{Explanation, Timeline};

/// Fewer forks could not tell even a jump from 0 % to 100 % from chance.
pub const MIN_FORKS: usize = 180;

/// The effort of an explanation.
#[derive(Clone, Copy, Debug)]
pub struct ExplainOptions {
    /// The most forks in all. At least [`MIN_FORKS`].
    pub forks: usize,
    /// The number of threads. The result does not depend on it.
    pub jobs: usize,
    /// Real time after which a fork counts as hung.
    pub hang_after: Duration,
}

/// Why a run has no explanation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ExplainError {
    /// No check failed.
    #[error("the run passes, so there is nothing to explain (`view` shows any run)")]
    Passes,
    /// A fork did not end in time.
    #[error("a fork of the run did not end in time; raise --hang-after if the run is just slow")]
    Hung,
    /// A repetition of the run did not violate the same check.
    #[error("the failure does not repeat; `run --check-determinism` shows where two runs differ")]
    Nondeterministic,
}

/// Explains the run of a plan, given as its timeline.
///
/// # Errors
/// [`ExplainError`].
pub fn explain(
    system: &System,
    plan: &Plan,
    timeline: &Timeline,
    options: ExplainOptions,
) -> Result<Explanation, ExplainError> {
    let violation = timeline.violation.as_ref().ok_or(ExplainError::Passes)?;
    let mut futures = Futures::new(system, plan, &violation.check, options)?;
    let event = timeline.number(violation.event);
    let mut curve = |name, redraws_plan| {
        let mut sample = |after, numbers: std::ops::Range<usize>| {
            let fork = |number: usize| {
                let fork = Fork {
                    after,
                    draws: number as u64 + 1,
                    schedule: number as u8,
                    reverses_next: false,
                };
                RunFork { fork, redraws_plan }
            };
            futures.run(after, &Vec::from_iter(numbers.map(fork)))
        };
        let measured = curve::measure(timeline.skipped..=event, options.forks * 2 / 5, &mut sample);
        measured.map(|measured| report::describe_curve(name, measured, timeline))
    };
    let curves = [curve("plan kept", false)?, curve("plan redrawn", true)?];
    let (counterfactuals, untried) =
        counterfactuals::try_reversals(&mut futures, timeline, violation.event)?;
    let (check, horizon, forks) = (violation.check.clone(), futures.horizon(), futures.count);
    Ok(Explanation { check, event, horizon, forks, curves, counterfactuals, untried })
}
