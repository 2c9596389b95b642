//! Histories of client operations, and operations as text.
//!
//! The types are in the package `history`, because clients of real clusters use them without the
//! simulator.

pub use crate::check_history::to_timeline;
pub use history::{
    Annotation, At, Call, Expect, History, Key, ObjectModel, OpId, Operation, OperationError,
    Outcome, ParseError, ProcessId, Recorder, Reply, ReportedKey, Value, describe, file, json_text,
    quoted, request_and_reply, txn_reply_text, txn_text,
};
