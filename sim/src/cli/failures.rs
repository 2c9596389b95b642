//! Groups the failures of a campaign by signature. Reports the first of each group when it occurs,
//! and saves it as a directory.

use super::terminal::plain_screen;
use super::{program, show};
use crate::campaign::layout::{self, joined, labelled};
use crate::campaign::{
    self, CampaignSummary, Finding, Job, ReportStyle, RunCommands, Signature, detail_lines,
    excerpt_of, format_count, heading, is_interrupted, run_watched,
};
use crate::oracle::Violation;
use crate::plan::Plan;
use crate::runner::{Record, RunReport};
use crate::scenario::Suite;
use crate::shrink::{self, Size, runner_of_command};
use sim_triage::saved::{FailureDirectory, PAGE_FILE, PLAN_FILE, SHRUNK_FILE, STACKS_FILE};
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;
use timeline::FaultCounts;
use timeline::page::RunPage;
use timeline::text::Screen;

pub const DATA_RACE: &str = "data-race";
/// The file that is written last.
const STORY_FILE: &str = "story.txt";

/// A campaign reports and saves this many distinct failures.
const MAX_SAVED: usize = 10;
/// If repetitions do not end a campaign, it names this many runs of each failure.
const MAX_REPETITIONS: usize = 3;
/// A saved failure is shrunk with the runs that [cost](RunReport::cost) this time.
const SHRINK_COST: Duration = Duration::from_secs(10);
const SHRINK_RUNS: RangeInclusive<u64> = 20..=300;
/// Native code can compute far longer than its events suggest.
const SHRINK_TIME: Duration = Duration::from_secs(120);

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
    /// Whether only the first run of each failure counts toward the limit of the campaign.
    pub counts_distinct: bool,
    pub distinct: Vec<DistinctFailure>,
}

/// The violations with one signature in one [scope](FailureStore::scope).
pub struct DistinctFailure {
    scope: String,
    signature: Signature,
    /// That of the first run.
    heading: String,
    runs: usize,
    /// The runs that were announced.
    named: Vec<Job>,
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
    /// Announces a finding, and returns whether it counts toward the limit. A new violation is also
    /// reported and saved, because the campaign may be killed before its end.
    pub fn add(&mut self, job: &Job, found: &Finding) -> bool {
        let commands = RunCommands::of_job(&program(), job);
        let title = heading(job, found);
        let replay = commands.for_report(job, found);
        let announce = || show(format_args!("FOUND  {title}\n       Replay:  {replay}\n\n"));
        let Finding::Violation(violation) = found else {
            announce();
            return true;
        };
        let scope = self.scope(job, violation);
        let signature = Signature::of(violation);
        let is_same = |it: &&mut DistinctFailure| it.scope == scope && it.signature == signature;
        if let Some(known) = self.distinct.iter_mut().find(is_same) {
            known.runs += 1;
            if !self.counts_distinct || known.runs <= MAX_REPETITIONS {
                announce();
                known.named.push(job.clone());
            }
            return !self.counts_distinct;
        }
        announce();
        let text = if self.distinct.len() < MAX_SAVED {
            self.examine(&commands, job, found)
        } else {
            let detail = detail_lines(violation.detail.lines().next().unwrap_or_default());
            joined([vec![title.clone()], detail, vec![layout::command("Replay", &replay)]].concat())
        };
        show(text + "\n");
        let named = vec![job.clone()];
        self.distinct.push(DistinctFailure { scope, signature, heading: title, runs: 1, named });
        true
    }

    /// Where equal signatures probably have the same cause: in one suite, or in one lab of the
    /// course. The later labs also meet the races and panics of the earlier ones.
    fn scope(&self, job: &Job, violation: &Violation) -> String {
        match (is_of_course(self.suites, job), &*violation.check) {
            (false, _) => job.suite.clone(),
            (true, DATA_RACE | "panic") => String::new(),
            (true, _) => job.suite.chars().take(1).collect(),
        }
    }

    /// Repeats a run with a recording, saves it, and returns its report.
    fn examine(&self, commands: &RunCommands, job: &Job, found: &Finding) -> String {
        let (suite, _) = job.find(self.suites).expect("the campaign ran this job");
        let record =
            |plan: &Plan| run_watched(&suite.system, plan, Record::Everything, None, self.timeout);
        let plan = job.plan(self.suites);
        let run = record(&plan)
            .map(|it| campaign::hang::with_inspections(&suite.system, &plan, it, self.timeout));
        let mut style = self.style;
        let mut lines = Vec::new();
        // Unwritten code leaves nothing to debug.
        if let Some(root) = self.root.filter(|_| !is_interrupted() && !found.is_not_written()) {
            match self.save(root, (suite, &plan), run.as_ref()) {
                Ok(directory) => {
                    lines.push(layout::command(
                        "Page",
                        &how_to_open(&directory.path.join(PAGE_FILE)),
                    ));
                    let shrunk = Plan::parse(&directory.read(SHRUNK_FILE)).ok();
                    if shrunk.as_ref().is_some_and(|it| has_same_parts(it, &plan)) {
                        lines.push(layout::command("Shrink", &commands.of("shrink")));
                    } else if let Some((shrunk, run)) =
                        shrunk.and_then(|it| record(&it).map(|run| (it, run)))
                    {
                        let faults = FaultCounts::of(&run.timeline(), |_| true);
                        lines.extend(smaller_lines(&shrunk, faults));
                        style = style.needing(faults);
                    }
                }
                Err(why) => lines = labelled("Unsaved", &format!("`{}`: {why}", root.display())),
            }
        }
        style.report(commands, (job, found), run.as_ref(), plain_screen()) + &joined(lines)
    }

