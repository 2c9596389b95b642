//! Groups the failures of a campaign by signature. Saves the first of each group as a directory
//! when it occurs, and reports it at the end.

use super::terminal::plain_screen;
use super::{program, show};
use crate::campaign::layout::{self, joined, labelled};
use crate::campaign::{
    self, CampaignSummary, Finding, Job, ReportStyle, RunCommands, Signature, detail_lines,
    excerpt_of, format_count, heading, is_interrupted, run_watched,
};
use crate::internal::RunSpec;
use crate::oracle::Violation;
use crate::runner::{Record, RunReport};
use crate::scenario::Suite;
use crate::shrink::{self, Runner, Size};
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

/// A campaign reports and saves this many distinct failures.
const MAX_SAVED: usize = 5;
/// No failure is added to a directory with this many entries.
const MAX_ENTRIES: usize = 100;
const SHRINK_RUNS: u64 = 300;
const SHRINK_TIME: Duration = Duration::from_secs(5);

/// The option that selects the long report.
#[derive(clap::Args)]
pub(super) struct StyleArgs {
    /// Print longer failure reports. These show the events leading up to the failure, with one
    /// column per server, and list the random parameters chosen for the run.
    #[arg(long)]
    last_events: bool,
}

impl StyleArgs {
    pub(super) fn chosen(&self) -> ReportStyle {
        if self.last_events { ReportStyle::LONG } else { ReportStyle::BRIEF }
    }
}

/// The distinct violations of a campaign so far, and how to save and report them.
pub struct FailureStore<'a> {
    pub suites: &'a [Suite],
    /// `None`: nothing is saved.
    pub root: Option<&'a Path>,
    pub jobs: usize,
    pub timeout: Duration,
    pub style: ReportStyle,
    pub distinct: Vec<DistinctFailure>,
}

/// The violations of one suite with one signature.
pub struct DistinctFailure {
    first: Job,
    signature: Signature,
    runs: usize,
    /// The report of the first run, with its files.
    text: String,
}

/// Whether the run is one of the course. A student has no library, and no bug to set aside.
pub fn is_of_course(suites: &[Suite], job: &Job) -> bool {
    job.find(suites).is_some_and(|(suite, _)| suite.system.wording().is_some())
}

/// The lines with the option that sets a failure aside. It names the line of a panic only if
/// nothing else tells the failure from another of `all`.
fn ignore_lines(signature: &Signature, all: &[Signature]) -> Vec<String> {
    let portable = signature.without_line();
    let is_shared = all.iter().any(|other| other != signature && portable.matches(other));
    let text = if is_shared { signature } else { &portable }.to_string();
    let line = layout::command("Ignore", &format!("--known '{}'", text.replace('\'', r"'\''")));
    if line.chars().count() <= layout::WIDTH || text.contains(['$', '!', '\\', '"', '`']) {
        return vec![line];
    }
    // A shell joins these lines, and a signature ignores the margin.
    layout::continued("Ignore", &format!("--known \"{text}\""))
}

