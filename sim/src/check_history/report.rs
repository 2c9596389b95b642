//! The result for one meaning of a file. It holds no history, so the next one has the memory.

use crate::check_history::output::{OK, VIOLATION, show};
use serde_json::json;

/// The word for the verdict with this exit code.
pub fn word(code: u8) -> &'static str {
    match code {
        OK => "ok",
        VIOLATION => "VIOLATED",
        _ => "UNKNOWN",
    }
}

pub fn operation_count(count: usize) -> String {
    format!("{count} operation{}", if count == 1 { "" } else { "s" })
}

#[derive(Default)]
pub struct HistoryReport {
    pub code: u8,
    /// The level that decides the exit code.
    pub consistency: &'static str,
    pub operations: usize,
    pub millis: f64,
    /// Whether the first line is already printed.
    pub is_announced: bool,
    pub details: String,
    /// The weaker levels: name, exit code and details.
    pub levels: Vec<(&'static str, u8, String)>,
    pub notes: Vec<String>,
    pub page: Option<String>,
}

impl HistoryReport {
    pub fn print_headline(&self, name: &str) {
        let HistoryReport { code, operations, millis, .. } = self;
        let (verdict, operations) = (word(*code), operation_count(*operations));
        show(format_args!("{name}: {verdict}, {operations}, {millis:.3} ms\n"));
    }

    pub fn print(&self, name: &str) {
        if !self.is_announced {
            self.print_headline(name);
        }
        show(&self.details);
        if !self.levels.is_empty() {
            show(format_args!("  {:20} {}\n", self.consistency, word(self.code)));
        }
        // Levels with the same reason share it, under the last of them.
        for (nth, (level, code, details)) in self.levels.iter().enumerate() {
            let is_shared = self.levels.get(nth + 1).is_some_and(|next| next.2 == *details);
            let details = if is_shared { "" } else { details };
            show(format_args!("  {level:20} {}\n{details}", word(*code)));
        }
        self.notes.iter().for_each(|note| show(format_args!("  note: {note}\n")));
    }

    pub fn print_json(&self, name: &str) {
        let mut result = json!({ "file": name, "verdict": word(self.code).to_lowercase(),
            "operations": self.operations, "milliseconds": self.millis, "notes": self.notes,
            "details": self.details.trim(), "consistency": self.consistency });
        for (level, code, details) in &self.levels {
            let verdict = word(*code).to_lowercase();
            result["levels"][level] = json!({ "verdict": verdict, "details": details.trim() });
        }
        show(format_args!("{result}\n"));
    }
}
