//! Lets a system tell its runs in the terms that its authors know.

use super::MessageSummary;
use crate::checks::{CheckInfo, Violation};

/// The words of reports, traces and pages. They change no verdict and no digest.
pub trait Wording {
    /// Checks of the laboratory by name, each with the check that reports show in its place. A plan
    /// can disable it by either name.
    fn renamed_checks(&self) -> &'static [(&'static str, &'static CheckInfo)];

    /// Rewrites the texts of a violation, and the name of a renamed check.
    fn violation(&self, violation: Violation) -> Violation;

    /// Rewrites a sentence of the laboratory, such as the text of an event.
    fn sentence(&self, text: String) -> String;

    /// Describes a message. `None`: as the laboratory does.
    fn message(&self, message: &MessageSummary) -> Option<String>;

    /// Whether the readers know all terms of a text. Recordings omit other fields, coverage marks
    /// and routine steps.
    fn is_familiar(&self, text: &str) -> bool;

    /// The lessons for a rewritten violation, one for each usual cause, the likeliest first. A
    /// report shows the first that fits its run.
    fn lessons(&self, _violation: &Violation) -> Vec<String> {
        Vec::new()
    }

    /// Whether a check can apply to any program of this kind. Only then is its lack worth a note.
    fn can_have(&self, _check: &str) -> bool {
        true
    }
}
