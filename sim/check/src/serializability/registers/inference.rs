//! Infers dependencies that every serial order has.
//!
//! A write is older than another write of its key if its transaction precedes the other writer, or
//! a reader of the other value. The older write and its readers then precede the other writer.

use super::versions::RegisterHistory;
use crate::SearchWatch;
use crate::serializability::dependencies::{Dependency, WriteOrder};
use crate::serializability::graph::DependencyGraph;
use std::collections::BTreeSet;

/// One pass follows the paths from this many writes of a key, as the bits of a word. It compares
/// them with each other, and with as many writes on each side.
const BITS: usize = u64::BITS as usize;

/// A transaction, and a version that it writes.
type VersionWrite = (usize, usize);

pub fn add_reads<'h>(history: &'h RegisterHistory, graph: &mut DependencyGraph<'h>) {
    for (id, version) in history.versions.iter().enumerate() {
        let (key, value) = (&history.keys[version.key].name, version.value);
        for reader in history.certain_readers(id).iter().filter(|_| !version.writers.is_empty()) {
            graph.add(version.writers[0], *reader, Dependency::ReadFrom { key, value });
        }
    }
}

/// Adds dependencies until there is a cycle, no more follow, or the rounds are spent.
pub fn saturate<'h>(
    history: &'h RegisterHistory,
    graph: &mut DependencyGraph<'h>,
    rounds: usize,
    watch: &SearchWatch,
) {
    let mut writes = vec![Vec::new(); history.keys.len()];
    for (id, version) in history.versions.iter().enumerate() {
        writes[version.key].extend(version.writers.iter().map(|writer| (*writer, id)));
    }
    // The rule about writers comes first, because its cycles are easier to follow.
    let (mut known, mut uses_readers) = (BTreeSet::new(), false);
    for _ in 0..rounds {
        let Some(order) = graph.sorted(&history.ranks) else { return };
        let mut positions = vec![0; order.len()];
        order.iter().enumerate().for_each(|(position, node)| positions[*node] = position);
        let mut round = InferenceRound { history, graph, order, positions, uses_readers };
        let mut found = Vec::new();
        for writes in &mut writes {
            writes.sort_by_key(|(writer, _)| round.positions[*writer]);
            for first in (0..writes.len()).step_by(BITS) {
                if watch.is_stopped() || found.len() > round.graph.room / 2 {
                    break;
                }
                round.compare(writes, first, &mut |pair| {
                    if known.insert((pair.old.map(|old| old.0), pair.new)) {
                        found.push(pair);
                    }
                });
            }
        }
        if (found.is_empty() && uses_readers) || round.graph.is_full() {
            return;
        }
        uses_readers = found.is_empty();
        found.into_iter().for_each(|pair| round.add(pair));
    }
}

struct OrderedWrites {
    /// `None` for the initial value.
    old: Option<VersionWrite>,
    new: VersionWrite,
    /// The writer or a reader of `new`, which follows the writer of `old`.
    witness: usize,
}

struct InferenceRound<'a, 'h> {
    history: &'h RegisterHistory,
    graph: &'a mut DependencyGraph<'h>,
    order: Vec<usize>,
    positions: Vec<usize>,
    uses_readers: bool,
}

fn bits(word: u64) -> impl Iterator<Item = usize> {
    (0..BITS - word.leading_zeros() as usize).filter(move |bit| word >> bit & 1 == 1)
}

impl InferenceRound<'_, '_> {
    /// Finds the writes that directly follow those from the position `first`.
    fn compare(&self, writes: &[VersionWrite], first: usize, found: &mut dyn FnMut(OrderedWrites)) {
        let sources = &writes[first..writes.len().min(first + BITS)];
        let targets = &writes[first.saturating_sub(BITS)..writes.len().min(first + 2 * BITS)];
        let witnesses = |&(writer, version): &VersionWrite| {
            let readers = self.history.certain_readers(version);
            [writer].into_iter().chain(readers.iter().copied().filter(|_| self.uses_readers))
        };
        let start = self.positions[sources[0].0];
        let end = targets.iter().flat_map(witnesses).map(|txn| self.positions[txn]).max();
        let reached = self.reach(sources, start, end.unwrap_or(start));
        let after = |txn: usize| self.positions[txn].checked_sub(start).map_or(0, |at| reached[at]);
        for &new in targets {
            let own = sources.iter().position(|it| *it == new).map_or(0, |bit| 1 << bit);
            if first == 0 && after(new.0) == 0 {
                found(OrderedWrites { old: None, new, witness: new.0 });
            }
            let older = witnesses(&new).fold(0, |older, txn| older | after(txn)) & !own;
            let implied = bits(older).fold(0, |implied, bit| implied | after(sources[bit].0));
            for bit in bits(older & !implied) {
                let witness = witnesses(&new).find(|txn| after(*txn) >> bit & 1 == 1);
                let witness = witness.expect("the bit comes from a witness");
                if witness != new.0 || !self.history.certain_readers(sources[bit].1).is_empty() {
                    found(OrderedWrites { old: Some(sources[bit]), new, witness });
                }
            }
        }
    }

    /// For each position from `start` to `end`: the sources that precede the node there.
    fn reach(&self, sources: &[VersionWrite], start: usize, end: usize) -> Vec<u64> {
        let mut reached = vec![0; end + 1 - start];
        let mut sources = sources.iter().enumerate().peekable();
        for (at, node) in self.order[start..end].iter().enumerate() {
            let own = sources.next_if(|(_, source)| source.0 == *node);
            let word = reached[at] | own.map_or(0, |(bit, _)| 1 << bit);
            if word == 0 {
                continue;
            }
            self.graph.edges_from(*node).for_each(|(to, _)| {
                if let Some(there) = reached.get_mut(self.positions[to] - start) {
                    *there |= word;
                }
            });
        }
        reached
    }

    fn add(&mut self, OrderedWrites { old, new: (writer, new), witness }: OrderedWrites) {
        let RegisterHistory { keys, versions, .. } = self.history;
        let key = &keys[versions[new].key];
        let version = old.map_or(key.initial, |(_, version)| version);
        let order = WriteOrder {
            key: &key.name,
            old: versions[version].value,
            new: versions[new].value,
            reason: old.map(|(older, _)| [older as u32, witness as u32]),
        };
        if let Some((older, _)) = old.filter(|_| witness != writer) {
            self.graph.add(older, writer, Dependency::Overwrite(order));
        }
        for reader in self.history.certain_readers(version) {
            self.graph.add(*reader, writer, Dependency::Overwritten(order));
        }
    }
}
