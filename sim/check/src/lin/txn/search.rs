//! The search for a linearization of the operations on a component.
//!
//! The terms are those of [`lin::search`](crate::lin::search). That search goes depth first, and
//! relies on unique values to rule out most optional operations. Counters and expiry have no such
//! values: after one wrong choice, it would try all combinations of the optional operations. This
//! search goes best first: it keeps all open choices on an [agenda](super::agenda).
//!
//! # Correctness
//!
//! Costs change only the order of the search. The following rules skip choices. If a
//! linearization exists, the rules leave at least one that has the fewest optional operations.
//!
//! 1. **Reads go first.** A required operation that changes nothing is lifted as soon as it can be.
//! 2. **Revisions grow.** A configuration is dead if a pending operation saw an earlier revision.
//! 3. **Visited configurations.** A configuration is skipped if the search has the same one, or one
//!    that differs only by fewer lifted optional operations.
//! 4. **Equal optional operations** are lifted in the order of their invocation.
//! 5. **Optional operations wait** until a pending operation names one of their keys, unless an
//!    optional operation on several keys may have to follow them.
//! 6. **Lost writes.** If a key has a higher version than the next required operation on it saw,
//!    the key will be deleted or expire before. So an optional write to such keys is lost. The
//!    search skips it, unless it helps to remove a key, or another optional operation needs it.

use super::agenda::{Candidates, SearchAgenda, SearchTask};
use super::goals::{KeyGoal, goals};
use super::model::{KeyStep, KeyTest, ModelKey, StepEffect, TxnModel, TxnSteps};
use crate::SearchWatch;
use crate::lin::{NEVER, Timed};
use history::{MAX_BATCH_BYTES, MAX_VALUE};
use kvapi::Ttl;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// The cost of an optional operation if a required operation could be lifted instead.
const UNFORCED: i64 = 4;
/// The cost of an optional operation that leads no closer to a goal.
const AIMLESS: i64 = 4;
/// The cost of each doubling of the age of an optional operation: most take effect soon or never.
const AGING: i64 = 4;
/// Up to this number of returns since its invocation, an optional operation has no age.
const YOUNG: usize = 8;
/// The cost of each doubling of the number of better optional operations.
const RANK: i64 = 2;
/// The maximum number of compared configurations that differ only in optional operations.
const MAX_COMPARED: usize = 64;

/// A configuration without its optional operations.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Frontier {
    /// The required operations from this position on cannot come next, and are not lifted.
    next: usize,
    /// The required operations that may come next. The others before `next` are lifted.
    pending: Vec<usize>,
    keys: Vec<ModelKey>,
}

struct SearchNode {
    frontier: Rc<Frontier>,
    /// The lifted optional operations, as bits.
    optional: Rc<[u64]>,
    /// The previous node, and the operation that was lifted there.
    origin: Option<(usize, usize)>,
}

/// The result of a search.
pub enum TxnSearchResult {
    Linearizable,
    NotLinearizable(DeadEnd),
    LimitReached,
}

/// The configuration that has passed the most returns, in a history without a linearization.
pub struct DeadEnd {
    /// The lifted operations.
    pub order: Vec<usize>,
    /// The required operations that may come next.
    pub pending: Vec<usize>,
    /// The pending operation that prevents any further progress.
    pub stuck: usize,
}

/// Searches for a linearization, with at most about `memory` bytes. The operations must be in the
/// order of [`sort`](crate::lin::sort).
pub fn search(
    model: &mut TxnModel,
    ops: &[Timed<TxnSteps>],
    memory: usize,
    watch: &SearchWatch,
) -> TxnSearchResult {
    let keys = vec![ModelKey::default(); model.counts_versions.len()];
    let mut search = BestFirst::new(model, ops);
    let optional = vec![0; (ops.len() - search.required).div_ceil(64)].into();
    search.add(Frontier { next: 0, pending: Vec::new(), keys }, optional, None, 0);
    let mut steps = 0;
    while let Some(task) = search.agenda.pop() {
        if search.nodes[search.best].frontier.pending.is_empty() {
            return TxnSearchResult::Linearizable;
        }
        if watch.ends(&mut steps, search.bytes + search.model.values.bytes(), memory) {
            return TxnSearchResult::LimitReached;
        }
        match task.candidates {
            Candidates::Required => search.lift_required(task),
            Candidates::Optional => search.lift_optional(task),
        }
    }
    if search.model.is_incomplete {
        return TxnSearchResult::LimitReached;
    }
    TxnSearchResult::NotLinearizable(search.dead_end())
}

