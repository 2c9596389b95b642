//! How the runs of a ring are told.

use crate::recording::Narrator;
use history::{Call, History};
use sim_model::system::System;
use sim_oracle::OPERATION_CHECKS;
use sim_oracle::ring::RING_CHECKS;
use timeline::text::TraceLevel;

pub struct RingNarrator;

impl Narrator for RingNarrator {
    fn promises_linearizability(&self, _: &System) -> bool {
        false
    }

    fn commit_unit(&self) -> Option<&'static str> {
        Some("writes acknowledged")
    }

    fn missing_history(&self, history: &History) -> Option<&'static str> {
        let has_delete = history.operations.iter().any(|op| matches!(op.call, Call::Delete { .. }));
        (history.operations.is_empty() || has_delete)
            .then_some("a ring has one only for keys under `lww/`, and without deletes")
    }

    /// A ring always gossips, so its last messages would hide the writes that matter.
    fn trace_level(&self, check: &str) -> TraceLevel {
        let is_about_writes =
            RING_CHECKS.iter().chain(OPERATION_CHECKS).any(|known| known.id == check);
        if is_about_writes { TraceLevel::Milestones } else { TraceLevel::Messages }
    }
}
