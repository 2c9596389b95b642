//! Why a versioned put has ended with the wrong error.

use super::Evidence;
use crate::calls::{CallText, answers_to, operations_of};
use crate::model::is_election;
use crate::{EventKind, FailedCheck, Timeline, TimelineEvent};

/// The lane of the server in which controllers keep their configurations.
const CONFIG_STORE: usize = 1;

/// A clerk has returned a refusal, although a leader had received an earlier attempt.
pub(super) fn forgotten_attempt(timeline: &Timeline, violation: &FailedCheck) -> Option<Evidence> {
    let Timeline { events, lanes, .. } = timeline;
    let (start, _) = violation.detail.split_once("Version` for a put")?;
    let prefix = start.rsplit('`').next().filter(|_| violation.detail.contains("no other put"))?;
    let invoked = *operations_of(timeline, violation).first()?;
    let client = events[invoked].lane;
    let is_attempt = |at: &usize| {
        let event = &events[*at];
        event.kind == EventKind::Receive
            && event.cause.is_some_and(|send| send > invoked && events[send].lane == client)
            && event.text.contains("Put")
            && !event.text.ends_with("(duplicate)")
    };
    let attempts = Vec::from_iter((invoked..violation.event).filter(is_attempt));
    let answers = answers_to(timeline, invoked);
    let may_be_executed = |at: &&usize| {
        let server = events[**at].lane;
        let elects =
            |it: &TimelineEvent| is_election(it) && lanes[it.lane].group == lanes[server].group;
        let leads = match events[..**at].iter().rfind(|it| elects(it)) {
            Some(election) => election.lane == server,
            None => !events.iter().any(elects),
        };
        let answer = answers.iter().find(|it| **it > **at && events[**it].lane == server);
        leads && answer.is_none_or(|it| !events[*it].text.contains("WrongGroup"))
    };
    let (_, earlier) = attempts.split_last()?;
    let first = *earlier.iter().find(may_be_executed)?;
    let answer = *answers.last()?;
    let arrival = (answer..violation.event).find(|at| events[*at].cause == Some(answer))?;
    let lesson = format!(
        "The put has reached a server more than once, and e{} may have taken effect. So the clerk \
         must return `{prefix}Maybe`. It must remember every attempt that timed out or failed, \
         even after it switches to another server or group.",
        timeline.number(first)
    );
    // The mistake can be in any caller of the function that gets the last answer.
    Some(Evidence { events: vec![first, arrival], line: None, lesson: Some(lesson) })
}

/// A put of a missing key has been refused for its version.
pub(super) fn missing_key(_: &Timeline, violation: &FailedCheck) -> Option<Evidence> {
    let (start, rest) = violation.detail.split_once("Version` for a put")?;
    let prefix = start.rsplit('`').next().filter(|_| rest.contains("the key does not exist"))?;
    let lesson = format!(
        "The function that executes a put must answer `{prefix}NoKey` if the key is missing and \
         the version of the put is not 0."
    );
    Some(Evidence { events: Vec::new(), line: None, lesson: Some(lesson) })
}

/// A controller has given up after a refusal that its own first attempt had caused.
pub(super) fn own_put_refused(timeline: &Timeline, violation: &FailedCheck) -> Option<Evidence> {
    violation.detail.contains("no controller is at work").then_some(())?;
    let put = |at: usize| {
        let call = CallText::answer(&timeline.events[at]).filter(|it| it.name.ends_with("Put"))?;
        (timeline.events[at].lane == CONFIG_STORE).then_some((at, call))
    };
    let mut puts = (0..violation.event).rev().filter_map(put);
    let (refused, last) = puts.next()?;
    // The text has only the start of a value, which a rival's may share.
    let client = |at: usize| &timeline.events[at].peer;
    let (accepted, first) =
        puts.rfind(|(at, it)| it.arguments == last.arguments && client(*at) == client(refused))?;
    let is_ok = |call: CallText<'_>| call.content.contains("\"OK\"") || call.content == "Ok(())";
    let lesson = format!(
        "The put has taken effect in e{}, and e{} refuses only its repetition. If a put may have \
         taken effect, the controller must read the key, and go on if it finds its own value.",
        timeline.number(accepted),
        timeline.number(refused)
    );
    let events = vec![refused, accepted];
    (is_ok(first) && !is_ok(last)).then_some(Evidence { events, line: None, lesson: Some(lesson) })
}
