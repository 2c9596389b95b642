//! The line of source that a report and a page show for a failure.
//!
//! This module only chooses the line. Its caller decides whether the file can be trusted, and reads
//! it.

use crate::note::SimulatorNote;
use crate::story::awaited_lane;
use crate::{Causality, EventKind, Timeline, story};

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
    /// The place in the message of the violation, or else that of the last key event with one.
    pub fn of(timeline: &Timeline) -> Option<Excerpt> {
        let violation = timeline.violation.as_ref()?;
        if let Some(place) = first_place(&violation.detail) {
            return Some(Excerpt::at(place, "the first place in the message above".into()));
        }
        let story = story(timeline);
        let events = &timeline.events;
        let noted = |at: &usize| match events[*at].simulator_note() {
            Some(SimulatorNote::Tester(text)) => Some((first_place(text)?, *at)),
            _ => None,
        };
        if let Some((place, at)) = story.iter().rev().find_map(noted) {
            return Some(Excerpt::at(place, format!("which e{} names", timeline.number(at))));
        }
        let lane = awaited_lane(timeline, violation).unwrap_or(events[violation.event].lane);
        let causality = Causality::of(timeline);
        // The line that sends a message is seldom the one that has decided on it.
        let deciding = |at: usize| match events[at].kind {
            EventKind::Send => Vec::from_iter(causality.step(at).filter(|it| *it < at)),
            _ => vec![at],
        };
        let of_node = story.iter().filter(|at| events[**at].lane == lane);
        let mut candidates = of_node.flat_map(|at| deciding(*at)).rev();
        let is_go = |at: usize| events[at].source.as_ref().is_some_and(|it| it.contains(".go:"));
        candidates.find_map(|at| {
            let role = match events[at].kind {
                // The line of a reply is that of its call.
                EventKind::Receive if events[at].text.contains(" reply, ") && is_go(at) => {
                    "the call that gets"
                }
                EventKind::Receive => "the handler of",
                // The line that sends an entry to the service decides only on the order.
                EventKind::Step if is_go(at) && violation.check != "apply-order" => return None,
                EventKind::Step => "the source of",
                _ => return None,
            };
            let place = split(events[at].source.as_deref()?)?;
            Some(Excerpt::at(place, format!("{role} e{}", timeline.number(at))))
        })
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

/// Reads `FILE:LINE` and `FILE:LINE:COLUMN`.
fn split(place: &str) -> Option<(&str, usize)> {
    let end = [".rs:", ".go:"].iter().find_map(|it| place.find(it))? + 3;
    let digits = place[end + 1..].split(|letter: char| !letter.is_ascii_digit()).next()?;
    Some((&place[..end], digits.parse().ok()?))
}

/// The first place in Rust or Go code that a text names, outside Go's own library. A path begins a
/// line, or follows a parenthesis or the word `at`.
fn first_place(text: &str) -> Option<(&str, usize)> {
    let is_of_go =
        |file: &str| ["runtime/", "sync/", "internal/"].iter().any(|it| file.starts_with(it));
    let parts = text.split(['\n', '(']).flat_map(|part| part.split(" at "));
    let places = parts.filter_map(|part| split(part.trim_start().trim_start_matches("at ")));
    places.into_iter().find(|(file, _)| !is_of_go(file))
}

#[test]
fn a_place_is_found_in_a_panic_a_stack_and_a_note() {
    for (text, place) in [
        ("S1 panicked: at most 3 (at src/a b.rs:7:9)", Some(("src/a b.rs", 7))),
        ("S1 panicked\n  runtime/x.go:1  panic\n  my labs/r.go:12  f", Some(("my labs/r.go", 12))),
        ("waits here:\n  chan send in applier (./raft.go:160)", Some(("./raft.go", 160))),
        ("they send at a/r.go:5 and at a/r.go:6", Some(("a/r.go", 5))),
        ("S1 commits #4 at 3.5s", None),
    ] {
        assert_eq!(first_place(text), place, "{text}");
    }
}
