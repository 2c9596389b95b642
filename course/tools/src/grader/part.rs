//! Grades the tests of one part, in turns that may end at any moment.
//!
//! The runs of a part happen one after another, so no early stop depends on the number of cores.
//! The next turn repeats the run that was interrupted.

use super::feedback;
use super::grade::TestGrade;
use super::process::WorkerLoss;
use super::rules::GradingRules;
use super::scoring::{FailedPlan, RunSeries, TestUnderGrading};
use super::sheet::GradeSheet;
use crate::limits::ChildLimits;
use sim::scenario::{Scenario, Suite};
use std::collections::VecDeque;
use std::path::Path;

/// After this many tests in a row that lose their worker, the rest of the part is not run.
const MAX_LOSSES_IN_A_ROW: u32 = 3;
/// In each part, this many failures with different checks get a public plan.
const MAX_SHOWN: usize = 2;

/// One part of one submission. Each error is a fault of the machine.
pub struct PartUnderGrading<'a> {
    executable: &'a Path,
    suite: &'a Suite,
    rules: &'a GradingRules,
    sheet: &'a GradeSheet<'a>,
    /// The number of tests that have their score.
    scored: usize,
    /// The runs of the next test, from earlier turns.
    interrupted: RunSeries,
    losses_in_a_row: u32,
    unexplained: VecDeque<(&'a Scenario, FailedPlan)>,
    /// The first test that has hung or aborted, until it is explained.
    stuck: Option<&'a Scenario>,
}

impl<'a> PartUnderGrading<'a> {
    pub fn new(
        executable: &'a Path,
        suite: &'a Suite,
        rules: &'a GradingRules,
        sheet: &'a GradeSheet<'a>,
    ) -> Self {
        PartUnderGrading {
            executable,
            suite,
            rules,
            sheet,
            scored: 0,
            interrupted: RunSeries::default(),
            losses_in_a_row: 0,
            unexplained: VecDeque::new(),
            stuck: None,
        }
    }

    /// Runs tests with the secret seeds. Returns whether all have their score.
    pub fn score(&mut self, limits: ChildLimits) -> Result<bool, String> {
        self.sheet.announce(&format!("running part {}", self.suite.name));
        while let Some(scenario) = self.suite.scenarios.get(self.scored) {
            if self.losses_in_a_row == MAX_LOSSES_IN_A_ROW {
                let losses = self.losses_in_a_row;
                let why =
                    format!("Not run: {losses} tests in a row have hung or ended their process.");
                self.sheet.record(TestGrade::zero(self.suite.name, scenario.name, &why))?;
            } else if !self.score_test(&self.test(scenario, limits))? {
                return Ok(false);
            }
            self.scored += 1;
        }
        self.sheet.announce_scored(self.suite.name);
        Ok(true)
    }

    fn score_test(&mut self, test: &TestUnderGrading<'a>) -> Result<bool, String> {
        let series = test.run_secret_seeds(std::mem::take(&mut self.interrupted))?;
        let mut grade = test.credit(&series);
        if series.loss == Some(WorkerLoss::OutOfTime) {
            self.interrupted = series;
            return self.sheet.record(grade).map(|()| false);
        }
        self.losses_in_a_row = if series.loss.is_some() { self.losses_in_a_row + 1 } else { 0 };
        if matches!(series.loss, Some(WorkerLoss::Hung | WorkerLoss::Aborted)) {
            grade.feedback = feedback::hang_text(test.scenario.name, None);
            self.stuck.get_or_insert(test.scenario);
        }
        if let Some(failure) = series.failures.into_iter().next().filter(|_| series.loss.is_none())
            && failure.check.id != "not-written"
        {
            grade.feedback = feedback::text(test.scenario.name, failure.check, None);
            let is_new = self.unexplained.iter().all(|(_, it)| it.check.id != failure.check.id);
            if is_new && self.unexplained.len() < MAX_SHOWN {
                self.unexplained.push_back((test.scenario, failure));
            }
        }
        self.sheet.record(grade).map(|()| true)
    }

    /// Whether [`explain`](Self::explain) has work.
    pub fn has_unexplained(&self) -> bool {
        !self.unexplained.is_empty() || self.stuck.is_some()
    }

    /// Repeats failures with public seeds. Returns whether none is left.
    pub fn explain(&mut self, limits: ChildLimits) -> Result<bool, String> {
        if let Some(scenario) = self.stuck {
            self.sheet.announce(&format!("looking for a hang to show for {}", scenario.name));
            let shown = feedback::public_hang(&self.test(scenario, limits))?;
            if shown.is_none() && limits.is_out_of_time() {
                return Ok(false);
            }
            self.sheet.amend(scenario.name, |grade| {
                grade.feedback = feedback::hang_text(scenario.name, shown.as_ref());
                grade.shown = shown;
            })?;
            self.stuck = None;
        }
        while let Some((scenario, failure)) = self.unexplained.front() {
            self.sheet.announce(&format!("looking for a run to show for {}", scenario.name));
            let shown = feedback::public_failure(&self.test(scenario, limits), failure)?;
            if shown.is_none() && limits.is_out_of_time() {
                return Ok(false);
            }
            self.sheet.amend(scenario.name, |grade| {
                grade.feedback = feedback::text(scenario.name, failure.check, shown.as_ref());
                grade.shown = shown;
            })?;
            self.unexplained.pop_front();
        }
        Ok(true)
    }

    fn test(&self, scenario: &'a Scenario, limits: ChildLimits) -> TestUnderGrading<'a> {
        let PartUnderGrading { executable, suite, rules, .. } = *self;
        TestUnderGrading { executable, suite, scenario, rules, limits }
    }
}
