//! Encodes events in about three bytes each, after compression. `run.js` decodes them.
//!
//! Most events differ from an earlier one only in their numbers: `commits up to #7` follows
//! `commits up to #6`. An event without its numbers is a *shape*, and each shape is stored once.
//! The columns are lists of varints, in this order:
//!
//! 1. the shape of each event;
//! 2. the microseconds since the previous event;
//! 3. the distance to the cause, or 0; for a return, also to its linearization point;
//! 4. for each number of each shape: the differences between its successive values.

use crate::export::push_varint;
use crate::{Causality, DeliveryOutcome, EventKind, LogCopy, StateChange, Timeline, TimelineEvent};
use serde::Serialize;
use std::collections::BTreeMap;

/// Stands for a number in a template.
const PLACEHOLDER: char = '\u{1}';

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct EventShape<'a> {
    lane: usize,
    kind: EventKind,
    /// Whether the event begins a causal step.
    begins: bool,
    peer: Option<&'a str>,
    outcome: Option<DeliveryOutcome>,
    /// `None`: the text of the cause.
    text: Option<String>,
    /// The operation, its field or log, the template of its value, and another node.
    changes: Vec<(&'static str, &'a str, String, Option<&'a str>)>,
    source: Option<&'a str>,
    marks: &'a [String],
}

#[derive(Default)]
pub struct Columns<'a> {
    ids: BTreeMap<EventShape<'a>, usize>,
    shapes: Vec<u8>,
    times: Vec<u8>,
    links: Vec<u8>,
    /// For each number of each shape: its last value, and its column.
    numbers: Vec<Vec<(i64, Vec<u8>)>>,
}

impl<'a> Columns<'a> {
    pub fn of(timeline: &'a Timeline) -> Columns<'a> {
        let (mut columns, mut micros, mut numbers) = (Columns::default(), 0, Vec::new());
        let causality = Causality::of(timeline);
        for (at, event) in timeline.events.iter().enumerate() {
            let next = columns.ids.len();
            let shape = shape(timeline, event, causality.begins_step(at), &mut numbers);
            let id = *columns.ids.entry(shape).or_insert(next);
            if id == next {
                columns.numbers.push(vec![Default::default(); numbers.len()]);
            }
            push_varint(&mut columns.shapes, id as u64);
            let now = event.time.saturating_add(500) / 1_000;
            push_varint(&mut columns.times, now - std::mem::replace(&mut micros, now));
            let point = (event.kind == EventKind::Return).then_some(event.point);
            for link in std::iter::once(event.cause).chain(point) {
                push_varint(&mut columns.links, link.map_or(0, |link| at - link) as u64);
            }
            for ((last, column), number) in columns.numbers[id].iter_mut().zip(numbers.drain(..)) {
                let difference = number - std::mem::replace(last, number);
                // Zigzag encoding keeps small negative numbers short.
                push_varint(column, (difference << 1 ^ difference >> 63) as u64);
            }
        }
        columns
    }

    /// The shapes in the order of their ids.
    pub fn shapes(&self) -> Vec<&EventShape<'a>> {
        let by_id: BTreeMap<_, _> = self.ids.iter().map(|(shape, id)| (id, shape)).collect();
        by_id.into_values().collect()
    }

    pub fn append_to(self, bytes: &mut Vec<u8>) {
        let numbers = self.numbers.into_iter().flatten().map(|(_, column)| column);
        bytes.extend([self.shapes, self.times, self.links].into_iter().chain(numbers).flatten());
    }
}

fn shape<'a>(
    timeline: &Timeline,
    event: &'a TimelineEvent,
    begins: bool,
    numbers: &mut Vec<i64>,
) -> EventShape<'a> {
    let is_sending = |it: &TimelineEvent| it.kind == EventKind::Send && it.text == event.text;
    let repeats = event.kind != EventKind::Send
        && event.cause.is_some_and(|cause| is_sending(&timeline.events[cause]));
    let text = (!repeats).then(|| template(&event.text, numbers));
    let name = |log: &LogCopy| if *log == LogCopy::Disk { "disk" } else { "memory" };
    let change = |change: &'a StateChange| {
        let (op, target, value) = match change {
            StateChange::Set { field, value, node } => {
                return ("set", field.as_str(), template(value, numbers), node.as_deref());
            }
            StateChange::Clear { prefix } => ("clear", prefix.as_str(), vec![]),
            StateChange::Append { log, index, term } => ("append", name(log), vec![index, term]),
            StateChange::Snapshot { log, index, term } => {
                ("snapshot", name(log), vec![index, term])
            }
            StateChange::Truncate { log, index } => ("truncate", name(log), vec![index]),
            StateChange::Load => ("load", "memory", vec![]),
            StateChange::Forget => ("forget", "memory", vec![]),
        };
        // JavaScript computes exactly only with integers of up to 53 bits.
        numbers.extend(value.iter().map(|number| (**number).min(1 << 51) as i64));
        (op, target, value.iter().map(|_| PLACEHOLDER).collect(), None)
    };
    EventShape {
        lane: event.lane,
        kind: event.kind,
        begins,
        peer: event.peer.as_deref(),
        outcome: event.outcome,
        text,
        changes: event.changes.iter().map(change).collect(),
        source: event.source.as_deref(),
        marks: &event.marks,
    }
}

/// Moves the numbers of a text to `numbers`. Leading zeros stay, and a long number is split.
fn template(text: &str, numbers: &mut Vec<i64>) -> String {
    let (mut template, mut is_in_number) = (String::with_capacity(text.len()), false);
    for letter in text.chars() {
        let digit = letter.to_digit(10).map(i64::from);
        match (digit, numbers.last_mut()) {
            (Some(digit), Some(number @ 1..100_000_000)) if is_in_number => {
                *number = *number * 10 + digit
            }
            (Some(digit), _) => {
                numbers.push(digit);
                template.push(PLACEHOLDER);
            }
            _ if letter == PLACEHOLDER => template.extend(letter.escape_default()),
            _ => template.push(letter),
        }
        is_in_number = digit.is_some();
    }
    template
}