struct BestFirst<'a> {
    model: &'a mut TxnModel,
    ops: &'a [Timed<TxnSteps>],
    /// The number of required operations. They come before the optional ones.
    required: usize,
    /// Their returns, sorted.
    returns: Vec<u64>,
    goals: Vec<Vec<KeyGoal>>,
    /// For each optional operation, the next one that equals it.
    twins: Vec<Option<usize>>,
    /// The least number of bytes that an optional operation adds to a value.
    shortest: usize,
    nodes: Vec<SearchNode>,
    /// The node that has passed the most returns, with the fewest optional operations.
    best: usize,
    agenda: SearchAgenda,
    visited: BTreeMap<Rc<Frontier>, BTreeSet<Rc<[u64]>>>,
    bytes: usize,
}

impl<'a> BestFirst<'a> {
    fn new(model: &'a mut TxnModel, ops: &'a [Timed<TxnSteps>]) -> BestFirst<'a> {
        let required = ops.partition_point(|op| op.returned != NEVER);
        let twin = |op: usize| (op + 1..ops.len()).find(|other| ops[*other].op == ops[op].op);
        let added = |step: &KeyStep| match step.effect {
            StepEffect::Append(part) | StepEffect::Prepend(part) => Some(part.len),
            _ => None,
        };
        let optional_steps = ops[required..].iter().flat_map(|op| op.op.steps());
        let mut returns: Vec<u64> = ops[..required].iter().map(|op| op.returned).collect();
        returns.sort_unstable();
        BestFirst {
            returns,
            goals: goals(model.counts_versions.len(), &ops[..required], &model.values),
            twins: (required..ops.len()).map(twin).collect(),
            shortest: optional_steps.filter_map(added).min().unwrap_or(1),
            model,
            ops,
            required,
            nodes: Vec::new(),
            best: 0,
            agenda: SearchAgenda::default(),
            visited: BTreeMap::new(),
            bytes: 0,
        }
    }

    /// Adds a configuration. Returns false if it is dead.
    fn add(
        &mut self,
        mut frontier: Frontier,
        optional: Rc<[u64]>,
        origin: Option<(usize, usize)>,
        cost: i64,
    ) -> bool {
        while frontier.next < self.required
            && self.ops[frontier.next].invoked <= self.first_return(&frontier)
        {
            frontier.pending.push(frontier.next);
            frontier.next += 1;
        }
        let is_alive = self.outdated(&frontier).is_none();
        let rank = |frontier: &Frontier, optional: &[u64]| {
            let spared: u32 = optional.iter().map(|word| word.count_zeros()).sum();
            (self.first_return(frontier), spared, frontier.next - frontier.pending.len())
        };
        let best = self.nodes.get(self.best).map(|best| rank(&best.frontier, &best.optional));
        let is_best = best < Some(rank(&frontier, &optional));
        if !is_alive && !is_best {
            return false;
        }
        let frontier = match self.visited.get_key_value(&frontier) {
            Some((known, others)) => {
                let is_subset = |other: &Rc<[u64]>| {
                    other.iter().zip(&*optional).all(|(fewer, more)| fewer & !more == 0)
                };
                if others.contains(&optional) || others.iter().take(MAX_COMPARED).any(is_subset) {
                    return is_alive; // rule 3
                }
                known.clone()
            }
            None => {
                self.bytes += 320 + size_of_val(&*frontier.keys) + size_of_val(&*frontier.pending);
                Rc::new(frontier)
            }
        };
        self.bytes += 240 + size_of_val(&*optional);
        self.visited.entry(frontier.clone()).or_default().insert(optional.clone());
        if is_best {
            self.best = self.nodes.len();
        }
        if is_alive {
            let (node, level) =
                (self.nodes.len(), self.returns_before(self.first_return(&frontier)));
            self.agenda.push(SearchTask { node, candidates: Candidates::Required, level, cost });
        }
        self.nodes.push(SearchNode { frontier, optional, origin });
        is_alive
    }

    /// An operation that was invoked after this event cannot come next.
    fn first_return(&self, frontier: &Frontier) -> u64 {
        frontier.pending.iter().map(|op| self.ops[*op].returned).min().unwrap_or(NEVER)
    }

    fn returns_before(&self, event: u64) -> usize {
        self.returns.partition_point(|returned| *returned < event)
    }

    /// A pending operation that saw a revision that has passed (rule 2).
    fn outdated(&self, frontier: &Frontier) -> Option<usize> {
        let is_past = |step: &KeyStep| {
            step.seen.revision.is_some_and(|seen| frontier.keys[step.key].revision.is_past(seen))
        };
        frontier.pending.iter().copied().find(|op| self.ops[*op].op.steps().iter().any(is_past))
    }

    fn lift_required(&mut self, task: SearchTask) {
        let SearchNode { frontier, optional, .. } = &self.nodes[task.node];
        let (frontier, optional) = (frontier.clone(), optional.clone());
        let mut pending = frontier.pending.clone();
        pending.sort_by_key(|op| self.ops[*op].returned);
        let (mut choices, mut is_read) = (Vec::new(), false);
        for op in pending {
            let steps = &self.ops[op].op;
            let results = self.model.results(&frontier.keys, steps);
            if results.contains(&frontier.keys) && !steps.steps().iter().any(KeyStep::may_change) {
                (choices, is_read) = (vec![(op, frontier.keys.clone())], true); // rule 1
                break;
            }
            choices.extend(results.into_iter().map(|keys| (op, keys)));
        }
        let mut has_choice = false;
        for (op, keys) in choices.into_iter().rev() {
            let pending = frontier.pending.iter().copied().filter(|other| *other != op).collect();
            let after = Frontier { next: frontier.next, pending, keys };
            has_choice |= self.add(after, optional.clone(), Some((task.node, op)), task.cost);
        }
        if !is_read {
            let cost = task.cost + if has_choice { UNFORCED } else { 0 };
            self.agenda.push(SearchTask { candidates: Candidates::Optional, cost, ..task });
        }
    }

    fn lift_optional(&mut self, task: SearchTask) {
        let SearchNode { frontier, optional, .. } = &self.nodes[task.node];
        let (frontier, optional) = (frontier.clone(), optional.clone());
        let (ops, required) = (self.ops, self.required);
        let remains = |op: usize| optional[(op - required) / 64] & 1 << ((op - required) % 64) == 0;
        let remaining = || (required..ops.len()).filter(|op| remains(*op));
        let outlook = self.outlook(&frontier, remaining());
        let first_return = self.first_return(&frontier);
        let mut choices = Vec::new();
        let is_invoked = |op: &usize| ops[*op].invoked <= first_return;
        let mut is_twin = vec![false; self.twins.len()];
        for op in remaining().take_while(is_invoked) {
            // Rule 4. The operation stands for its twins, so the last of them has the age.
            let next_twin = |op: &usize| self.twins[op - required].filter(is_invoked);
            if is_twin[op - required] {
                continue;
            }
            let twins = std::iter::successors(Some(op), next_twin);
            let last = twins.inspect(|twin| is_twin[twin - required] = true).last().unwrap_or(op);
            let age = task.level - self.returns_before(ops[last].invoked);
            let steps = &ops[op].op;
            if !steps.steps().iter().any(|step| outlook[step.key].is_due) {
                continue;
            }
            for keys in self.model.results(&frontier.keys, steps) {
                if let Some(gain) = self.gain(&outlook, &frontier.keys, &keys) {
                    let cost = AGING * i64::from((age / YOUNG + 1).ilog2())
                        + if gain > 0 { 0 } else { AIMLESS };
                    choices.push((cost, gain, !writes_visibly(steps), op, keys));
                }
            }
        }
        choices
            .sort_unstable_by_key(|(cost, gain, is_spare, op, _)| (-*cost, *gain, *is_spare, *op));
        let count = choices.len();
        for (nth, (cost, _, _, op, keys)) in choices.into_iter().enumerate() {
            let cost = cost + RANK * i64::from((count - nth).ilog2());
            let mut lifted = optional.to_vec();
            lifted[(op - required) / 64] |= 1 << ((op - required) % 64);
            let after = Frontier { next: frontier.next, pending: frontier.pending.clone(), keys };
            self.add(after, lifted.into(), Some((task.node, op)), task.cost + cost);
        }
    }

    /// What can happen to each key until the next required operation on it.
    fn outlook(
        &self,
        frontier: &Frontier,
        optional: impl Iterator<Item = usize>,
    ) -> Vec<KeyOutlook> {
        let of_key = |(goals, key): (&Vec<KeyGoal>, &ModelKey)| {
            let find = |op: &usize| goals.binary_search_by_key(op, |goal| goal.op).ok();
            let mut next: Vec<usize> = frontier.pending.iter().filter_map(find).collect();
            let is_due = !next.is_empty();
            let timed = |nth: usize| &self.ops[goals[nth].op];
            let mut until = next.iter().map(|nth| timed(*nth).returned).min().unwrap_or(NEVER);
            for nth in goals.partition_point(|goal| goal.op < frontier.next)..goals.len() {
                if timed(nth).invoked > until {
                    break;
                }
                until = until.min(timed(nth).returned);
                next.push(nth);
            }
            let distance = self.distance(goals, &next, key);
            KeyOutlook { next, until, distance, is_due, is_tested: false }
        };
        let mut outlook: Vec<_> = self.goals.iter().zip(&frontier.keys).map(of_key).collect();
        let first_return = self.first_return(frontier);
        for Timed { op, invoked, .. } in optional.map(|op| &self.ops[op]) {
            let steps = op.steps();
            let has_several_keys = steps.iter().any(|step| step.key != steps[0].key);
            for step in steps {
                let key = &mut outlook[step.key];
                key.is_due |= has_several_keys && *invoked <= first_return;
                key.is_tested |= *invoked <= key.until
                    && tests_lost_write(steps, step, &frontier.keys[step.key]);
            }
        }
        outlook
    }

    fn distance(&self, goals: &[KeyGoal], next: &[usize], key: &ModelKey) -> i64 {
        let distance = |nth: &usize| goals[*nth].distance(key, &self.model.values, self.shortest);
        next.iter().map(distance).min().unwrap_or(0) as i64
    }

    /// How much closer to their goals an optional operation brings the keys. `None` if the
    /// operation is useless (rule 6).
    fn gain(&self, outlook: &[KeyOutlook], before: &[ModelKey], after: &[ModelKey]) -> Option<i64> {
        let (mut gain, mut is_useful) = (0, false);
        for key in (0..after.len()).filter(|key| before[*key] != after[*key]) {
            let (goals, outlook) = (&self.goals[key], &outlook[key]);
            let (before, after) = (&before[key], &after[key]);
            let can_last =
                |nth: &usize| goals[*nth].seen.version.is_none_or(|seen| after.version <= seen);
            is_useful |= outlook.is_tested
                || outlook.next.iter().any(can_last)
                || before.version == 0
                || after.version <= 1
                || after.ttl.is_some() && before.ttl.is_none();
            gain += outlook.distance - self.distance(goals, &outlook.next, after);
        }
        is_useful.then_some(gain)
    }

    fn dead_end(&self) -> DeadEnd {
        let SearchNode { frontier, origin, .. } = &self.nodes[self.best];
        let origins = std::iter::successors(*origin, |(node, _)| self.nodes[*node].origin);
        let mut order: Vec<usize> = origins.map(|(_, op)| op).collect();
        order.reverse();
        let first = frontier.pending.iter().copied().min_by_key(|op| self.ops[*op].returned);
        let stuck = self.outdated(frontier).or(first).expect("a dead end has a pending operation");
        DeadEnd { order, pending: frontier.pending.clone(), stuck }
    }
}

