//! What repeats while a run makes no progress.

use super::Evidence;
use crate::calls::{CallText, fields, mentions, operations_of, peer_of, quoted_key, request_of};
use crate::model::is_election;
use crate::{EventKind, FailedCheck, StateChange, Timeline, TimelineEvent};
use std::collections::BTreeSet;

/// Fewer calls than this are no pattern.
const FEWEST_CALLS: usize = 10;
/// A pattern that has ended this long before the violation, in nanoseconds, explains nothing.
const RECENT: u64 = 2_000_000_000;

/// In the second half of its wait, a clerk has called only a group that does not have its shard, or
/// only servers that do not lead their group.
pub(super) fn stubborn_clerk(timeline: &Timeline, violation: &FailedCheck) -> Option<Evidence> {
    let lanes = &timeline.lanes;
    let events = &timeline.events[..violation.event];
    let invoked = *operations_of(timeline, violation).first()?;
    let client = events[invoked].lane;
    let middle = events[invoked].time.midpoint(timeline.events[violation.event].time);
    let since = events.partition_point(|it| it.time < middle);
    let is_call = |at: &usize| {
        (events[*at].kind, events[*at].lane) == (EventKind::Send, client)
            && CallText::of(&events[*at]).is_some_and(|it| !it.is_reply)
    };
    let calls = Vec::from_iter((since..events.len()).filter(is_call));
    let last = *calls.last().filter(|_| calls.len() >= FEWEST_CALLS)?;
    let called = BTreeSet::from_iter(calls.iter().filter_map(|at| peer_of(timeline, &events[*at])));
    let group = &lanes[*called.first()?].group;
    if called.iter().any(|it| lanes[*it].group != *group) {
        return None;
    }
    let name = &lanes[client].name;
    let since_event = timeline.number(calls[0]);
    let first_line = violation.detail.lines().next()?;
    let key = quoted_key(&events[invoked]);
    let has_key = key.is_some_and(|key| events[last].text.contains(&key));
    if has_key && first_line.contains(" of group ") && !mentions(first_line, group) {
        let lesson = format!(
            "Since e{since_event}, {name} calls only {group}, which does not have the shard, and \
             never reads the configuration. The clerk of a group must give up after a few rounds, \
             and after any error its caller must read the configuration again."
        );
        return Some(Evidence { events: vec![last], line: None, lesson: Some(lesson) });
    }
    let is_of_group = |lane: usize| !lanes[lane].client && lanes[lane].group == *group;
    let election = events.iter().rposition(|it| is_election(it) && is_of_group(it.lane))?;
    let leader = events[election].lane;
    let ends_its_term = |at: usize| {
        let event = &events[at];
        event.lane == leader
            && (event.changes.contains(&StateChange::Forget) || event.sets("role").is_some())
    };
    // A clerk that calls all servers at once may still be waiting for the leader.
    let exchange = events[invoked..]
        .iter()
        .rfind(|it| it.lane == leader && peer_of(timeline, it) == Some(client));
    if election > since
        || exchange.is_some_and(|it| it.kind == EventKind::Receive)
        || called.contains(&leader)
        || (election + 1..events.len()).any(ends_its_term)
    {
        return None;
    }
    let lesson = format!(
        "Since e{since_event}, {name} has made {} calls, and none to {}, which leads. After a \
         timeout or a refusal, a clerk must try the next server, and after the last one the first.",
        calls.len(),
        lanes[leader].name
    );
    Some(Evidence::at([last, election], "which calls the wrong server", lesson))
}

/// A follower of a Raft in Go refuses the same `AppendEntries` of its leader again and again.
pub(super) fn endless_refusal(timeline: &Timeline, violation: &FailedCheck) -> Option<Evidence> {
    let Timeline { events, lanes, .. } = timeline;
    let end = violation.event;
    let reply = |at: usize| {
        let call = CallText::of(&events[at]).filter(|_| events[at].kind == EventKind::Receive)?;
        let succeeds = fields(call.content).find(|(name, _)| name == "success")?.1 == "true";
        (call.is_reply && call.name.to_lowercase().contains("append")).then_some(succeeds)
    };
    let place = |arrival: usize| {
        let request = request_of(timeline, events[arrival].cause?)?;
        let is_of_place = |name: &str| name == "term" || name.starts_with("pre");
        let own = events[request].text.split('[').next()?;
        Some(Vec::from_iter(fields(own).filter(|(name, _)| is_of_place(name))))
    };
    let recent = (0..end).rev().take_while(|at| events[*at].time + RECENT > events[end].time);
    let mut pairs = BTreeSet::new();
    let latest = recent.filter(|at| {
        reply(*at).is_some() && pairs.insert((events[*at].lane, events[*at].peer.clone()))
    });
    let (arrival, count) = latest.into_iter().find_map(|last| {
        let TimelineEvent { lane, peer, text, .. } = &events[last];
        let refused = place(last).filter(|it| it.len() > 1 && reply(last) == Some(false))?;
        let is_of_pair = |at: &usize| (events[*at].lane, &events[*at].peer) == (*lane, peer);
        let replies = (0..=last).rev().filter(|at| is_of_pair(at) && reply(*at).is_some());
        let is_same =
            |at: &usize| events[*at].text == *text && place(*at).as_ref() == Some(&refused);
        let same = Vec::from_iter(replies.take_while(is_same));
        let lasts = events[*same.last()?].time + RECENT < events[last].time;
        (same.len() >= FEWEST_CALLS && lasts).then_some((last, same.len()))
    })?;
    let answer = events[arrival].cause?;
    let lesson = format!(
        "{} has refused the same request of {} {count} times in a row. Each refusal must make the \
         leader send other entries, or a snapshot, or step down. Check the term and the hint in \
         the reply, and what the leader does with them.",
        lanes[events[answer].lane].name, lanes[events[arrival].lane].name
    );
    let events = vec![answer, arrival, request_of(timeline, answer)?];
    Some(Evidence { events, line: None, lesson: Some(lesson) })
}
