//! What the reader returns: one meaning of a file with the doubts about it, or an error.

use super::micro::MicroTxns;
use super::options::HistoryOptions;
use crate::{History, ParseError};
use std::io;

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
    pub(super) places: Vec<u64>,
    pub(super) is_own: bool,
}

/// What is unclear. The answer to one topic can raise doubts only about later ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum DoubtTopic {
    /// Whether the lines or the times order the events.
    Order,
    /// The order of events with the same time.
    Ties,
    /// Whether pairs are tuples `[key value]`.
    Tuples,
    /// Whether another field has the key.
    KeyField,
    /// What the field `version` counts.
    Versions,
    /// Whether a value stands for an absent key.
    Absent,
    /// Whether the operations belong to a model that no checker has.
    Model,
    /// Whether the keys had values before the history.
    Initial,
    /// An unlikely meaning, which deserves a note and leaves the verdict as it is.
    Unlikely,
}

/// Another meaning that a file may have.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Doubt {
    /// What is unclear.
    pub topic: DoubtTopic,
    /// What raises the doubt, for the user.
    pub reason: String,
    /// How a user chooses the meaning that was read, and the other one.
    pub choices: Option<[String; 2]>,
    /// Reads the other meaning. `None` if no checker can decide that one.
    pub other: Option<HistoryOptions>,
}
