//! The result of grading one submission. It has no times and no directories, so it is the same on
//! each machine.

use serde::Serialize;
use tester::worker::ShownFailure;

/// Full credit for a test. Half credit is then a whole number, as Classroom 50 demands.
pub const POINTS_PER_TEST: u32 = 2;

/// The summary of a test without a verdict begins with these words.
pub(super) const UNFINISHED: &str = "Not finished";

/// The most that is shown of a text that a submission has influenced.
const MAX_CHARS: usize = 20_000;

/// The grade of a submission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grade {
    /// Remarks on the whole submission, such as a missing file or an error of the compiler.
    pub notes: Vec<String>,
    /// All tests of the graded parts, in the order of the course.
    pub tests: Vec<TestGrade>,
}

/// The grade of one test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TestGrade {
    /// The part, such as `3B`.
    pub part: &'static str,
    /// The scenario.
    pub name: &'static str,
    /// From 0 to [`POINTS_PER_TEST`].
    pub score: u32,
    /// The check that the first failing run has violated.
    pub check: Option<&'static str>,
    /// The outcome, in one line.
    pub summary: String,
    /// What the student should read after a failure. It can be empty.
    pub feedback: String,
    /// A public run that violates the same check.
    #[serde(skip)]
    pub shown: Option<ShownFailure>,
}

impl Grade {
    /// The points of all tests.
    pub fn score(&self) -> u32 {
        self.tests.iter().map(|test| test.score).sum()
    }

    /// The points of a correct submission.
    pub fn max_score(&self) -> u32 {
        self.tests.iter().map(|_| POINTS_PER_TEST).sum()
    }

    /// The number of tests that have no verdict, because the grading ended before them.
    pub(super) fn unfinished(&self) -> usize {
        self.tests.iter().filter(|test| test.summary.starts_with(UNFINISHED)).count()
    }
}

impl TestGrade {
    pub(super) fn zero(part: &'static str, name: &'static str, summary: &str) -> TestGrade {
        let (summary, feedback) = (summary.into(), String::new());
        TestGrade { part, name, score: 0, check: None, summary, feedback, shown: None }
    }

    /// Whether the test has full credit.
    pub fn has_passed(&self) -> bool {
        self.score == POINTS_PER_TEST
    }

    /// The summary and the feedback.
    pub fn output(&self) -> String {
        format!("{}\n{}", self.summary, self.feedback).trim_end().into()
    }
}

/// Bounds a text, and replaces the characters that would control a terminal or break XML.
pub(super) fn printable(text: &str) -> String {
    let is_bad = |c: char| (c.is_control() && c != '\n') || matches!(c, '\u{fffe}' | '\u{ffff}');
    text.chars().take(MAX_CHARS).map(|c| if is_bad(c) { '\u{fffd}' } else { c }).collect()
}
