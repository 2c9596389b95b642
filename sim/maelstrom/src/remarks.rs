//! What runs tell the user besides their verdicts. No run depends on it.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Default, Serialize, Deserialize)]
pub struct RunRemarks {
    /// Deviations from Maelstrom that fail no run: an example for each rule.
    pub warnings: BTreeMap<String, String>,
    /// By scenario: the lowest seed, and the figures of its run.
    pub figures: BTreeMap<String, (u64, Vec<String>)>,
    /// The transactions of one run.
    #[serde(skip)]
    pub history: String,
}

impl RunRemarks {
    /// The order of the runs does not change the result.
    pub fn merge(&mut self, other: RunRemarks) {
        keep_least(&mut self.warnings, other.warnings);
        keep_least(&mut self.figures, other.figures);
    }

    pub fn print(&self, has_figures: bool) {
        for (scenario, (seed, lines)) in self.figures.iter().filter(|_| has_figures) {
            userio::errln!("{scenario}, seed {seed}:\n  {}", lines.join("\n  "));
        }
        for (rule, example) in &self.warnings {
            userio::errln!("warning: {example}; {rule}");
        }
    }
}

fn keep_least<T: Ord>(kept: &mut BTreeMap<String, T>, others: BTreeMap<String, T>) {
    for (key, value) in others {
        if kept.get(&key).is_none_or(|old| value < *old) {
            kept.insert(key, value);
        }
    }
}
