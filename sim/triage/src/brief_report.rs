//! The report of a violation for a terminal: the broken rule, the key events, and the line of
//! source.

use crate::failure_report::{heading, long_report};
use crate::layout::{at_most, command, event_lines, joined, labelled, wrapped};
use crate::source_text::excerpt_of;
use crate::{Finding, Job, RunCommands};
use sim_model::checks::Violation;
use sim_runner::RunReport;
use std::collections::{BTreeMap, BTreeSet};
use timeline::text::{Screen, printable};
use timeline::{EventKind, Timeline};
use timeline::{Excerpt, FaultCounts, Story};

/// With the other lines of a campaign, a report of this length fits into 40.
const LINES: usize = 26;
/// The calls of a service need more lines, and a student's report has no settings.
const LINES_OF_SERVICE: usize = 38;
const DETAIL_LINES: usize = 9;
/// The checks that a flood of messages fails.
const FLOODS: [&str; 3] = ["message-count", "resources", "budget-exceeded"];
/// The kind of a flood is that of most of this many last messages.
const FLOOD_MESSAGES: usize = 1_000;

/// What a report shows.
#[derive(Clone, Copy)]
pub struct ReportStyle {
    /// Whether it has the table of the last events.
    last_events: bool,
    /// The faults of a shrunk run. Other kinds of faults are no key events.
    needed: Option<FaultCounts>,
}

impl ReportStyle {
    pub const BRIEF: ReportStyle = ReportStyle { last_events: false, needed: None };
    pub const LONG: ReportStyle = ReportStyle { last_events: true, needed: None };

    pub fn needing(self, faults: FaultCounts) -> ReportStyle {
        ReportStyle { needed: Some(faults), ..self }
    }

    /// The report of a finding. The events come from `run`, a recorded repetition.
    pub fn report(
        self,
        commands: &RunCommands,
        (job, found): (&Job, &Finding),
        run: Option<&RunReport>,
        screen: Screen,
    ) -> String {
        match found {
            Finding::Violation(violation) if !self.last_events && !found.is_not_written() => {
                let more = "add --last-events or --trace, or replace `replay` with `view`, `debug` or `explain`";
                let end = [command("Replay", &commands.of("replay")), command("More", more)];
                brief_text((job, violation), (run, self.needed), end.into())
            }
            _ => long_report(commands, (job, found), run, screen, excerpt_of),
        }
    }
}

/// The brief report, which closes with the lines of `end`.
pub fn brief_text(
    (job, violation): (&Job, &Violation),
    (run, needed): (Option<&RunReport>, Option<FaultCounts>),
    end: Vec<String>,
) -> String {
    let timeline = run.map(RunReport::timeline).filter(|it| it.violation.is_some());
    let mut before = vec![heading(job, &Finding::Violation(Box::new(violation.clone())))];
    before.extend(detail_lines(&violation.detail));
    // The reference suffices. Some sources go on to quote the rule.
    let source = violation.source.split([':', ';']).next().unwrap_or_default();
    before.extend(labelled("Property", &format!("{} ({source})", violation.property)));
    let mut after = Vec::new();
    if let Some(timeline) = &timeline {
        after.extend(excerpt_of(timeline).iter().flat_map(excerpt_lines));
        after.extend(flood(timeline).iter().flat_map(|text| labelled("Traffic", text)));
    }
    let fitting = timeline.as_ref().and_then(|it| it.violation.as_ref()).map(|it| &it.lesson);
    after.extend(labelled("Lesson", fitting.unwrap_or(&violation.lesson)));
    after.extend(run.and_then(own_settings).into_iter().flatten());
    after.extend(end);
    let events = timeline.as_ref().map(|it| key_events(it, needed, before.len() + after.len()));
    let found = timeline.as_ref().map(inspection_lines);
    joined([before, events.unwrap_or_default(), found.unwrap_or_default(), after].concat())
}

/// The message of a check. If it is too long, the states of servers that it does not single out are
/// the first to go.
pub fn detail_lines(detail: &str) -> Vec<String> {
    let lines_of = |line: &str| {
        let text = line.trim_start();
        let indent = 2 + line.len() - line.trim_start().len();
        let indent = indent.min(4);
        wrapped(&" ".repeat(indent), indent + 2, &printable(&text.replace('\t', " ")))
    };
    let all = Vec::from_iter(detail.lines().flat_map(lines_of));
    if all.len() <= DETAIL_LINES {
        return all;
    }
    let first = detail.lines().next().unwrap_or_default();
    let outside_sets = first.split(['{', '}']).step_by(2);
    let words = Vec::from_iter(outside_sets.flat_map(|it| it.split([' ', ',', ';'])));
    let is_of_another = |line: &&str| {
        let name = line.trim_start().split_once(": ").map_or("", |(name, _)| name);
        name.strip_prefix('S').is_some_and(|it| it.parse::<u32>().is_ok()) && !words.contains(&name)
    };
    let (others, named): (Vec<_>, Vec<_>) = detail.lines().partition(is_of_another);
    at_most(DETAIL_LINES, named.into_iter().chain(others).flat_map(lines_of).collect())
}