struct KeyOutlook {
    /// The goals of the required operations that can be the next one on the key, by position.
    next: Vec<usize>,
    /// The first return of these operations.
    until: u64,
    /// The least distance of the key from these goals.
    distance: i64,
    /// Whether optional operations on the key cannot wait (rule 5).
    is_due: bool,
    /// Whether a lost write can matter for another optional operation (rule 6).
    is_tested: bool,
}

/// Whether a write to the key of an optional step can matter although the key is removed later: it
/// decides whether the step removes the key, or what the transaction does to other keys.
fn tests_lost_write(steps: &[KeyStep], step: &KeyStep, key: &ModelKey) -> bool {
    let tests_write =
        !matches!(step.test, KeyTest::Always | KeyTest::Present | KeyTest::Version(0));
    let removes = matches!(
        step.effect,
        StepEffect::Set { ttl: Ttl::Millis(_), .. } | StepEffect::Touch(Ttl::Millis(_))
    );
    let returned_values = steps.iter().filter(|step| step.returns_value).count();
    tests_write && (removes || steps.len() > 1)
        || steps.iter().any(|other| other.effect == StepEffect::Copy(step.key))
        || step.seen.revision.is_some_and(|revision| !key.revision.is_past(revision))
        || returned_values * MAX_VALUE > MAX_BATCH_BYTES
}

/// Whether a client may have seen what an operation writes. The search may need it for that reply.
fn writes_visibly(op: &TxnSteps) -> bool {
    op.steps().iter().any(|step| match step.effect {
        StepEffect::Set { value, .. } | StepEffect::Append(value) | StepEffect::Prepend(value) => {
            !value.is_hidden()
        }
        _ => false,
    })
}
