//! A linearizability checker.
//!
//! A history is linearizable if there is a total order of its operations that explains every reply,
//! with each operation at an instant between its invocation and its return (Herlihy and Wing,
//! 1990).
//!
//! The checker decides every history if it has enough memory and time. If a search reaches its
//! memory limit, the verdict is [`Verdict::Unknown`] or a violation on another key, never success.
//!
//! * [`check`] checks a history, key by key. Keys that share transactions are checked together, by
//!   the model and the search in `txn`;
//! * [`check_with_hints`] is faster if the caller knows what became of unknown outcomes;
//! * [`Kv`] and [`Register`] specify how a key behaves;
//! * [`Model`] and [`Search`] check objects of other kinds. `search.rs` explains why the search is
//!   correct.

mod counterexample;
pub(crate) mod hints;
mod interner;
mod kv;
mod memo;
mod partition;
pub(crate) mod prefix_tree;
mod preprocess;
mod register;
mod search;
mod spec;
mod split;
mod table;
mod txn;
mod unwritten;

#[cfg(test)]
mod tests;

pub use counterexample::Counterexample;
pub use hints::{Execution, check_with_hints};
pub use interner::ContentInterner;
pub use kv::{KvModel, KvOp, WrittenValue};
pub use partition::{KeyAccess, Partition, PartitionOp, Partitions};
pub use register::{RegisterModel, RegisterOp};
pub use search::{Model, NEVER, Search, SearchResult, Timed, sort};
pub use spec::{Kv, Register, Spec};

use crate::SearchWatch;
use history::{History, ObjectModel};
use std::collections::VecDeque;
use std::fmt;
use txn::{ComponentVerdict, KeyComponent};

/// The limits of a check.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The approximate memory for the search of one key or component, in bytes. The history and the
    /// lists of its operations need additional memory.
    pub memory: usize,
}

impl Default for Limits {
    /// The default is one gibibyte.
    fn default() -> Limits {
        Limits { memory: 1 << 30 }
    }
}

/// The result of a check.
#[derive(Clone, Debug)]
pub enum Verdict {
    /// The history is linearizable.
    Ok,
    /// The history is not linearizable.
    Violated(Box<Counterexample>),
    /// No violation was found, but the search reached the memory limit for some keys. The text says
    /// for how many.
    Unknown(String),
}

impl Verdict {
    /// Whether the history is linearizable.
    pub fn is_ok(&self) -> bool {
        matches!(self, Verdict::Ok)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Ok => f.write_str("linearizable"),
            Verdict::Violated(window) => {
                write!(f, "not linearizable: key {}", history::quoted(&window.key))
            }
            Verdict::Unknown(why) => write!(f, "unknown: {why}"),
        }
    }
}

/// Checks whether a history is linearizable.
///
/// If several keys are not linearizable, the verdict names the key whose violation ends first.
// Not inlined, so that other packages link to the search that this one has compiled.
#[inline(never)]
pub fn check<S: Spec>(history: &History, spec: &S, limits: Limits) -> Verdict {
    Decision::of(history, spec, limits).explain()
}

/// Like [`check`] with the specification [`Kv`]. Other packages link to this compiled search.
pub fn check_store(history: &History, limits: Limits) -> Verdict {
    check(history, &Kv, limits)
}

/// Like [`check`], for a model that is chosen at run time, and a caller that shows the progress or
/// limits the time. `decided` learns whether there is a violation, before the search for its
/// counterexample.
pub fn check_watched(
    history: &History,
    model: ObjectModel,
    limits: Limits,
    watch: &SearchWatch,
    decided: &mut dyn FnMut(bool),
) -> Verdict {
    fn finish(decision: Decision<'_, impl Spec>, decided: &mut dyn FnMut(bool)) -> Verdict {
        decided(decision.is_violated());
        decision.explain()
    }
    match model {
        ObjectModel::Register => {
            finish(Decision::watched(history, &Register, limits, watch), decided)
        }
        ObjectModel::Kv => finish(Decision::watched(history, &Kv, limits, watch), decided),
    }
}

/// The first half of a [`check`]: it is known which keys are not linearizable, but not yet why. The
/// search for a short counterexample often takes longer than this half.
pub struct Decision<'h, S: Spec> {
    history: &'h History,
    spec: &'h S,
    limits: Limits,
    partitions: Partitions<'h>,
    search: Search<S::State>,
    /// The keys that are not linearizable, and whether their searches needed preprocessing.
    violated: Vec<(usize, bool)>,
    /// The violation that ends first among the keys that transactions name.
    in_component: Option<Counterexample>,
    /// The number of keys whose searches reached the memory limit.
    undecided: usize,
}