/// A title, the key events that fit beside the `other` lines of the report, and what they omit.
fn key_events(timeline: &Timeline, needed: Option<FaultCounts>, other: usize) -> Vec<String> {
    let end = timeline.violation.as_ref().map_or(0, |it| it.event);
    // The note with which the runner ends a run repeats the message.
    let is_repeated =
        (timeline.events[end].kind, timeline.events[end].lane) == (EventKind::Note, 0);
    let lines = |events: &BTreeSet<usize>| {
        let shown = events.iter().copied().filter(|at| *at != end || !is_repeated);
        event_lines(timeline, &shown.collect())
    };
    let story = Story::of(timeline, needed);
    let room = if story.is_of_service { LINES_OF_SERVICE } else { LINES }.saturating_sub(other + 1);
    let shown = story.within(|events| lines(events).len() < room);
    let number = timeline.number(end);
    let seconds = timeline.events[end].time as f64 / 1e9;
    // A history is checked only after the whole run.
    let verb = if timeline.events.last().is_some_and(|it| it.time > timeline.events[end].time) {
        "fails"
    } else {
        "ends"
    };
    let title = format!("  Key events (the run {verb} at e{number}, after {seconds:.3} s):");
    let omitted = story.omitted(&shown).map(|it| wrapped("    Not shown: ", 8, &it));
    [vec![title], lines(&shown), omitted.unwrap_or_default()].concat()
}

/// What the inspection of the nodes has found.
pub fn inspection_lines(timeline: &Timeline) -> Vec<String> {
    let lines_of = |(title, sentences): (String, Vec<String>)| {
        let lines = sentences.into_iter().flat_map(|it| wrapped("    ", 8, &printable(&it)));
        wrapped("  ", 6, &format!("{title}:")).into_iter().chain(lines)
    };
    timeline.inspection().into_iter().flat_map(lines_of).collect()
}

/// The place and the line, as a compiler shows them.
pub fn excerpt_lines(excerpt @ Excerpt { line, text, .. }: &Excerpt) -> Vec<String> {
    let mut lines = wrapped("  --> ", 6, &printable(&excerpt.place()));
    if let Some((_, code)) = text.iter().find(|(number, _)| number == line) {
        let start = format!("  {line:>5} | ");
        lines.extend(at_most(1, wrapped(&start, start.len(), &printable(code.trim()))));
    }
    lines
}

/// Names the most frequent message, if the check says that there are too many.
fn flood(timeline: &Timeline) -> Option<String> {
    let violation = timeline.violation.as_ref().filter(|it| FLOODS.contains(&&*it.check))?;
    busiest_kind(timeline, violation.event)
}

/// The kind of most of the last messages before an event, and their rate.
pub fn busiest_kind(timeline: &Timeline, end: usize) -> Option<String> {
    let sent = timeline.events[..end].iter().rev().filter(|it| it.kind == EventKind::Send);
    let sent = Vec::from_iter(sent.take(FLOOD_MESSAGES));
    let mut kinds = BTreeMap::<&str, usize>::new();
    for event in &sent {
        let name = event.text.split(',').next().unwrap_or_default();
        let kind = if name.ends_with(" reply") { name } else { name.split(' ').next()? };
        *kinds.entry(kind).or_default() += 1;
    }
    let (kind, count) = kinds.into_iter().max_by_key(|(_, count)| *count)?;
    let seconds = (sent.first()?.time - sent.last()?.time) as f64 / 1e9;
    Some(format!(
        "{count} of the last {} sent messages, within {seconds:.3} s, are `{kind}`",
        sent.len()
    ))
}

/// The settings that only this system has. A library's bug often needs one of them.
fn own_settings(run: &RunReport) -> Option<Vec<String>> {
    let all = run.sampled.iter().find_map(|choice| choice.strip_prefix("settings: "))?;
    let own = all.split(", ").filter(|it| it.contains('.')).map(|it| it.replace(" = ", "="));
    let own = Vec::from_iter(own).join(", ");
    (!own.is_empty()).then(|| at_most(3, labelled("Settings", &own)))
}

#[test]
fn a_long_message_keeps_the_state_of_the_server_that_it_blames() {
    let states = String::from_iter((1..=12).map(|server| format!("\n    S{server}: Follower")));
    let lines = detail_lines(&format!("no leader among {{S1 S2 S12}}; S12 could win{states}"));
    assert_eq!((lines.len(), &*lines[1]), (DETAIL_LINES, "    S12: Follower"));
}
