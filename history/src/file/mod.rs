//! Reads the history files of any system, in bounded memory.
//!
//! A file can have several meanings: its times may contradict its lines, or its keys may have had
//! values before it began. [`HistoryFile::read`] takes the likeliest meaning, and lists the others
//! as [doubts](Doubt). A verdict is certain only if these have the same one.

mod builder;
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

pub use contents::{Doubt, DoubtTopic, HistoryError, HistoryFile};
pub use micro::{MicroOp, MicroTxns, TxnWorkload, ValueLabels};
pub use options::{EventOrder, HistoryOptions};

use crate::{compat, version};
use builder::HistoryBuilder;
use entries::EntryStream;
use shape::FileShape;
use std::io::{self, BufRead};

/// Opens a history as UTF-8, each time from its start.
pub type OpenHistory<'s> = dyn Fn() -> io::Result<Box<dyn BufRead + 's>> + 's;

impl HistoryFile {
    /// Reads JSON objects or EDN maps, one after the other or in an array.
    ///
    /// # Errors
    /// If the file is invalid, unreadable or too large.
    pub fn read(
        open: &OpenHistory<'_>,
        options: &HistoryOptions,
    ) -> Result<HistoryFile, HistoryError> {
        let entries = || open().map(|source| EntryStream::new(source, options.memory / 6));
        let shape = FileShape::of(entries()?, options);
        let read = |has_named_faults| {
            HistoryBuilder::new(options, shape, has_named_faults).read(entries()?)
        };
        let error = match read(false) {
            Err(HistoryError::Invalid(error)) => HistoryError::Invalid(error),
            result => return result,
        };
        // Another version of the format may be the reason. Only then is a second pass worthwhile.
        let (mut entries, mut faults) = (entries()?, compat::files::NamedFaults::default());
        while let Some((place, entry)) = entries.next_entry()? {
            version::check(&entry).map_err(|why| place.error(why))?;
            faults.observe(&entry);
        }
        if faults.are_present() { read(true) } else { Err(error) }
    }

    /// The line of an event, or its position in the array, from 0.
    pub fn place_of(&self, nth: u64) -> u64 {
        let nth = nth.saturating_sub(if self.initial_writes > 0 { initial::EVENTS } else { 0 });
        self.places.get(nth as usize).copied().unwrap_or(nth)
    }
}
