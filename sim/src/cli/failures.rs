//! Groups the failures of a campaign by signature, and saves one of each group as a directory.

use super::{program, show};
use crate::campaign::{
    Finding, Job, RunCommands, Signature, failure_report, format_count, is_interrupted, run_watched,
};
use crate::internal::RunSpec;
use crate::oracle::Violation;
use crate::runner::{Record, RunReport};
use crate::scenario::Suite;
use crate::shrink::{self, Runner};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};
use timeline::page::RunPage;
use timeline::text::Screen;

pub const PLAN_FILE: &str = "plan.json";
/// `shrink` writes `plan.min.json`, and searches longer.
const SHRUNK_FILE: &str = "shrunk.json";
/// The file that is written last.
const STORY_FILE: &str = "story.txt";

/// A campaign saves this many distinct failures.
const MAX_SAVED: usize = 5;
/// No failure is added to a directory with this many entries.
const MAX_ENTRIES: usize = 100;
const SHRINK_RUNS: u64 = 300;
const SHRINK_TIME: Duration = Duration::from_secs(5);

/// Where and how failures are saved.
pub struct FailureStore<'a> {
    /// `None`: nothing is saved.
    pub root: Option<&'a Path>,
    pub jobs: usize,
    pub timeout: Duration,
}

/// Whether the run is one of the course. A student has no library, and no bug to set aside.
pub fn is_of_course(suites: &[Suite], job: &Job) -> bool {
    job.find(suites).is_some_and(|(suite, _)| suite.system.wording().is_some())
}

/// The option that sets a failure aside. It names the line of a panic only if nothing else tells
/// the failure from another of `all`.
fn known_option(signature: &Signature, all: &[Signature]) -> String {
    let portable = signature.without_line();
    let is_shared = all.iter().any(|other| other != signature && portable.matches(other));
    let text = if is_shared { signature } else { &portable }.to_string();
    format!("--known '{}'", text.replace('\'', r"'\''"))
}

/// The violations by signature, in the order of their first runs.
fn group(failures: &[(Job, Finding)]) -> Vec<Vec<(&Job, &Violation)>> {
    let mut groups: Vec<(_, Vec<_>)> = Vec::new();
    for (job, found) in failures {
        let Finding::Violation(violation) = found else { continue };
        let signature = (&job.suite, Signature::of(violation));
        match groups.iter_mut().find(|(known, _)| *known == signature) {
            Some((_, runs)) => runs.push((job, &**violation)),
            None => groups.push((signature, vec![(job, violation)])),
        }
    }
    groups.into_iter().map(|(_, runs)| runs).collect()
}

