//! A timeline and its parts. `docs/reference/event-format.md` describes them as JSON.

use labrpc::inspection::Thread;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A message that travels this long is late, in nanoseconds.
const LATE_AFTER: u64 = 100_000_000;

/// The text of a note begins with this if the note is a line that its node has printed.
pub const PRINTS: &str = "prints: ";

/// The events of one run.
#[derive(Clone, PartialEq, Debug)]
pub struct Timeline {
    /// Names the run.
    pub title: String,
    /// Lane 0 has the events that belong to no node, such as partitions.
    pub lanes: Vec<NodeLane>,
    /// Times never decrease, and the cause of an event precedes it.
    pub events: Vec<TimelineEvent>,
    /// The number of earlier events that the timeline lacks, because the run was too long.
    pub skipped: u64,
    /// Whether checks have judged the run. Otherwise the lack of a violation means nothing.
    pub is_checked: bool,
    /// The check that failed.
    pub violation: Option<FailedCheck>,
    /// Where the nodes wait after the last event, if they were inspected. Files do not keep this.
    pub threads: Vec<Thread>,
    /// The [last call](crate::threads::last_call_event) before a timeout, and who has made it.
    pub last_call: Option<(u64, Thread)>,
    /// Two states that should be equal, if the run has failed and shows such a pair.
    pub difference: Option<crate::replicas::StateDifference>,
}

/// A server or a client.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeLane {
    /// The name by which events refer to the node.
    pub name: Arc<str>,
    /// The servers of a group replicate the same log.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub group: String,
    /// Another name of the node, for readers.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub alias: String,
    /// Whether the node is a client.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub client: bool,
}

/// The kind of an event.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EventKind {
    /// A node sends a message.
    Send,
    /// A message arrives.
    Receive,
    /// A message is dropped at its receiver, which learns nothing from it.
    Drop,
    /// A timer fires.
    Timer,
    /// A disk operation completes.
    Disk,
    /// A step of the protocol, such as a vote or a commit.
    #[default]
    Step,
    /// A minor step, which only detailed traces show.
    Detail,
    /// A fault begins.
    Fault,
    /// A fault ends, or a node starts.
    Recover,
    /// A client begins an operation.
    Invoke,
    /// An operation ends.
    Return,
    /// A remark of the recorder.
    Note,
}

/// What became of a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DeliveryOutcome {
    /// It arrived once.
    Delivered,
    /// It arrived after 100 ms or more, or after its call had ended.
    Late,
    /// It arrived more than once.
    Duplicated,
    /// The network dropped it, or its receiver was down.
    Lost,
    /// Its link was cut.
    Cut,
}

/// One of the two copies of a server's log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogCopy {
    /// The log that the server works with.
    Memory,
    /// The log that would survive a power failure.
    Disk,
}

/// What an event changes in the state of its node. The state consists of fields and two logs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "kebab-case", deny_unknown_fields)]
#[allow(missing_docs)] // each variant describes its fields
pub enum StateChange {
    /// Sets a field, of another `node` if one is named. An empty value removes the field.
    Set {
        field: String,
        value: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<Arc<str>>,
    },
    /// Removes the fields whose names begin with `prefix`.
    Clear { prefix: String },
    /// Appends an entry to a log.
    Append { log: LogCopy, index: u64, term: u64 },
    /// Removes the entry at `index` and all later ones.
    Truncate { log: LogCopy, index: u64 },
    /// Replaces a log up to this entry with a snapshot. If the log does not contain the entry, the
    /// snapshot replaces the whole log.
    Snapshot { log: LogCopy, index: u64, term: u64 },
    /// Makes the log in memory a copy of the log on disk.
    Load,
    /// Removes the log in memory and all fields, except those that begin with `durable`, `disk`,
    /// `clock` or `cut`.
    Forget,
}

impl StateChange {
    /// Sets a field of the event's own node.
    pub fn set(field: impl Into<String>, value: impl ToString) -> StateChange {
        StateChange::Set { field: field.into(), value: value.to_string(), node: None }
    }
}

/// One event.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct TimelineEvent {
    /// Nanoseconds since the start of the run.
    pub time: u64,
    /// The position of its node in [`Timeline::lanes`].
    pub lane: usize,
    /// Determines how the event is drawn, and which traces show it.
    pub kind: EventKind,
    /// What happened. For a message: its content.
    pub text: String,
    /// The other end of a message.
    pub peer: Option<Arc<str>>,
    /// For an arrival, the sending of the message. For a return, the invocation.
    pub cause: Option<usize>,
    /// For a message: what became of it, if that is known.
    pub outcome: Option<DeliveryOutcome>,
    /// For a return: the linearization point of the operation, if it is known.
    pub point: Option<usize>,
    /// The changes of state, in order.
    pub changes: Vec<StateChange>,
    /// The code that caused the event or handles it, as `file:line`.
    pub source: Option<Arc<str>>,
    /// The coverage marks that the run reached here.
    pub marks: Vec<String>,
}

impl TimelineEvent {
    /// An event at time 0 without any further details.
    pub fn new(lane: usize, kind: EventKind, text: impl Into<String>) -> TimelineEvent {
        TimelineEvent { lane, kind, text: text.into(), ..TimelineEvent::default() }
    }

    /// Whether the event is a line that its node has printed.
    pub fn is_output(&self) -> bool {
        self.kind == EventKind::Note && self.text.starts_with(PRINTS)
    }

