//! Which event led to which: happens-before (Lamport, 1978), and direct causes.
//!
//! An *input* is an event that makes a node act: an arrival, a timer, a finished disk operation, a
//! start, a fault or an invocation. A *causal step* is one input with the events that follow it on
//! its node, up to the next input or pause. After a pause, the node acts on something that is not
//! an event, such as a direct call from its service.

use crate::{EventKind, Timeline, TimelineEvent};
use std::collections::VecDeque;

/// The causal relations between the events of a timeline.
pub struct Causality<'a> {
    timeline: &'a Timeline,
    /// For each event, the previous event that its node noticed.
    previous: Vec<Option<usize>>,
    /// For each event, the first event of its causal step.
    input: Vec<usize>,
}

/// An event and all events that happened before it.
pub struct CausalPast<'a> {
    timeline: &'a Timeline,
    /// For each lane, the last event of the past.
    frontier: Vec<Option<usize>>,
}

impl CausalPast<'_> {
    /// Whether the event belongs to this past.
    pub fn contains(&self, event: usize) -> bool {
        Some(event) <= self.frontier[self.timeline.events[event].lane]
    }
}

/// The shortest pause that ends a causal step, in nanoseconds. Simulated work takes almost no time.
const SIMULATED_PAUSE: u64 = 20_000;
const REAL_PAUSE: u64 = 1_000_000;

fn is_input(event: &TimelineEvent) -> bool {
    use EventKind::*;
    event.lane == 0
        || event.cause.is_some() && event.kind != Return
        || matches!(event.kind, Receive | Drop | Timer | Disk | Fault | Recover | Invoke)
}

impl<'a> Causality<'a> {
    /// Takes time and memory in proportion to the number of events.
    pub fn of(timeline: &'a Timeline) -> Causality<'a> {
        let mut last: Vec<Option<usize>> = vec![None; timeline.lanes.len()];
        let (mut previous, mut input) = (Vec::new(), Vec::<usize>::new());
        let pause = if timeline.is_checked { SIMULATED_PAUSE } else { REAL_PAUSE };
        for (at, event) in timeline.events.iter().enumerate() {
            let before = last[event.lane];
            previous.push(before);
            let continues =
                |it: &usize| !is_input(event) && event.time - timeline.events[*it].time < pause;
            input.push(before.filter(continues).map_or(at, |before| input[before]));
            if event.kind != EventKind::Drop {
                last[event.lane] = Some(at);
            }
        }
        Causality { timeline, previous, input }
    }

    /// Whether the event is the first of its causal step.
    pub fn begins_step(&self, event: usize) -> bool {
        self.input[event] == event
    }

    /// The direct cause: the sending of an arrival, or the input that a node handles. For any other
    /// input, the previous event of its node.
    pub fn cause(&self, event: usize) -> Option<usize> {
        let TimelineEvent { kind, cause, .. } = self.timeline.events[event];
        let input = Some(self.input[event]).filter(|input| *input != event);
        cause.filter(|_| kind != EventKind::Return).or(input).or(self.previous[event])
    }

    /// The event, its direct cause, the cause of that, and so on.
    pub fn chain(&self, event: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(event), |event| self.cause(*event))
    }

    /// The events of the causal step that contains `event`, in order.
    pub fn step(&self, event: usize) -> impl Iterator<Item = usize> {
        let (events, input) = (&self.timeline.events, self.input[event]);
        let is_noticed = move |at: &usize| {
            events[*at].lane == events[input].lane && events[*at].kind != EventKind::Drop
        };
        let later = (input + 1..events.len()).filter(is_noticed);
        std::iter::once(input).chain(later.take_while(move |at| self.input[*at] == input))
    }

    /// The causal past. The laboratory sees all nodes and affects all of them. So its earlier
    /// events belong to every past, and all earlier events belong to the past of its events.
    pub fn past(&self, event: usize) -> CausalPast<'a> {
        let Timeline { events, lanes, .. } = self.timeline;
        let lane = events[event].lane;
        let mut frontier = vec![(lane == 0).then_some(event); lanes.len()];
        (frontier[0], frontier[lane]) = (Some(event), Some(event));
        for (at, effect) in events[..=event].iter().enumerate().rev() {
            if let Some(cause) = effect.cause
                && Some(at) <= frontier[effect.lane]
                && (effect.kind != EventKind::Drop || at == event)
            {
                let last = &mut frontier[events[cause].lane];
                *last = Some(cause).max(*last);
            }
        }
        CausalPast { timeline: self.timeline, frontier }
    }

    /// The fewest causal steps between two events, in either direction. Two steps are neighbours if
    /// they follow each other on a node, or if a message connects them. An event of the laboratory
    /// is also a neighbour of the next event. `None` if no path connects the events.
    pub fn distance(&self, one: usize, other: usize) -> Option<usize> {
        let events = &self.timeline.events;
        let mut neighbours = vec![Vec::new(); events.len()];
        for (at, event) in events.iter().enumerate() {
            let message = event.cause.filter(|_| event.kind != EventKind::Return);
            let next = Some(at + 1).filter(|next| *next < events.len());
            let adjacent = if event.lane == 0 { next } else { self.previous[at] };
            for neighbour in message.into_iter().chain(adjacent) {
                neighbours[self.input[at]].push(self.input[neighbour]);
                neighbours[self.input[neighbour]].push(self.input[at]);
            }
        }
        let mut queue = VecDeque::from([(self.input[one], 0)]);
        while let Some((step, distance)) = queue.pop_front() {
            if step == self.input[other] {
                return Some(distance);
            }
            queue.extend(neighbours[step].drain(..).map(|next| (next, distance + 1)));
        }
        None
    }

    /// The line of code that best says how an event was handled. For a message, that is a line of
    /// its receiver.
    pub fn handled_at(&self, event: usize) -> Option<&'a str> {
        let events = &self.timeline.events;
        let is_arrival =
            |at: &usize| (events[*at].kind, events[*at].cause) == (EventKind::Receive, Some(event));
        let event = (event..events.len()).find(is_arrival).unwrap_or(event);
        let of_kind =
            |kind, at: usize| events[at].source.as_deref().filter(|_| events[at].kind == kind);
        let in_step = |event| {
            let mut steps = std::iter::once(event).chain(self.step(event));
            steps
                .find_map(|at| of_kind(EventKind::Step, at))
                .or(of_kind(EventKind::Receive, self.input[event]))
        };
        // After a sync, a node carries out what it has decided before.
        let input = self.input[event];
        let before_sync = self.previous[input].filter(|_| events[input].kind == EventKind::Disk);
        in_step(event).or_else(|| in_step(before_sync?)).or(events[event].source.as_deref())
    }
}
