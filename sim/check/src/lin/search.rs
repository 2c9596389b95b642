//! The search for a linearization of the operations on one object.
//!
//! An operation that returned is *required*: it took effect between its invocation and its return.
//! An operation with an unknown outcome is *optional*: it took effect at some time after its
//! invocation, or never. A *linearization* is a sequence of all required and some optional
//! operations in which
//!
//! * an operation that returned before another one was invoked comes before it, and
//! * every operation returns what the client saw.
//!
//! The algorithm is the depth-first search of Wing and Gong (*Testing and Verifying Concurrent
//! Objects*, 1993) with Lowe's cache (*Testing for Linearizability*, 2017). From the list of
//! remaining operations, it *lifts* one that may come next, continues the search, and *unlifts* the
//! operation if the search fails. The lifted operations and the state of the object are a
//! *configuration*.
//!
//! # Correctness
//!
//! An order that the search reports is a linearization: only operations that may come next are
//! lifted ([`Search::expand`] stops at the first return of a remaining operation), and only if
//! [`Model::step`] accepts them. The lemmas say why pruning leaves a linearization if there is one.
//! The code cites the lemmas.
//!
//! 1. **Reads go first.** If a required, read-only operation may come next and is legal, lift it at
//!    once and without an alternative. In any linearization from here it can move to the front: it
//!    changes no state, and nothing has to come before it.
//! 2. **Dead operations.** If a required operation can happen neither in this state nor in a later
//!    one, there is no linearization from here, nor from an earlier configuration in which the
//!    operation was already dead. The search returns to the last configuration in which it was not.
//! 3. **Visited configurations.** What can follow depends on the configuration alone. A
//!    configuration that was searched without success need not be searched again. Nor need one that
//!    differs from it only by more lifted optional operations, because fewer remain.
//! 4. **Useful optional operations.** An optional operation is worth lifting only if it changes the
//!    state, and if a required operation that may come next could need the new state.
//! 5. **Equal operations.** Of equal operations that may come next, try the one with the earliest
//!    return. It can change places with any other.
//! 6. **Subsumption.** If two operations lead to the same state, and the first is optional and can
//!    replace the second anywhere, try only the second. If a linearization has the first here and
//!    the second later, the two can change places. If the second does not occur, it can stand here
//!    instead of the first.
//! 7. **Redundant optional operations.** If the last lifted operation is optional, and the next
//!    operation would lead to the same state without the optional one, skip the next operation.
//!    From the previous configuration, the search finds the same linearization without the optional
//!    operation.
//! 8. **Last observers.** If a state never comes back, the required operations that observed it
//!    must be lifted before the state changes. The last of them may itself be the operation that
//!    changes the state.
//!
//! *The lemmas can be combined.* Call a linearization *best* if it has the fewest optional
//! operations and, among those, prefers at each position required operations, then less general
//! ones, then earlier ones. Lemmas 4 to 6 and 8 never skip a best one: they look only at the
//! configuration and at what follows. Lemma 7 skips only linearizations with more optional
//! operations than needed. So if lemma 3 skips a configuration of a best linearization, the
//! configuration that was searched before had as few optional operations lifted, and the rest of
//! the best linearization follows from there too.

use super::memo::Memo;
use crate::SearchWatch;

/// The return of an operation that never returned.
pub const NEVER: u64 = u64::MAX;

/// The cache stores each configuration that has several choices. If `STRIDE` configurations in a
/// row have only one choice, the cache stores the last of them.
const STRIDE: usize = 64;

/// The sequential specification of an object.
pub trait Model {
    /// The state of the object. It is copied at each step, so it should be small.
    type State: Copy + PartialEq;
    /// An operation with its result. Equal operations do the same in all states.
    type Op: PartialEq;

    /// The state before the first operation.
    fn initial(&self) -> Self::State;

    /// The state after the operation; `None` if the operation would have returned something else.
    fn step(&mut self, state: Self::State, op: &Self::Op) -> Option<Self::State>;

    /// Whether the operation changes no state in which it is legal.
    fn is_read_only(&self, op: &Self::Op) -> bool;

    /// The state as words for the cache: equal if and only if the states are equal.
    fn encode(&self, state: Self::State) -> [u64; 2];

    /// Whether the operation is legal neither in this state nor in any later one (lemma 2). `false`
    /// is always allowed.
    fn is_dead_op(&mut self, _state: Self::State, _op: &Self::Op) -> bool {
        false
    }

    /// Whether optional operations that lead to this state can help the required operation `op` to
    /// come next, perhaps after more optional operations (lemma 4). `true` is always allowed.
    fn may_enable(&mut self, _state: Self::State, _op: &Self::Op) -> bool {
        true
    }

