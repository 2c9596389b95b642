//! The long report of a failed run: which check failed, how to replay the run, and the last events
//! with one column for each server.

use crate::brief_report::{excerpt_lines, inspection_lines};
use crate::finding::Finding;
use crate::layout::format_count;
use crate::layout::{joined, labelled};
use crate::{Divergence, Job, RunCommands, StuckRun};
use sim_model::checks::Violation;
use sim_runner::RunReport;
use std::fmt::Write as _;
use std::time::Duration;
use timeline::Excerpt;
use timeline::text::{Screen, TraceLevel, columns, sentences};
use timeline::{Timeline, story};

/// The maximum number of events in a report, and that of printed lines among them.
const LAST: usize = 40;
/// Of the lines that are printed in a row, a report shows this many at each end.
const OUTPUT_ENDS: usize = 6;

/// The report of a finding. The events come from `report`, a recorded repetition of the run.
pub fn failure_report(
    commands: &RunCommands,
    job: &Job,
    found: &Finding,
    report: Option<&RunReport>,
    screen: Screen,
) -> String {
    long_report(commands, (job, found), report, screen, Excerpt::of)
}

/// Like [`failure_report`]. `excerpt` finds the line of source, and may read its text.
pub fn long_report(
    commands: &RunCommands,
    (job, found): (&Job, &Finding),
    report: Option<&RunReport>,
    screen: Screen,
    excerpt: fn(&Timeline) -> Option<Excerpt>,
) -> String {
    finding_text((job, found), report, screen, excerpt) + &commands_text(commands, job, found)
}

/// The report of a run that diverged, with the text of its diagnosis.
pub fn divergence_report(commands: &RunCommands, job: &Job, found: &Finding, text: &str) -> String {
    let finding = finding_text((job, found), None, Screen::PLAIN, Excerpt::of);
    finding + text + &commands_text(commands, job, found)
}

fn commands_text(commands: &RunCommands, job: &Job, found: &Finding) -> String {
    let mut text = String::new();
    if found.is_not_written() {
        return text;
    }
    let replay = commands.of("replay");
    let _ = writeln!(text, "\n  Replay:      {replay}\n  Full trace:  {replay} --trace");
    if let Finding::Diverged(_) = found {
        let _ = writeln!(text, "  Run twice:   {}", commands.for_report(job, found));
    }
    if let Finding::Violation(_) = found {
        let [view, inspect, explain] = ["view", "debug", "explain"].map(|it| commands.of(it));
        let _ = writeln!(text, "  View:        {view}\n  Inspect:     {inspect}");
        let _ = writeln!(text, "  Explain:     {explain}");
    }
    text
}

/// The report of a finding, without the commands that repeat the run.
pub fn finding_text(
    (job, found): (&Job, &Finding),
    report: Option<&RunReport>,
    screen: Screen,
    excerpt: fn(&Timeline) -> Option<Excerpt>,
) -> String {
    let mut text = String::new();
    let _ = writeln!(text, "{}", heading(job, found));
    let report = report.filter(|_| !found.is_not_written()).map(|it| (it, it.timeline()));
    let failed = report.as_ref().and_then(|(_, timeline)| timeline.violation.as_ref());
    match found {
        Finding::Violation(violation) => {
            text += &violation_text(violation, failed.map_or(&violation.lesson, |it| &it.lesson));
        }
        Finding::Hung { timeout, stderr } => {
            let _ = writeln!(text, "  {}", hung_text(*timeout));
            text.push_str(&stderr_text(stderr));
        }
        Finding::Died { status, stderr } => {
            let _ = writeln!(text, "  the run's process died: {status}");
            text.push_str(&stderr_text(stderr));
        }
        Finding::Diverged(divergence) => text.push_str(&divergence_text(divergence)),
    }
    if let Some((report, timeline)) = report {
        if !report.sampled.is_empty() {
            let _ = writeln!(text, "  Sampled from the seed:");
            report.sampled.iter().for_each(|drawn| _ = writeln!(text, "      {drawn}"));
        }
        text += &events_text(&timeline, report.trace_level(), screen);
        let found = joined(inspection_lines(&timeline));
        text.extend((!found.is_empty()).then(|| format!("\n{found}")));
        text.extend(excerpt(&timeline).map(|it| format!("\n{}", joined(excerpt_lines(&it)))));
    }
    text
}