impl FailureStore<'_> {
    /// Announces a finding. If it is a new violation, also saves it, because the campaign may be
    /// killed before its end.
    pub fn add(&mut self, job: &Job, found: &Finding) {
        let commands = RunCommands::of_job(&program(), job);
        let title = heading(job, found);
        let replay = commands.for_report(job, found);
        show(format_args!("FOUND  {title}\n       Replay:  {replay}\n\n"));
        let Finding::Violation(violation) = found else { return };
        let signature = Signature::of(violation);
        let is_same = |it: &&mut DistinctFailure| {
            (&it.first.suite, &it.signature) == (&job.suite, &signature)
        };
        if let Some(known) = self.distinct.iter_mut().find(is_same) {
            return known.runs += 1;
        }
        let text = if self.distinct.len() < MAX_SAVED {
            self.examine(&commands, job, found)
        } else {
            let detail = detail_lines(violation.detail.lines().next().unwrap_or_default());
            joined([vec![title], detail, vec![layout::command("Replay", &replay)]].concat())
        };
        self.distinct.push(DistinctFailure { first: job.clone(), signature, runs: 1, text });
    }

    /// Repeats a run with a recording, saves it, and returns its report.
    fn examine(&self, commands: &RunCommands, job: &Job, found: &Finding) -> String {
        let (suite, _) = job.find(self.suites).expect("the campaign ran this job");
        let spec = job.spec(self.suites);
        let run = run_watched(&suite.system, &spec, Record::Everything, None, self.timeout);
        let text = self.style.report(commands, (job, found), run.as_ref(), plain_screen());
        // Unwritten code leaves nothing to debug.
        let Some(root) = self.root.filter(|_| !is_interrupted() && !found.is_not_written()) else {
            return text;
        };
        let lines = match self.save(root, (suite, &spec), run.as_ref()) {
            Ok(directory) => saved_lines(&directory),
            Err(why) => labelled("Unsaved", &format!("`{}`: {why}", root.display())),
        };
        text + &joined(lines)
    }

    /// Prints a report of each distinct failure, and a line for each other one.
    pub fn report(&self, results: &CampaignSummary) {
        let is_unwritten = matches!(&*results.failures, [(_, found)] if found.is_not_written());
        if !self.distinct.is_empty() && !is_unwritten {
            let runs =
                format_count(self.distinct.iter().map(|it| it.runs).sum::<usize>(), "failed run");
            show(format_args!(
                "{runs}, {}:\n",
                format_count(self.distinct.len(), "distinct failure")
            ));
        }
        let mut others = Vec::new();
        let mut described = Vec::new();
        for (job, found) in &results.failures {
            let text = match found {
                Finding::Violation(_) => self.violation_text(job, is_unwritten),
                _ => self.other_text((job, found), results, &mut described),
            };
            match text {
                Some(text) => show(text + "\n"),
                None => others.push((job, found)),
            }
        }
        if others.is_empty() {
            return;
        }
        let count = format_count(others.len(), "more failure");
        show(format_args!("{count}, each with the command that prints its report:\n"));
        for (job, found) in others {
            let command = RunCommands::of_job(&program(), job).for_report(job, found);
            show(format_args!("{}: {command}\n", heading(job, found)));
        }
        show("\n");
    }

    /// `None` if an earlier run has failed in the same way.
    fn violation_text(&self, job: &Job, is_unwritten: bool) -> Option<String> {
        let failure = self.distinct.iter().find(|it| it.first == *job)?;
        let mut lines = Vec::new();
        if failure.runs > 1 {
            lines.push(layout::command("Runs", &format!("{} fail in this way", failure.runs)));
        }
        if !is_unwritten && !is_of_course(self.suites, job) {
            let all = Vec::from_iter(self.distinct.iter().map(|it| it.signature.clone()));
            lines.extend(ignore_lines(&failure.signature, &all));
        }
        Some(failure.text.clone() + &joined(lines))
    }

    /// The report of a run that hung, died or diverged. `None` if `described` has its kind.
    fn other_text(
        &self,
        (job, found): (&Job, &Finding),
        results: &CampaignSummary,
        described: &mut Vec<String>,
    ) -> Option<String> {
        let stuck = results.stuck.iter().find(|(stuck, _)| stuck == job).map(|it| it.1.clone());
        let place = match found {
            Finding::Died { status, stderr } => format!("{status} {stderr}"),
            _ => stuck.iter().flat_map(|text| text.lines().next()).collect(),
        };
        let kind = format!("{} {} {place}", found.label(), job.suite).replace(char::is_numeric, "");
        if described.contains(&kind) || described.len() == MAX_SAVED {
            return None;
        }
        described.push(kind);
        let commands = RunCommands::of_job(&program(), job);
        if let Finding::Diverged(_) = found
            && let Some((_, diagnosis)) = results.diagnoses.iter().find(|it| it.0 == *job)
        {
            let text = diagnosis.text(!is_of_course(self.suites, job));
            return Some(campaign::divergence_report(&commands, job, found, &text));
        }
        // A run that hung or died could stop this process, so only a worker repeats it.
        let stuck = match found {
            Finding::Died { .. } => campaign::describe_crash(job, self.timeout, plain_screen()),
            _ => stuck,
        };
        Some(match stuck {
            Some(text) => campaign::stuck_report(&commands, job, found, &text),
            None => self.style.report(&commands, (job, found), None, plain_screen()),
        })
    }

    fn save(
        &self,
        root: &Path,
        (suite, spec): (&Suite, &RunSpec),
        report: Option<&RunReport>,
    ) -> io::Result<PathBuf> {
        let Some((report, violation)) = report.and_then(|it| Some((it, it.violation()?))) else {
            return Err(io::Error::other("the failure does not repeat; try --check-determinism"));
        };
        fs::create_dir_all(root)?;
        let name =
            format!("{}-{}-{}", report.scenario, report.seed, violation.check).replace('/', "-");
        let is_full = fs::read_dir(root)?.count() >= MAX_ENTRIES;
        for copy in 1..=MAX_ENTRIES {
            let directory =
                root.join(if copy == 1 { name.clone() } else { format!("{name}-{copy}") });
            let read = |file| read(&directory.join(file));
            let has_plan = RunSpec::parse(&read(PLAN_FILE)).is_ok_and(|saved| saved == *spec);
            if has_plan && read(STORY_FILE).ends_with(&digest_line(report)) {
                return Ok(directory);
            }
            // Of two campaigns that create the same directory, only one succeeds.
            match (!is_full).then(|| fs::create_dir(&directory)) {
                Some(Ok(())) => {
                    return self
                        .fill(&directory, suite, spec, report, violation)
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
        let page = RunPage { commands: by_seed, ..RunPage::of(&timeline) };
        write("run.html", page.to_html_with(excerpt_of(&timeline).as_ref()))?;
        if crate::runner::missing_history(&*suite.system, &report.history).is_none() {
            write("history.jsonl", sim_runner::internal::history_of(report).to_lines())?;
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
        let story = ReportStyle::LONG.report(
            &commands,
            (&Job::of(&spec.plan), &found),
            Some(report),
            Screen::PLAIN,
        );
        write(STORY_FILE, super::printable(&story) + &digest_line(report))
    }
}

fn read(file: &Path) -> String {
    userio::text::read(file, super::source::PLAN_LIMITS).unwrap_or_default()
}

/// The lines of a report that lead to the page and to the shrunk plan.
fn saved_lines(directory: &Path) -> Vec<String> {
    let mut lines = vec![layout::command("Page", &how_to_open(&directory.join("run.html")))];
    if let Ok(spec) = RunSpec::parse(&read(&directory.join(SHRUNK_FILE))) {
        let Size { faults, reactions, ops, steps, .. } = Size::of(&spec.plan);
        let counts = [(faults + reactions, "fault"), (ops, "operation"), (steps, "step")];
        let [faults, ops, steps] = counts.map(|(count, what)| format_count(count, what));
        let text = format!("{SHRUNK_FILE} beside the page has {faults}, {ops} and {steps}");
        lines.extend(labelled("Smaller", &text));
    }
    lines
}

/// The command that shows a page in a browser, if this machine has one.
fn how_to_open(page: &Path) -> String {
    let page = userio::path::quoted(page);
    let search = std::env::var_os("PATH").unwrap_or_default();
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
