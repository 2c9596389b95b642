//! Whether a late step of a move has come between a shard and its clients.

use super::Evidence;
use crate::calls::{CallText, horizon_of, number, shard_of, steps_of};
use crate::{FailedCheck, Timeline};

/// A group has answered a step although it had seen a later move, or has installed a shard again
/// amid the operations that contradict each other.
pub(super) fn late_step(timeline: &Timeline, violation: &FailedCheck) -> Option<Evidence> {
    let Timeline { events, lanes, .. } = timeline;
    let shard = shard_of(violation)?;
    let steps = steps_of(timeline, shard, horizon_of(timeline, violation));
    let call = |at: usize| CallText::of(&events[at]);
    let num = |at: usize| number(call(at)?.arguments?, |name| name.ends_with("num"));
    let installs = |at: usize| call(at).is_some_and(|it| it.name.contains("Install"));
    let begin = violation.conflict.iter().min().filter(|_| violation.check == "linearizability");
    // The last move of a shard has up to three steps.
    let (late, earlier) = steps.iter().rev().take(3).rev().find_map(|&late| {
        let outdates = |at: &&usize| {
            let is_repeated = installs(late) && installs(**at) && num(**at) == num(late);
            lanes[events[**at].lane].group == lanes[events[late].lane].group
                && match begin {
                    Some(begin) => {
                        (**at..late).contains(begin)
                            && installs(late)
                            && (is_repeated || num(**at) > num(late))
                    }
                    None => **at < late && num(late).is_some() && num(**at) > num(late),
                }
        };
        Some((late, *steps.iter().rfind(outdates)?))
    })?;
    let [late_number, earlier_number] = [late, earlier].map(|at| timeline.number(at));
    let lesson = format!(
        "The step e{late_number} arrives after e{earlier_number}, so it must change nothing. A \
         group keeps the number of the latest move of each shard, and compares each step with it."
    );
    // Late steps are common. Only amid contradicting operations has one visibly had an effect.
    Some(Evidence { events: vec![late, earlier], line: None, lesson: begin.map(|_| lesson) })
}
