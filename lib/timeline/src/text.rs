//! Events as text for a terminal: a column for each server, and one for all clients.

use crate::excerpt::shown_source;
use crate::story::key_sentence;
use crate::{EventKind, Timeline, TimelineEvent};
use anstyle::{AnsiColor, Style};
use std::fmt::Write as _;

/// The room for the text of the last column, if the width allows it. Few events need more.
const TEXT_WIDTH: usize = 56;
const TERM_COLOURS: [AnsiColor; 5] =
    [AnsiColor::Blue, AnsiColor::Yellow, AnsiColor::Cyan, AnsiColor::Magenta, AnsiColor::Green];

/// How detailed a trace is. Each level also shows the events of the levels before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum TraceLevel {
    /// Elections, log changes, faults and client operations.
    Milestones,
    /// Messages between nodes.
    Messages,
    /// Timers, disk operations and applied entries.
    All,
}

impl TraceLevel {
    /// Whether a trace of this level shows the event.
    pub fn shows(self, event: &TimelineEvent) -> bool {
        match event.kind {
            EventKind::Send | EventKind::Receive | EventKind::Drop => self >= TraceLevel::Messages,
            EventKind::Timer | EventKind::Disk | EventKind::Detail => self == TraceLevel::All,
            _ => true,
        }
    }
}

/// What the output can show.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Screen {
    /// The number of characters in a line.
    pub width: usize,
    /// Whether to colour each event by the term of its server.
    pub has_colours: bool,
}

impl Screen {
    /// For files and for the output of tests.
    pub const PLAIN: Screen = Screen { width: 160, has_colours: false };
}

/// Escapes all control characters, so that the text stays on one line and cannot change a terminal.
pub fn printable(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        if letter.is_control() {
            escaped.extend(letter.escape_default());
        } else {
            escaped.push(letter);
        }
    }
    escaped
}

/// Lists events as sentences, with their numbers, their times and the lines of their steps.
pub fn sentences(timeline: &Timeline, events: &[usize]) -> String {
    let mut text = String::new();
    for &at in events {
        let event = &timeline.events[at];
        let source = shown_source(event);
        let source = source.map_or(String::new(), |source| format!("  [{source}]"));
        let (number, seconds) = (format!("e{}", timeline.number(at)), seconds(event));
        let sentence = printable(&(key_sentence(timeline, at) + &source));
        let _ = writeln!(text, "{number:>9} {seconds:>10}  {sentence}");
    }
    text
}

fn seconds(event: &TimelineEvent) -> String {
    format!("{:.6}", event.time as f64 / 1e9)
}

/// Formats events, given in order, as columns. A text that does not fit continues on the next line.
pub fn columns(timeline: &Timeline, shown: &[usize], screen: Screen) -> String {
    const MARGIN: usize = 22;
    let Timeline { events, lanes, .. } = timeline;
    let servers: Vec<usize> = (1..lanes.len()).filter(|lane| !lanes[*lane].client).collect();
    let mut heads: Vec<&str> = servers.iter().map(|lane| &*lanes[*lane].name).collect();
    heads.extend(shown.iter().any(|at| lanes[events[*at].lane].client).then_some("clients"));
    let room = screen.width.saturating_sub(MARGIN);
    let step = (room.saturating_sub(TEXT_WIDTH) / heads.len().saturating_sub(1).max(1)).min(48);
    // In narrow columns, the position of a text no longer tells its server.
    let is_narrow = step < 8;
    let heads: String = heads.iter().map(|head| format!("{:step$}", printable(head))).collect();
    let heads =
        format!("{:>9} {:>10}  {}", "event", "seconds", if is_narrow { "" } else { &heads });
    let mut text = format!("{}\n", heads.trim_end());
    let (mut terms, mut scanned, mut last) = (vec![None; lanes.len()], 0, String::new());
    for &at in shown {
        for event in &events[std::mem::replace(&mut scanned, at + 1)..=at] {
            let term = event.sets("term").and_then(|it| it.trim_start_matches('T').parse().ok());
            terms[event.lane] = term.or(terms[event.lane]);
        }
        let (event, lane) = (&events[at], &lanes[events[at].lane]);
        let indent = step * servers.binary_search(&event.lane).unwrap_or(servers.len());
        let (indent, line) = match event.lane {
            0 => (0, format!("== {}", event.text)),
            _ if is_narrow || lane.client => (indent, format!("{}: {}", lane.name, cell(event))),
            _ => (indent, cell(event)),
        };
        let style = if screen.has_colours { style(event, terms[event.lane]) } else { Style::new() };
        let (number, time) = (format!("e{}", timeline.number(at)), seconds(event));
        let mut margin = format!("{number:>9} {:>10}", if time == last { "" } else { &time });
        let letters: Vec<char> = printable(&line).chars().collect();
        for part in letters.chunks(room.saturating_sub(indent).max(16)) {
            let (margin, part) = (std::mem::take(&mut margin), String::from_iter(part));
            let _ = writeln!(text, "{margin:MARGIN$}{:indent$}{style}{part}{style:#}", "");
        }
        last = time;
    }
    text
}

fn cell(event: &TimelineEvent) -> String {
    let (peer, text) = (event.peer.as_deref().unwrap_or("?"), &event.text);
    match event.kind {
        EventKind::Send => format!("-> {peer} {text}"),
        EventKind::Receive => format!("<- {peer} {text}"),
        EventKind::Drop => format!("x- {peer} {text}"),
        _ => text.clone(),
    }
}

fn style(event: &TimelineEvent, term: Option<usize>) -> Style {
    let colour = term.map(|term| TERM_COLOURS[term % TERM_COLOURS.len()].into());
    match event.kind {
        EventKind::Fault => AnsiColor::Red.on_default().bold(),
        EventKind::Step => Style::new().fg_color(colour).bold(),
        _ => Style::new().fg_color(colour),
    }
}
