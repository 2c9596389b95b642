//! Reads the history files of any system, in bounded memory.
//!
//! A file can have several meanings: its times may contradict its lines, or its keys may have had
//! values before it began. [`HistoryFile::read`] takes the likeliest meaning, and lists the others
//! as [doubts](Doubt). A verdict is certain only if these have the same one.

pub(crate) mod builder;
mod contents;
mod doubts;
mod entries;
mod initial;
mod micro;
mod options;
mod order;
mod origins;
mod shape;
#[cfg(test)]
mod tests;

pub use builder::OpenHistory;
pub use contents::{Doubt, DoubtTopic, HistoryError, HistoryFile};
pub use micro::{MicroOp, MicroTxns, TxnWorkload, ValueLabels};
pub use options::{EventOrder, HistoryOptions};

use crate::{History, ObjectModel, ParseError, Value};

impl HistoryFile {
    /// The line of an event, or its position in the array, from 0.
    pub fn place_of(&self, nth: u64) -> u64 {
        let nth = nth.saturating_sub(if self.initial_writes > 0 { initial::EVENTS } else { 0 });
        self.places.get(nth as usize).copied().unwrap_or(nth)
    }
}

impl History {
    /// Parses a history: JSON objects or EDN maps, one on each line or all in one array. Their
    /// order is the order of events. [`HistoryFile`] also reads files whose meaning is less clear.
    ///
    /// # Errors
    /// [`ParseError`] for a history in a newer format, or for the first invalid entry.
    pub fn parse(text: &str, model: ObjectModel) -> Result<History, ParseError> {
        History::parse_with_absent(text, model, None)
    }

    /// Parses the history of a system in which an absent key reads as the value `absent`: see
    /// [`History::absent`].
    ///
    /// # Errors
    /// [`ParseError`] for the first entry that is invalid, or that cannot be checked with `absent`.
    pub fn parse_with_absent(
        text: &str,
        model: ObjectModel,
        absent: Option<Value>,
    ) -> Result<History, ParseError> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let (order, versions) = (Some(EventOrder::Lines), Some(true));
        let options = HistoryOptions { absent, order, versions, ..HistoryOptions::new(model) };
        let why = match HistoryFile::read(&|| Ok(Box::new(text.as_bytes())), &options) {
            Ok(file) if file.txns.is_none() => return Ok(file.history),
            Ok(_) => "the transactions of Elle need `HistoryFile::read`".into(),
            Err(HistoryError::Invalid(error)) => return Err(error),
            Err(other) => other.to_string(),
        };
        Err(ParseError { place: "the history".into(), why })
    }
}