    /// Whether the optional operation `general` can replace `special` in every state (lemma 6).
    /// `false` is always allowed.
    fn subsumes(&self, _general: &Self::Op, _special: &Self::Op) -> bool {
        false
    }

    /// Required operations, by position, that must be lifted before this state changes. The last of
    /// them may itself change the state (lemma 8).
    fn due_before_change(&self, _state: Self::State) -> &[u32] {
        &[]
    }

    /// The memory that the model uses, in bytes.
    fn bytes(&self) -> usize {
        0
    }
}

/// An operation and the interval in which it can take effect.
#[derive(Clone, Debug)]
pub struct Timed<O> {
    /// The operation.
    pub op: O,
    /// The number of the event at which it was invoked.
    pub invoked: u64,
    /// The number of the event at which it returned, or [`NEVER`].
    pub returned: u64,
}

/// The result of a search.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SearchResult {
    /// A linearization, as positions of operations. Optional operations that are missing need not
    /// have taken effect.
    Linearizable(Vec<usize>),
    /// There is no linearization.
    NotLinearizable,
    /// The search reached its limit on memory or on configurations.
    LimitReached,
}

/// A configuration with choices that the search can return to.
struct SearchFrame<S> {
    state: S,
    /// The length of the order before the operation that led here.
    start: usize,
    /// Where its choices begin in [`Search::choices`].
    choices: usize,
    /// How many choices have been tried.
    tried: usize,
}

/// What can follow a configuration.
enum Next {
    /// All required operations are lifted.
    Done,
    /// There is no linearization from here. `Some`: because this operation is dead (lemma 2).
    Dead(Option<u32>),
    /// The choices that were added to [`Search::choices`].
    Choices,
}

/// A search. The next search reuses its buffers.
pub struct Search<S> {
    /// The remaining operations as two linked rings, one of required and one of optional
    /// operations, each by invocation. The heads of the rings come after the last operation.
    next: Vec<u32>,
    prev: Vec<u32>,
    /// The number of required operations. They come before the optional ones.
    required: usize,
    /// The lifted operations as bits. Optional ones begin at a new word.
    lifted: Vec<u64>,
    order: Vec<u32>,
    frames: Vec<SearchFrame<S>>,
    /// Operations to try, and the states that they lead to.
    choices: Vec<(u32, S)>,
    /// The required operations that may come next and were not lifted by lemma 1.
    pending: Vec<u32>,
    /// The configuration as the cache knows it, without optional operations.
    key: Vec<u64>,
    memo: Memo,
    since_memo: usize,
    /// How many more configurations may be examined.
    configurations: u64,
    pub(super) watch: SearchWatch,
}

impl<S: Copy + PartialEq> Default for Search<S> {
    fn default() -> Search<S> {
        Search {
            next: Vec::new(),
            prev: Vec::new(),
            required: 0,
            lifted: Vec::new(),
            order: Vec::new(),
            frames: Vec::new(),
            choices: Vec::new(),
            pending: Vec::new(),
            key: Vec::new(),
            memo: Memo::default(),
            since_memo: 0,
            configurations: u64::MAX,
            watch: SearchWatch::default(),
        }
    }
}

impl<S: Copy + PartialEq> Search<S> {
    /// Searches for a linearization, with at most about `memory` bytes.
    ///
    /// The operations must be in the order of [`sort`].
    pub fn run<M: Model<State = S>>(
        &mut self,
        model: &mut M,
        ops: &[Timed<M::Op>],
        memory: usize,
    ) -> SearchResult {
        self.reset(ops);
        let mut state = model.initial();
        let (mut start, mut steps) = (0, 0);
        loop {
            let choices = self.choices.len();
            match self.configurations.checked_sub(1) {
                Some(left) => self.configurations = left,
                None => return SearchResult::LimitReached,
            }
            match self.expand(model, ops, state, start) {
                Next::Done => {
                    return SearchResult::Linearizable(
                        self.order.iter().map(|op| *op as usize).collect(),
                    );
                }
                Next::Choices if !self.visited(model, state, choices) => {
                    self.frames.push(SearchFrame { state, start, choices, tried: 0 });
                    if self.watch.ends(&mut steps, self.bytes() + model.bytes(), memory) {
                        return SearchResult::LimitReached;
                    }
                    (state, start) =
                        self.next_choice(None, model, ops).expect("a new frame has a choice");
                }
                end => {
                    let dead = if let Next::Dead(dead) = end { dead } else { None };
                    self.unlift(start);
                    self.choices.truncate(choices);
                    match self.next_choice(dead, model, ops) {
                        Some(next) => (state, start) = next,
                        None => return SearchResult::NotLinearizable,
                    }
                }
            }
        }
    }