    /// The value to which the event sets a field of its node.
    pub fn sets(&self, name: &str) -> Option<&str> {
        self.changes.iter().rev().find_map(|change| match change {
            StateChange::Set { field, value, node: None } if field == name => Some(value.as_str()),
            _ => None,
        })
    }
}

pub(crate) fn is_election(event: &TimelineEvent) -> bool {
    event.kind != EventKind::Note && event.sets("role") == Some("leader")
}

/// A violated property. `E` refers to an event: by position, or in a file by id.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FailedCheck<E = usize> {
    /// The name of the check.
    pub check: String,
    /// What the check found.
    pub detail: String,
    /// The property that does not hold.
    pub property: String,
    /// Where the property is stated.
    pub source: String,
    /// What to learn from the violation.
    pub lesson: String,
    /// The event at which the check failed.
    pub event: E,
    /// The invocations of operations that contradict each other.
    pub conflict: Vec<E>,
}

impl<E> FailedCheck<E> {
    /// Whether the run was stopped because it hung or died. No property is then known to fail.
    pub fn is_stop(&self) -> bool {
        matches!(&*self.check, "hung" | "died")
    }

    pub(crate) fn map_events<T>(self, mut convert: impl FnMut(E) -> T) -> FailedCheck<T> {
        let FailedCheck { check, detail, property, source, lesson, event, conflict } = self;
        let event = convert(event);
        let conflict = conflict.into_iter().map(convert).collect();
        FailedCheck { check, detail, property, source, lesson, event, conflict }
    }
}

impl Timeline {
    /// A timeline without nodes and events.
    pub fn new(title: impl Into<String>) -> Timeline {
        Timeline {
            title: title.into(),
            lanes: vec![NodeLane::default()],
            events: Vec::new(),
            threads: Vec::new(),
            last_call: None,
            violation: None,
            difference: None,
            skipped: 0,
            is_checked: false,
        }
    }

    /// The number of an event in its run, from 1.
    pub fn number(&self, event: usize) -> u64 {
        self.skipped + event as u64 + 1
    }

    /// The position of the event with this number.
    pub fn position(&self, number: u64) -> Option<usize> {
        let position = usize::try_from(number.checked_sub(self.skipped + 1)?).ok()?;
        (position < self.events.len()).then_some(position)
    }

    /// An event as a sentence that names its node.
    pub fn sentence(&self, event: usize) -> String {
        let TimelineEvent { lane, kind, text, peer, .. } = &self.events[event];
        let node = &self.lanes[*lane].name;
        let peer = peer.as_deref().unwrap_or("another node");
        match kind {
            _ if *lane == 0 => text.clone(),
            EventKind::Send => format!("{node} sends to {peer}: {text}"),
            EventKind::Receive => format!("{node} receives from {peer}: {text}"),
            EventKind::Drop => format!("{node} does not receive from {peer}: {text}"),
            _ => match self.events[event].simulator_note() {
                Some(note) => format!("{node}: {note}"),
                None => format!("{node}: {text}"),
            },
        }
    }

    /// Whether the event is a fault, and not a further cut of the same partition.
    pub fn begins_fault(&self, event: usize) -> bool {
        let cuts = |it: &TimelineEvent| {
            (it.kind, it.lane) == (EventKind::Fault, 0) && it.text.starts_with("cut")
        };
        let earlier = self.events[..event].iter().rev();
        let event = &self.events[event];
        let mut simultaneous = earlier.take_while(|it| it.time == event.time);
        event.kind == EventKind::Fault && !(cuts(event) && simultaneous.any(cuts))
    }

    /// Derives the outcome of each message from its arrivals. Call this after the last event.
    pub fn derive_outcomes(&mut self) {
        let mut has_arrived = vec![false; self.events.len()];
        for at in 0..self.events.len() {
            let TimelineEvent { time, kind, cause: Some(send), outcome, .. } = self.events[at]
            else {
                continue;
            };
            let outcome = match kind {
                EventKind::Receive if std::mem::replace(&mut has_arrived[send], true) => {
                    DeliveryOutcome::Duplicated
                }
                // Only in a simulated run do the sender and the receiver have the same clock.
                EventKind::Receive
                    if self.is_checked && time - self.events[send].time >= LATE_AFTER =>
                {
                    DeliveryOutcome::Late
                }
                EventKind::Receive => outcome.unwrap_or(DeliveryOutcome::Delivered),
                EventKind::Drop => outcome.unwrap_or(DeliveryOutcome::Lost),
                _ => continue,
            };
            self.events[at].outcome = Some(outcome);
            if kind == EventKind::Receive || !has_arrived[send] {
                self.events[send].outcome = Some(outcome);
            }
        }
    }

    /// The first position at which two runs do something different, regardless of times. It can be
    /// the length of the shorter run. `None` if the runs are the same.
    pub fn first_difference(&self, other: &Timeline) -> Option<usize> {
        let differs = |(ours, theirs): (&TimelineEvent, &TimelineEvent)| {
            self.lanes[ours.lane].name != other.lanes[theirs.lane].name
                || (ours.kind, &ours.text, &ours.peer) != (theirs.kind, &theirs.text, &theirs.peer)
                || ours.changes != theirs.changes
        };
        let ours = self.events.len();
        let theirs = other.events.len();
        let shorter = (ours != theirs).then_some(ours.min(theirs));
        self.events.iter().zip(&other.events).position(differs).or(shorter)
    }
}
