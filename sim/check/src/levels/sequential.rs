//! Sequential consistency: a depth-first search for one order of all accesses.
//!
//! The problem is NP-complete (Gibbons and Korach, 1997). The search tries accesses in the order of
//! their invocation, takes a possible read without trying anything else, never overwrites a value
//! that is still needed and cannot return, and visits no state twice.

use super::LevelVerdict;
use super::access::{KeyValue, RegisterAccess, predecessors};
use crate::SearchWatch;
use crate::lin::Limits;
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::xxh3_128;

/// The memory that is charged for a visited state, in bytes. This also bounds the time.
const STATE_SIZE: usize = 256;

struct OrderSearch<'a> {
    list: &'a [RegisterAccess],
    successors: Vec<Vec<usize>>,
    /// The accesses that are not in the order yet, but whose predecessors are.
    ready: BTreeSet<usize>,
    values: Vec<usize>,
    /// The certain reads and all writes of each value that are not in the order yet.
    reads_left: BTreeMap<KeyValue, i64>,
    writes_left: BTreeMap<KeyValue, i64>,
    certain_left: i64,
    /// A hash of `values` and of the set of accesses in the order.
    fingerprint: u128,
}

pub fn check(list: &[RegisterAccess], limits: Limits, watch: &SearchWatch) -> LevelVerdict {
    let mut budget = limits.memory / STATE_SIZE;
    match OrderSearch::new(list).run(&mut budget, watch) {
        Some(true) => return LevelVerdict::Holds,
        None => return super::gave_up(watch),
        Some(false) => {}
    }
    let list = shrink(list.to_vec(), limits.memory / STATE_SIZE, watch);
    let why =
        "No order of these operations keeps the order of each client and explains the replies";
    LevelVerdict::Violated(why, list.iter().map(|access| access.op).collect())
}

/// Removes ever shorter runs of accesses from a list that has no order. A write stays while its
/// value is read. So each step can only make an order easier to find.
fn shrink(
    mut list: Vec<RegisterAccess>,
    mut budget: usize,
    watch: &SearchWatch,
) -> Vec<RegisterAccess> {
    let mut length = list.len();
    while length > 0 {
        let before = list.len();
        for start in (0..before).step_by(length).rev() {
            let Some(rest) = budget.checked_sub(list.len()).filter(|_| !watch.is_stopped()) else {
                return list;
            };
            budget = rest;
            let read: BTreeSet<KeyValue> = list.iter().flat_map(|access| access.reads).collect();
            let is_kept = |at: &usize| {
                !(start..start + length).contains(at)
                    || list[*at].writes.is_some_and(|it| read.contains(&it))
            };
            let fewer = Vec::from_iter((0..list.len()).filter(is_kept).map(|at| list[at]));
            if fewer.len() < list.len()
                && OrderSearch::new(&fewer).run(&mut (20 * list.len()), watch) == Some(false)
            {
                list = fewer;
            }
        }
        length = if list.len() < before { length.min(list.len()) } else { length / 2 };
    }
    list
}

fn hash(key: usize, value: usize) -> u128 {
    xxh3_128([key, value].map(|number| (number as u64).to_le_bytes()).as_flattened())
}

impl<'a> OrderSearch<'a> {
    fn new(list: &'a [RegisterAccess]) -> OrderSearch<'a> {
        let keys = list.iter().flat_map(|it| it.reads.or(it.writes)).map(|it| it.key + 1).max();
        let mut search = OrderSearch {
            list,
            successors: vec![Vec::new(); list.len()],
            ready: BTreeSet::new(),
            values: vec![0; keys.unwrap_or(0)],
            reads_left: BTreeMap::new(),
            writes_left: BTreeMap::new(),
            certain_left: 0,
            fingerprint: 0,
        };
        for (at, predecessor) in predecessors(list).into_iter().enumerate() {
            match predecessor {
                Some(predecessor) => search.successors[predecessor].push(at),
                None => _ = search.ready.insert(at),
            }
            search.count(at, 1);
        }
        search
    }

    /// Whether an order exists. `None` if the budget of states is spent first.
    fn run(mut self, budget: &mut usize, watch: &SearchWatch) -> Option<bool> {
        let mut visited = BTreeSet::new();
        // The order so far: each access, and the value that it has overwritten.
        let mut order: Vec<(usize, usize)> = Vec::new();
        let (mut first, mut steps, whole) = (0, 0, *budget);
        while self.certain_left > 0 {
            if watch.ends(&mut steps, whole - *budget, whole) {
                return None;
            }
            if let Some(at) = self.next_candidate(first) {
                *budget = budget.checked_sub(1 + self.ready.len() / 256)?;
                order.push((at, self.take(at)));
                first = if visited.insert(self.fingerprint) { 0 } else { usize::MAX };
            } else if let Some((at, overwritten)) = order.pop() {
                self.undo(at, overwritten);
                first = at + 1;
            } else {
                return Some(false);
            }
        }
        Some(true)
    }

    /// The next access to try in this state, from the position `first`.
    fn next_candidate(&self, first: usize) -> Option<usize> {
        let is_read = |at: &usize| self.list[*at].writes.is_none() && self.is_possible(*at);
        match self.ready.iter().copied().find(is_read) {
            Some(read) => (read >= first).then_some(read),
            None => self.ready.range(first..).copied().find(|at| self.is_possible(*at)),
        }
    }

    fn is_possible(&self, at: usize) -> bool {
        let RegisterAccess { reads, writes, is_certain, .. } = self.list[at];
        let left = |counts: &BTreeMap<KeyValue, i64>, of| counts.get(&of).copied().unwrap_or(0);
        reads.is_none_or(|read| self.values[read.key] == read.value)
            && writes.is_none_or(|KeyValue { key, .. }| {
                let old = KeyValue { key, value: self.values[key] };
                let own_read = i64::from(is_certain && reads.is_some());
                left(&self.reads_left, old) == own_read || left(&self.writes_left, old) > 0
            })
    }

    /// Appends an access to the order. Returns the value that it overwrites.
    fn take(&mut self, at: usize) -> usize {
        self.ready.remove(&at);
        self.ready.extend(&self.successors[at]);
        self.count(at, -1);
        self.list[at].writes.map_or(0, |written| self.set(written))
    }

    fn undo(&mut self, at: usize, overwritten: usize) {
        self.successors[at].iter().for_each(|successor| _ = self.ready.remove(successor));
        self.ready.insert(at);
        self.count(at, 1);
        if let Some(written) = self.list[at].writes {
            self.set(KeyValue { value: overwritten, ..written });
        }
    }

    fn set(&mut self, KeyValue { key, value }: KeyValue) -> usize {
        let old = std::mem::replace(&mut self.values[key], value);
        self.fingerprint ^= hash(key, old) ^ hash(key, value);
        old
    }

    /// Counts an access among those that are left, or no longer.
    fn count(&mut self, at: usize, change: i64) {
        let RegisterAccess { reads, writes, is_certain, .. } = self.list[at];
        self.fingerprint ^= hash(usize::MAX, at);
        if is_certain {
            self.certain_left += change;
            reads.into_iter().for_each(|read| *self.reads_left.entry(read).or_default() += change);
        }
        writes.into_iter().for_each(|it| *self.writes_left.entry(it).or_default() += change);
    }
}
