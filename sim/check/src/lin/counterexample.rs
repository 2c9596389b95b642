//! Minimizes a violation: finds a short window of a history that is not linearizable, and the
//! operations in this window that contradict each other.
//!
//! A counterexample holds without the rest of the history. Every operation that returned before the
//! window counts as an operation with an unknown outcome, and there is still no linearization. The
//! same holds for the operations in the window that the contradiction does not need.

use super::partition::{Partition, PartitionOp};
use super::search::{NEVER, Search, SearchResult};
use super::spec::Spec;
use super::unwritten;
use bytes::Bytes;
use history::{At, History, Key, OpId};

/// The memory of each search, in bytes.
const MEMORY: usize = 16 << 20;
/// How many configurations the searches of one step may examine together. If that is not enough,
/// the window may be longer than necessary.
const CONFIGURATIONS: u64 = 100_000;
/// Additional configurations for each operation.
const CONFIGURATIONS_EACH: u64 = 50;
/// If the window has more operations than this, the search does not try to leave out individual
/// ones.
const MAX_MINIMIZED: usize = 400;

/// A part of a history that is not linearizable.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Counterexample {
    /// The key.
    pub key: Key,
    /// If a transaction names the key: all keys that transactions connect with it. Otherwise empty.
    pub component: Vec<Key>,
    /// The first invocation of the operations that contradict each other.
    pub from: At,
    /// The return that makes a linearization impossible.
    pub to: At,
    /// The operation with that return.
    pub breaking_op: OpId,
    /// Operations that contradict each other. If the reply of any one of them is ignored, there is
    /// a linearization. If the search reached its limits, there may be operations that the
    /// contradiction does not need.
    ///
    /// In a component: `breaking_op`, the operations on its keys that could come next instead, and
    /// the last operations of `prefix` on these keys. The contradiction may need earlier ones.
    pub conflict: Vec<OpId>,
    /// All operations on the key that returned in the window, by invocation.
    pub operations: Vec<OpId>,
    /// A linearization of the operations up to `to`, without the reply of `breaking_op`. Empty if
    /// no search found one.
    pub prefix: Vec<OpId>,
}

/// Where the violation of a partition ends.
#[derive(Clone, Copy)]
pub(super) struct ViolationEnd {
    /// The first return that makes a linearization impossible.
    pub returned: u64,
    /// Whether no order of the writes explains this reply, whatever the other replies are.
    is_unwritten: bool,
}

/// Finds the end of a violation. `hard` says whether its search needed preprocessing.
pub(super) fn end<S: Spec>(
    spec: &S,
    partition: &Partition<'_>,
    search: &mut Search<S::State>,
    hard: bool,
) -> ViolationEnd {
    if hard && let Some(op) = unwritten::find(partition) {
        return ViolationEnd { returned: op.returned, is_unwritten: true };
    }
    search.limit_configurations(budget(partition));
    let returns = sorted_returns(partition);
    let first = first_true(returns.len() - 1, |nth| {
        if hard && search.watch.is_stopped() {
            return false;
        }
        let (mut model, ops) = spec.model(&partition.as_of(returns[nth]), hard);
        search.run(&mut model, &ops, MEMORY) == SearchResult::NotLinearizable
    });
    ViolationEnd { returned: returns[first], is_unwritten: false }
}

/// Minimizes the violation with this end.
pub(super) fn minimize<'h, S: Spec>(
    history: &History,
    spec: &S,
    partition: &Partition<'h>,
    search: &mut Search<S::State>,
    hard: bool,
    end: ViolationEnd,
) -> Counterexample {
    let until = partition.as_of(end.returned);
    if end.is_unwritten {
        let core = until.with_unknown_outcomes(|op| op.returned != end.returned);
        return describe(history, &until, &core, end.returned, |_| SearchResult::LimitReached);
    }
    search.limit_configurations(budget(partition));
    let mut is_violated = |partition: &Partition<'h>| {
        // Making a model can take longer than its search.
        if search.watch.is_stopped() {
            return false;
        }
        let (mut model, ops) = spec.model(partition, hard);
        search.run(&mut model, &ops, MEMORY) == SearchResult::NotLinearizable
    };
    let returns = sorted_returns(&until);

    // The latest start of the window.
    let after = |from: u64| until.with_unknown_outcomes(|op| op.returned <= from);
    let forgotten = first_true(returns.len() - 1, |nth| !is_violated(&after(returns[nth])));
    let mut core = if forgotten == 0 { until.clone() } else { after(returns[forgotten - 1]) };

    let mut candidates: Vec<OpId> = returned(&core).map(|op| op.id).collect();
    if candidates.len() > MAX_MINIMIZED {
        candidates.clear();
    }
    for id in candidates {
        let without = core.with_unknown_outcomes(|op| op.id == id);
        if is_violated(&without) {
            core = without;
        }
    }
    search.limit_configurations(budget(partition));
    let run = |partition: &Partition<'h>| {
        let (mut model, ops) = spec.model(partition, hard);
        search.run(&mut model, &ops, MEMORY)
    };
    describe(history, &until, &core, end.returned, run)
}

fn budget(partition: &Partition<'_>) -> u64 {
    CONFIGURATIONS + CONFIGURATIONS_EACH * partition.ops.len() as u64
}

fn sorted_returns(partition: &Partition<'_>) -> Vec<u64> {
    let mut returns: Vec<u64> = returned(partition).map(|op| op.returned).collect();
    returns.sort_unstable();
    returns
}

fn describe<'h>(
    history: &History,
    until: &Partition<'h>,
    core: &Partition<'h>,
    to: u64,
    run: impl FnOnce(&Partition<'h>) -> SearchResult,
) -> Counterexample {
    let breaking_op =
        core.ops.iter().find(|op| op.returned == to).expect("something returned there").id;
    let from = returned(core).map(|op| op.invoked).min().expect("a conflict has operations");
    let mut operations: Vec<&PartitionOp<'h>> =
        returned(until).filter(|op| op.returned >= from).collect();
    operations.sort_by_key(|op| op.invoked);
    let before = until.with_unknown_outcomes(|op| op.returned == to);
    let prefix = match run(&before) {
        SearchResult::Linearizable(order) => {
            order.into_iter().map(|nth| before.ops[nth].id).collect()
        }
        SearchResult::NotLinearizable | SearchResult::LimitReached => Vec::new(),
    };
    let invoked = |id: OpId| history.operations[id.0].invoked;
    let conflict: Vec<OpId> = returned(core).map(|op| op.id).collect();
    Counterexample {
        key: Bytes::copy_from_slice(core.key),
        component: Vec::new(),
        from: conflict.iter().map(|id| invoked(*id)).min().expect("a conflict has operations"),
        to: history.operations[breaking_op.0].returned().expect("it returned there"),
        breaking_op,
        conflict,
        operations: operations.into_iter().map(|op| op.id).collect(),
        prefix,
    }
}

fn returned<'a, 'h>(partition: &'a Partition<'h>) -> impl Iterator<Item = &'a PartitionOp<'h>> {
    partition.ops.iter().filter(|op| op.returned != NEVER)
}

/// The first number that satisfies the predicate. `last` must satisfy it, and so must every number
/// after the first one that does.
fn first_true(last: usize, mut is_true: impl FnMut(usize) -> bool) -> usize {
    let (mut from, mut to) = (0, last);
    while from < to {
        let middle = from + (to - from) / 2;
        if is_true(middle) { to = middle } else { from = middle + 1 }
    }
    from
}
