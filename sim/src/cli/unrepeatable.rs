//! `run` for a suite whose runs do not repeat, such as one of real processes.
//!
//! Other campaigns repeat a failed run to record it. Here, each run is recorded while it happens,
//! and gets a directory.

use super::{Usage, printable, write};
use crate::campaign::{Finding, Job, brief_text, finding_text, heading};
use crate::history::Outcome;
use crate::oracle::Violation;
use crate::runner::{RunReport, RunSummary};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use timeline::page::RunPage;
use timeline::text::Screen;

/// A suite that declares that a seed does not determine its run.
pub trait UnrepeatableSuite {
    /// The name of the suite.
    fn name(&self) -> &'static str;

    /// The scenarios to run for each seed.
    fn scenarios(&self) -> Vec<&'static str>;

    /// Executes a run with [`Record::Everything`](crate::runner::Record::Everything). Also returns
    /// the name and the content of each file to save beside the page and the events.
    fn record(&self, scenario: &str, seed: u64) -> (RunReport, Vec<(String, Vec<u8>)>);

    /// A hash of the program, for the lines of results.
    fn module(&self) -> Option<&str> {
        None
    }

    /// Whether the events of a run help to understand a violation of this check.
    fn needs_events(&self, check: &str) -> bool;
}

/// Executes the runs of a campaign, saves them and prints their verdicts.
pub(super) struct RunArchive<'a> {
    pub suite: &'a dyn UnrepeatableSuite,
    pub root: &'a Path,
    pub quiet: bool,
}

impl RunArchive<'_> {
    pub fn record(&self, job: &Job) -> Result<RunSummary, Usage> {
        let directory = self.new_directory(job).map_err(|error| {
            let root = self.root.display();
            Usage(format!("cannot write to `{root}`: {error}; choose another --out"))
        })?;
        let (report, files) = self.suite.record(&job.scenario, job.seed);
        files.iter().try_for_each(|(name, content)| write(&directory.join(name), content))?;
        let timeline = report.timeline();
        write(&directory.join("run.html"), RunPage::of(&timeline).to_html())?;
        write(&directory.join("events.jsonl"), timeline::lines::write(&timeline))?;
        if let Some(violation) = report.violation() {
            self.report_failure(job, &report, violation, &directory)?;
        } else if !self.quiet {
            let Job { suite, scenario, seed, .. } = job;
            tell(&format!("ok  {suite} {scenario}, seed {seed}: {}\n", statistics(&report)));
        }
        Ok(report.summary())
    }

    /// Never reuses a directory: it may have the only record of a rare failure.
    fn new_directory(&self, Job { suite, scenario, seed, .. }: &Job) -> io::Result<PathBuf> {
        std::fs::create_dir_all(self.root)?;
        let mut nth = 1;
        loop {
            let directory = self.root.join(format!("{suite}-{scenario}-{seed}.{nth}"));
            match std::fs::create_dir(&directory) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => nth += 1,
                created => return created.map(|()| directory),
            }
        }
    }

    fn report_failure(
        &self,
        job: &Job,
        report: &RunReport,
        violation: &Violation,
        directory: &Path,
    ) -> Result<(), Usage> {
        let found = Finding::Violation(Box::new(violation.clone()));
        let text = finding_text((job, &found), Some(report), Screen::PLAIN, |_| None);
        write(&directory.join("report.txt"), printable(&text))?;
        if self.suite.needs_events(&violation.check) {
            let end = "  Real processes do not replay exactly. The files record this run.";
            tell(&brief_text((job, violation), (Some(report), None), vec![end.into()]));
        } else {
            tell(&format!("{}\n  {}\n", heading(job, &found), violation.detail));
        }
        tell(&format!("  Page, report and logs:  {}\n", directory.display()));
        Ok(())
    }
}

fn statistics(report: &RunReport) -> String {
    let (messages, operations) = (report.messages, &report.history.operations);
    if operations.is_empty() {
        return format!("{messages} messages");
    }
    let (mut executed, mut failed, mut unknown) = (0, 0, 0);
    for operation in operations {
        match operation.outcome {
            Outcome::Ok { .. } => executed += 1,
            Outcome::Fail { .. } => failed += 1,
            Outcome::Unknown => unknown += 1,
        }
    }
    format!("{executed} operations ok, {failed} failed, {unknown} unknown; {messages} messages")
}

/// Prints text. A reader that has closed the pipe does not change the verdict.
pub(super) fn tell(text: &str) {
    let _ = io::stdout().write_all(printable(text).as_bytes());
}
