//! Combines the verdicts of the searches, for a history whose transactions can have any operation.

use super::access::Accesses;
use super::{ConsistencyLevel, LevelVerdict, LevelVerdicts, causal, sequential};
use crate::SearchWatch;
use crate::lin::{Limits, Verdict};
use history::HistoryView;

/// Like [`check_levels_watched`](super::check_levels_watched).
pub fn check_levels_of_view(
    history: HistoryView<'_>,
    linearizability: &Verdict,
    limits: Limits,
    watch: &SearchWatch,
) -> LevelVerdicts {
    let all_hold = || ConsistencyLevel::ALL.map(|level| (level, LevelVerdict::Holds)).into();
    if linearizability.is_ok() {
        return all_hold();
    }
    let accesses = Accesses::of(history);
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
