//! Runs the tests of one part with the secret seeds, and gives credit.
//!
//! The runs of a part happen one after another, so no early stop depends on the number of cores. A
//! secret run contributes only the name of its violated check, and the grader looks that name up in
//! its own list. No text from such a run reaches a student: it could carry the seed.

use super::GradingRules;
use super::feedback;
use super::grade::{POINTS_PER_TEST, TestGrade};
use super::process::{SandboxedWorker, WorkerLoss};
use sim::oracle::CheckInfo;
use sim::plan::Plan;
use sim::scenario::{Scenario, Suite, checks_of};
use std::path::Path;
use std::time::Duration;
use tester::worker::{GraderRequest, MEMORY_LIMIT, WorkerReply};

/// After this many tests in a row that lose their worker, the rest of the part is not run.
const MAX_LOSSES_IN_A_ROW: u32 = 3;
/// In each part, this many failures with different checks get a public plan.
const MAX_SHOWN: usize = 2;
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

/// Grades each test of a part. An error is a fault of the machine.
pub fn grade_part(
    executable: &Path,
    suite: &Suite,
    rules: &GradingRules,
) -> Result<Vec<TestGrade>, String> {
    let (mut grades, mut losses, mut explained) = (Vec::new(), 0, Vec::new());
    for scenario in &suite.scenarios {
        if losses == MAX_LOSSES_IN_A_ROW {
            let why = format!("Not run: {losses} tests in a row have hung or ended their process.");
            grades.push(TestGrade::zero(suite.name, scenario.name, &why));
            continue;
        }
        let test = TestUnderGrading { executable, suite, scenario, rules };
        let plan = |nth| test.plan(rules.secret.seed(suite.name, scenario.name, nth));
        let is_lost = |failures: &[FailedPlan]| !earns_half(failures.len(), rules.seeds);
        let series = test.run((0..rules.seeds).map(plan), is_lost)?;
        losses = if series.loss.is_some() { losses + 1 } else { 0 };
        let mut grade = test.credit(&series);
        if let Some(failure) = series.failures.first().filter(|_| series.loss.is_none())
            && failure.check.id != "not-written"
        {
            let explains = explained.len() < MAX_SHOWN && !explained.contains(&failure.check.id);
            if explains {
                explained.push(failure.check.id);
                grade.shown = feedback::public_failure(&test, failure)?;
            }
            grade.feedback = feedback::text(scenario.name, failure.check, grade.shown.as_ref());
        }
        grades.push(grade);
    }
    Ok(grades)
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

    /// Runs plans until the failures so far are enough, or a worker is lost.
    pub fn run(
        &self,
        plans: impl Iterator<Item = Plan>,
        is_enough: impl Fn(&[FailedPlan]) -> bool,
    ) -> Result<RunSeries, String> {
        let checks = checks_of(std::slice::from_ref(self.suite));
        let cpu = self.rules.hang_after + CPU_PER_RUN * RUNS_PER_WORKER;
        let mut worker = SandboxedWorker::start(self.executable, cpu)?;
        let mut series = RunSeries::default();
        for plan in plans {
            if series.runs > 0 && series.runs % RUNS_PER_WORKER == 0 {
                worker = SandboxedWorker::start(self.executable, cpu)?;
            }
            series.runs += 1;
            match worker.ask(&GraderRequest::Run(plan.clone()), self.rules.hang_after) {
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
            if series.loss.is_some() || is_enough(&series.failures) {
                break;
            }
        }
        Ok(series)
    }

    fn credit(&self, series: &RunSeries) -> TestGrade {
        let (seeds, failed) = (self.rules.seeds, series.failures.len());
        let check = series.failures.first().map(|failure| failure.check.id);
        let (score, summary) = match (series.loss, check) {
            (Some(loss), _) => (0, describe(loss)),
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
}

fn describe(loss: WorkerLoss) -> String {
    match loss {
        WorkerLoss::Hung => {
            "Hung: a run did not end, because the code loops without yielding or waits for a lock \
             that it holds."
                .into()
        }
        WorkerLoss::Aborted => format!(
            "Aborted: the code allocates more than {} GiB, overflows its stack, or panics during \
             a panic.",
            MEMORY_LIMIT >> 30
        ),
        WorkerLoss::Exited => "Exited: the code ended the process before the run's verdict.".into(),
    }
}
