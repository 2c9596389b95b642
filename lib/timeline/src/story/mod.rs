//! Selects the few events that explain a failure.
//!
//! The evidence comes first, and the rest is a heuristic. It takes the direct causes of the
//! violation, the events that concern the entries, terms and keys that the check names, and the
//! last faults and elections. A violation often involves two nodes that know nothing of each other,
//! such as two leaders. So some of these events lie outside the causal past of the last one.

mod faults;
mod jobs;
mod services;

pub(crate) use jobs::OF_JOBS;

pub use faults::{FaultCounts, key_sentence};

use crate::DeliveryOutcome::{Cut, Duplicated, Late, Lost};
use crate::calls::mentions;
use crate::evidence::Evidence;
use crate::model::is_election;
use crate::note::SimulatorNote;
use crate::{Causality, EventKind, FailedCheck, StateChange, Timeline, TimelineEvent};
use faults::{FaultKind, SETTINGS_END, joint_crashes, listed};
use std::collections::BTreeSet;

const FEWEST: usize = 5;
const MOST: usize = 12;

/// In the text of a message, this precedes what is wrong with the message.
pub const MALFORMED: &str = "MALFORMED: ";
/// An event that begins with this ends a delay. It is a note if the thread has missed a write.
pub const DELAYED: &str = "a goroutine was delayed before a lock";
/// An event that begins with this is a disk operation that a fault has failed.
pub const DISK_ERROR: &str = "DISK ERROR";
/// In the text of a power failure, this precedes what it has lost.
pub const LOSES: &str = "; loses ";
/// A story has a scheduler note only if the violation follows within this many nanoseconds.
const RACE_WINDOW: u64 = 3_000_000;
/// A story has the last delay note, and the one before it if the violation follows this soon.
const DELAY_WINDOW: u64 = 300_000_000;

/// Returns at most twelve events, in order. Unless they are about a student's service, they are at
/// least five if the run has that many before its violation. For a run without a violation:
/// its first faults and elections.
pub fn story(timeline: &Timeline) -> Vec<usize> {
    Story::of(timeline, None).within(|_| true).into_iter().collect()
}

/// The candidates for the key events of a run.
pub struct Story<'a> {
    timeline: &'a Timeline,
    /// The most telling comes first.
    candidates: Vec<usize>,
    /// Whether they are the answers of a student's service.
    pub is_of_service: bool,
}

