//! Checks a history against the consistency levels below linearizability.
//!
//! Linearizable implies sequential, sequential implies causal, and causal implies the four session
//! guarantees. These levels ignore real time and versions. A session is a process of the history.
//!
//! * `access`: the operations as reads and writes; `sequential`: searches for one order of them;
//! * `causal`: finds reads of overwritten values, and the session guarantees that they break.
//!
//! A violation is always real. If an operation or a limit prevents a decision, the verdict is
//! unknown.

mod access;
mod causal;
mod sequential;
#[cfg(test)]
mod tests;

use crate::SearchWatch;
use crate::lin::{Limits, Verdict};
use history::{History, OpId};
use std::collections::BTreeMap;

/// A consistency level, the strongest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ConsistencyLevel {
    /// One order of all operations explains the replies, and keeps the order of each session
    /// (Lamport, 1979).
    Sequential,
    /// No read returns a value that a write in its causal past has overwritten (the level CC of
    /// Bouajjani et al., 2017), or a value that its session has seen replaced.
    Causal,
    /// A session reads nothing older than its own writes. This and the next three are from Terry et
    /// al., 1994. *Older* means: in the causal past, or seen earlier by this session.
    ReadYourWrites,
    /// A session reads nothing older than what it has read before.
    MonotonicReads,
    /// After a session has read a write, it reads nothing older than the writer's earlier writes.
    MonotonicWrites,
    /// After a session has read a write, it reads nothing older than what the writer had read.
    WritesFollowReads,
}

impl ConsistencyLevel {
    /// All levels.
    pub const ALL: [ConsistencyLevel; 6] = [
        ConsistencyLevel::Sequential,
        ConsistencyLevel::Causal,
        ConsistencyLevel::ReadYourWrites,
        ConsistencyLevel::MonotonicReads,
        ConsistencyLevel::MonotonicWrites,
        ConsistencyLevel::WritesFollowReads,
    ];

    /// The name in reports.
    pub fn name(self) -> &'static str {
        match self {
            ConsistencyLevel::Sequential => "sequential",
            ConsistencyLevel::Causal => "causal",
            ConsistencyLevel::ReadYourWrites => "read your writes",
            ConsistencyLevel::MonotonicReads => "monotonic reads",
            ConsistencyLevel::MonotonicWrites => "monotonic writes",
            ConsistencyLevel::WritesFollowReads => "writes follow reads",
        }
    }
}

/// Whether a history has a level.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LevelVerdict {
    /// It has the level.
    Holds,
    /// It lacks the level, for this reason, because of these operations.
    Violated(&'static str, Vec<OpId>),
    /// Why the checker cannot decide.
    Unknown(&'static str),
}

/// The verdict for each level.
pub type LevelVerdicts = BTreeMap<ConsistencyLevel, LevelVerdict>;

/// Checks all levels. `linearizability` is the verdict of [`crate::lin`] on the same history.
pub fn check_levels(history: &History, linearizability: &Verdict, limits: Limits) -> LevelVerdicts {
    check_levels_watched(history, linearizability, limits, &SearchWatch::default())
}

/// Why a search has given up.
fn gave_up(watch: &SearchWatch) -> LevelVerdict {
    LevelVerdict::Unknown(match watch.is_stopped() {
        true => "the search needs a longer `--timeout`",
        false => "the search needs more `--memory`",
    })
}

/// Like [`check_levels`], for a caller that shows the progress or limits the time.
pub fn check_levels_watched(
    history: &History,
    linearizability: &Verdict,
    limits: Limits,
    watch: &SearchWatch,
) -> LevelVerdicts {
    let all_hold = || ConsistencyLevel::ALL.map(|level| (level, LevelVerdict::Holds)).into();
    if linearizability.is_ok() {
        return all_hold();
    }
    let accesses = access::Accesses::of(history);
    let mut verdicts = causal::check(&accesses, limits, watch);
    let sequential = match &verdicts[&ConsistencyLevel::Causal] {
        violated @ LevelVerdict::Violated(..) => violated.clone(),
        _ => sequential::check(&accesses.list, limits, watch),
    };
    verdicts.insert(ConsistencyLevel::Sequential, sequential.clone());
    if sequential == LevelVerdict::Holds {
        verdicts = all_hold();
    }
    if let Some(why) = accesses.omitted {
        let holding = verdicts.values_mut().filter(|verdict| **verdict == LevelVerdict::Holds);
        holding.for_each(|verdict| *verdict = LevelVerdict::Unknown(why));
    }
    verdicts
}
