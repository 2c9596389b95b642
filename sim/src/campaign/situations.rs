//! Counts how often a campaign reaches the situations that the user has named.

use super::layout::{joined, wrapped};
use super::statistics::format_count;
use crate::missed_situation;
use crate::runner::RunSummary;
use crate::scenario::Suite;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct SituationCounts {
    /// A run that fails can end before it reports its situations, so it does not count.
    passed_runs: u64,
    /// By name: in how many of these runs the situation occurred.
    reached: BTreeMap<String, u64>,
}

impl SituationCounts {
    pub(super) fn new(suites: &[Suite]) -> SituationCounts {
        let names =
            suites.iter().filter_map(|it| it.system.program()).flat_map(|it| it.situations());
        SituationCounts { passed_runs: 0, reached: names.map(|name| (name, 0)).collect() }
    }

    pub(super) fn count(&mut self, run: &RunSummary) {
        if run.violation.is_some() {
            return;
        }
        self.passed_runs += 1;
        for (name, runs) in &mut self.reached {
            *runs += u64::from(!run.unreached.contains(&missed_situation(name)));
        }
    }

    pub(super) fn text(&self) -> String {
        if self.reached.is_empty() || self.passed_runs == 0 {
            return String::new();
        }
        let each =
            Vec::from_iter(self.reached.iter().map(|(name, runs)| format!("{name} in {runs}")));
        let passed = format_count(self.passed_runs, "passing run");
        let counts = format!("situations reached in {passed}: {}", each.join(", "));
        let missed = self.reached.iter().filter(|(_, runs)| **runs == 0);
        let warnings = missed
            .map(|(name, _)| format!("warning: no passing run reached the situation `{name}`"));
        joined(wrapped("", 4, &counts)) + &joined(warnings)
    }
}
