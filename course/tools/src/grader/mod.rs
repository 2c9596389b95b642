//! Grades submissions. `docs/reference/grader.md` describes the rules and the defences.
//!
//! `intake` reads the files of a submission, [`tester::scan`] refuses some words, and the [`Kit`]
//! compiles the files. `scoring` runs the result in a `process` with secret seeds, and `feedback`
//! repeats failures with public seeds. No submitted code runs in the process of the grader.

pub(crate) mod cli;
mod feedback;
mod format;
mod grade;
mod gradescope;
mod intake;
mod process;
mod scoring;
mod secret;

pub use format::{ClassroomIdentity, GradeFormat};
pub use grade::{Grade, POINTS_PER_TEST, TestGrade};
pub(crate) use scoring::earns_half;
pub use secret::GradingSecret;

use crate::kit::{CompileError, Kit};
use crate::skeleton::{self, SolutionFiles};
use shardlab_labs::Submission;
use sim::campaign::parallel_map;
use sim::scenario::Suite;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tester::CoursePart;

/// A student sees at most this many errors of the compiler.
const MAX_COMPILER_LINES: usize = 20;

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

/// Grades any number of submissions by the same rules.
pub struct Grader<'a> {
    kit: &'a Kit,
    rules: GradingRules,
    /// The files that students get.
    skeleton: SolutionFiles,
    /// The graded parts. The grader uses only their plans and the descriptions of their checks.
    suites: Vec<Suite>,
}

impl<'a> Grader<'a> {
    /// Reads the list of files and their skeletons from the checkout of the kit.
    ///
    /// # Errors
    /// If the checkout has no valid reference solution.
    pub fn new(kit: &'a Kit, rules: GradingRules) -> Result<Grader<'a>, String> {
        let reference = skeleton::solution_files(kit.checkout())?;
        let skeleton = skeleton::cut_files(&reference, |_| true)?;
        let suites = rules.parts.iter().map(|part| part.suite(Submission::EMPTY)).collect();
        Ok(Grader { kit, rules, skeleton, suites })
    }

    /// Grades the submission in a directory, with up to `jobs` parts at a time.
    ///
    /// # Errors
    /// Only if the machine or the kit is at fault. A bad submission gets a grade.
    pub fn grade(&self, submission: &Path, jobs: usize) -> Result<Grade, String> {
        let mut notes = Vec::new();
        let files = intake::read(submission, &self.skeleton, &mut notes);
        let build = tempfile::tempdir()
            .map_err(|why| format!("cannot create a temporary directory: {why} (set `TMPDIR`)"))?;
        let built = match files {
            Ok(files) => self.build(&files, build.path())?,
            Err(refusal) => Err(refusal),
        };
        let refusal = match built {
            Ok(executable) => {
                return Ok(Grade { notes, ..self.grade_executable(&executable, jobs)? });
            }
            Err(refusal) => refusal,
        };
        notes.push(grade::printable(&refusal));
        let untested = |suite: &Suite| {
            let (part, why) = (suite.name, "Not run: the submission was not built.");
            Vec::from_iter(suite.scenarios.iter().map(|test| TestGrade::zero(part, test.name, why)))
        };
        Ok(Grade { notes, tests: self.suites.iter().flat_map(untested).collect() })
    }

    /// Returns the executable, or else what to tell the student.
    fn build(&self, files: &SolutionFiles, dir: &Path) -> Result<Result<PathBuf, String>, String> {
        let error = match self.kit.compile(files, dir) {
            Ok(executable) => return Ok(Ok(executable)),
            Err(error) => error,
        };
        // A message could quote the secret. So errors of syntax come from a second compilation,
        // which expands no macro and reads no other file.
        let error = match error {
            CompileError::Unparsed(_) => (self.kit.compile(&only_parsed(files), dir).err())
                .unwrap_or(CompileError::Rejected("See the errors of `cargo build`.".into())),
            error => error,
        };
        match error {
            CompileError::Rejected(messages) | CompileError::Unparsed(messages) => {
                let lines = Vec::from_iter(messages.lines().take(MAX_COMPILER_LINES));
                Ok(Err(format!("The submission does not compile.\n{}", lines.join("\n"))))
            }
            CompileError::ReadsOtherFile => {
                Ok(Err("The submission does not compile: it reads a file that is not part of it."
                    .into()))
            }
            CompileError::TooExpensive => {
                Ok(Err("The compiler ran out of time or memory on this submission.".into()))
            }
            broken @ CompileError::Broken(_) => Err(broken.to_string()),
        }
    }

    /// Grades a result of [`Kit::compile`].
    ///
    /// # Errors
    /// If a worker cannot start.
    pub fn grade_executable(&self, executable: &Path, jobs: usize) -> Result<Grade, String> {
        let grade_part = |suite: &Suite| scoring::grade_part(executable, suite, &self.rules);
        let parts: Result<Vec<_>, _> =
            parallel_map(&self.suites, jobs, grade_part, Result::is_err).into_iter().collect();
        Ok(Grade { notes: Vec::new(), tests: parts?.concat() })
    }
}

/// A solution whose files the compiler parses and then discards.
fn only_parsed(files: &SolutionFiles) -> SolutionFiles {
    let mut root = String::from(
        "pub fn submission() -> shardlab_labs::Submission { shardlab_labs::Submission::EMPTY }",
    );
    let mut parsed = SolutionFiles::new();
    for (name, text) in files.iter().filter(|(name, _)| *name != intake::ROOT_FILE) {
        root += &format!("mod {};", name.trim_end_matches(".rs"));
        parsed.insert(name.clone(), format!("#![cfg(any())] {text}"));
    }
    parsed.insert(intake::ROOT_FILE.into(), root);
    parsed
}
