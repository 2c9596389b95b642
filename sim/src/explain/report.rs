//! An explanation as text.

use super::curve::MeasuredCurve;
use std::fmt::Write as _;
use timeline::text::printable;
use timeline::{
    Causality, Curve, CurvePoint, DeliveryOutcome, EventKind, Explanation, Jump, Timeline,
};

/// The text lists this many faults, and this many messages, whose reversal prevents the failure.
const LISTED: usize = 6;

fn percent(point: &CurvePoint) -> usize {
    (100 * point.failing + point.futures / 2) / point.futures
}

pub fn describe_curve(name: &'static str, measured: MeasuredCurve, timeline: &Timeline) -> Curve {
    let MeasuredCurve { points, jump } = measured;
    let has_survivor = |point: &CurvePoint| point.failing < point.futures;
    let survivors = points.iter().chain(jump.iter().flatten()).filter(|it| has_survivor(it));
    let last_chance = survivors.map(|point| point.event).max();
    let certain_from = points.iter().map(|point| point.event).find(|it| Some(*it) > last_chance);
    let rise = match &jump {
        Some([before, after]) => format!(
            "At e{}, the share of failing futures jumps from {} % to {} % (a second \
             sample of {} futures each).",
            after.event,
            percent(before),
            percent(after),
            after.futures
        ),
        None => format!(
            "{} % of the futures fail from the start, and no single event stands out.",
            percent(&points[0])
        ),
    };
    let summary = match certain_from {
        Some(0) => format!("All {} futures fail from the start.", points[0].futures),
        Some(event) => format!("{rise} From e{event} on, all of them fail."),
        None => rise,
    };
    let jump = jump.map(|[before, after]| {
        let at = timeline.position(after.event).expect("the curve lies within the timeline");
        let causality = Causality::of(timeline);
        let input = causality.step(at).next().filter(|input| *input != at);
        let input = input.map(|input| (timeline.number(input), timeline.sentence(input)));
        let source = causality.handled_at(at).map(String::from);
        Jump { before, after, text: timeline.sentence(at) + &journey(timeline, at), input, source }
    });
    Curve { name, points, jump, certain_from, summary }
}

/// The sending of a message draws its delay, which is often what decides.
fn journey(timeline: &Timeline, at: usize) -> String {
    let send = &timeline.events[at];
    match timeline.events[at..].iter().find(|event| event.cause == Some(at)) {
        _ if send.kind != EventKind::Send => String::new(),
        Some(end) => {
            let verb = if end.kind == EventKind::Receive { "arrives" } else { "dropped" };
            let again =
                if send.outcome == Some(DeliveryOutcome::Duplicated) { ", and again" } else { "" };
            format!("  ({verb} after {:.3} ms{again})", (end.time - send.time) as f64 / 1e6)
        }
        None if send.outcome.is_none() => "  (does not arrive in time)".into(),
        None => String::new(),
    }
}

/// The point of no return, both curves, and the messages and faults that the failure needs.
pub fn explanation_text(explanation: &Explanation) -> String {
    let Explanation { check, forks, curves, counterfactuals, untried, .. } = explanation;
    let mut text = match explanation.largest_jump() {
        Some(jump) if Some(jump) == curves[0].jump.as_ref() => {
            format!("Point of no return:\n{}", jump_text(jump))
        }
        Some(jump) => format!(
            "Point of no return, if the rest of the plan is redrawn and its script ends:\n{}",
            jump_text(jump)
        ),
        None => "No single event is the point of no return.\n".into(),
    };
    let horizon = explanation.horizon as f64 / 1e9;
    let _ = writeln!(
        text,
        "\n{forks} forks. A future fails if it violates {check} in the first {horizon:.1} s of the run."
    );
    for curve in curves {
        let _ = writeln!(
            text,
            "\nWith the {}:\n  {}",
            curve.name,
            curve.summary.replace(". ", ".\n  ")
        );
        let other = curve.jump.iter().filter(|it| {
            explanation.largest_jump().is_some_and(|main| main.after.event != it.after.event)
        });
        text.extend(other.map(jump_text));
        if curve.certain_from != Some(0) {
            text += &bars(&curve.points);
        }
    }
    let needed = Vec::from_iter(counterfactuals.iter().filter(|it| it.prevents));
    let (count, tried) = (needed.len(), counterfactuals.len());
    let _ = writeln!(
        text,
        "\n{count} of {tried} single changes prevent the failure for that time ({untried} not tried):"
    );
    let latest = |is_fault| needed.iter().filter(move |it| it.is_fault == is_fault).take(LISTED);
    let listed = Vec::from_iter(latest(true).chain(latest(false)));
    for it in &listed {
        let _ = writeln!(text, "{:>9}  {}", format!("e{}", it.event), printable(&it.text));
    }
    if count > listed.len() {
        let _ = writeln!(text, "  and {} earlier ones (see --json)", count - listed.len());
    }
    text
}

fn jump_text(jump: &Jump) -> String {
    let event = format!("  event       e{} {}", jump.after.event, jump.text);
    let input = jump.input.as_ref().map(|(number, text)| format!("  caused by   e{number} {text}"));
    let source = jump.source.as_ref().map(|source| format!("  handled at  {source}"));
    [Some(event), input, source].iter().flatten().map(|line| printable(line) + "\n").collect()
}

/// A bar for each point that differs visibly from the previous bar.
fn bars(points: &[CurvePoint]) -> String {
    let (mut text, mut last) = (String::new(), None);
    for point in points {
        let share = percent(point);
        if last.is_none_or(|last| share.abs_diff(last) >= 15 || share == 100 && last < 100) {
            let (event, bar) = (format!("e{}", point.event), "#".repeat(share / 5));
            let CurvePoint { failing, futures, other, .. } = point;
            let other =
                if *other > 0 { format!(", {other} by other checks") } else { String::new() };
            let _ = writeln!(text, "{event:>9}  {bar:.<20}  {failing} of {futures}{other}");
            last = Some(share);
        }
    }
    text
}
