//! The dependencies between transactions, with the order of real time in linear space.
//!
//! The nodes are the transactions, and after them one node for each instant at which a transaction
//! begins. An instant leads to its transaction and to the next instant.

use super::TxnEnd;
use super::dependencies::Dependency;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

pub struct DependencyGraph<'h> {
    /// For each transaction: the transactions that must follow it.
    pub edges: Vec<Vec<(usize, Dependency<'h>)>>,
    /// The transactions that take effect, by their starts.
    pub by_start: Vec<usize>,
    /// For each transaction: where those in `by_start` begin that follow it in real time.
    pub first_later: Vec<usize>,
    /// How many more edges fit into the memory.
    pub room: usize,
}

impl<'h> DependencyGraph<'h> {
    /// `spans` has the start and the end of each transaction. Real time orders only those for which
    /// `is_timed` holds.
    pub fn new(spans: &[(u64, TxnEnd)], is_timed: &dyn Fn(usize) -> bool, memory: usize) -> Self {
        let mut by_start = Vec::from_iter((0..spans.len()).filter(|txn| is_timed(*txn)));
        by_start.sort_by_key(|txn| spans[*txn].0);
        let first_later = Vec::from_iter(spans.iter().map(|(_, end)| match end {
            TxnEnd::Committed { at } => by_start.partition_point(|txn| spans[*txn].0 <= *at),
            TxnEnd::Aborted | TxnEnd::Unknown => by_start.len(),
        }));
        let room = memory / (2 * size_of::<(usize, Dependency<'_>)>());
        DependencyGraph { edges: vec![Vec::new(); spans.len()], by_start, first_later, room }
    }

    pub fn add(&mut self, from: usize, to: usize, dependency: Dependency<'h>) {
        if from != to && !self.is_full() {
            self.edges[from].push((to, dependency));
            self.room -= 1;
        }
    }

    /// Whether edges may be missing. A cycle is still real then, but its absence proves nothing.
    pub fn is_full(&self) -> bool {
        self.room == 0
    }

    pub fn nodes(&self) -> usize {
        self.edges.len() + self.by_start.len()
    }

    pub fn edges_from(&self, node: usize) -> impl Iterator<Item = (usize, &Dependency<'h>)> {
        let txns = self.edges.len();
        let (edges, in_time) = match node.checked_sub(txns) {
            None => (&self.edges[node][..], [txns + self.first_later[node], usize::MAX]),
            Some(instant) => (&[][..], [self.by_start[instant], node + 1]),
        };
        let in_time = in_time.into_iter().filter(|to| *to < self.nodes());
        let edges = edges.iter().map(|(to, dependency)| (*to, dependency));
        edges.chain(in_time.map(|to| (to, &Dependency::RealTime)))
    }

    pub fn predecessor_counts(&self) -> Vec<u32> {
        let mut counts = vec![0; self.nodes()];
        (0..self.nodes()).flat_map(|it| self.edges_from(it)).for_each(|(to, _)| counts[to] += 1);
        counts
    }

    /// A topological order that prefers transactions of low rank. `None` if there is a cycle.
    pub fn sorted(&self, ranks: &[u64]) -> Option<Vec<usize>> {
        let (mut waits_for, mut order) = (self.predecessor_counts(), Vec::new());
        let ranked = |node: usize| Reverse((ranks.get(node), node));
        let first = (0..self.nodes()).filter(|node| waits_for[*node] == 0);
        let mut ready = BinaryHeap::from_iter(first.map(ranked));
        while let Some(Reverse((_, node))) = ready.pop() {
            order.push(node);
            for (to, _) in self.edges_from(node) {
                waits_for[to] -= 1;
                ready.extend((waits_for[to] == 0).then(|| ranked(to)));
            }
        }
        (order.len() == self.nodes()).then_some(order)
    }

    /// For each node on a cycle of such edges: a name of its strongly connected component (Tarjan).
    pub fn components(&self, counts: &dyn Fn(&Dependency<'_>) -> bool) -> Vec<Option<usize>> {
        const DONE: usize = usize::MAX;
        // The lowest height of `open` that a node reaches, or 0 before its visit.
        let mut lowest = vec![0; self.nodes()];
        let (mut components, mut open) = (vec![None; self.nodes()], Vec::new());
        let mut path = Vec::new();
        for root in (0..self.nodes()).rev() {
            let mut entered = (lowest[root] == 0).then_some(root);
            loop {
                if let Some(node) = entered.take() {
                    open.push(node);
                    lowest[node] = open.len();
                    path.push((node, open.len(), self.edges_from(node)));
                }
                let Some(&mut (node, height, ref mut edges)) = path.last_mut() else { break };
                match edges.find(|(_, dependency)| counts(dependency)) {
                    Some((to, _)) if lowest[to] == 0 => entered = Some(to),
                    Some((to, _)) => lowest[node] = lowest[node].min(lowest[to]),
                    None => {
                        path.pop();
                        if lowest[node] == height {
                            let name = (open.len() > height).then_some(node);
                            for member in open.drain(height - 1..) {
                                (lowest[member], components[member]) = (DONE, name);
                            }
                        } else if let Some((parent, ..)) = path.last() {
                            lowest[*parent] = lowest[*parent].min(lowest[node]);
                        }
                    }
                }
            }
        }
        components
    }
}
