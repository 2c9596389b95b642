//! `replay` repeats one run and reports it. `plan` prints the plan of a run as JSON.

use super::failures::StyleArgs;
use super::source::{ChosenRun, SourceArgs, find, protect};
use super::terminal::{page, plain_screen, screen};
use super::{INCONCLUSIVE, OK, Usage, VIOLATION, print, printable, show, write};
use crate::campaign::faults_text;
use crate::campaign::{Finding, Job, ReportStyle, excerpt_of, format_count};
use crate::oracle::MARKS;
use crate::runner::{RunReport, commit_unit, missing_history};
use crate::scenario::Suite;
use clap::ValueEnum;
use sim_runner::describe_waivers;
use std::borrow::Cow;
use std::path::PathBuf;
use timeline::page::RunPage;
use timeline::text::{TraceLevel, columns, sentences};
use timeline::{Causality, Timeline, lines};

/// `--around` shows this many events on each side.
const AROUND: usize = 20;
/// `--cause` shows a chain of this many events.
const CAUSES: usize = 25;
/// Without a trace, a run that passes shows this many printed lines.
const PRINTED: usize = 40;

#[derive(clap::Args)]
pub struct ReplayArgs {
    /// Scenario, plan or failure directory to replay.
    what: String,
    #[command(flatten)]
    source: SourceArgs,
    /// Print the trace: `milestones` (elections, commits, crashes), `messages`, `all` (with timers
    /// and disks), or `json` (see docs/reference/event-format.md).
    #[arg(
        long,
        value_enum,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "messages",
        value_name = "DETAIL"
    )]
    trace: Option<Level>,
    /// Print the 20 events before and after this one, such as e4711.
    #[arg(long, value_name = "EVENT", value_parser = event_number)]
    around: Option<u64>,
    /// Print the last 25 direct causes of an event [default: the violation]. With --trace, print
    /// its whole causal past.
    #[arg(long, value_name = "EVENT", value_parser = event_number, conflicts_with = "around")]
    cause: Option<Option<u64>>,
    #[command(flatten)]
    style: StyleArgs,
    /// List the rare situations that the run reached, and all planned ones that it did not.
    #[arg(long)]
    marks: bool,
    /// Do not use a pager for the trace, even in a terminal.
    #[arg(long)]
    no_pager: bool,
    /// Write the client history to this file, as JSON lines (see docs/reference/history-format.md).
    #[arg(long, value_name = "FILE")]
    history: Option<PathBuf>,
    /// Write the run's HTML page to this file, as `view` does.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
}

#[derive(clap::Args)]
pub struct PlanArgs {
    /// Print the plan of this scenario (see `list`), file or failure directory.
    scenario: String,
    /// Seed to generate the plan from [default: 0].
    #[arg(long)]
    seed: Option<u64>,
    /// Plant a bug (see `list bugs`).
    #[arg(long, value_name = "NAME")]
    bug: Option<String>,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Level {
    Milestones,
    Messages,
    All,
    Json,
}

pub(super) fn event_number(text: &str) -> Result<u64, &'static str> {
    text.strip_prefix('e').unwrap_or(text).parse().map_err(|_| "name an event, such as e4711")
}

pub fn replay(suites: &[Suite], args: &ReplayArgs) -> Result<u8, Usage> {
    let is_selection = args.around.is_some() || args.cause.is_some();
    if is_selection && args.trace == Some(Level::Json) {
        return Err(Usage("--trace=json prints all events; leave out --around and --cause".into()));
    }
    let run = args.source.choose(suites, &args.what)?;
    args.html.iter().chain(&args.history).try_for_each(|out| protect(&args.what, out))?;
    let report = match run.record() {
        // A program ends after its command. Freeing the events one by one would only take time.
        Ok(report) => std::mem::ManuallyDrop::new(report),
        Err(stuck) => {
            let verdict = |has_events: bool| {
                stuck.report(&run.commands, has_events.then(plain_screen)) + "\n"
            };
            present(args, &run, || Cow::Borrowed(&stuck.timeline), verdict)?;
            return Ok(INCONCLUSIVE);
        }
    };
    let verdict = |has_events: bool| {
        summary(run.suite, &report, args.marks)
            + &details(&run, &report, has_events.then_some(&report), args.style.chosen())
    };
    present(args, &run, || Cow::Owned(report.timeline()), verdict)?;
    if let Some(path) = &args.history {
        if let Some(why) = missing_history(&run.suite.system, &report.history) {
            return Err(Usage(format!("cannot write a history of `{}`: {why}", report.scenario)));
        }
        write(path, report.history.to_lines())?;
    }
    Ok(if report.violation().is_some() { VIOLATION } else { OK })
}

/// Prints the trace and the verdict, and writes the page. Without a trace, the verdict has events.
fn present<'a>(
    args: &ReplayArgs,
    run: &ChosenRun<'_>,
    timeline: impl Fn() -> Cow<'a, Timeline>,
    verdict: impl Fn(bool) -> String,
) -> Result<(), Usage> {
    if args.trace == Some(Level::Json) {
        print(&lines::write(&timeline()));
    } else if args.around.is_some() || args.cause.is_some() || args.trace.is_some() {
        let timeline = timeline();
        let trace = columns(&timeline, &selection(&timeline, args)?, screen());
        let text = format!("{trace}\n{}", printable(&verdict(false)));
        if args.no_pager { print(&text) } else { page(&text) }
    } else {
        show(verdict(true));
    }
    if let Some(path) = &args.html {
        let timeline = timeline();
        let commands = run.commands.for_page(&timeline);
        let page = RunPage { commands, ..RunPage::of(&timeline) };
        write(path, page.to_html_with(excerpt_of(&timeline).as_ref()))?;
    }
    Ok(())
}

