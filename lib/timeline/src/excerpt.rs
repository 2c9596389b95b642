//! The line of source that a report and a page show for a failure.
//!
//! This module only chooses the line. Its caller decides whether the file can be trusted, and reads
//! it.

use crate::calls::{CallText, mentions};
use crate::evidence::Evidence;
use crate::note::SimulatorNote;
use crate::{Causality, EventKind, FailedCheck, Timeline, TimelineEvent, story};

/// The directories of Go's standard library in which a program may panic.
const GO_PACKAGES: &str = "bufio bytes container context crypto encoding fmt internal io log maps \
    math net os reflect runtime slices sort strconv strings sync syscall time";

/// A line of source, and the event that it belongs to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Excerpt {
    /// As the run names it.
    pub file: String,
    /// From 1.
    pub line: usize,
    /// What the line has to do with the failure, such as `which handles e540`.
    pub role: String,
    /// The line and its neighbours, with their numbers. Empty if the file was not read.
    pub text: Vec<(usize, String)>,
}

impl Excerpt {
    /// The line that the run shows to be at fault. `None` if it shows none, as after most timeouts.
    pub fn of(timeline: &Timeline) -> Option<Excerpt> {
        let violation = timeline.violation.as_ref()?;
        let events = &timeline.events;
        if let Some(place) = first_place(&violation.detail) {
            return Some(Excerpt::at(place, "the first place in the message above".into()));
        }
        let of_event = |(at, role): (usize, &str)| {
            let place = split(events[at].source.as_deref()?).filter(|it| !is_foreign(it.0))?;
            Some(Excerpt::at(place, format!("{role} e{}", timeline.number(at))))
        };
        if let Some(evidence) = Evidence::of(timeline) {
            return evidence.line.and_then(|(at, role)| of_event((at, &format!("{role} in"))));
        }
        let first_line = violation.detail.lines().next().unwrap_or_default();
        let noted = |at: usize| match events[at].simulator_note() {
            Some(SimulatorNote::Tester(text))
                if mentions(first_line, &timeline.lanes[events[at].lane].name) =>
            {
                Some(Excerpt::at(
                    first_place(text)?,
                    format!("which e{} names", timeline.number(at)),
                ))
            }
            _ => None,
        };
        (story(timeline).into_iter().rev().find_map(noted))
            .or_else(|| deciding_events(timeline, violation).into_iter().find_map(of_event))
    }

    fn at((file, line): (&str, usize), role: String) -> Excerpt {
        Excerpt { file: file.into(), line, role, text: Vec::new() }
    }

    /// The file, the line and the role, as one text.
    pub fn place(&self) -> String {
        format!("{}:{}, {}", self.file, self.line, self.role)
    }

    /// The lines with their numbers, and an arrow before the chosen one.
    pub(crate) fn listing(&self) -> String {
        let arrow = |number| if number == self.line { '>' } else { ' ' };
        self.text.iter().map(|(at, code)| format!("{} {at}  {code}\n", arrow(*at))).collect()
    }

    /// Takes the line and its neighbours from the content of the file, without their common margin.
    pub fn fill(&mut self, content: &str) {
        let lines = (1..).zip(content.lines()).skip(self.line.saturating_sub(3));
        let lines = lines.take_while(|(number, _)| *number <= self.line + 1);
        let lines =
            Vec::from_iter(lines.map(|(number, line)| (number, line.replace('\t', "    "))));
        let margins = lines.iter().filter_map(|(_, line)| line.find(|letter| letter != ' '));
        let margin = margins.min().unwrap_or(0);
        let cut = |line: &str| line.chars().skip(margin).take(200).collect();
        self.text = lines.iter().map(|(number, line)| (*number, cut(line))).collect();
    }
}

