//! Whether a group has broken a rule for the steps of a move.

use super::Evidence;
use crate::calls::{
    CallText, final_answers, horizon_of, number, receives_snapshot, shard_of, steps_of,
};
use crate::{EventKind, FailedCheck, StateChange, Timeline};
use std::ops::Range;

/// The steps of the shard that a violation names.
struct ShardSteps<'a> {
    timeline: &'a Timeline,
    shard: i64,
    answers: Vec<usize>,
}

impl<'a> ShardSteps<'a> {
    fn of(timeline: &'a Timeline, violation: &FailedCheck) -> Option<ShardSteps<'a>> {
        let shard = shard_of(violation)?;
        let answers = steps_of(timeline, shard, horizon_of(timeline, violation));
        Some(ShardSteps { timeline, shard, answers })
    }

    fn group(&self, event: usize) -> &'a str {
        &self.timeline.lanes[self.timeline.events[event].lane].group
    }

    fn num(&self, event: usize) -> Option<i64> {
        let call = CallText::of(&self.timeline.events[event])?;
        number(call.arguments.unwrap_or(call.content), |name| name.ends_with("num"))
    }

    /// How many bytes an answer to a freeze hands over.
    fn frozen_bytes(&self, answer: usize) -> Option<u64> {
        let call = CallText::of(&self.timeline.events[answer])?;
        let (start, _) = call.content.split_once(" bytes")?;
        let bytes = start.rsplit(['<', '(']).next()?.parse().ok()?;
        (call.name.contains("Freeze") && !call.is_refusal() && bytes > 0).then_some(bytes)
    }

    /// The arrivals of a step at a group. It may take effect without an answer.
    fn arrivals(
        &self,
        verb: &str,
        group: &str,
        within: Range<usize>,
    ) -> impl Iterator<Item = usize> {
        within.filter(move |at| {
            let event = &self.timeline.events[*at];
            event.kind == EventKind::Receive
                && self.group(*at) == group
                && CallText::of(event).is_some_and(|it| it.name.contains(verb))
                && number(&event.text, |name| name.contains("shard")) == Some(self.shard)
        })
    }

    /// The last event at which a server has begun again from a snapshot, or may have.
    fn restart(&self, lane: usize, mut within: Range<usize>) -> Option<usize> {
        within.rfind(|at| {
            let event = &self.timeline.events[*at];
            event.lane == lane
                && (receives_snapshot(event) || event.changes.contains(&StateChange::Forget))
        })
    }
}

/// A group has answered the same freeze with two contents, before any delete.
pub(super) fn changed_freeze(timeline: &Timeline, violation: &FailedCheck) -> Option<Evidence> {
    let steps = ShardSteps::of(timeline, violation)?;
    let mut freezes = steps.answers.clone();
    freezes.retain(|it| steps.frozen_bytes(*it).is_some());
    let (first, second) = freezes.iter().find_map(|&second| {
        let group = steps.group(second);
        let is_same = |at: &usize| steps.group(*at) == group && steps.num(*at) == steps.num(second);
        let first = freezes.iter().copied().find(is_same)?;
        let is_changed = steps.frozen_bytes(first) > steps.frozen_bytes(second);
        (is_changed && steps.arrivals("Delete", group, first..second).next().is_none())
            .then_some((first, second))
    })?;
    let restart = steps.restart(timeline.events[second].lane, first..second);
    let lesson = format!(
        "e{} answers the same freeze as e{}, but with less content. A group must keep the keys of \
         a frozen shard until the delete{}.",
        timeline.number(second),
        timeline.number(first),
        if restart.is_some() { ", and include them in its snapshots" } else { "" }
    );
    let events = [second, first].into_iter().chain(restart).collect();
    Some(Evidence { events, line: None, lesson: Some(lesson) })
}

/// A group has given a result for a shard that it has handed over, and not got back.
pub(super) fn answer_after_freeze(
    timeline: &Timeline,
    violation: &FailedCheck,
) -> Option<Evidence> {
    let steps = ShardSteps::of(timeline, violation)?;
    final_answers(timeline, violation).into_iter().find_map(|it| {
        let group = steps.group(it.answer);
        let hands_over = |at: &&usize| {
            **at < it.began && steps.group(**at) == group && steps.frozen_bytes(**at).is_some()
        };
        let freeze = *steps.answers.iter().rfind(hands_over)?;
        let may_restore = |at: usize| at > freeze || steps.num(at) >= steps.num(freeze);
        if steps.arrivals("Install", group, 0..it.answer).any(may_restore) {
            return None;
        }
        let restart = steps.restart(timeline.events[it.answer].lane, freeze..it.answer);
        let lesson = format!(
            "e{} is a result for shard {}, which {group} has frozen in e{}. From then on, the \
             group must refuse each get and put of the shard, before it looks at the key{}.",
            timeline.number(it.answer),
            steps.shard,
            timeline.number(freeze),
            if restart.is_some() { ", and its snapshots must record that" } else { "" }
        );
        let events = [it.answer, freeze].into_iter().chain(restart).collect();
        Some(Evidence { events, line: None, lesson: Some(lesson) })
    })
}

/// A group has answered a step although it had seen a later move, or has installed a shard again
/// amid the operations that contradict each other.
pub(super) fn late_step(timeline: &Timeline, violation: &FailedCheck) -> Option<Evidence> {
    let steps =
        ShardSteps::of(timeline, violation).filter(|_| violation.check != "error-justified")?;
    let num = |at: usize| steps.num(at);
    let installs = |at: usize| {
        CallText::of(&timeline.events[at]).is_some_and(|it| it.name.contains("Install"))
    };
    let begin = violation.conflict.iter().min().filter(|_| violation.check == "linearizability");
    // The last move of a shard has up to three steps.
    let (late, earlier) = steps.answers.iter().rev().take(3).rev().find_map(|&late| {
        let outdates = |at: &&usize| {
            let is_repeated = installs(late) && installs(**at) && num(**at) == num(late);
            steps.group(**at) == steps.group(late)
                && match begin {
                    Some(begin) => {
                        (**at..late).contains(begin)
                            && installs(late)
                            && (is_repeated || num(**at) > num(late))
                    }
                    None => **at < late && num(late).is_some() && num(**at) > num(late),
                }
        };
        Some((late, *steps.answers.iter().rfind(outdates)?))
    })?;
    let [late_number, earlier_number] = [late, earlier].map(|at| timeline.number(at));
    let lesson = format!(
        "The step e{late_number} arrives after e{earlier_number}, so it must change nothing. A \
         group keeps the number of the latest move of each shard, and compares each step with it."
    );
    // Late steps are common. Only amid contradicting operations has one visibly had an effect.
    Some(Evidence { events: vec![late, earlier], line: None, lesson: begin.map(|_| lesson) })
}
