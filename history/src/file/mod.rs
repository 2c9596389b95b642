//! Reads the history files of any system, in bounded memory.
//!
//! A file can have several meanings: its times may contradict its lines, or its keys may have had
//! values before it began. [`HistoryFile::read`] takes the likeliest meaning, and lists the others
//! as [doubts](Doubt). A verdict is certain only if these have the same one.

mod builder;
mod doubts;
mod entries;
mod initial;
mod micro;
mod order;
mod origins;
mod shape;
#[cfg(test)]
mod tests;

pub use doubts::{Doubt, DoubtTopic};
pub use micro::{MicroOp, MicroTxns, TxnWorkload, ValueLabels};

use crate::{History, Key, ObjectModel, ParseError, Value, compat, version};
use builder::HistoryBuilder;
use entries::EntryStream;
use shape::FileShape;
use std::collections::BTreeMap;
use std::io::{self, BufRead};

/// Opens a history as UTF-8, each time from its start.
pub type OpenHistory<'s> = dyn Fn() -> io::Result<Box<dyn BufRead + 's>> + 's;

/// What orders the events.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum EventOrder {
    /// Their places in the file.
    Lines,
    /// Their field `time`. At the same time, the operations of a process keep their order.
    Time,
    /// Like `Time`. But if several processes go on to their next operations at the same time, all
    /// these operations overlap.
    CoarseTime,
}

/// What the user knows about a file. With `None`, the file decides.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct HistoryOptions {
    /// The valid operations, unless the file has [`MicroTxns`].
    pub model: ObjectModel,
    /// What the transactions of Elle work on.
    pub workload: Option<TxnWorkload>,
    /// See [`History::absent`].
    pub absent: Option<Value>,
    /// The value of all keys before the history. `Some(None)`: they are absent.
    pub initial: Option<Option<Value>>,
    /// The exceptions from `initial`.
    pub initial_of: BTreeMap<Key, Value>,
    /// What orders the events.
    pub order: Option<EventOrder>,
    /// Whether all values are tuples `[key value]`.
    pub tuples: Option<bool>,
    /// The field that has the key.
    pub key_field: Option<String>,
    /// Whether the field `version` counts the writes of a key.
    pub versions: Option<bool>,
    /// The limit for [`HistoryFile::bytes`].
    pub memory: usize,
    /// What the caller needs for each access to a key, in bytes.
    pub bytes_per_access: usize,
    /// How many copies of the keys and values the caller makes.
    pub copies: usize,
}

impl HistoryOptions {
    /// Leaves everything else to the file, and sets no limit.
    pub fn new(model: ObjectModel) -> HistoryOptions {
        HistoryOptions {
            model,
            workload: None,
            absent: None,
            initial: None,
            initial_of: BTreeMap::new(),
            order: None,
            tuples: None,
            key_field: None,
            versions: None,
            memory: usize::MAX,
            bytes_per_access: 0,
            copies: 0,
        }
    }

    fn initial_value(&self, key: &[u8]) -> Option<&Value> {
        self.initial_of.get(key).or(self.initial.as_ref().and_then(Option::as_ref))
    }
}

/// Why a file gives no history.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HistoryError {
    /// An entry is invalid.
    #[error(transparent)]
    Invalid(ParseError),
    /// The source failed.
    #[error("cannot read the file: {0}")]
    Unreadable(#[from] io::Error),
    /// The history reached [`HistoryOptions::memory`] at this line or entry.
    #[error("the history exceeds the memory limit at {0}")]
    TooLarge(String),
}

/// One meaning of a file.
#[derive(Default, Debug)]
pub struct HistoryFile {
    /// The operations. With `txns`, their calls and replies are empty.
    pub history: History,
    /// The steps of the operations, if they are the transactions of Elle.
    pub txns: Option<MicroTxns>,
    /// How many operations at the start of `history` only write the initial values.
    pub initial_writes: usize,
    /// The other meanings, in the order of their topics.
    pub doubts: Vec<Doubt>,
    /// What the reader has left out.
    pub notes: Vec<&'static str>,
    /// An estimate of the memory in use, with what the options add for the caller.
    pub bytes: usize,
    /// The place of each event in the file, if the events are ordered by time.
    places: Vec<u64>,
    is_own: bool,
}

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
