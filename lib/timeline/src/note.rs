//! Notes that the simulator adds to a node's events.
//!
//! A note is stored as a printed line with a prefix. Saved event files contain these prefixes, so
//! they must not change.

use crate::{PRINTS, TimelineEvent};
use std::fmt;

/// A remark by the simulator, as opposed to output of the program under test.
///
/// To record a note, print it on the node as a line of its own.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum SimulatorNote<'a> {
    /// What the simulator did to the program, or noticed about it.
    Tester(&'a str),
    /// A change in the order of threads. Most of these are harmless.
    Scheduler(&'a str),
}

const TESTER: &str = "tester: ";
const SCHEDULER: &str = "scheduler: ";

impl fmt::Display for SimulatorNote<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SimulatorNote::Tester(text) => write!(f, "{TESTER}{text}"),
            SimulatorNote::Scheduler(text) => write!(f, "{SCHEDULER}{text}"),
        }
    }
}

impl TimelineEvent {
    /// The note that this event encodes, if any.
    pub(crate) fn simulator_note(&self) -> Option<SimulatorNote<'_>> {
        if !self.is_output() {
            return None;
        }
        let line = self.text.strip_prefix(PRINTS)?;
        match line.strip_prefix(TESTER) {
            Some(text) => Some(SimulatorNote::Tester(text)),
            None => line.strip_prefix(SCHEDULER).map(SimulatorNote::Scheduler),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EventKind;

    #[test]
    fn notes_keep_their_bytes() {
        for (note, text) in [
            (SimulatorNote::Tester("drops a message"), "prints: tester: drops a message"),
            (SimulatorNote::Scheduler("tester: late"), "prints: scheduler: tester: late"),
        ] {
            assert_eq!(format!("{PRINTS}{note}"), text);
            assert_eq!(TimelineEvent::new(1, EventKind::Note, text).simulator_note(), Some(note));
        }
    }

    #[test]
    fn other_events_are_not_notes_of_the_simulator() {
        for (kind, text) in [
            (EventKind::Note, "prints: my tester: hello"),
            (EventKind::Note, "tester: hello"),
            (EventKind::Step, "prints: tester: hello"),
        ] {
            assert_eq!(TimelineEvent::new(1, kind, text).simulator_note(), None);
        }
    }
}
