//! Follows a violation back to the event that has broken a rule.
//!
//! The checks of a student's code see only effects, such as two leaders. But the calls and the
//! fields in a recorded run often prove the cause, such as two votes of one server. A rule here
//! gives a lesson only if the run shows that it was broken. Otherwise it can still name events.

mod configurations;
mod go_raft;
mod logs;
mod moves;
mod puts;
mod reads;
mod stalls;
mod state_machine;
#[cfg(test)]
mod tests;
mod votes;

use crate::{FailedCheck, Timeline};

type Rule = fn(&Timeline, &FailedCheck) -> Option<Evidence>;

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
        let rules: &[Rule] = match &*violation.check {
            "election-safety" => return votes::two_leaders(&go_raft::GoRaft::of(timeline)?),
            "committed-immutable" => return logs::lost_entry(&go_raft::GoRaft::of(timeline)?),
            "linearizability" | "error-justified" | "one-owner" | "step-effect" => &[
                reads::without_log,
                moves::changed_freeze,
                moves::answer_after_freeze,
                puts::forgotten_attempt,
                puts::missing_key,
                moves::late_step,
            ],
            "config-sequence" | "config-balance" => {
                &[puts::own_put_refused, configurations::origin]
            }
            "progress" | "availability" | "agreement" | "convergence" => {
                &[stalls::stubborn_clerk, stalls::endless_refusal]
            }
            "snapshot-state" | "snapshot-due" => &[state_machine::wrong_snapshot],
            "submit-result" | "submit-returns" => &[state_machine::replaced_call],
            _ => &[],
        };
        rules.iter().find_map(|rule| rule(timeline, violation))
    }

    /// The line of the first event has made the mistake.
    fn at(events: impl Into<Vec<usize>>, role: &'static str, lesson: String) -> Evidence {
        let events = events.into();
        Evidence { line: Some((events[0], role)), events, lesson: Some(lesson) }
    }
}