/// The events that the options ask for, in order.
fn selection(timeline: &Timeline, args: &ReplayArgs) -> Result<Vec<usize>, Usage> {
    let level = match args.trace {
        Some(Level::Milestones) => TraceLevel::Milestones,
        Some(Level::Messages) | None => TraceLevel::Messages,
        Some(Level::All | Level::Json) => TraceLevel::All,
    };
    let count = timeline.events.len();
    let is_shown = |at: &usize| level.shows(&timeline.events[*at]);
    let event = match args.around.map(Some).or(args.cause) {
        None => return Ok((0..count).filter(is_shown).collect()),
        Some(Some(number)) => timeline.position(number).ok_or_else(|| {
            let first = timeline.number(0);
            let last = timeline.number(count) - 1;
            Usage(format!("there is no event e{number}; the recording has e{first} to e{last}"))
        })?,
        Some(None) => {
            (timeline.violation.as_ref().map(|violation| violation.event)).ok_or_else(|| {
                Usage("the run has no violation; name an event: --cause e4711".into())
            })?
        }
    };
    let causality = Causality::of(timeline);
    let earlier = (0..event).rev().filter(is_shown);
    let mut events: Vec<usize> = if args.around.is_some() {
        let later = (event + 1..count).filter(is_shown).take(AROUND);
        earlier.take(AROUND).chain([event]).chain(later).collect()
    } else if args.trace.is_some() {
        let past = causality.past(event);
        earlier.filter(|at| past.contains(*at)).chain([event]).collect()
    } else {
        causality.chain(event).take(CAUSES + 1).collect()
    };
    events.sort_unstable();
    Ok(events)
}

/// The report of a run's violation with the key events of `events`, or else what it has printed.
fn details(
    run: &ChosenRun<'_>,
    report: &RunReport,
    events: Option<&RunReport>,
    style: ReportStyle,
) -> String {
    let failure = report.violation().map(|violation| {
        let job = Job::of(&run.plan);
        let found = Finding::Violation(Box::new(violation.clone()));
        let text = style.report(&run.commands, (&job, &found), events, plain_screen());
        format!("\n{text}\n")
    });
    failure.or_else(|| output_text(run, events?)).unwrap_or_default()
}

/// The last lines that the nodes have printed, if there are any.
fn output_text(run: &ChosenRun<'_>, report: &RunReport) -> Option<String> {
    let timeline = report.recording.as_ref()?.has_output().then(|| report.timeline())?;
    let all =
        Vec::from_iter((0..timeline.events.len()).filter(|at| timeline.events[*at].is_output()));
    let last = &all[all.len().saturating_sub(PRINTED)..];
    Some(format!(
        "  Last {} of {}:\n\n{}\n  Full trace:  {} --trace\n",
        last.len(),
        format_count(all.len(), "printed line"),
        sentences(&timeline, last),
        run.commands.of("replay")
    ))
}

pub fn print_plan(suites: &[Suite], args: &PlanArgs) -> Result<u8, Usage> {
    let (_, plan) = find(suites, &args.scenario, args.seed, args.bug.as_deref())?;
    print(&escape_controls(&plan.to_json()));
    Ok(OK)
}

/// Escapes the control characters that JSON permits in strings. The text stays JSON, and cannot
/// change the terminal.
fn escape_controls(json: &str) -> String {
    let mut text = String::with_capacity(json.len());
    for letter in json.chars() {
        match letter {
            '\u{7f}'..='\u{9f}' => text += &format!("\\u{:04x}", u32::from(letter)),
            _ => text.push(letter),
        }
    }
    text
}

/// The planned situations that did not occur. A swarm plans many faults that may never strike.
fn unreached(report: &RunReport, all: bool) -> String {
    match report.unreached.len() {
        count @ 4.. if !all && !report.skipped => {
            format!("  {count} planned faults or situations did not occur; --marks lists them\n")
        }
        _ => report.unreached.iter().map(|what| format!("  not reached: {what}\n")).collect(),
    }
}

fn summary(suite: &Suite, report: &RunReport, with_marks: bool) -> String {
    let unit = commit_unit(&suite.system);
    let committed = match (report.commits, unit) {
        (_, None) => String::new(),
        (1, Some("entries committed")) => "1 entry committed, ".into(),
        (1, Some("writes acknowledged")) => "1 write acknowledged, ".into(),
        (count, Some(unit)) => format!("{count} {unit}, "),
    };
    let bug = report.bug.as_ref().map_or(String::new(), |bug| format!(", bug {bug}"));
    let skipped = if report.skipped { "; did not reach the situation under test" } else { "" };
    let verdict = if report.violation().is_some() { "VIOLATED" } else { "ok" };
    let mut notes =
        String::from_iter(faults_text(&report.faults).lines().map(|it| format!("  {it}\n")));
    notes += &unreached(report, with_marks);
    notes.extend(describe_waivers(report).iter().map(|what| format!("  check skipped: {what}\n")));
    let reached = MARKS.iter().zip(&report.marks).filter(|(_, times)| with_marks && **times > 0);
    notes.extend(reached.map(|(mark, times)| format!("{times:>9}  {mark}\n")));
    format!(
        "{} {}, seed {}{bug}: {verdict}{skipped}\n  {}, {}, {:.3} simulated s, \
         {committed}digest {:016x}\n{notes}",
        report.suite,
        report.scenario,
        report.seed,
        format_count(report.events, "event"),
        format_count(report.messages, "message"),
        report.virtual_nanos as f64 / 1e9,
        report.digest
    )
}