/// The last events before the violation, and the few that explain it.
pub fn events_text(timeline: &Timeline, level: TraceLevel, screen: Screen) -> String {
    let Some(violation) = &timeline.violation else { return String::new() };
    let shown =
        Vec::from_iter((0..=violation.event).filter(|at| level.shows(&timeline.events[*at])));
    let (shown, omitted) = last_events(timeline, &shown);
    let omitted = match omitted {
        0 => String::new(),
        _ => format!(
            "  The full trace has {} among these.\n",
            format_count(omitted, "more printed line")
        ),
    };
    let end = if violation.is_stop() { "stopped" } else { "violation detected" };
    format!(
        "  Last {} ({end} at {:.6} s):\n\n{}{omitted}\n  Key events:\n\n{}",
        format_count(shown.len(), "event"),
        timeline.events[violation.event].time as f64 / 1e9,
        columns(timeline, &shown, screen),
        sentences(timeline, &story(timeline)),
    )
}

/// The end of `events`, and the number of printed lines that it lacks. Output must not crowd out
/// the other events.
fn last_events(timeline: &Timeline, events: &[usize]) -> (Vec<usize>, usize) {
    let is_output = |at: &usize| timeline.events[*at].is_output();
    let others = events.iter().enumerate().rev().filter(|(_, at)| !is_output(at));
    let events = &events[others.map(|(nth, _)| nth + 1).nth(LAST).unwrap_or(0)..];
    let mut shown = Vec::new();
    let mut printed = 0;
    for row in events.chunk_by(|one, next| is_output(one) && is_output(next)).rev() {
        for (nth, at) in row.iter().rev().enumerate() {
            let is_at_end = nth < OUTPUT_ENDS || row.len() - nth <= OUTPUT_ENDS;
            if !is_output(at) || is_at_end && printed < LAST {
                printed += usize::from(is_output(at));
                shown.push(*at);
            }
        }
    }
    shown.reverse();
    let omitted = events.len() - shown.len();
    (shown, omitted)
}

/// The report of a run that hung or died, with the `text` in which its worker has described it.
pub fn stuck_report(commands: &RunCommands, job: &Job, found: &Finding, text: &str) -> String {
    let stderr = match found {
        Finding::Hung { stderr, .. } | Finding::Died { stderr, .. } => stderr_text(stderr),
        _ => String::new(),
    };
    format!("{}\n{text}{stderr}{}", heading(job, found), StuckRun::commands_text(commands))
}

/// The first line of a report: the finding and the run.
pub fn heading(job: &Job, found: &Finding) -> String {
    let word = found.label();
    let run = format!("{} {}, seed {}", job.suite, job.scenario, job.seed);
    match found {
        Finding::Violation(violation) if !found.is_not_written() => {
            format!("{word}  {}  in {run}", violation.check)
        }
        _ => format!("{word}  {run}"),
    }
}

fn stderr_text(stderr: &str) -> String {
    let mut text = String::new();
    if !stderr.is_empty() {
        text.push_str("  Last output on standard error:\n");
        stderr.lines().for_each(|line| _ = writeln!(text, "      {line}"));
    }
    text
}

fn violation_text(violation: &Violation, lesson: &str) -> String {
    let mut text = String::new();
    let _ = writeln!(text, "  {}", violation.detail);
    let Violation { property, source, .. } = violation;
    for (label, part) in [("Property", &**property), ("Source", source), ("Lesson", lesson)] {
        text += &joined(labelled(label, part));
    }
    text
}

fn hung_text(timeout: Duration) -> String {
    format!(
        "the run did not end within {timeout:?} of real time: some code is probably looping \
         without yielding"
    )
}

fn divergence_text(divergence: &Divergence) -> String {
    let mut text =
        String::from("  nondeterministic: two runs of this plan had different digests\n");
    if divergence.one.is_empty() && divergence.other.is_empty() {
        return text;
    }
    text.push_str("  Both runs share:\n");
    divergence.common.iter().for_each(|line| _ = writeln!(text, "      {line}"));
    text.push_str("  Run A continues with\n");
    divergence.one.iter().for_each(|line| _ = writeln!(text, "    A {line}"));
    text.push_str("  Run B continues with\n");
    divergence.other.iter().for_each(|line| _ = writeln!(text, "    B {line}"));
    text
}