    /// Limits the configurations that all following searches may examine together. There is no
    /// limit by default.
    pub(super) fn limit_configurations(&mut self, configurations: u64) {
        self.configurations = configurations;
    }

    fn reset<O>(&mut self, ops: &[Timed<O>]) {
        let required = ops.partition_point(|op| op.returned != NEVER);
        let count = ops.len();
        self.required = required;
        self.next.clear();
        self.prev.clear();
        self.next.extend((0..count as u32 + 2).map(|op| op + 1));
        self.prev.extend((0..count as u32 + 2).map(|op| op.wrapping_sub(1)));
        for (head, first, end) in [(count, 0, required), (count + 1, required, count)] {
            let last = if first == end { head } else { end - 1 };
            self.prev[head] = last as u32;
            self.next[last] = head as u32;
            let first = if first == end { head } else { first };
            self.next[head] = first as u32;
            self.prev[first] = head as u32;
        }
        self.lifted.clear();
        self.lifted.resize(required.div_ceil(64) + (count - required).div_ceil(64), 0);
        self.order.clear();
        self.frames.clear();
        self.choices.clear();
        self.memo.clear();
        self.since_memo = 0;
    }

    /// Lifts what lemma 1 allows, and collects the choices.
    fn expand<M: Model<State = S>>(
        &mut self,
        model: &mut M,
        ops: &[Timed<M::Op>],
        state: S,
        start: usize,
    ) -> Next {
        let head = ops.len() as u32;
        let from = self.choices.len();
        // An operation that was invoked after this return cannot come next.
        let mut first_return = NEVER;
        self.pending.clear();
        let mut at = self.next[head as usize];
        while at != head {
            let Timed { op, invoked, returned } = &ops[at as usize];
            if *invoked > first_return {
                break;
            }
            match model.step(state, op) {
                Some(_) if model.is_read_only(op) => self.lift(at), // lemma 1
                after => {
                    first_return = first_return.min(*returned);
                    self.pending.push(at);
                    match after {
                        Some(after) => self.add_choice(model, from, at, after, ops),
                        None if model.is_dead_op(state, op) => {
                            return Next::Dead(Some(at)); // lemma 2
                        }
                        None => {}
                    }
                }
            }
            at = self.next[at as usize];
        }
        if self.next[head as usize] == head {
            return Next::Done;
        }
        self.add_optional_choices(model, ops, state, first_return, from);
        self.prune(model, ops, (state, start), from);
        if self.choices.len() == from { Next::Dead(None) } else { Next::Choices }
    }

    /// Adds a choice, unless lemma 5 or 6 prefers another one.
    fn add_choice<M: Model<State = S>>(
        &mut self,
        model: &M,
        from: usize,
        at: u32,
        after: S,
        ops: &[Timed<M::Op>],
    ) {
        let new = &ops[at as usize];
        for (other, to) in &mut self.choices[from..] {
            let old = &ops[*other as usize];
            if *to != after {
                continue;
            }
            if old.op == new.op {
                // Lemma 5.
                if new.returned < old.returned {
                    *other = at;
                }
                return;
            }
            // Lemma 6, in both directions.
            if new.returned == NEVER && model.subsumes(&new.op, &old.op) {
                return;
            }
            if old.returned == NEVER && model.subsumes(&old.op, &new.op) {
                *other = at;
                return;
            }
        }
        self.choices.push((at, after));
    }

    /// Adds the optional operations that lemma 4 allows. They are tried last.
    fn add_optional_choices<M: Model<State = S>>(
        &mut self,
        model: &mut M,
        ops: &[Timed<M::Op>],
        state: S,
        first_return: u64,
        from: usize,
    ) {
        let head = ops.len() as u32 + 1;
        let mut at = self.next[head as usize];
        while at != head && ops[at as usize].invoked <= first_return {
            let op = &ops[at as usize].op;
            if let Some(after) = model.step(state, op)
                && after != state
                && self
                    .pending
                    .iter()
                    .any(|pending| model.may_enable(after, &ops[*pending as usize].op))
            {
                self.add_choice(model, from, at, after, ops);
            }
            at = self.next[at as usize];
        }
    }

