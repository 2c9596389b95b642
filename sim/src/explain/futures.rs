//! Runs forks of one plan on several threads, and counts how they end.

use super::{ExplainError, ExplainOptions, shared_prefix};
use crate::campaign::{parallel_map, run_watched};
use crate::plan::Plan;
use crate::runner::{Record, RunFork, RunReport};
use crate::system::System;
use labrpc::sim::SimDuration;
use std::time::Duration;
use timeline::CurvePoint;

/// A future may last a quarter longer than the failing run, plus this time. With much more time, a
/// frequent bug would strike again in every future, and hide the cause of this failure.
const SLACK: Duration = Duration::from_secs(1);

const OUT_OF_TIME: &str = "budget-exceeded";

/// Copying a process costs about as much as repeating this many events.
const WORTH_SHARING: u64 = 5_000;

// How a future ends. These are numbers, because an exit code may carry them.
const PASSES: u8 = 0;
const VIOLATES_ANOTHER_CHECK: u8 = 1;
const FAILS: u8 = 2;
/// It is the original run again, and so it fails too.
const REPEATS: u8 = 3;

pub struct Futures<'a> {
    system: &'a System,
    /// Its time limit is the horizon.
    plan: Plan,
    check: &'a str,
    /// The digest of the original run.
    digest: u64,
    repeated: bool,
    options: ExplainOptions,
    /// The number of forks so far.
    pub count: usize,
}

impl<'a> Futures<'a> {
    /// Repeats the run of the plan, which must violate `check`.
    pub fn new(
        system: &'a System,
        plan: &Plan,
        check: &'a str,
        options: ExplainOptions,
    ) -> Result<Futures<'a>, ExplainError> {
        let run = run_watched(system, plan, Record::Nothing, None, options.hang_after)
            .ok_or(ExplainError::Hung)?;
        if run.violation().is_none_or(|violation| violation.check != check) {
            return Err(ExplainError::Nondeterministic);
        }
        let mut plan = plan.clone();
        // Some checks, such as that of linearizability, only judge a run that reaches its end.
        if check != OUT_OF_TIME && !run.is_complete {
            let horizon = SimDuration(Duration::from_nanos(run.virtual_nanos) * 5 / 4 + SLACK);
            plan.limits.time = plan.limits.time.min(horizon);
        }
        Ok(Futures { system, plan, check, digest: run.digest, options, count: 0, repeated: false })
    }

    /// Whether a fork since the last call was the original run again.
    pub fn take_repeated(&mut self) -> bool {
        std::mem::take(&mut self.repeated)
    }

    pub fn horizon(&self) -> u64 {
        self.plan.limits.time.nanos()
    }

    /// The number of forks that the budget still allows.
    pub fn left(&self) -> usize {
        self.options.forks.saturating_sub(self.count)
    }

    /// Runs the futures of one event.
    pub fn run(&mut self, event: u64, forks: &[RunFork]) -> Result<CurvePoint, ExplainError> {
        self.count += forks.len();
        let past = |it: &RunFork| (it.fork.after, it.redraws_plan);
        let is_shared = cfg!(target_os = "linux")
            && self.system.options().survives_fork
            && forks.len() > 2
            && forks.iter().all(|it| it.fork.after >= WORTH_SHARING && past(it) == past(&forks[0]));
        let ends = self.ends(forks, if is_shared { self.share_past(forks) } else { Vec::new() })?;
        let count = |wanted| ends.iter().filter(|end| **end == wanted).count();
        self.repeated |= count(REPEATS) > 0;
        let failing = count(FAILS) + count(REPEATS);
        let other = count(VIOLATES_ANOTHER_CHECK);
        Ok(CurvePoint { event, futures: forks.len(), failing, other })
    }

    fn share_past(&self, forks: &[RunFork]) -> Vec<Option<u8>> {
        shared_prefix::run(self.system, &self.plan, forks, self.options, self.judge())
    }

    /// How each fork ends. One whose end is not `known` runs from the start.
    fn ends(&self, forks: &[RunFork], mut known: Vec<Option<u8>>) -> Result<Vec<u8>, ExplainError> {
        known.resize(forks.len(), None);
        let forks = Vec::from_iter(forks.iter().copied().zip(known));
        let end = |&(fork, known): &(RunFork, Option<u8>)| {
            let from_start = || {
                let limit = self.options.hang_after;
                let run = run_watched(self.system, &self.plan, Record::Nothing, Some(fork), limit);
                run.as_ref().map(self.judge())
            };
            known.or_else(from_start).ok_or(ExplainError::Hung)
        };
        parallel_map(&forks, self.options.jobs, end, Result::is_err).into_iter().collect()
    }

    /// Says how a future ends. Reaching the horizon is not a violation.
    fn judge(&self) -> impl FnOnce(&RunReport) -> u8 + Send + use<> {
        let check = self.check.to_string();
        let digest = self.digest;
        let horizon = self.horizon();
        move |report| match report.violation().map(|violation| &violation.check) {
            Some(violated) if *violated == check && report.digest == digest => REPEATS,
            Some(violated) if *violated == check => FAILS,
            Some(violated) if violated == OUT_OF_TIME && report.virtual_nanos >= horizon => PASSES,
            Some(_) => VIOLATES_ANOTHER_CHECK,
            None => PASSES,
        }
    }
}
