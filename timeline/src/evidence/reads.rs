//! Whether a wrong result has come from the log at all.

use super::Evidence;
use crate::calls::{answers_to, operations_of, peer_of, request_of};
use crate::model::is_election;
use crate::{EventKind, FailedCheck, Timeline, TimelineEvent};

/// A server of a group has answered the first copy of a request before any of its peers could.
pub(super) fn without_log(timeline: &Timeline, violation: &FailedCheck) -> Option<Evidence> {
    let Timeline { events, lanes, .. } = timeline;
    operations_of(timeline, violation).into_iter().find_map(|invoked| {
        let answer = *answers_to(timeline, invoked).last()?;
        let (server, request) = (events[answer].lane, request_of(timeline, answer)?);
        let in_group =
            |lane: usize| !lanes[lane].client && lanes[lane].group == lanes[server].group;
        let is_from_peer = |it: &TimelineEvent| {
            (it.kind, it.lane) == (EventKind::Receive, server)
                && peer_of(timeline, it).is_some_and(in_group)
        };
        // A server may answer the retry of a write from its table of duplicates.
        let is_copy =
            |it: &TimelineEvent| it.kind == EventKind::Receive && it.text == events[request].text;
        let is_get = events[invoked].text.starts_with("invokes get");
        let is_retry = !is_get && events.get(invoked..request)?.iter().any(is_copy);
        let election =
            events[..answer].iter().rposition(|it| is_election(it) && in_group(it.lane))?;
        if is_retry || events[request..answer].iter().any(is_from_peer) {
            return None;
        }
        let (name, leader) = (&lanes[server].name, &lanes[events[election].lane].name);
        let although = if name == leader {
            String::new()
        } else {
            format!(", although {leader} leads by then")
        };
        let lesson = format!(
            "{name} answers e{} without a word from any other server{although}. Its own state may \
             be out of date, so the handler must take each result from the log, even for a get.",
            timeline.number(invoked)
        );
        Some(Evidence::at([answer, election], "which answers without the log", lesson))
    })
}
