//! Counts the faults of a run, and joins those that strike several nodes at once.

use super::{DELAYED, DISK_ERROR, LOSES};
use crate::{DeliveryOutcome, EventKind, Timeline, TimelineEvent};
use std::fmt;

/// The faults of the first millisecond are settings, such as the rates of clocks.
pub(super) const SETTINGS_END: u64 = 1_000_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FaultKind {
    Crash,
    Partition,
    Pause,
    DiskError,
    Disk,
    Other,
    Loss,
    Delay,
}

const NAMES: [[&str; 2]; 8] = [
    ["crash", "crashes"],
    ["partition", "partitions"],
    ["pause", "pauses"],
    ["disk error", "disk errors"],
    ["disk fault", "disk faults"],
    ["other fault", "other faults"],
    ["lost message", "lost messages"],
    ["delay at a lock", "delays at locks"],
];

impl FaultKind {
    /// The kinds that strike a node or a link, as opposed to one message or one thread.
    pub(super) const MAJOR: [FaultKind; 6] =
        [Self::Crash, Self::DiskError, Self::Partition, Self::Pause, Self::Disk, Self::Other];

    pub(super) fn major_of(event: &TimelineEvent) -> Option<FaultKind> {
        FaultKind::of(event).filter(|kind| FaultKind::MAJOR.contains(kind))
    }

    pub(super) fn of(event: &TimelineEvent) -> Option<FaultKind> {
        Some(match event.kind {
            EventKind::Fault if event.text.starts_with("CRASH") => FaultKind::Crash,
            EventKind::Fault if event.text.starts_with("cut") => FaultKind::Partition,
            EventKind::Fault if event.text.starts_with("PAUSED") => FaultKind::Pause,
            EventKind::Disk if event.text.starts_with(DISK_ERROR) => FaultKind::DiskError,
            EventKind::Fault if event.time < SETTINGS_END => return None,
            EventKind::Fault if event.sets("disk").or(event.sets("disk stall")).is_some() => {
                FaultKind::Disk
            }
            EventKind::Fault => FaultKind::Other,
            EventKind::Send if event.outcome == Some(DeliveryOutcome::Lost) => FaultKind::Loss,
            EventKind::Detail if event.text.starts_with(DELAYED) => FaultKind::Delay,
            _ => return None,
        })
    }
}

/// How many faults of each kind some events have.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FaultCounts([usize; NAMES.len()]);

impl FaultCounts {
    /// Counts among the events up to the violation.
    pub fn of(timeline: &Timeline, includes: impl Fn(usize) -> bool) -> FaultCounts {
        let end = timeline.violation.as_ref().map_or(timeline.events.len(), |it| it.event + 1);
        let mut counts = FaultCounts::default();
        for (at, event) in timeline.events[..end].iter().enumerate() {
            let is_new = || event.kind != EventKind::Fault || timeline.begins_fault(at);
            if let Some(kind) = FaultKind::of(event).filter(|_| includes(at) && is_new()) {
                counts.0[kind as usize] += 1;
            }
        }
        counts
    }

    pub(super) fn has(self, kind: FaultKind) -> bool {
        self.0[kind as usize] > 0
    }

    pub(super) fn phrases(self) -> Vec<String> {
        let counted = self.0.into_iter().zip(NAMES).filter(|(count, _)| *count > 0);
        counted.map(|(count, names)| format!("{count} {}", names[usize::from(count > 1)])).collect()
    }
}

impl fmt::Display for FaultCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.phrases() {
            none if none.is_empty() => f.write_str("no fault of a server or the network"),
            phrases => f.write_str(&listed(phrases)),
        }
    }
}

/// `a, b and c`
pub(super) fn listed(mut phrases: Vec<String>) -> String {
    let last = phrases.pop().unwrap_or_default();
    if phrases.is_empty() { last } else { format!("{} and {last}", phrases.join(", ")) }
}

/// The crashes that happen at the same time as this event, if it is one.
pub(super) fn joint_crashes(timeline: &Timeline, event: usize) -> Vec<usize> {
    let events = &timeline.events;
    let is_crash = |at: &usize| FaultKind::of(&events[*at]) == Some(FaultKind::Crash);
    let time = events[event].time;
    let first = events.partition_point(|it| it.time < time);
    let simultaneous = (first..events.len()).take_while(|at| events[*at].time == time);
    if is_crash(&event) { simultaneous.filter(is_crash).collect() } else { Vec::new() }
}

/// A key event as a sentence. A crash names all nodes that crash with it.
pub fn key_sentence(timeline: &Timeline, event: usize) -> String {
    let name = |at: usize| timeline.lanes[timeline.events[at].lane].name.to_string();
    match joint_crashes(timeline, event) {
        all if all.len() > 1 => {
            let parts = |at: usize| {
                let text = &*timeline.events[at].text;
                text.split_once(LOSES).map_or((text, None), |(crash, lost)| (crash, Some(lost)))
            };
            let loss = |at: &usize| Some(format!("; {} loses {}", name(*at), parts(*at).1?));
            let losses = String::from_iter(all.iter().filter_map(loss).take(2));
            let names = listed(all.into_iter().map(name).collect());
            format!("{names}: {}{losses}", parts(event).0)
        }
        _ => timeline.sentence(event),
    }
}
