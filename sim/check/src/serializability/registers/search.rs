//! A depth-first search for a serial order, if values repeat so that a read has several origins.
//!
//! A transaction can be next if its predecessors in the graph are in the order, if it finds the
//! values that it has read, and if it destroys no value that a later transaction needs.

use super::versions::RegisterHistory;
use super::{SHOWN, SerialOrder};
use crate::SearchWatch;
use crate::serializability::graph::DependencyGraph;
use std::collections::BTreeSet;
use std::ops::Bound;
use xxhash_rust::xxh3::xxh3_128;

/// The memory for a visited state, in bytes.
const STATE_BYTES: usize = 40;
/// How many candidates the search examines for one that needs no alternative.
const LOOK_AHEAD: usize = 128;

struct SerialSearch<'a> {
    history: &'a RegisterHistory,
    graph: &'a DependencyGraph<'a>,
    waits_for: Vec<u32>,
    /// The nodes that are not in the order, but whose predecessors are, by rank.
    ready: BTreeSet<(u64, usize)>,
    /// The version of each key, and the versions that the order has overwritten.
    current: Vec<usize>,
    overwritten: Vec<usize>,
    /// For each version: its readers and writers that are not in the order.
    readers_left: Vec<usize>,
    writers_left: Vec<usize>,
    /// A hash of the nodes in the order, and of the current versions that are still needed.
    fingerprint: u128,
}

/// Searches within a number of steps and of bytes.
pub fn run(
    history: &RegisterHistory,
    graph: &DependencyGraph<'_>,
    (max_steps, memory): (u64, usize),
    watch: &SearchWatch,
) -> SerialOrder {
    let mut search = SerialSearch::new(history, graph);
    let (mut visited, mut steps) = (BTreeSet::new(), 0);
    // Each node in the order, and whether it has alternatives.
    let mut order: Vec<(usize, bool)> = Vec::new();
    let mut longest = (0, Vec::new());
    while order.len() < graph.nodes() {
        if steps > max_steps || watch.ends(&mut steps, visited.len() * STATE_BYTES, memory) {
            return SerialOrder::GaveUp;
        }
        let mut next = match search.harmless() {
            Some(node) => Some((node, false)),
            None if visited.insert(search.fingerprint) => search.choice(Bound::Unbounded),
            None => None,
        };
        if next.is_none() && order.len() >= longest.0 {
            longest = (order.len() + 1, search.ready.iter().take(SHOWN).map(|it| it.1).collect());
        }
        while next.is_none() {
            let Some((node, has_alternatives)) = order.pop() else {
                return SerialOrder::Impossible(longest.1);
            };
            search.undo(node);
            if has_alternatives {
                next = search.choice(Bound::Excluded(search.ranked(node)));
            }
        }
        order.extend(next.inspect(|(node, _)| search.take(*node)));
    }
    SerialOrder::Found
}

fn hash(number: usize) -> u128 {
    xxh3_128(&number.to_le_bytes())
}

impl<'a> SerialSearch<'a> {
    fn new(history: &'a RegisterHistory, graph: &'a DependencyGraph<'a>) -> SerialSearch<'a> {
        let mut search = SerialSearch {
            history,
            graph,
            waits_for: graph.predecessor_counts(),
            ready: BTreeSet::new(),
            current: history.keys.iter().map(|key| key.initial).collect(),
            overwritten: Vec::new(),
            readers_left: history.versions.iter().map(|it| it.readers.len()).collect(),
            writers_left: history.versions.iter().map(|it| it.writers.len()).collect(),
            fingerprint: 0,
        };
        let first = (0..graph.nodes()).filter(|node| search.waits_for[*node] == 0);
        search.ready = first.map(|node| search.ranked(node)).collect();
        search
    }

    fn ranked(&self, node: usize) -> (u64, usize) {
        (
            if matches!(self.history.effect(node), ([], [])) {
                0
            } else {
                self.history.ranks[node]
            },
            node,
        )
    }

    fn key(&self, version: usize) -> usize {
        self.history.versions[version].key
    }

    /// `None` if the node cannot be next. Otherwise, whether any order that has it later can also
    /// have it here. That holds if no transaction sees either side of its writes, or if no other
    /// write of their keys can come first.
    fn examine(&self, node: usize) -> Option<bool> {
        let (reads, writes) = self.history.effect(node);
        if reads.iter().any(|read| self.current[self.key(*read)] != *read) {
            return None;
        }
        writes.iter().try_fold(true, |is_harmless, new| {
            let old = self.current[self.key(*new)];
            let (reads_old, can_return) = (reads.contains(&old), self.writers_left[old] > 0);
            if self.readers_left[old] > usize::from(reads_old) {
                return can_return.then_some(false);
            }
            Some(is_harmless && (self.readers_left[*new] == 0 || (reads_old && !can_return)))
        })
    }

    fn harmless(&self) -> Option<usize> {
        let mut candidates = self.ready.iter().take(LOOK_AHEAD).map(|it| it.1);
        candidates.find(|node| self.examine(*node) == Some(true))
    }

    fn choice(&self, from: Bound<(u64, usize)>) -> Option<(usize, bool)> {
        let mut candidates = self.ready.range((from, Bound::Unbounded));
        candidates.find_map(|(_, node)| Some((*node, !self.examine(*node)?)))
    }

    /// Adds the current version of a key to the fingerprint, or removes it.
    fn toggle(&mut self, key: usize) {
        if self.readers_left[self.current[key]] > 0 {
            self.fingerprint ^= hash(!self.current[key]);
        }
    }

    fn count_reads(&mut self, node: usize, change: isize) {
        for read in self.history.effect(node).0 {
            self.toggle(self.key(*read));
            self.readers_left[*read] = self.readers_left[*read].wrapping_add_signed(change);
            self.toggle(self.key(*read));
        }
    }

    /// Makes a version current. Returns the one before it.
    fn install(&mut self, version: usize) -> usize {
        let key = self.key(version);
        self.toggle(key);
        let old = std::mem::replace(&mut self.current[key], version);
        self.toggle(key);
        old
    }

    fn take(&mut self, node: usize) {
        self.fingerprint ^= hash(node);
        self.ready.remove(&self.ranked(node));
        self.count_reads(node, -1);
        for write in self.history.effect(node).1 {
            self.writers_left[*write] -= 1;
            let old = self.install(*write);
            self.overwritten.push(old);
        }
        for (to, _) in self.graph.edges_from(node) {
            self.waits_for[to] -= 1;
            if self.waits_for[to] == 0 {
                self.ready.insert(self.ranked(to));
            }
        }
    }

    fn undo(&mut self, node: usize) {
        for (to, _) in self.graph.edges_from(node) {
            if self.waits_for[to] == 0 {
                self.ready.remove(&self.ranked(to));
            }
            self.waits_for[to] += 1;
        }
        for write in self.history.effect(node).1 {
            self.writers_left[*write] += 1;
            let old = self.overwritten.pop().expect("each write has overwritten a version");
            self.install(old);
        }
        self.count_reads(node, 1);
        self.ready.insert(self.ranked(node));
        self.fingerprint ^= hash(node);
    }
}
