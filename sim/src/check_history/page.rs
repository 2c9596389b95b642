//! A history as a timeline, for the page of `check-history`.

use history::{History, OpId, Outcome, request_and_reply};
use sim_check::lin::Verdict;
use sim_check::serializability::{TxnCheck, TxnVerdict, txn_name};
use sim_oracle::all_checks;
use timeline::{EventKind, FailedCheck, NodeLane, Timeline, TimelineEvent};

/// The operations and faults of a history, and the first and last event of each operation. A
/// history can have thousands of process ids, so a process takes over the lane of one that has
/// ended.
fn lanes(
    title: &str,
    history: &History,
    text: &dyn Fn(usize) -> String,
) -> (Timeline, Vec<[usize; 2]>) {
    let operations = &history.operations;
    let faults = history.annotations.iter().enumerate();
    let mut order = Vec::from_iter(faults.map(|(nth, it)| (it.at, EventKind::Fault, nth)));
    let mut last_of = std::collections::BTreeMap::new();
    for (nth, operation) in operations.iter().enumerate() {
        order.push((operation.invoked, EventKind::Invoke, nth));
        order.extend(operation.returned().map(|at| (at, EventKind::Return, nth)));
        last_of.insert(&operation.process, operation.returned().unwrap_or(operation.invoked));
    }
    order.sort();
    let shares_lanes = last_of.len() > 20;
    let mut timeline = Timeline::new(title);
    let (mut owners, mut spans) = (Vec::new(), vec![[0; 2]; operations.len()]);
    for (position, (at, kind, nth)) in order.into_iter().enumerate() {
        let time = timeline.events.last().map_or(0, |event| event.time).max(at.nanos);
        let event = if kind == EventKind::Fault {
            let fault = &history.annotations[nth];
            TimelineEvent::new(0, kind, format!("{} {}", fault.what, fault.detail))
        } else {
            let (process, ends) = (&operations[nth].process, kind == EventKind::Return);
            let own = owners.iter().position(|owner| *owner == process);
            let free = || owners.iter().position(|owner| shares_lanes && last_of[owner] < at);
            let slot = own.or_else(free).unwrap_or(owners.len());
            if slot == owners.len() {
                let name = if shares_lanes {
                    format!("lane {}", slot + 1)
                } else {
                    format!("client {process}")
                };
                timeline.lanes.push(NodeLane {
                    name: name.into(),
                    client: true,
                    ..NodeLane::default()
                });
                owners.push(process);
            }
            (owners[slot], spans[nth][usize::from(ends)]) = (process, position);
            let (verb, what) = (if ends { "returns" } else { "invokes" }, text(nth));
            let who = if shares_lanes { format!("  (as client {process})") } else { String::new() };
            let cause = ends.then_some(spans[nth][0]);
            TimelineEvent {
                cause,
                ..TimelineEvent::new(slot + 1, kind, format!("{verb}: {what}{who}"))
            }
        };
        timeline.events.push(TimelineEvent { time, ..event });
    }
    (timeline, spans)
}

/// The operations and faults of a history, with its verdict.
pub fn to_timeline(title: &str, history: &History, verdict: &Verdict) -> Timeline {
    timeline_of(title, history, verdict)
}

pub(crate) fn timeline_of(title: &str, history: &History, verdict: &Verdict) -> Timeline {
    let (mut timeline, spans) =
        lanes(title, history, &|nth| request_and_reply(history.operation(OpId(nth))));
    timeline.is_checked = verdict.is_ok();
    if let Verdict::Violated(window) = verdict {
        let check = all_checks()
            .into_iter()
            .find(|it| it.id == "linearizability")
            .expect("the check exists");
        timeline.violation = Some(FailedCheck {
            check: check.id.into(),
            detail: verdict.to_string(),
            property: check.property.into(),
            source: check.source.into(),
            lesson: check.lesson.into(),
            event: spans[window.breaking_op.0][1],
            conflict: window.conflict.iter().map(|OpId(nth)| spans[*nth][0]).collect(),
        });
    }
    timeline
}

/// Like [`to_timeline`], for the transactions of Elle.
pub fn txn_timeline(
    title: &str,
    history: &History,
    txns: &TxnCheck<'_>,
    verdict: &TxnVerdict,
) -> Timeline {
    let text = |nth: usize| {
        let end = match history.operations[nth].outcome {
            Outcome::Ok { .. } => "committed",
            Outcome::Fail { .. } => "aborted",
            Outcome::Unknown => "outcome unknown",
        };
        format!("{}: {} -> {end}", txn_name(nth), txns.steps_text(nth))
    };
    let (mut timeline, spans) = lanes(title, history, &text);
    timeline.is_checked = *verdict == TxnVerdict::Ok;
    if let TxnVerdict::Violated(found) = verdict {
        let (strict, order) = match found.needs_real_time {
            true => ("strict-", ", and respects real time"),
            false => ("", ""),
        };
        // The page shows only the first line of the detail.
        let edges = found.evidence.lines().skip(1).filter(|line| line.contains(" is before "));
        let cycle = Vec::from_iter(edges.map(str::trim)).join(". ");
        let cycle = if cycle.is_empty() { cycle } else { format!(" But {cycle}.") };
        timeline.violation = Some(FailedCheck {
            check: format!("{strict}serializability"),
            detail: format!("{}: {}", found.title, found.evidence),
            property: format!("One order of the transactions explains all reads{order}.{cycle}"),
            source: "Adya, 1999; Kingsbury and Alvaro, 2020".into(),
            lesson: "Each transaction must appear to execute alone, or not at all.".into(),
            event: found.txns.iter().flat_map(|txn| spans[*txn]).max().unwrap_or(0),
            conflict: found.txns.iter().map(|txn| spans[*txn][0]).collect(),
        });
    }
    timeline
}
