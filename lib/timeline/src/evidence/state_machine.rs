//! The calls of Raft with which a replicated state machine in Rust has failed a check.

use super::Evidence;
use crate::calls::{mentions, peer_of};
use crate::{FailedCheck, StateChange, Timeline, TimelineEvent};

/// The last snapshot of the server that the violation names.
pub(super) fn wrong_snapshot(timeline: &Timeline, violation: &FailedCheck) -> Option<Evidence> {
    let compacts = |at: usize| timeline.events[at].text.starts_with("compacts ");
    let snapshot = last_of_server(timeline, violation, compacts)?;
    let line = Some((snapshot, "which hands over the snapshot"));
    Some(Evidence { events: vec![snapshot], line, lesson: None })
}

/// The last entry that this server has appended for a client, and the truncation that has removed
/// it. The line that calls `start` may well be right, so it gets no arrow.
pub(super) fn replaced_call(timeline: &Timeline, violation: &FailedCheck) -> Option<Evidence> {
    let events = &timeline.events;
    let change = |at: usize| events[at].changes.first();
    let truncation = last_of_server(timeline, violation, |at| {
        matches!(change(at), Some(StateChange::Truncate { .. }))
    });
    let is_of_client =
        |it: &TimelineEvent| peer_of(timeline, it).is_some_and(|peer| timeline.lanes[peer].client);
    let start = last_of_server(timeline, violation, |at| {
        matches!(change(at), Some(StateChange::Append { .. })) && is_of_client(&events[at - 1])
    })?;
    let events = [start].into_iter().chain(truncation.filter(|it| *it > start)).collect();
    Some(Evidence { events, line: None, lesson: None })
}

fn last_of_server(
    timeline: &Timeline,
    violation: &FailedCheck,
    is: impl Fn(usize) -> bool,
) -> Option<usize> {
    let lanes = &timeline.lanes;
    let server = (1..lanes.len()).find(|it| mentions(&violation.detail, &lanes[*it].name))?;
    (1..violation.event).rfind(|at| timeline.events[*at].lane == server && is(*at))
}