    /// Sums up the violations, and reports the runs that hung, died or diverged.
    pub fn report(&self, results: &CampaignSummary) {
        let is_told = matches!(&*results.failures, [(job, _)] if is_of_course(self.suites, job));
        if !self.distinct.is_empty() && !is_told {
            show(self.overview(results) + "\n");
        }
        let mut others = Vec::new();
        let mut described = Vec::new();
        for (job, found) in &results.failures {
            if let Finding::Violation(_) = found {
                let is_repetition = self.distinct.iter().any(|it| it.named[1..].contains(job));
                others.extend((is_repetition && !self.counts_distinct).then_some((job, found)));
            } else if let Some(text) = self.other_text((job, found), results, &mut described) {
                show(text + "\n");
            } else {
                others.push((job, found));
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

    fn overview(&self, results: &CampaignSummary) -> String {
        let violated = results.failures.iter().filter(|it| matches!(it.1, Finding::Violation(_)));
        // A run can have a second violation behind a race.
        let mut runs =
            Vec::from_iter(violated.map(|(job, _)| (&job.suite, &job.scenario, job.seed)));
        runs.dedup();
        let runs = runs.len();
        let distinct = format_count(self.distinct.len(), "distinct failure");
        let mut lines = vec![format!("{}, {distinct}:", format_count(runs, "failed run"))];
        let all = Vec::from_iter(self.distinct.iter().map(|it| it.signature.clone()));
        for DistinctFailure { signature, heading, runs, named, .. } in &self.distinct {
            let more = (*runs > 1).then(|| format!(", and {} like it", runs - 1));
            let (_, heading) = heading.split_once("  ").unwrap_or_default();
            lines.push(format!("  {heading}{}", more.unwrap_or_default()));
            if !is_of_course(self.suites, &named[0]) {
                lines.extend(ignore_lines(signature, &all));
            }
        }
        joined(lines)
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
        (suite, plan): (&Suite, &Plan),
        report: Option<&RunReport>,
    ) -> io::Result<FailureDirectory> {
        let Some((report, violation)) = report.and_then(|it| Some((it, it.violation()?))) else {
            return Err(io::Error::other("the failure does not repeat; try --check-determinism"));
        };
        let name = format!("{}-{}-{}", report.scenario, report.seed, violation.check);
        let is_same_run =
            |it: &FailureDirectory| it.read(STORY_FILE).ends_with(&digest_line(report));
        let directory = FailureDirectory::claim(root, &name, plan, is_same_run)?;
        if directory.is_new {
            self.fill(&directory, suite, plan, report, violation)?;
        }
        Ok(directory)
    }

    fn fill(
        &self,
        directory: &FailureDirectory,
        suite: &Suite,
        plan: &Plan,
        report: &RunReport,
        violation: &Violation,
    ) -> io::Result<()> {
        let write = |file, text: String| directory.write(file, &text);
        let commands = RunCommands::new(&program(), &directory.path.display().to_string());
        let timeline = report.timeline();
        write(PLAN_FILE, plan.to_json())?;
        // The page can travel without its directory, so its commands name the seed.
        let by_seed = RunCommands::of_job(&program(), &Job::of(plan)).for_page(&timeline);
        let inspected =
            super::debug::for_page((&suite.system, plan), violation.event, self.timeout);
        let page = RunPage {
            commands: by_seed,
            inspected: Vec::from_iter(inspected),
            ..RunPage::of(&timeline)
        };
        write(PAGE_FILE, page.to_html_with(excerpt_of(&timeline).as_ref()))?;
        if !timeline.threads.is_empty() {
            let of_node = |(lane, node): (usize, &timeline::NodeLane)| {
                let stacks = joined(timeline::threads::stacks(&timeline, lane));
                if stacks.is_empty() { stacks } else { format!("{}\n{stacks}\n", node.name) }
            };
            write(STACKS_FILE, timeline.lanes.iter().enumerate().map(of_node).collect())?;
        }
        if crate::runner::missing_history(&suite.system, &report.history).is_none() {
            write("history.jsonl", report.history.to_lines())?;
        }
        let options = shrink::Options {
            jobs: self.jobs,
            budget: report.runs_within(SHRINK_COST, SHRINK_RUNS),
            time: Some(SHRINK_TIME),
            hang_after: self.timeout,
            quiet: true,
        };
        if let Ok(mut runner) = runner_of_command(&suite.system, plan, options) {
            write(SHRUNK_FILE, shrink::shrink(plan, &mut runner).to_json())?;
        }
        let found = Finding::Violation(Box::new(violation.clone()));
        let story = ReportStyle::LONG.report(
            &commands,
            (&Job::of(plan), &found),
            Some(report),
            Screen::PLAIN,
        );
        write(STORY_FILE, super::printable(&story) + &digest_line(report))
    }
}

/// A short search may find no smaller plan at all.
fn has_same_parts(shrunk: &Plan, original: &Plan) -> bool {
    Size::of(shrunk) == Size::of(original)
        && (&shrunk.operators, &shrunk.lock_delays) == (&original.operators, &original.lock_delays)
}

/// `faults` are those of the run, because a plan also has faults in its steps.
fn smaller_lines(shrunk: &Plan, faults: FaultCounts) -> Vec<String> {
    let Size { ops, steps, .. } = Size::of(shrunk);
    let ops = format_count(ops, "operation");
    let steps = format_count(steps, "step");
    let text =
        format!("{SHRUNK_FILE} beside the page has {ops} and {steps}, and fails with {faults}");
    labelled("Smaller", &text)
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
