//! Runs forks of one plan on several threads, and counts how they end.

use super::{ExplainError, ExplainOptions};
use crate::campaign::{parallel_map, run_with_timeout, with_timeout};
use crate::plan::Plan;
use crate::runner::{Record, RunFork, run_fork_here};
use crate::system::SystemUnderTest;
use labrpc::sim::SimDuration;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use timeline::CurvePoint;

/// A future may last a quarter longer than the failing run, plus this time. With much more time, a
/// frequent bug would strike again in every future, and hide the cause of this failure.
const SLACK: Duration = Duration::from_secs(1);

const OUT_OF_TIME: &str = "budget-exceeded";

pub struct Futures<'a> {
    system: &'a Arc<dyn SystemUnderTest>,
    /// Its time limit is the horizon.
    plan: Arc<Plan>,
    check: &'a str,
    /// The digest of the original run.
    digest: u64,
    repeated: AtomicBool,
    options: ExplainOptions,
    /// The number of forks so far.
    pub count: usize,
}

impl<'a> Futures<'a> {
    /// Repeats the run of the plan, which must violate `check`.
    pub fn new(
        system: &'a Arc<dyn SystemUnderTest>,
        plan: &Plan,
        check: &'a str,
        options: ExplainOptions,
    ) -> Result<Futures<'a>, ExplainError> {
        let run = run_with_timeout(system, plan, Record::Nothing, options.hang_after)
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
        let (plan, digest) = (Arc::new(plan), run.digest);
        Ok(Futures {
            system,
            plan,
            check,
            digest,
            options,
            count: 0,
            repeated: AtomicBool::new(false),
        })
    }

    /// Whether a fork since the last call was the original run again.
    pub fn take_repeated(&mut self) -> bool {
        std::mem::take(self.repeated.get_mut())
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
        let (mut failing, mut other) = (0, 0);
        let run = |fork: &RunFork| self.violated_check(*fork);
        for violated in parallel_map(forks, self.options.jobs, run, Result::is_err) {
            match violated? {
                Some(check) if check == self.check => failing += 1,
                Some(_) => other += 1,
                None => {}
            }
        }
        Ok(CurvePoint { event, futures: forks.len(), failing, other })
    }

    /// Reaching the horizon is not a violation.
    fn violated_check(&self, fork: RunFork) -> Result<Option<String>, ExplainError> {
        let (system, plan) = (self.system.clone(), self.plan.clone());
        let run = move || run_fork_here(&system, plan, Record::Nothing, Some(fork));
        let report = with_timeout(self.options.hang_after, run).ok_or(ExplainError::Hung)?;
        self.repeated.fetch_or(report.digest == self.digest, Ordering::Relaxed);
        let is_cut_short = self.check != OUT_OF_TIME && report.virtual_nanos >= self.horizon();
        let check = report.violation().map(|violation| violation.check.clone());
        Ok(check.filter(|check| !(is_cut_short && check == OUT_OF_TIME)))
    }
}
