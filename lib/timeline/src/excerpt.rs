//! The line of source that a report and a page show for a failure.
//!
//! This module only chooses the line. Its caller decides whether the file can be trusted, and reads
//! it.

use crate::calls::{CallText, mentions};
use crate::evidence::Evidence;
use crate::note::SimulatorNote;
use crate::places::{first_place, is_foreign, split};
use crate::threads::stuck_line;
use crate::{Causality, EventKind, FailedCheck, Timeline, TimelineEvent, story};

/// The checks that judge which entries a server applies, as opposed to what they do.
const OF_LOGS: [&str; 8] = [
    "acked-survives",
    "apply-order",
    "commit-quorum",
    "committed-immutable",
    "index-order",
    "slot-agreement",
    "slot-durability",
    "slot-order",
];

/// These fail where a wrong value is used or stored, which can be long after it has gone wrong.
const OF_VALUES: [&str; 3] = ["panic", "snapshot-matches-log", "state-digest"];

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
        if let Some((place, role)) = stuck_line(timeline) {
            return Some(Excerpt::at(split(place)?, role.into()));
        } else if violation.check == "deadlock" || OF_VALUES.contains(&&*violation.check) {
            // The place in the message of a deadlock is that of a victim.
            return None;
        }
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
        // The step in which a check has noticed a wrong state has seldom caused it.
        if crate::replicas::lesson(timeline).is_some() {
            return None;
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
    // Raft's steps towards an entry are not to blame for what a service does with it.
    let is_of_service = !OF_LOGS.contains(&&*violation.check);
    if is_of_service && events[violation.event].sets("applied").is_some() {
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
            // A clerk that gets a wrong answer is not at fault.
            EventKind::Receive if timeline.lanes[events[at].lane].client => None,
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
