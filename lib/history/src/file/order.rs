//! Orders events by their times, and notices if the times contradict the order of the lines.

use super::entries::FilePlace;
use super::options::EventOrder;
use crate::ProcessId;
use serde_json::Value as Json;
use std::collections::{BTreeMap, BTreeSet};

/// A time in any unit: its whole part and its fraction. A float would round nanoseconds since 1970.
pub type EventStamp = (i128, u64);

pub fn stamp(time: &Json) -> Option<EventStamp> {
    let number = time.as_number()?;
    let split = |time: f64| (time.floor() as i128, ((time - time.floor()) * 1e18) as u64);
    number.as_i128().map(|whole| (whole, 0)).or_else(|| number.as_f64().map(split))
}

/// Only the order between an invocation and a reply matters to a checker.
#[derive(Default)]
pub struct TimeContradiction {
    /// The latest reply, and the latest invocation.
    latest: [Option<(EventStamp, FilePlace)>; 2],
    /// An entry, and an earlier one in the file with a later time.
    pub found: Option<(FilePlace, FilePlace)>,
}

impl TimeContradiction {
    pub fn observe(&mut self, time: EventStamp, is_invocation: bool, place: FilePlace) {
        if let Some((latest, there)) = self.latest[usize::from(!is_invocation)]
            && time < latest
        {
            self.found.get_or_insert((place, there));
        }
        let latest = &mut self.latest[usize::from(is_invocation)];
        if latest.is_none_or(|(latest, _)| latest < time) {
            *latest = Some((time, place));
        }
    }
}

/// An entry that waits for its turn. Its text is much smaller than its parsed form.
pub struct TimedEntry {
    pub time: EventStamp,
    pub place: FilePlace,
    /// `None` for a fault.
    pub process: Option<ProcessId>,
    pub is_invocation: bool,
    pub text: Box<str>,
    /// The number of the event, after [`sort`].
    pub nth: u64,
}

/// Sorts and numbers the entries. Operations that meet at one time overlap as far as their
/// processes allow. Returns the first place where that left a choice.
pub fn sort(entries: &mut [TimedEntry], order: EventOrder) -> Option<FilePlace> {
    entries.sort_unstable_by_key(|entry| (entry.time, entry.place.nth));
    let (mut numbers, mut first_choice) = (0.., None);
    for tied in entries.chunk_by_mut(|one, other| one.time == other.time) {
        let has_choice = tied.len() > 1 && sort_tied(tied);
        first_choice = first_choice.or(has_choice.then_some(tied[0].place));
        let all_overlap = has_choice && order == EventOrder::CoarseTime;
        for is_late in [false, true] {
            let turn = tied.iter_mut().filter(|it| is_late == (all_overlap && !it.is_invocation));
            turn.zip(&mut numbers).for_each(|(entry, nth)| entry.nth = nth);
        }
    }
    first_choice
}

/// Returns whether several processes complete an operation and invoke the next one.
fn sort_tied(tied: &mut [TimedEntry]) -> bool {
    let mut spans = BTreeMap::new();
    for entry in &*tied {
        spans.entry(entry.process.clone()).or_insert([entry.place.nth; 2])[1] = entry.place.nth;
    }
    let turn = |entry: &TimedEntry| match spans[&entry.process] {
        [first, _] if entry.is_invocation && entry.place.nth == first => 0,
        [_, last] if !entry.is_invocation && entry.place.nth == last => 2,
        _ => 1,
    };
    tied.sort_by_key(turn);
    let between = tied.iter().filter(|entry| turn(entry) == 1);
    BTreeSet::from_iter(between.filter_map(|entry| entry.process.as_ref())).len() > 1
}
