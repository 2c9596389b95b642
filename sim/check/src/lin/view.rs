//! Checks a history whose transactions can have any operation.

use super::{Decision, Kv, Limits, Register, Spec, Verdict};
use crate::SearchWatch;
use history::HistoryView;
use history::ObjectModel;

/// Like [`check`](super::check) with the specification [`Kv`].
pub fn check_store(history: HistoryView<'_>, limits: Limits) -> Verdict {
    Decision::watched(history, &Kv, limits, &SearchWatch::default()).explain()
}

/// Like [`check_watched`](super::check_watched).
pub fn check_view(
    history: HistoryView<'_>,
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
