//! Runs one test, and gives credit.
//!
//! A secret run contributes only the name of its violated check, and the grader looks that name up
//! in its own list. No text from such a run reaches a student: it could carry the seed.

use super::grade::{POINTS_PER_TEST, TestGrade, UNFINISHED};
use super::process::{SandboxedWorker, WorkerLoss};
use super::rules::GradingRules;
use crate::limits::ChildLimits;
use rustix::process::{Resource, getrlimit};
use sim::oracle::CheckInfo;
use sim::plan::Plan;
use sim::scenario::{Scenario, Suite, checks_of};
use std::path::Path;
use std::time::Duration;
use tester::worker::{GraderRequest, MEMORY_LIMIT, WorkerReply};

/// A worker is replaced after this many runs, so that leaked memory cannot add up.
const RUNS_PER_WORKER: u32 = 50;
/// The CPU of a worker for each run, on average. The reference solution needs about a hundredth.
/// Without this limit, each run of a submission could stay just below the limit for a hang.
const CPU_PER_RUN: Duration = Duration::from_secs(1);

/// One test of one submission.
pub struct TestUnderGrading<'a> {
    pub executable: &'a Path,
    pub suite: &'a Suite,
    pub scenario: &'a Scenario,
    pub rules: &'a GradingRules,
    pub limits: ChildLimits,
}

/// A run that has violated a check.
pub struct FailedPlan {
    pub plan: Plan,
    pub check: &'static CheckInfo,
}

/// How a series of runs went.
#[derive(Default)]
pub struct RunSeries {
    pub runs: u32,
    pub failures: Vec<FailedPlan>,
    /// Why the last run has no verdict.
    pub loss: Option<WorkerLoss>,
}

/// Whether at least 90 % of the seeds can still pass.
pub fn earns_half(failures: usize, seeds: u32) -> bool {
    failures * 10 <= seeds as usize
}

impl TestUnderGrading<'_> {
    /// The plan of this test for a seed.
    pub fn plan(&self, seed: u64) -> Plan {
        self.suite.plan(self.scenario, seed, None)
    }

    /// Starts a worker that may use this much CPU in its life.
    pub fn start_worker(&self, cpu: Duration) -> Result<SandboxedWorker, String> {
        SandboxedWorker::start(self.executable, cpu, self.limits)
    }

    /// Runs the secret seeds that `series` does not have yet, until the score is certain.
    pub fn run_secret_seeds(&self, series: RunSeries) -> Result<RunSeries, String> {
        let GradingRules { secret, seeds, .. } = self.rules;
        let plan = |nth| self.plan(secret.seed(self.suite.name, self.scenario.name, nth));
        let plans = (series.runs..*seeds).map(plan);
        self.resume(series, plans, |failures| !earns_half(failures.len(), *seeds))
    }

    /// Runs plans until the failures so far are enough, or a worker is lost.
    pub fn run(
        &self,
        plans: impl Iterator<Item = Plan>,
        is_enough: impl Fn(&[FailedPlan]) -> bool,
    ) -> Result<RunSeries, String> {
        self.resume(RunSeries::default(), plans, is_enough)
    }

    fn resume(
        &self,
        mut series: RunSeries,
        plans: impl Iterator<Item = Plan>,
        is_enough: impl Fn(&[FailedPlan]) -> bool,
    ) -> Result<RunSeries, String> {
        let checks = checks_of(std::slice::from_ref(self.suite));
        let cpu = self.cpu_of_worker();
        let mut worker = self.start_worker(cpu)?;
        series.loss = None;
        for plan in plans {
            if series.runs > 0 && series.runs.is_multiple_of(RUNS_PER_WORKER) {
                worker = self.start_worker(cpu)?;
            }
            match worker.ask(&GraderRequest::Run(plan.clone()).to_json(), self.rules.hang_after) {
                Ok(WorkerReply::Verdict(None)) => {}
                Ok(WorkerReply::Verdict(Some(name))) => {
                    match checks.iter().find(|check| check.id == name) {
                        Some(check) => series.failures.push(FailedPlan { plan, check }),
                        None => series.loss = Some(WorkerLoss::Exited),
                    }
                }
                Ok(_) => series.loss = Some(WorkerLoss::Exited),
                Err(loss) => series.loss = Some(loss),
            }
            series.runs += u32::from(series.loss != Some(WorkerLoss::OutOfTime));
            if series.loss.is_some() || is_enough(&series.failures) {
                break;
            }
        }
        Ok(series)
    }

    fn cpu_of_worker(&self) -> Duration {
        self.rules.hang_after + CPU_PER_RUN * RUNS_PER_WORKER
    }

    /// A worker also inherits the limits of the grader.
    fn memory_of_worker(&self) -> u64 {
        let space = getrlimit(Resource::As);
        let data = getrlimit(Resource::Data);
        let limits = [space.maximum, data.maximum, self.limits.memory.or(data.current)];
        limits.into_iter().flatten().fold(MEMORY_LIMIT, u64::min)
    }

    pub fn credit(&self, series: &RunSeries) -> TestGrade {
        let seeds = self.rules.seeds;
        let failed = series.failures.len();
        let check = series.failures.first().map(|failure| failure.check.id);
        let (score, summary) = match (series.loss, check) {
            (Some(loss), _) => (0, self.describe(loss, series.runs)),
            (None, None) => (POINTS_PER_TEST, format!("Passed: {seeds} of {seeds} runs.")),
            (None, Some(check)) => {
                let (score, credit) = match earns_half(failed, seeds) {
                    true => (POINTS_PER_TEST / 2, "Half credit"),
                    false => (0, "No credit"),
                };
                let why = match check {
                    "not-written" => "this test needs code that is not written yet".into(),
                    _ => format!("{failed} of {} runs failed, first with `{check}`", series.runs),
                };
                (score, format!("{credit}: {why}."))
            }
        };
        TestGrade { score, check, ..TestGrade::zero(self.suite.name, self.scenario.name, &summary) }
    }

    fn describe(&self, loss: WorkerLoss, runs: u32) -> String {
        match loss {
            WorkerLoss::Hung => {
                "Hung: a run did not end, because the code loops without yielding or waits for a \
                 lock that it holds."
                    .into()
            }
            WorkerLoss::TooSlow => format!(
                "Hung: the code is too slow, because {RUNS_PER_WORKER} runs may take {} s of CPU \
                 together. Look for work that grows with each event, or for a flood of messages.",
                self.cpu_of_worker().as_secs()
            ),
            WorkerLoss::Aborted => format!(
                "Aborted: the code allocates more than {} MiB, overflows its stack, or panics \
                 during a panic.",
                self.memory_of_worker() >> 20
            ),
            WorkerLoss::Exited => {
                "Exited: the code ended the process before the run's verdict.".into()
            }
            WorkerLoss::OutOfTime => {
                let seeds = self.rules.seeds;
                let unit = if seeds == 1 { "run" } else { "runs" };
                format!("{UNFINISHED}: the time ran out after {runs} of {seeds} {unit}.")
            }
        }
    }
}