    /// Removes the choices that lemmas 7 and 8 exclude.
    fn prune<M: Model<State = S>>(
        &mut self,
        model: &mut M,
        ops: &[Timed<M::Op>],
        (state, start): (S, usize),
        from: usize,
    ) {
        // Lemma 7 needs the state before the last lifted operation, if this operation is optional.
        // If a read was lifted after it, the read needed it.
        let is_needed =
            self.order.len() != start + 1 || (self.order[start] as usize) < self.required;
        let before = self.frames.last().map(|frame| frame.state).filter(|_| !is_needed);
        // Lemma 8: one observer that is left may itself change the state; of two, neither may.
        let remains = |op: &&u32| self.lifted[**op as usize / 64] & 1 << (**op % 64) == 0;
        let mut observers = model.due_before_change(state).iter().rev().filter(remains).copied();
        let (observer, has_more) = (observers.next(), observers.next().is_some());
        if before.is_none() && observer.is_none() {
            return;
        }
        let mut kept = from;
        for choice in from..self.choices.len() {
            let (op, after) = self.choices[choice];
            let in_time =
                after == state || observer.is_none_or(|observer| observer == op && !has_more);
            if in_time
                && before
                    .is_none_or(|before| model.step(before, &ops[op as usize].op) != Some(after))
            {
                self.choices[kept] = (op, after);
                kept += 1;
            }
        }
        self.choices.truncate(kept);
    }

    /// Whether lemma 3 excludes this configuration. If not, the cache remembers it.
    fn visited<M: Model<State = S>>(&mut self, model: &M, state: S, choices: usize) -> bool {
        self.since_memo += 1;
        if self.choices.len() - choices < 2 && self.since_memo < STRIDE {
            return false;
        }
        self.since_memo = 0;
        // `first` is the first remaining operation, so all required ones before it are lifted.
        // `end` is the next remaining operation after the last pending one. It was invoked after a
        // pending operation returned, so neither this operation nor a later one is lifted. The bits
        // from `first` to `end` suffice.
        let head = self.next.len() - 2;
        let first = self.next[head] as usize;
        let last =
            *self.pending.last().expect("a configuration with choices has a pending operation")
                as usize;
        let end = self.next[last] as usize;
        let end = if end == head { self.required } else { end };
        self.key.clear();
        self.key.push(first as u64);
        self.key.extend(model.encode(state));
        self.key.extend_from_slice(&self.lifted[first / 64..end.div_ceil(64)]);
        self.memo.contains_or_insert(&self.key, &self.lifted[self.required.div_ceil(64)..])
    }

    /// Returns to the last configuration with an untried choice, and lifts that choice. Skips
    /// configurations in which the operation `dead` was already dead (lemma 2).
    fn next_choice<M: Model<State = S>>(
        &mut self,
        mut dead: Option<u32>,
        model: &mut M,
        ops: &[Timed<M::Op>],
    ) -> Option<(S, usize)> {
        loop {
            let frame = self.frames.last_mut()?;
            let was_dead =
                dead.is_some_and(|op| model.is_dead_op(frame.state, &ops[op as usize].op));
            let choice = frame.choices + frame.tried;
            if !was_dead && choice < self.choices.len() {
                frame.tried += 1;
                let (op, after) = self.choices[choice];
                let start = self.order.len();
                self.lift(op);
                return Some((after, start));
            }
            if !was_dead {
                dead = None;
            }
            let SearchFrame { start, choices, .. } = *frame;
            self.frames.pop();
            self.choices.truncate(choices);
            self.unlift(start);
        }
    }

    fn bytes(&self) -> usize {
        let stacks = self.frames.len() * size_of::<SearchFrame<S>>()
            + self.choices.len() * size_of::<(u32, S)>();
        self.memo.bytes() + stacks
    }

    /// Appends an operation to the order and unlinks it from its ring.
    fn lift(&mut self, op: u32) {
        let (prev, next) = (self.prev[op as usize], self.next[op as usize]);
        self.next[prev as usize] = next;
        self.prev[next as usize] = prev;
        self.flip(op as usize);
        self.order.push(op);
    }

    /// Shortens the order to `len`, and links the operations again.
    fn unlift(&mut self, len: usize) {
        while self.order.len() > len {
            let op = self.order.pop().expect("the order is longer than `len`");
            let (prev, next) = (self.prev[op as usize], self.next[op as usize]);
            self.next[prev as usize] = op;
            self.prev[next as usize] = op;
            self.flip(op as usize);
        }
    }

    fn flip(&mut self, op: usize) {
        let bit = if op < self.required {
            op
        } else {
            op - self.required + self.required.div_ceil(64) * 64
        };
        self.lifted[bit / 64] ^= 1 << (bit % 64);
    }
}

/// Sorts operations for a search: required before optional ones, each by invocation.
pub fn sort<O>(ops: &mut [Timed<O>]) {
    let place = |op: &Timed<O>| (op.returned == NEVER, op.invoked);
    if !ops.is_sorted_by_key(place) {
        ops.sort_by_key(place);
    }
}
