//! Builds a serial order if each value that was read has one origin, and learns from its dead ends.
//!
//! A transaction waits for its predecessors in the graph, and for the readers of each value that it
//! overwrites. The latter follows from a *choice*: the order has the writer of that value first. If
//! transactions wait for each other, no serial order makes all the choices behind their waits. The
//! search remembers that set as a *nogood*, and takes back its latest choice. A transaction also
//! waits while it would complete a nogood. An empty nogood proves that there is no order.

use super::versions::RegisterHistory;
use super::{SHOWN, SerialOrder};
use crate::SearchWatch;
use crate::serializability::graph::DependencyGraph;

/// The position of a node that is not in the order.
const LATER: usize = usize::MAX;

/// The first transaction precedes the second.
type OrderChoice = (usize, usize);

struct LearningSearch<'a> {
    history: &'a RegisterHistory,
    predecessors: Vec<Vec<usize>>,
    order: Vec<usize>,
    positions: Vec<usize>,
    /// For each key: its versions in the order.
    versions: Vec<Vec<usize>>,
    nogoods: Vec<Vec<OrderChoice>>,
    /// For each node: the nogoods in which it precedes another.
    nogoods_of: Vec<Vec<usize>>,
    /// The nodes that `follow_waits` has reached, and the choices behind their waits.
    waiting: Vec<usize>,
    is_waiting: Vec<bool>,
    choices: Vec<OrderChoice>,
}

/// Searches within a number of steps and of bytes.
pub fn run(
    history: &RegisterHistory,
    graph: &DependencyGraph<'_>,
    (max_steps, memory): (u64, usize),
    watch: &SearchWatch,
) -> SerialOrder {
    // The caller shows a cycle. Without all edges, a read could come before its write.
    let Some(wanted) = graph.sorted(&history.ranks).filter(|_| !graph.is_full()) else {
        return SerialOrder::GaveUp;
    };
    let mut search = LearningSearch::new(history, graph, &wanted);
    // All nodes before `wanted[next]` are in the order. `nexts` has that index for each position.
    let (mut next, mut nexts, mut steps, mut bytes) = (0, Vec::new(), 0, 0);
    while let Some(&node) = wanted.get(next) {
        if search.positions[node] != LATER {
            next += 1;
            continue;
        }
        if let Some(free) = search.follow_waits(node) {
            search.take(free);
            nexts.push(next);
        } else {
            // This leaves out the nodes that only lead to the deadlock.
            search.follow_waits(search.waiting[search.waiting.len() - 1]);
            let Some(position) = search.learn() else {
                let txns = search.waiting.into_iter().filter(|node| *node < history.txns.len());
                return SerialOrder::Impossible(txns.take(SHOWN).collect());
            };
            bytes += 64 + 32 * search.choices.len();
            next = nexts[position];
            nexts.truncate(position);
        }
        if steps > max_steps || search.waiting.iter().any(|_| watch.ends(&mut steps, bytes, memory))
        {
            return SerialOrder::GaveUp;
        }
    }
    SerialOrder::Found
}

impl<'a> LearningSearch<'a> {
    fn new(history: &'a RegisterHistory, graph: &DependencyGraph<'_>, wanted: &[usize]) -> Self {
        let mut predecessors = vec![Vec::new(); wanted.len()];
        for from in wanted {
            graph.edges_from(*from).for_each(|(to, _)| predecessors[to].push(*from));
        }
        LearningSearch {
            history,
            predecessors,
            order: Vec::new(),
            positions: vec![LATER; wanted.len()],
            versions: history.keys.iter().map(|key| vec![key.initial]).collect(),
            nogoods: Vec::new(),
            nogoods_of: vec![Vec::new(); wanted.len()],
            waiting: Vec::new(),
            is_waiting: vec![false; wanted.len()],
            choices: Vec::new(),
        }
    }

    /// The latest version of the key that has this version.
    fn current(&self, version: usize) -> usize {
        let versions = &self.versions[self.history.versions[version].key];
        versions[versions.len() - 1]
    }

    /// Finds a node that can be next, among this one and those for which it waits.
    fn follow_waits(&mut self, first: usize) -> Option<usize> {
        self.waiting.drain(..).for_each(|node| self.is_waiting[node] = false);
        self.choices.clear();
        let mut open = vec![first];
        while let Some(node) = open.pop() {
            if !std::mem::replace(&mut self.is_waiting[node], true) {
                self.waiting.push(node);
                if !self.waits(node, &mut open) {
                    return Some(node);
                }
            }
        }
        None
    }

    /// Whether a node waits. If so, adds nodes to `awaited` of which one must come before it.
    fn waits(&mut self, node: usize, awaited: &mut Vec<usize>) -> bool {
        let is_left = |other: &&usize| **other != node && self.positions[**other] == LATER;
        if let Some(predecessor) = self.predecessors[node].iter().find(is_left) {
            awaited.push(*predecessor);
            return true;
        }
        for write in self.history.effect(node).1 {
            let old = &self.history.versions[self.current(*write)];
            if let Some(reader) = old.readers.iter().find(is_left) {
                awaited.push(*reader);
                self.choices.extend(old.writers.first().map(|writer| (*writer, node)));
                return true;
            }
        }
        let position = |it: usize| if it == node { self.order.len() } else { self.positions[it] };
        let mut nogoods = self.nogoods_of[node].iter().map(|id| &self.nogoods[*id]);
        let completed = nogoods.find(|all| all.iter().all(|it| position(it.0) < position(it.1)));
        for choice in completed.into_iter().flatten() {
            if choice.0 == node { awaited.push(choice.1) } else { self.choices.push(*choice) }
        }
        completed.is_some()
    }

    fn take(&mut self, node: usize) {
        let (reads, writes) = self.history.effect(node);
        assert!(reads.iter().all(|it| self.current(*it) == *it), "the waits protect each read");
        writes.iter().for_each(|it| self.versions[self.history.versions[*it].key].push(*it));
        self.positions[node] = self.order.len();
        self.order.push(node);
    }

    /// Makes the choices of a deadlock a nogood. Returns the new length of the order.
    fn learn(&mut self) -> Option<usize> {
        let position = self.choices.iter().map(|choice| self.positions[choice.0]).max()?;
        self.choices.sort_unstable();
        self.choices.dedup();
        for same in self.choices.chunk_by(|one, other| one.0 == other.0) {
            self.nogoods_of[same[0].0].push(self.nogoods.len());
        }
        self.nogoods.push(self.choices.clone());
        for node in self.order.drain(position..) {
            self.positions[node] = LATER;
            for write in self.history.effect(node).1 {
                self.versions[self.history.versions[*write].key].pop();
            }
        }
        Some(position)
    }
}
