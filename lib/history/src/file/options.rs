//! What the user tells the reader about a file.

use super::micro::TxnWorkload;
use crate::{Key, ObjectModel, Value};
use std::collections::BTreeMap;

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
    /// The valid operations, unless the file has [`MicroTxns`](super::MicroTxns).
    pub model: ObjectModel,
    /// What the transactions of Elle work on.
    pub workload: Option<TxnWorkload>,
    /// See [`History::absent`](crate::History::absent).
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
    /// The limit for [`HistoryFile::bytes`](super::HistoryFile::bytes).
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

    pub(super) fn initial_value(&self, key: &[u8]) -> Option<&Value> {
        self.initial_of.get(key).or(self.initial.as_ref().and_then(Option::as_ref))
    }
}
