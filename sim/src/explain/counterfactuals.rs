//! Repeats a run without one message or fault of the violation's causal past.

use super::ExplainError;
use super::futures::Futures;
use crate::runner::RunFork;
use labrpc::sim::Fork;
use std::collections::BTreeSet;
use timeline::{Causality, Counterfactual, DeliveryOutcome, EventKind, Timeline};

/// A reversal prevents the failure only if it does so with this many orders of tasks.
const SCHEDULES: u8 = 4;
/// Long before the failure, any message changes the rest of the run by chance.
const MAX_MESSAGES: usize = 60;

/// Spends the rest of the budget. Also returns the number of candidates that were not tried.
pub fn try_reversals(
    futures: &mut Futures<'_>,
    timeline: &Timeline,
    violation: usize,
) -> Result<(Vec<Counterfactual>, usize), ExplainError> {
    let (faults, messages) = candidates(timeline, violation);
    // The latest faults and the latest messages take turns.
    let turns = faults.iter().enumerate().chain(messages.iter().take(MAX_MESSAGES).enumerate());
    let mut tried = Vec::new();
    for (_, &(at, premise)) in BTreeSet::from_iter(turns) {
        if futures.left() < SCHEDULES.into() {
            break;
        }
        let (event, mut runs, mut prevents) = (timeline.number(at), 0, true);
        let fork = |schedule| {
            let fork = Fork { after: event - 1, draws: 0, schedule, reverses_next: true };
            RunFork { fork, redraws_plan: false }
        };
        futures.take_repeated();
        while prevents && runs < SCHEDULES {
            let ends = futures.run(event, &[fork(runs), fork(runs + 1)])?;
            (runs, prevents) = (runs + 2, ends.failing + ends.other == 0);
        }
        // A fork cannot reverse what a node does itself, such as to halt or to refuse a peer.
        if futures.take_repeated() {
            continue;
        }
        let text = format!("{premise}: {}", timeline.sentence(at));
        let is_fault = timeline.events[at].kind == EventKind::Fault;
        tried.push(Counterfactual { event, is_fault, text, runs: runs.into(), prevents });
    }
    tried.sort_by_key(|it| std::cmp::Reverse(it.event));
    let untried = faults.len() + messages.len() - tried.len();
    Ok((tried, untried))
}

/// An event, and what its reversal means.
type Reversal = (usize, &'static str);

/// The faults and the messages, latest first. A crash acts through the messages that a node does
/// not send, so all earlier faults count.
fn candidates(timeline: &Timeline, violation: usize) -> (Vec<Reversal>, Vec<Reversal>) {
    let past = Causality::of(timeline).past(violation);
    let (mut faults, mut messages) = (Vec::new(), Vec::new());
    let (mut received, mut dropped_on_arrival) = (BTreeSet::new(), BTreeSet::new());
    for (at, event) in timeline.events.iter().enumerate().rev() {
        match event.kind {
            EventKind::Drop => dropped_on_arrival.extend(event.cause),
            EventKind::Fault if at <= violation && timeline.begins_fault(at) => {
                faults.push((at, "without the fault"))
            }
            _ if !past.contains(at) => {}
            EventKind::Receive => received.extend(event.cause),
            EventKind::Send if received.contains(&at) => messages.push((at, "if lost")),
            EventKind::Send
                if event.outcome == Some(DeliveryOutcome::Lost)
                    && !dropped_on_arrival.contains(&at) =>
            {
                messages.push((at, "if not lost"));
            }
            _ => {}
        }
    }
    (faults, messages)
}