/// The events of the very step in which a node has failed a check, the latest first, each with the
/// role of its line.
fn deciding_events(timeline: &Timeline, violation: &FailedCheck) -> Vec<(usize, &'static str)> {
    let events = &timeline.events;
    let causality = Causality::of(timeline);
    // A check with a deadline fails at whatever event comes next.
    let words = Vec::from_iter(violation.detail.lines().next().unwrap_or_default().split(' '));
    let is_span = |word: &str| {
        word.starts_with(char::is_numeric) && word.trim_end_matches([',', ';']).ends_with('s')
    };
    if words.windows(2).any(|it| ["for", "within", "after"].contains(&it[0]) && is_span(it[1])) {
        return Vec::new();
    }
    let mut step = Vec::from_iter(causality.step(violation.event));
    // After a sync, a node carries out what it has decided before.
    let before_sync = causality.cause(step[0]).filter(|_| events[step[0]].kind == EventKind::Disk);
    step.splice(..0, before_sync.into_iter().flat_map(|at| causality.step(at)));
    let role = |at: usize| {
        let is_go = events[at].source.as_ref()?.contains(".go:");
        match events[at].kind {
            _ if at > violation.event || events[at].lane == 0 => None,
            // The line that sends an entry to the service decides only on the order.
            EventKind::Step if !is_go || violation.check == "apply-order" => Some("the source of"),
            EventKind::Receive if !is_go => Some("the handler of"),
            _ => None,
        }
    };
    step.into_iter().rev().filter_map(|at| Some((at, role(at)?))).collect()
}

/// The line to show beside an event. A message has the line that has made its reply, or else none:
/// the line that sends a message is seldom the one that has decided on it.
pub fn shown_source(event: &TimelineEvent) -> Option<&str> {
    let source = event.source.as_deref().filter(|it| !is_foreign(it))?;
    let is_reply = source.contains(".go:") && CallText::of(event).is_some_and(|it| it.is_reply);
    (event.kind != EventKind::Send || is_reply).then_some(source)
}

/// Whether a file belongs to the laboratory or to a standard library.
fn is_foreign(file: &str) -> bool {
    let ours = [
        "labrpc/src/",
        "sim/runner/src/",
        "course/labs/src/",
        "course/tester/src/",
        "sim/streams/src/",
        "tokio/src/logs.rs",
        "tokio/src/os/",
    ];
    let is_of_go = |(package, _)| GO_PACKAGES.split_whitespace().any(|it| it == package);
    ours.iter().any(|it| file.contains(it))
        || file.starts_with("/rustc/")
        || file.contains(".go") && file.split_once('/').is_some_and(is_of_go)
}

/// Reads `FILE:LINE` and `FILE:LINE:COLUMN`.
fn split(place: &str) -> Option<(&str, usize)> {
    let end = [".rs:", ".go:"].iter().find_map(|it| place.find(it))? + 3;
    let digits = place[end + 1..].split(|letter: char| !letter.is_ascii_digit()).next()?;
    Some((&place[..end], digits.parse().ok()?))
}

/// The first place in Rust or Go code that a text names, unless it is foreign. A path begins a
/// line, or follows a parenthesis or the word `at`.
fn first_place(text: &str) -> Option<(&str, usize)> {
    let parts = text.split(['\n', '(']).flat_map(|part| part.split(" at "));
    let places = parts.filter_map(|part| split(part.trim_start().trim_start_matches("at ")));
    places.into_iter().find(|(file, _)| !is_foreign(file))
}

#[test]
fn a_place_is_found_in_a_panic_a_stack_and_a_note() {
    for (text, place) in [
        ("S1 panicked: at most 3 (at src/a b.rs:7:9)", Some(("src/a b.rs", 7))),
        ("S1 panicked\n  runtime/x.go:1  panic\n  my labs/r.go:12  f", Some(("my labs/r.go", 12))),
        ("S1 panicked\n  time/tick.go:59  time.Stop\n  ./r.go:3  f", Some(("./r.go", 3))),
        ("waits here:\n  chan send in applier (./raft.go:160)", Some(("./raft.go", 160))),
        ("they send at a/r.go:5 and at a/r.go:6", Some(("a/r.go", 5))),
        ("S1 halts (at labrpc/src/sim/env.rs:198:5)", None),
        ("S1 commits #4 at 3.5s", None),
    ] {
        assert_eq!(first_place(text), place, "{text}");
    }
}
