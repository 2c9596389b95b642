//! Checks the keys that transactions name.
//!
//! Keys that share a transaction belong to the same *component*. A component is one object, so a
//! history is linearizable if each component is, and each other key.

mod agenda;
mod goals;
mod model;
mod search;
mod translate;
mod values;

#[cfg(test)]
mod tests;

use super::{Counterexample, Partition, PartitionOp, Partitions, Timed};
use crate::SearchWatch;
use bytes::Bytes;
use history::{History, OpId, cleared_store};
use model::{KeyStep, TxnSteps};
use search::{DeadEnd, TxnSearchResult};
use std::collections::BTreeSet;

/// How many earlier operations on each key a counterexample shows at most.
const SHOWN_BEFORE: usize = 4;

/// The result of the check of a component.
pub(super) enum ComponentVerdict {
    Ok,
    Violated(Counterexample),
    LimitReached,
}

/// The keys of a component, and the operations on them.
pub(super) struct KeyComponent<'h> {
    history: &'h History,
    /// Sorted.
    keys: Vec<&'h [u8]>,
    /// The operations in the order of a [`Partition`], each with the position of its first key.
    accesses: Vec<(usize, PartitionOp<'h>)>,
}

impl<'h> KeyComponent<'h> {
    /// The component that consists of these partitions.
    pub fn of(partitions: &Partitions<'h>, members: &[usize]) -> KeyComponent<'h> {
        let fill = |key: &usize| {
            let mut partition = Partition::default();
            partitions.fill(*key, &mut partition);
            partition
        };
        let mut members: Vec<_> = members.iter().map(fill).collect();
        members.sort_by_key(|partition| partition.key);
        let keys = members.iter().map(|partition| partition.key).collect();
        let mut accesses = Vec::new();
        for (key, partition) in members.into_iter().enumerate() {
            accesses.extend(partition.ops.into_iter().map(|op| (key, op)));
        }
        // The partition of each key has the transactions that clear its store.
        let mut clears = BTreeSet::new();
        let history = partitions.history;
        let is_clear =
            |id| history.operation(id).call.txn().is_some_and(|txn| cleared_store(txn).is_some());
        accesses.retain(|(_, op)| !is_clear(op.id) || clears.insert(op.id));
        accesses.sort_by_key(|(_, op)| (op.returned == super::NEVER, op.invoked));
        KeyComponent { history, keys, accesses }
    }

    /// Searches for a linearization, with at most about `memory` bytes.
    pub fn check(&self, memory: usize, watch: &SearchWatch) -> ComponentVerdict {
        let (mut model, ops) = translate::translate(self.history, &self.keys, &self.accesses);
        match search::search(&mut model, &ops, memory, watch) {
            TxnSearchResult::Linearizable => ComponentVerdict::Ok,
            TxnSearchResult::NotLinearizable(end) => {
                ComponentVerdict::Violated(self.explain(self.history, &ops, &end))
            }
            TxnSearchResult::LimitReached => ComponentVerdict::LimitReached,
        }
    }

    /// Shows the operation that no order explains, the pending operations on its keys, and how the
    /// longest linearization ends on these keys.
    fn explain(&self, history: &History, ops: &[Timed<TxnSteps>], end: &DeadEnd) -> Counterexample {
        let steps = |op: usize, key| ops[op].op.steps().iter().filter(move |step| step.key == key);
        let mut shown = vec![end.stuck];
        for key in ops[end.stuck].op.steps().iter().map(|step| step.key) {
            let has_key = |op: &&usize| steps(**op, key).next().is_some();
            shown.extend(end.pending.iter().filter(has_key));
            let earlier = || end.order.iter().rev().filter(has_key);
            shown.extend(earlier().take(SHOWN_BEFORE - 1));
            shown.extend(earlier().find(|op| steps(**op, key).any(KeyStep::may_change)));
        }
        let id = |op: &usize| self.accesses[*op].1.id;
        let sorted = |mut ids: Vec<OpId>| {
            ids.sort_unstable();
            ids.dedup();
            ids
        };
        let conflict = sorted(shown.iter().map(id).collect());
        let breaking_op = id(&end.stuck);
        let from = history.operations[conflict[0].0].invoked;
        let to = history.operations[breaking_op.0].returned().expect("a pending operation returns");
        let in_window = |op: &usize| (from.nth..=to.nth).contains(&ops[*op].returned);
        let operations = sorted((0..ops.len()).filter(in_window).map(|op| id(&op)).collect());
        Counterexample {
            key: Bytes::copy_from_slice(self.keys[self.accesses[end.stuck].0]),
            component: self.keys.iter().map(|key| Bytes::copy_from_slice(key)).collect(),
            from,
            to,
            breaking_op,
            conflict,
            operations,
            prefix: end.order.iter().map(id).collect(),
        }
    }
}
