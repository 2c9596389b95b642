//! The grade of a submission while it is graded. At each moment it lists all tests, and can stand
//! as the result.

use super::grade::{Grade, POINTS_PER_TEST, TestGrade, UNFINISHED, printable};
use sim::scenario::Suite;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The last note until the grading ends.
const PARTIAL: &str = "This result is partial: the grader is still running, or was stopped.";

/// Follows the grading of one submission.
pub trait GradingObserver: Sync {
    /// The grade has changed. The observer may take the shown failures, to free their memory.
    fn on_change(&self, _: &mut Grade) -> Result<(), String> {
        Ok(())
    }

    /// The grading has reached a step, which a few words describe.
    fn on_step(&self, _: &str) {}

    /// Whether the observer has written this file, which is then no part of the submission.
    fn has_written(&self, _: &Path) -> bool {
        false
    }
}

impl GradingObserver for () {}

/// A grade that several threads fill in. Each error is one of the observer.
pub struct GradeSheet<'a> {
    grade: Mutex<Grade>,
    pub observer: &'a dyn GradingObserver,
}

impl<'a> GradeSheet<'a> {
    /// A sheet on which no test is finished.
    pub fn new(suites: &[Suite], observer: &'a dyn GradingObserver) -> Result<Self, String> {
        let why = format!("{UNFINISHED}: the grading did not get this far.");
        let tests = suites.iter().flat_map(|suite| {
            suite.scenarios.iter().map(|test| TestGrade::zero(suite.name, test.name, &why))
        });
        let mut grade = Grade { notes: vec![PARTIAL.into()], tests: tests.collect() };
        observer.on_change(&mut grade)?;
        Ok(GradeSheet { grade: Mutex::new(grade), observer })
    }

    pub fn note(&self, note: &str) {
        let notes = &mut self.lock().notes;
        notes.insert(notes.len() - 1, printable(note));
    }

    pub fn record(&self, test: TestGrade) -> Result<(), String> {
        self.amend(test.name, |old| *old = test)
    }

    pub fn amend(&self, name: &str, change: impl FnOnce(&mut TestGrade)) -> Result<(), String> {
        let mut grade = self.lock();
        change(grade.tests.iter_mut().find(|test| test.name == name).expect("all are listed"));
        self.observer.on_change(&mut grade)
    }

    /// Gives no points for any test, with a sentence for the student.
    pub fn refuse(&self, why: &str) {
        self.note(why);
        for test in &mut self.lock().tests {
            test.summary = "Not run: the submission was not built.".into();
        }
    }

    pub fn announce(&self, step: &str) {
        self.observer.on_step(step);
    }

    pub fn announce_scored(&self, part: &str) {
        let grade = self.lock();
        let scores = grade.tests.iter().filter(|test| test.part == part).map(|test| test.score);
        let max_score = scores.clone().count() as u32 * POINTS_PER_TEST;
        self.announce(&format!("part {part}: {} of {max_score} points", scores.sum::<u32>()));
    }

    /// Returns the grade. After an error, the observer gets what is known, with the reason.
    pub fn finish(self, outcome: Result<(), String>) -> Result<Grade, String> {
        let mut grade = self.grade.into_inner().unwrap_or_else(PoisonError::into_inner);
        grade.notes.pop();
        if let Err(why) = outcome {
            grade.notes.push(printable(&format!(
                "This result is partial, because the grader failed. This is not a verdict on your \
                 submission, so tell your teacher.\nerror: {why}"
            )));
            // The first error is the one to report.
            let _ = self.observer.on_change(&mut grade);
            return Err(why);
        }
        if let unfinished @ 1.. = grade.unfinished() {
            grade.notes.push(format!(
                "The time for grading ran out with {unfinished} of {} tests not finished, which \
                 earn no points. Look for code that hangs or is slow. If `cargo run -- run` is \
                 quick on your computer, tell your teacher.",
                grade.tests.len()
            ));
        }
        Ok(grade)
    }

    fn lock(&self) -> MutexGuard<'_, Grade> {
        self.grade.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
