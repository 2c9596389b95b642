//! Whether a wrong result has come from the log at all.

use super::Evidence;
use crate::calls::{CallText, FinalAnswer, answers_to, fields, final_answers, peer_of, request_of};
use crate::model::is_election;
use crate::{EventKind, FailedCheck, Timeline};
use std::collections::BTreeSet;

/// A server of a group has answered the first copy of a request before any of its peers could.
pub(super) fn without_log(timeline: &Timeline, violation: &FailedCheck) -> Option<Evidence> {
    let Timeline { events, lanes, title, .. } = timeline;
    // Part 5D is about leases, with which a leader may do just that.
    if title.starts_with("5D") {
        return None;
    }
    let refuses = |answer: usize| CallText::of(&events[answer]).is_some_and(CallText::is_refusal);
    let are_peers = |a: usize, b: usize| !lanes[a].client && lanes[a].group == lanes[b].group;
    let is_given_alone = |request: usize, answer: usize| {
        let server = events[answer].lane;
        !events[request..answer].iter().any(|it| {
            (it.kind, it.lane) == (EventKind::Receive, server)
                && peer_of(timeline, it).is_some_and(|peer| are_peers(peer, server))
        })
    };
    final_answers(timeline, violation).into_iter().find_map(|it| {
        let FinalAnswer { began, request, answer } = it;
        let answers = if began < request { answers_to(timeline, began) } else { Vec::new() };
        let server = events[answer].lane;
        // A server may answer a retry from its table of duplicates, if the request has an id.
        let mut names = fields(&events[request].text).map(|(name, _)| name);
        let has_id = names.any(|name| name != "key");
        let refused = BTreeSet::from_iter(answers.iter().filter_map(|&answer| {
            request_of(timeline, answer).filter(|it| refuses(answer) && is_given_alone(*it, answer))
        }));
        let may_be_logged = |at: usize| {
            events[at].kind == EventKind::Receive
                && events[at].text == events[request].text
                && !refused.contains(&at)
        };
        let election = events[..answer]
            .iter()
            .rposition(|it| is_election(it) && are_peers(it.lane, server))?;
        if (has_id && (began..request).any(may_be_logged)) || !is_given_alone(request, answer) {
            return None;
        }
        let name = &lanes[server].name;
        let leader = &lanes[events[election].lane].name;
        let although = if name == leader {
            String::new()
        } else {
            format!(", although {leader} leads by then")
        };
        let lesson = format!(
            "{name} answers in e{} without a word from any other server{although}. Its own state \
             may be out of date, so the handler must take each result from the log, even for a \
             get.",
            timeline.number(answer)
        );
        Some(Evidence::at([answer, election], "which answers without the log", lesson))
    })
}
