//! Writes the files of a grade as its tests end, so that a kill leaves a valid partial result.

use super::progress::GradingProgress;
use super::sheet::GradingObserver;
use super::{Grade, GradeFormat, markdown};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fs, io};
use userio::{WriteRule, is_stream, write_file_as};

/// Classroom 50 shows students this file, and none of the feedback in `result.json`.
const RELEASE_BODY: &str = "release-body.md";

/// Where the grade of one submission goes.
pub struct ResultWriter<'a> {
    pub format: &'a GradeFormat,
    pub out: Option<&'a Path>,
    pub pages: Option<&'a Path>,
    pub progress: &'a GradingProgress,
    /// The name of the submission, if it is one of a class.
    pub student: Option<&'a str>,
    /// The number of tests that the progress has counted.
    pub counted: AtomicUsize,
}

impl ResultWriter<'_> {
    /// Writes the final grade.
    pub fn finish(&self, grade: &Grade) -> Result<(), String> {
        self.count(grade.tests.len());
        if let unfinished @ 1.. = grade.unfinished() {
            let whose = self.student.map_or(String::new(), |name| format!(" of `{name}`"));
            self.progress.report(&format!(
                "warning: the time ran out with {unfinished} of the {} tests{whose} not finished \
                 (see `--deadline`)",
                grade.tests.len()
            ));
        }
        self.save(grade, self.out)
    }

    fn save(&self, grade: &Grade, out: Option<&Path>) -> Result<(), String> {
        if let Some(out) = out {
            write(out, self.format.render(grade))?;
        }
        let Some(body) = self.release_body() else { return Ok(()) };
        // The directory is the student's, so a link of this name is replaced and not followed.
        write_file_as(WriteRule::Fresh(0o666), &body, markdown::render(grade).as_bytes())
            .map_err(|why| unwritable(&body, &why))
    }

    fn release_body(&self) -> Option<PathBuf> {
        matches!(self.format, GradeFormat::Classroom50(_)).then(|| {
            self.replaceable_out().map_or(RELEASE_BODY.into(), |it| it.with_file_name(RELEASE_BODY))
        })
    }

    fn replaceable_out(&self) -> Option<&Path> {
        self.out.filter(|out| !is_stream(out))
    }

    fn count(&self, finished: usize) {
        self.progress.advance(finished - self.counted.swap(finished, Ordering::Relaxed));
    }
}

impl GradingObserver for ResultWriter<'_> {
    fn on_change(&self, grade: &mut Grade) -> Result<(), String> {
        self.count(grade.tests.len() - grade.unfinished());
        for test in &mut grade.tests {
            if let (Some(shown), Some(dir)) = (test.shown.take(), self.pages) {
                write(&dir.join(format!("{}.json", test.name)), shown.plan)?;
                write(&dir.join(format!("{}.html", test.name)), shown.page)?;
            }
        }
        self.save(grade, self.replaceable_out())
    }

    fn on_step(&self, step: &str) {
        match self.student {
            Some(name) => self.progress.describe(format!("{name}: {step}")),
            None => self.progress.step(step.into()),
        }
    }

    fn has_written(&self, file: &Path) -> bool {
        let ours = self.out.map(PathBuf::from).into_iter().chain(self.release_body());
        let mut ours = ours.filter_map(|it| it.canonicalize().ok());
        file.canonicalize().is_ok_and(|file| ours.any(|it| it == file))
    }
}

/// Writes a file so that a reader finds all of the old content, or all of the new.
pub fn write(file: &Path, content: impl AsRef<[u8]>) -> Result<(), String> {
    write_as(WriteRule::Ordinary, file, content.as_ref())
}

pub fn write_as(rule: WriteRule, file: &Path, content: &[u8]) -> Result<(), String> {
    let directory = file.parent().map_or(Ok(()), fs::create_dir_all);
    directory
        .and_then(|()| write_file_as(rule, file, content))
        .map_err(|why| unwritable(file, &why))
}

fn unwritable(file: &Path, why: &io::Error) -> String {
    format!("cannot write `{}`: {why}", file.display())
}
