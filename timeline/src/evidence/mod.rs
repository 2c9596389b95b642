//! Follows a violation back to the event that has broken a rule.
//!
//! The checks of a student's code see only effects, such as two leaders. But the calls and the
//! fields in a recorded run often prove the cause, such as two votes of one server. Each rule here
//! has a result only if the run shows that it was broken.

mod go_raft;
mod logs;
mod moves;
mod reads;
mod votes;

use crate::Timeline;

/// What a run shows about the cause of its violation.
pub(crate) struct Evidence {
    /// The most telling comes first.
    pub events: Vec<usize>,
    /// The event whose line has made the mistake, and what it does, as in `which grants the vote`.
    pub line: Option<(usize, &'static str)>,
    /// What has happened, and the rule. `None`: the events only show where to look.
    pub lesson: Option<String>,
}

impl Evidence {
    pub(crate) fn of(timeline: &Timeline) -> Option<Evidence> {
        let violation = timeline.violation.as_ref()?;
        match &*violation.check {
            "election-safety" => votes::two_leaders(&go_raft::GoRaft::of(timeline)?),
            "committed-immutable" => logs::lost_entry(&go_raft::GoRaft::of(timeline)?),
            "linearizability" => reads::without_log(timeline, violation)
                .or_else(|| moves::late_step(timeline, violation)),
            "error-justified" => reads::without_log(timeline, violation),
            "one-owner" => moves::late_step(timeline, violation),
            _ => None,
        }
    }

    /// The line of the first event has made the mistake.
    fn at(events: impl Into<Vec<usize>>, role: &'static str, lesson: String) -> Evidence {
        let events = events.into();
        Evidence { line: Some((events[0], role)), events, lesson: Some(lesson) }
    }
}