impl<'h, S: Spec> Decision<'h, S> {
    /// Searches a linearization for each key.
    #[inline(never)]
    pub fn of(history: &'h History, spec: &'h S, limits: Limits) -> Decision<'h, S> {
        Decision::watched(history, spec, limits, &SearchWatch::default())
    }

    fn watched(history: &'h History, spec: &'h S, limits: Limits, watch: &SearchWatch) -> Self {
        let partitions = Partitions::of(history);
        let mut search = Search::default();
        search.watch = watch.clone();
        let mut partition = Partition::default();
        let (mut violated, mut undecided) = (Vec::new(), 0);
        let mut open = if S::HAS_TRANSACTIONS { partitions.components() } else { Vec::new() };
        let mut is_alone = vec![true; partitions.len()];
        open.iter().flatten().for_each(|key| is_alone[*key] = false);
        // Easy keys come first, so that a stop in a hard one does not hide their violations.
        let easy = (0..partitions.len()).filter(|key| is_alone[*key]).map(|key| (key, false));
        let mut turns = VecDeque::from_iter(easy);
        while let Some((key, hard)) = turns.pop_front() {
            partitions.fill(key, &mut partition);
            match run(spec, &partition, &mut search, limits, hard) {
                SearchResult::Linearizable(_) => {}
                SearchResult::NotLinearizable => violated.push((key, hard)),
                SearchResult::LimitReached if hard => undecided += 1,
                SearchResult::LimitReached => turns.push_back((key, true)),
            }
        }
        violated.sort_unstable();
        let mut windows = Vec::new();
        for memory in [limits.memory.min(EASY_COMPONENT_MEMORY), limits.memory] {
            open.retain(|keys| match KeyComponent::of(&partitions, keys).check(memory, watch) {
                ComponentVerdict::Ok => false,
                ComponentVerdict::Violated(window) => {
                    windows.push(window);
                    false
                }
                ComponentVerdict::LimitReached => true,
            });
            if memory == limits.memory || !violated.is_empty() || !windows.is_empty() {
                break;
            }
        }
        undecided += open.iter().map(Vec::len).sum::<usize>();
        let in_component = windows.into_iter().min_by_key(|window| window.to);
        Decision { history, spec, limits, partitions, search, violated, in_component, undecided }
    }

    /// Whether the verdict will be [`Verdict::Violated`].
    pub fn is_violated(&self) -> bool {
        !self.violated.is_empty() || self.in_component.is_some()
    }

    /// The verdict. However many keys are violated, only one counterexample is minimized.
    #[inline(never)]
    pub fn explain(self) -> Verdict {
        let Decision { history, spec, limits, partitions, mut search, violated, undecided, .. } =
            self;
        let mut partition = Partition::default();
        let ends = violated.into_iter().map(|(key, hard)| {
            partitions.fill(key, &mut partition);
            (counterexample::end(spec, &partition, &mut search, hard), key, hard)
        });
        let first = ends.min_by_key(|(end, ..)| end.returned);
        if let Some(window) = self.in_component
            && first.is_none_or(|(end, ..)| window.to.nth < end.returned)
        {
            return Verdict::Violated(Box::new(window));
        }
        if let Some((end, key, hard)) = first {
            partitions.fill(key, &mut partition);
            let window =
                counterexample::minimize(history, spec, &partition, &mut search, hard, end);
            return Verdict::Violated(Box::new(window));
        }
        if undecided == 0 {
            return Verdict::Ok;
        }
        let (memory, keys) = (limits.memory >> 20, partitions.len());
        if search.watch.is_stopped() {
            return Verdict::Unknown(format!("{undecided} of {keys} keys are undecided"));
        }
        Verdict::Unknown(format!(
            "the check needs more than {memory} MiB of memory for {undecided} of {keys} keys"
        ))
    }
}

/// If a search needs more memory than this, it runs again with preprocessing.
const EASY_MEMORY: usize = 1 << 20;
/// If a component needs more memory than this, it gets it only if no other violation is found.
const EASY_COMPONENT_MEMORY: usize = 16 << 20;

/// Searches one partition. It is `hard` if a first search was too expensive.
fn run<'h, S: Spec>(
    spec: &S,
    partition: &Partition<'h>,
    search: &mut Search<<S::Model<'h> as Model>::State>,
    limits: Limits,
    hard: bool,
) -> SearchResult {
    if hard && unwritten::find(partition).is_some() {
        return SearchResult::NotLinearizable;
    }
    let (mut model, ops) = spec.model(partition, hard);
    search.run(&mut model, &ops, if hard { limits.memory } else { limits.memory.min(EASY_MEMORY) })
}