impl<'a> Story<'a> {
    /// If the faults of a shrunk run are known, no other kind of fault is a candidate.
    pub fn of(timeline: &'a Timeline, needed: Option<FaultCounts>) -> Story<'a> {
        let events = &timeline.events;
        let Some(violation) = &timeline.violation else {
            let is_fault = |at: usize| events[at].time >= SETTINGS_END && timeline.begins_fault(at);
            let notable = (0..events.len()).filter(|at| is_election(&events[*at]) || is_fault(*at));
            return Story {
                timeline,
                candidates: notable.take(MOST).collect(),
                is_of_service: false,
            };
        };
        let of_service =
            jobs::threads(timeline, violation).or_else(|| services::threads(timeline, violation));
        let is_of_service = of_service.is_some();
        let threads = match of_service {
            Some(own) => {
                // Raft has delays all the time, and seldom does one explain a wrong answer.
                let is_of_raft = |at: &usize| {
                    let source = events[*at].source.as_deref().unwrap_or_default();
                    source.split('/').rev().nth(1).is_some_and(|it| ["raft", "raft1"].contains(&it))
                };
                let mut remarks = remarks(timeline, violation);
                remarks.iter_mut().for_each(|it| it.retain(|at| !is_of_raft(at)));
                [remarks, own].concat()
            }
            None => threads(timeline, violation),
        };
        // The threads take turns, so that a long one does not crowd out the others.
        let in_turns = (0..MOST).flat_map(|turn| threads.iter().filter_map(move |it| it.get(turn)));
        let is_needed = |at: &&usize| {
            let kind = FaultKind::major_of(&events[**at]);
            kind.zip(needed).is_none_or(|(kind, needed)| needed.has(kind))
        };
        let mut candidates = vec![violation.event];
        candidates.extend(Evidence::of(timeline).into_iter().flat_map(|it| it.events));
        let others = Vec::from_iter(in_turns.filter(is_needed).copied());
        candidates.extend(needed.iter().flat_map(|it| one_of_each(timeline, *it, &others)));
        candidates.extend(others);
        // One crash stands for all that happen with it.
        let mut seen = BTreeSet::new();
        candidates.retain(|at| seen.insert(*joint_crashes(timeline, *at).first().unwrap_or(at)));
        Story { timeline, candidates, is_of_service }
    }

    /// Like [`story`], but leaves out the less telling events as far as `fits` demands.
    pub fn within(&self, fits: impl Fn(&BTreeSet<usize>) -> bool) -> BTreeSet<usize> {
        let mut chosen = BTreeSet::new();
        for event in &self.candidates {
            if chosen.len() < MOST
                && chosen.insert(*event)
                && chosen.len() > FEWEST
                && !fits(&chosen)
            {
                chosen.remove(event);
            }
        }
        let earlier = || (0..self.timeline.violation.as_ref().map_or(0, |it| it.event)).rev();
        let is_step = |at: &usize| self.timeline.events[*at].kind == EventKind::Step;
        for event in earlier().filter(is_step).chain(earlier()) {
            if chosen.len() >= FEWEST || self.is_of_service {
                break;
            }
            chosen.insert(event);
        }
        chosen
    }

    /// The faults and the key events that `shown` lacks, as in `2 crashes and 1 other key event`.
    pub fn omitted(&self, shown: &BTreeSet<usize>) -> Option<String> {
        let events = &self.timeline.events;
        let is_fault = |at: usize| {
            events[at].kind == EventKind::Fault || FaultKind::major_of(&events[at]).is_some()
        };
        let joint = shown.iter().flat_map(|at| joint_crashes(self.timeline, *at));
        let covered = BTreeSet::from_iter(joint.chain(shown.iter().copied()));
        let faults = FaultCounts::of(self.timeline, |at| is_fault(at) && !covered.contains(&at));
        let mut phrases = faults.phrases();
        match self.within(|_| true).difference(shown).filter(|at| !is_fault(**at)).count() {
            0 => {}
            1 => phrases.push("1 less telling event".into()),
            more => phrases.push(format!("{more} less telling events")),
        }
        (!phrases.is_empty()).then(|| listed(phrases))
    }
}

/// A fault of each kind that the failure needs: the most telling candidate, or else the last one.
fn one_of_each(timeline: &Timeline, needed: FaultCounts, candidates: &[usize]) -> Vec<usize> {
    let end = timeline.violation.as_ref().map_or(0, |it| it.event);
    // An error says more than the change of the disk that has led to it.
    let is_implied = |kind| kind == FaultKind::Disk && needed.has(FaultKind::DiskError);
    let kinds = FaultKind::MAJOR.into_iter().filter(|kind| needed.has(*kind) && !is_implied(*kind));
    let one_of = |kind| {
        let mut all = candidates.iter().copied().chain((0..end).rev());
        all.find(|at| FaultKind::of(&timeline.events[*at]) == Some(kind))
    };
    kinds.filter_map(one_of).collect()
}

/// Lists of candidates. In each list, the most telling event comes first.
fn threads(timeline: &Timeline, violation: &FailedCheck) -> Vec<Vec<usize>> {
    use EventKind::*;
    let events = &timeline.events;
    let end = violation.event;
    let last = &events[end];
    let causality = Causality::of(timeline);
    let latest = |count, is: &dyn Fn(usize, &TimelineEvent) -> bool| -> Vec<usize> {
        (0..end).rev().filter(|at| is(*at, &events[*at])).take(count).collect()
    };
    let is_named = |lane: usize| {
        lane != 0 && (lane == last.lane || mentions(&violation.detail, &timeline.lanes[lane].name))
    };
    // If applying an entry fails a check, the origin of the entry says more than its replication.
    let entry = last.sets("applied").map(|index| format!("appends {index}@"));
    let group_of = |at: usize| &timeline.lanes[events[at].lane].group;
    let origin = entry.and_then(|entry| {
        (0..end).find(|at| events[*at].text.starts_with(&entry) && group_of(*at) == group_of(end))
    });
    let causes = causality
        .chain(origin.unwrap_or(end))
        .take_while(|at| events[*at].lane != 0 && (events[*at].kind != Timer || *at == end));
    let causes: Vec<usize> = causes.take(6).collect();
    let server = causes.iter().find(|at| !timeline.lanes[events[**at].lane].client);
    let in_group =
        |lane: usize| server.is_none_or(|at| timeline.lanes[lane].group == *group_of(*at));
    let is_telling =
        |at: &usize| *at != end && matches!(events[*at].kind, Receive | Step | Invoke | Recover);
    let decision = |cause: &usize| {
        causality.step(*cause).filter(|at| *at < end && events[*at].kind == Step).last()
    };
    let contradicts =
        |it: &TimelineEvent| it.cause.is_some_and(|it| violation.conflict.contains(&it));
    let mut threads = [remarks(timeline, violation), last_deeds(timeline, violation)].concat();
    threads.extend([
        causes.iter().copied().filter(is_telling).take(3).collect(),
        latest(4, &|_, it| it.kind == Return && contradicts(it)),
        causes.iter().filter_map(decision).collect(),
        latest(1, &|_, it| it.kind == Step && it.lane == last.lane),
    ]);
    for subject in subjects(&violation.detail).iter().take(3) {
        let is_local = subject.starts_with(['#', 'T']);
        threads.push(about(timeline, end, subject, |lane| !is_local || in_group(lane)));
        let is_lost = |it: &TimelineEvent| matches!(it.outcome, Some(Lost | Cut));
        threads.push(latest(2, &|_, it| !is_local && is_lost(it) && mentions(&it.text, subject)));
    }
    let is_odd = |send: usize| matches!(events[send].outcome, Some(Duplicated | Late));
    threads.extend([
        latest(1, &|at, _| joint_crashes(timeline, at).len() > 1),
        latest(1, &|_, it| it.kind == Fault && is_named(it.lane)),
        latest(2, &|_, it| is_election(it) && in_group(it.lane)),
        latest(1, &|_, it| it.kind == Fault && it.lane == last.lane),
        latest(2, &|at, _| timeline.begins_fault(at)),
        latest(2, &|_, it| {
            it.kind == Receive && it.lane == last.lane && it.cause.is_some_and(is_odd)
        }),
        latest(2, &|_, it| it.kind == Return && !it.text.ends_with("the run stopped its clients")),
    ]);
    threads
}

/// The threads that come first: what the laboratory has done or noticed, the first disk error of
/// each server, and the last lines that the nodes of the violation have printed.
fn remarks(timeline: &Timeline, violation: &FailedCheck) -> Vec<Vec<usize>> {
    let events = &timeline.events[..violation.event];
    let latest = |count, is: &dyn Fn(&TimelineEvent) -> bool| -> Vec<usize> {
        (0..events.len()).rev().filter(|at| is(&events[*at])).take(count).collect()
    };
    let mut notes = latest(3, &|it| matches!(it.simulator_note(), Some(SimulatorNote::Tester(_))));
    notes.dedup_by_key(|at| &events[*at].text);
    let mut threads =
        vec![notes, latest(1, &|it| it.kind == EventKind::Receive && it.text.contains(MALFORMED))];
    let last = &timeline.events[violation.event];
    threads.push(latest(2, &|it| {
        let is_close = it.lane == last.lane && last.time.saturating_sub(it.time) <= RACE_WINDOW;
        is_close && matches!(it.simulator_note(), Some(SimulatorNote::Scheduler(_)))
    }));
    // A service reads Raft's fields only through `GetState` and `Start`, whose results may age.
    let is_in_raft = |text: &str| {
        text.contains("raft1/") && !text.contains("kvraft1/") || text.contains("/raft/")
    };
    let is_foreign_field =
        |it: &TimelineEvent| is_in_raft(&it.text) && !it.source.as_deref().is_some_and(is_in_raft);
    let delays = latest(2, &|it| {
        it.kind == EventKind::Note && it.text.starts_with(DELAYED) && !is_foreign_field(it)
    });
    let is_close = |at: &&usize| last.time.saturating_sub(events[**at].time) <= DELAY_WINDOW;
    threads.push(delays.iter().take(1).chain(delays.get(1).filter(is_close)).copied().collect());
    let mut failed = BTreeSet::new();
    let is_error = |at: &usize| FaultKind::of(&events[*at]) == Some(FaultKind::DiskError);
    let first_errors =
        (0..events.len()).filter(|at| is_error(at) && failed.insert(events[*at].lane));
    threads.push(first_errors.take(3).collect());
    let is_named = Vec::from_iter(timeline.lanes.iter().enumerate().map(|(lane, it)| {
        lane != 0 && (lane == last.lane || mentions(&violation.detail, &it.name))
    }));
    threads.push(latest(2, &|it| {
        is_named[it.lane] && it.is_output() && it.simulator_note().is_none()
    }));
    threads
}

/// The last deeds of the node for which a timeout has waited.
fn last_deeds(timeline: &Timeline, violation: &FailedCheck) -> Vec<Vec<usize>> {
    let events = &timeline.events[..violation.event];
    let latest = |count, is: &dyn Fn(&TimelineEvent) -> bool| -> Vec<usize> {
        (0..events.len()).rev().filter(|at| is(&events[*at])).take(count).collect()
    };
    let mut threads = Vec::new();
    if let Some(lane) = awaited_lane(timeline, violation) {
        use EventKind::*;
        // The requests that a server turns away say little about its stall.
        let is_with_client = |it: &TimelineEvent| {
            timeline.lanes.iter().any(|peer| peer.client && it.peer.as_deref() == Some(&*peer.name))
        };
        let last_of = |kinds: &[EventKind]| {
            latest(1, &|it| it.lane == lane && kinds.contains(&it.kind) && !is_with_client(it))
        };
        threads.extend([&[Step, Invoke, Return][..], &[Receive], &[Send]].map(last_of));
    } else if timeline.events[violation.event].lane == 0 && subjects(&violation.detail).is_empty() {
        threads.push(latest(3, &|it| it.kind == EventKind::Receive));
    }
    threads
}

/// If the laboratory has ended the run after a wait: the node that its message blames. That is the
/// first one after a semicolon, or else the first one outside a set. Likewise for a node that has
/// panicked before its step had an event.
fn awaited_lane(timeline: &Timeline, violation: &FailedCheck) -> Option<usize> {
    let line = violation.detail.lines().next()?;
    let last = timeline.events[violation.event].lane;
    if last != 0 {
        let (name, _) = line.split_once(" panicked")?;
        return timeline.lanes.iter().position(|it| *it.name == *name).filter(|it| *it != last);
    }
    let (claim, evidence) = line.split_once("; ").unwrap_or((line, ""));
    let texts = std::iter::once(evidence).chain(claim.split(['{', '}']).step_by(2));
    let mut words = texts.flat_map(|text| text.split(|letter: char| !letter.is_alphanumeric()));
    words
        .find_map(|word| timeline.lanes.iter().position(|it| !word.is_empty() && *it.name == *word))
}

/// The last events before `end` that concern a subject. Servers of Raft repeat each other's steps,
/// so only the first counts, and an append by the server at which the check failed.
fn about(
    timeline: &Timeline,
    end: usize,
    subject: &str,
    includes: impl Fn(usize) -> bool,
) -> Vec<usize> {
    let index = |text: &str| text.strip_prefix('#')?.parse::<u64>().ok();
    let mut seen = BTreeSet::new();
    let mut found = Vec::new();
    for (at, event) in timeline.events[..end].iter().enumerate() {
        let commit = event.sets("commit").and_then(index);
        let appends = matches!(event.changes.first(), Some(StateChange::Append { .. }));
        let topic = match event.kind {
            _ if !includes(event.lane)
                || subject.starts_with('T') && (appends || event.sets("vote") == Some("none")) =>
            {
                continue;
            }
            EventKind::Step if index(subject).is_some() && commit >= index(subject) => "commit",
            EventKind::Step | EventKind::Return
                if (index(subject).is_none() || !event.changes.is_empty())
                    && mentions(&event.text, subject) =>
            {
                &event.text
            }
            _ => continue,
        };
        let is_own = event.lane == timeline.events[end].lane && appends;
        let is_of_ring = event.sets(&format!("key {subject}")).is_some();
        if seen.insert((topic, is_own)) || is_of_ring {
            found.push(at);
        }
    }
    found.into_iter().rev().take(if subject.starts_with('T') { 2 } else { 6 }).collect()
}

/// The entries (`#54`), terms (`T3`), keys, values of a ring, shards and configurations that a text
/// names.
fn subjects(detail: &str) -> Vec<String> {
    let words: Vec<&str> = detail.lines().next().unwrap_or_default().split(' ').collect();
    let is_number = |text: &str| text.parse::<u64>().is_ok();
    // A configuration also concerns all other shards.
    let noun = if words.contains(&"shard") { "shard" } else { "configuration" };
    let mut subjects = Vec::new();
    for (before, word) in std::iter::once(&"").chain(&words).zip(&words) {
        let bare = word.trim_matches([',', ';', ':', '`']);
        let subject = if *before == noun && is_number(bare) {
            format!("{before} {bare}")
        } else if word.starts_with(['`', '"'])
            || word.ends_with('`') && word.contains('@')
            || bare.strip_prefix(['#', 'T']).is_some_and(is_number)
        {
            bare.to_string()
        } else {
            continue;
        };
        if !subjects.contains(&subject) && !matches!(&*subject, "" | "#0" | "T0") {
            subjects.push(subject);
        }
    }
    subjects
}