impl FailureStore<'_> {
    /// Lists the distinct failures, and saves the shortest run of each.
    pub fn report(&self, suites: &[Suite], failures: &[(Job, Finding)]) {
        let groups = group(failures);
        if groups.is_empty() {
            return;
        }
        let runs = format_count(groups.iter().map(Vec::len).sum::<usize>(), "failed run");
        show(format_args!("{runs}, {}:\n", format_count(groups.len(), "distinct failure")));
        let signatures = Vec::from_iter(groups.iter().map(|runs| Signature::of(runs[0].1)));
        for (nth, runs) in groups.iter().enumerate() {
            let (job, violation) =
                runs.iter().min_by_key(|it| it.1.event).expect("a group has a run");
            let detail = violation.detail.lines().next().unwrap_or_default().trim_end_matches(':');
            show(format_args!(
                "{:>10}  {}: {detail}\n",
                format_count(runs.len(), "run"),
                violation.check
            ));
            if !is_of_course(suites, job) {
                let option = known_option(&signatures[nth], &signatures);
                show(format_args!("{:12}to set it aside: {option}\n", ""));
            }
            let command = RunCommands::of_job(&program(), job).of("view");
            let saved = self.root.filter(|_| nth < MAX_SAVED && !is_interrupted());
            let next = match saved.map(|root| (root, self.save(root, suites, job))) {
                Some((_, Ok(directory))) => how_to_open(&directory.join("run.html")),
                Some((root, Err(why))) => {
                    format!("{command}\n{:12}(not saved in `{}`: {why})", "", root.display())
                }
                None => command,
            };
            show(format_args!("{:12}{next}\n", ""));
        }
        show("\n");
    }

    fn save(&self, root: &Path, suites: &[Suite], job: &Job) -> io::Result<PathBuf> {
        let (suite, _) = job.find(suites).expect("the campaign ran this job");
        let spec = job.spec(suites);
        let report = run_watched(&suite.system, &spec, Record::Everything, None, self.timeout);
        let Some((report, violation)) = report.as_ref().and_then(|it| Some((it, it.violation()?)))
        else {
            return Err(io::Error::other("the failure does not repeat; try --check-determinism"));
        };
        fs::create_dir_all(root)?;
        let name = format!("{}-{}-{}", job.scenario, job.seed, violation.check).replace('/', "-");
        let is_full = fs::read_dir(root)?.count() >= MAX_ENTRIES;
        for copy in 1..=MAX_ENTRIES {
            let directory =
                root.join(if copy == 1 { name.clone() } else { format!("{name}-{copy}") });
            let read = |file| {
                userio::text::read(directory.join(file), super::source::PLAN_LIMITS)
                    .unwrap_or_default()
            };
            let has_plan = RunSpec::parse(&read(PLAN_FILE)).is_ok_and(|saved| saved == spec);
            if has_plan && read(STORY_FILE).ends_with(&digest_line(report)) {
                return Ok(directory);
            }
            // Of two campaigns that create the same directory, only one succeeds.
            match (!is_full).then(|| fs::create_dir(&directory)) {
                Some(Ok(())) => {
                    return self
                        .fill(&directory, suite, &spec, report, violation)
                        .map(|()| directory);
                }
                Some(Err(error)) if error.kind() != io::ErrorKind::AlreadyExists => {
                    return Err(error);
                }
                _ => {}
            }
        }
        Err(io::Error::other(format!("it has {MAX_ENTRIES} entries or more; remove some")))
    }

    fn fill(
        &self,
        directory: &Path,
        suite: &Suite,
        spec: &RunSpec,
        report: &RunReport,
        violation: &Violation,
    ) -> io::Result<()> {
        let write = |file, text: String| userio::internal::write_file(directory.join(file), text);
        let commands = RunCommands::new(&program(), &directory.display().to_string());
        let timeline = report.timeline();
        write(PLAN_FILE, spec.to_json())?;
        // The page can travel without its directory, so its commands name the seed.
        let by_seed = RunCommands::of_job(&program(), &Job::of(&spec.plan)).for_page(&timeline);
        write("run.html", RunPage { commands: by_seed, ..RunPage::of(&timeline) }.to_html())?;
        if crate::runner::missing_history(&*suite.system, &report.history).is_none() {
            write("history.jsonl", report.history.to_lines())?;
        }
        let options = shrink::Options {
            jobs: self.jobs,
            budget: SHRINK_RUNS,
            time: Some(SHRINK_TIME),
            hang_after: self.timeout,
            quiet: true,
        };
        if let Ok(mut runner) = Runner::of_command(&suite.system, spec, options) {
            write(SHRUNK_FILE, shrink::shrink_spec(spec, &mut runner).to_json())?;
        }
        let found = Finding::Violation(Box::new(violation.clone()));
        let story =
            failure_report(&commands, &Job::of(&spec.plan), &found, Some(report), Screen::PLAIN);
        write(STORY_FILE, super::printable(&story) + &digest_line(report))
    }
}

/// The command that shows a page in a browser, if this machine has one.
fn how_to_open(page: &Path) -> String {
    let (page, search) = (userio::path::quoted(page), std::env::var_os("PATH").unwrap_or_default());
    let is_installed = |name| std::env::split_paths(&search).any(|dir| dir.join(name).is_file());
    // On Linux, `open` can be another program.
    let openers = if cfg!(target_os = "macos") { &["open"][..] } else { &["wslview", "xdg-open"] };
    match openers.iter().copied().find(|name| is_installed(*name)) {
        Some(opener) => format!("{opener} {page}"),
        None => format!("in a browser, open {page}"),
    }
}

/// Identifies a run. After a change of the code, the same plan can give another run.
fn digest_line(report: &RunReport) -> String {
    format!("\n  Digest of the run: {:016x}\n", report.digest)
}
