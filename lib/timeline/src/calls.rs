//! Reads the text of a call or a reply, as in `Get reply, Err:"OK"  (to Key:"a")`.
//!
//! Students choose the names of their calls and fields, so whoever uses them makes a guess.

use crate::{EventKind, FailedCheck, Timeline, TimelineEvent};
use std::collections::BTreeSet;

/// In the reply of a student's service, this precedes the arguments of the call.
pub const IN_REPLY_TO: &str = "  (to ";
/// In a line of a violation, this stands between a group and a quoted key.
pub const ANSWERS_A_GET: &str = " answers a get of ";

/// The parts of the text of a message.
#[derive(Clone, Copy)]
pub(crate) struct CallText<'a> {
    pub name: &'a str,
    pub is_reply: bool,
    pub content: &'a str,
    /// Only a reply of a service has them.
    pub arguments: Option<&'a str>,
}

impl<'a> CallText<'a> {
    pub(crate) fn of(event: &'a TimelineEvent) -> Option<CallText<'a>> {
        event.peer.as_ref()?;
        let (head, rest) = event.text.split_once(", ")?;
        let name = head.strip_suffix(" reply").unwrap_or(head);
        // A remark of the network, such as `(lost)`, comes last.
        let first = |text: &'a str| text.split("  (").next().unwrap_or_default();
        let arguments = rest.split_once(IN_REPLY_TO).map(|(_, it)| first(it));
        let is_reply = name != head;
        (!name.contains(' ')).then(|| CallText { name, is_reply, content: first(rest), arguments })
    }

    /// The reply of a service that this event sends.
    pub(crate) fn answer(event: &'a TimelineEvent) -> Option<CallText<'a>> {
        CallText::of(event).filter(|it| event.kind == EventKind::Send && it.arguments.is_some())
    }

    /// Whether the reply only says that its server does not lead.
    pub(crate) fn is_redirection(self) -> bool {
        let content = self.content.to_lowercase().replace("leader:false", "").replace(' ', "");
        content.contains("wrongleader") || content.contains("notleader")
    }

    /// Whether the reply tells the client to try again, here or elsewhere.
    pub(crate) fn is_refusal(self) -> bool {
        let content = self.content.to_lowercase();
        let reasons = ["wronggroup", "notready", "timeout"];
        self.is_redirection() || reasons.iter().any(|it| content.contains(it))
    }
}

/// The names, in lower case, and the values of all fields in a text.
pub(crate) fn fields(text: &str) -> impl Iterator<Item = (String, &str)> {
    let words = text.split([' ', '{', '}', '(', ')']);
    words.filter_map(|it| it.split_once(':')).map(|(name, value)| (name.to_lowercase(), value))
}

/// The value of the first field with such a name.
pub(crate) fn number(text: &str, is_wanted: impl Fn(&str) -> bool) -> Option<i64> {
    fields(text).find(|(name, _)| is_wanted(name))?.1.parse().ok()
}

/// The arrival of the request that a server answers.
pub(crate) fn request_of(timeline: &Timeline, reply: usize) -> Option<usize> {
    let event = &timeline.events[reply];
    let name = CallText::of(event)?.name;
    timeline.events[..reply].iter().rposition(|it| {
        (it.kind, it.lane, &it.peer) == (EventKind::Receive, event.lane, &event.peer)
            && CallText::of(it).is_some_and(|call| !call.is_reply && call.name == name)
    })
}

/// The lane of the other end of a message.
pub(crate) fn peer_of(timeline: &Timeline, event: &TimelineEvent) -> Option<usize> {
    timeline.lanes.iter().position(|lane| Some(&lane.name) == event.peer.as_ref())
}

/// The invocations of the operations that a violation is about, the latest first.
pub(crate) fn operations_of(timeline: &Timeline, violation: &FailedCheck) -> Vec<usize> {
    if violation.check == "linearizability" && !violation.conflict.is_empty() {
        let all = BTreeSet::from_iter(violation.conflict.iter().copied());
        return all.into_iter().rev().take(4).collect();
    }
    let lanes = &timeline.lanes;
    let events = &timeline.events[..violation.event];
    let first = violation.detail.lines().next().unwrap_or_default().replace("client ", "C");
    let key = [" of `", " on `"].iter().find_map(|it| first.split_once(it)?.1.split_once('`'));
    let key = key.map(|(key, _)| format!("\"{key}\""));
    let last_of = |lane: Option<usize>| {
        events.iter().rposition(|it| {
            it.kind == EventKind::Invoke
                && lane.is_none_or(|lane| lane == it.lane)
                && key.as_ref().is_none_or(|key| it.text.contains(key))
        })
    };
    let is_named = |lane: &usize| lanes[*lane].client && mentions(&first, &lanes[*lane].name);
    match Vec::from_iter((1..lanes.len()).filter(is_named)) {
        none if none.is_empty() => Vec::from_iter(last_of(None).filter(|_| key.is_some())),
        named => named.into_iter().filter_map(|lane| last_of(Some(lane))).collect(),
    }
}

/// The answers with which the groups that a violation names have claimed a shard.
pub(crate) fn claims_of(timeline: &Timeline, violation: &FailedCheck) -> Vec<usize> {
    let Timeline { events, lanes, .. } = timeline;
    let claims = violation.detail.lines().filter_map(|line| {
        let (group, key) = line.trim_start().split_once(ANSWERS_A_GET)?;
        events[..violation.event].iter().rposition(|it| {
            let arguments = CallText::answer(it).and_then(|call| call.arguments);
            lanes[it.lane].group == group && arguments.is_some_and(|it| it.contains(key))
        })
    });
    claims.collect()
}

/// The last event that can be a cause. A history is checked long after its last contradiction.
pub(crate) fn horizon_of(timeline: &Timeline, violation: &FailedCheck) -> usize {
    let is_in_conflict = |it: &TimelineEvent| {
        it.kind == EventKind::Return && it.cause.is_some_and(|it| violation.conflict.contains(&it))
    };
    let last = timeline.events.iter().rposition(is_in_conflict);
    last.filter(|_| violation.check == "linearizability").unwrap_or(violation.event)
}

/// The shard that a violation names.
pub(crate) fn shard_of(violation: &FailedCheck) -> Option<i64> {
    let mut rests = violation.detail.split("shard ").skip(1);
    rests.find_map(|rest| rest.split(|it: char| !it.is_ascii_digit()).next()?.parse().ok())
}

/// The answers to the calls that may have moved a shard, in order.
pub(crate) fn steps_of(timeline: &Timeline, shard: i64, horizon: usize) -> Vec<usize> {
    let moves = |event: &TimelineEvent| {
        let call = CallText::answer(event).filter(|it| !it.is_redirection())?;
        let arguments = call.arguments.filter(|it| fields(it).all(|(name, _)| name != "key"))?;
        match number(arguments, |name| name.contains("shard")) {
            Some(named) => Some(named == shard),
            // A call between groups may move several shards at once.
            None => Some(
                !timeline.lanes[peer_of(timeline, event)?].client
                    && !call.name.to_lowercase().contains("query"),
            ),
        }
    };
    let all = Vec::from_iter((0..=horizon).filter(|at| moves(&timeline.events[*at]) == Some(true)));
    // Such a call has a list or a map of shards, of which its text shows the start.
    let forms =
        ["[N:", " N:{", " N:[", "[N]", "[N ", " N]"].map(|it| it.replace('N', &shard.to_string()));
    let lists = |at: &usize| forms.iter().any(|it| timeline.events[*at].text.contains(it));
    let is_single =
        |at: &usize| number(&timeline.events[*at].text, |name| name.contains("shard")).is_some();
    if all.iter().any(lists) {
        all.into_iter().filter(|at| lists(at) || is_single(at)).collect()
    } else {
        all
    }
}

/// The answers that the client of an operation was sent until it returned, in order. If the
/// operation has a key, only those about that key.
pub(crate) fn answers_to(timeline: &Timeline, invoked: usize) -> Vec<usize> {
    let events = &timeline.events;
    let client = timeline.events[invoked].lane;
    let key = quoted_key(&events[invoked]);
    let is_about_key = |call: CallText<'_>| {
        key.as_ref().zip(call.arguments).is_none_or(|(key, arguments)| arguments.contains(key))
    };
    let is_open =
        |at: &usize| (events[*at].kind, events[*at].cause) != (EventKind::Return, Some(invoked));
    let is_answer = |at: &usize| {
        CallText::answer(&events[*at]).is_some_and(is_about_key)
            && peer_of(timeline, &events[*at]) == Some(client)
    };
    (invoked..events.len()).take_while(is_open).filter(is_answer).collect()
}

/// An answer that has decided a result of a violation.
#[derive(Clone, Copy)]
pub(crate) struct FinalAnswer {
    /// The invocation of the operation. For a claim, the arrival of its request.
    pub began: usize,
    pub request: usize,
    pub answer: usize,
}

pub(crate) fn final_answers(timeline: &Timeline, violation: &FailedCheck) -> Vec<FinalAnswer> {
    let operations = operations_of(timeline, violation).into_iter();
    let of_operations =
        operations.filter_map(|it| Some((Some(it), answers_to(timeline, it).pop()?)));
    let claims = claims_of(timeline, violation).into_iter().map(|answer| (None, answer));
    let all = of_operations.chain(claims).filter_map(|(invoked, answer)| {
        CallText::of(&timeline.events[answer]).filter(|it| !it.is_refusal())?;
        let request = request_of(timeline, answer)?;
        Some(FinalAnswer { began: invoked.unwrap_or(request), request, answer })
    });
    all.collect()
}

/// The key of an invocation, with its quotes.
pub(crate) fn quoted_key(invocation: &TimelineEvent) -> Option<String> {
    invocation.text.split('"').nth(1).map(|key| format!("\"{key}\""))
}

pub(crate) fn receives_snapshot(event: &TimelineEvent) -> bool {
    event.kind == EventKind::Receive && {
        let text = event.text.to_lowercase();
        text.starts_with("installsnapshot") && !text.contains("reply")
    }
}

/// Whether a text contains a word, and not only a longer word that begins with it.
pub(crate) fn mentions(text: &str, word: &str) -> bool {
    text.match_indices(word)
        .any(|(at, _)| !text[at + word.len()..].starts_with(char::is_alphanumeric))
}
