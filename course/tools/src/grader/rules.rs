//! The choices of the teacher that a grade depends on.

use super::secret::GradingSecret;
use shardlab_labs::Submission;
use sim::scenario::Suite;
use std::time::Duration;
use tester::CoursePart;

/// What decides a grade, besides the submission and the kit.
pub struct GradingRules {
    /// The graded parts.
    pub parts: Vec<CoursePart>,
    /// The source of the seeds.
    pub secret: GradingSecret,
    /// The number of runs of each test.
    pub seeds: u32,
    /// A run counts as hung when it has computed or waited for this long.
    pub hang_after: Duration,
}

impl GradingRules {
    pub(super) fn suites(&self) -> Vec<Suite> {
        self.parts.iter().map(|part| part.suite(Submission::EMPTY)).collect()
    }
}
