//! Records the history of the clients of a key/value service.

use crate::history::{Call, History, OpId, Outcome};
use crate::oracle::event_at;
use crate::system::kv::{CallError, ClerkReply};
use labrpc::sim::EventTime;
use std::collections::BTreeMap;

/// The history so far, and the operation that each client has open.
#[derive(Default)]
pub struct HistoryRecorder {
    pub history: History,
    open: BTreeMap<u32, OpId>,
}

impl HistoryRecorder {
    pub fn invoked(&mut self, stamp: EventTime, process: u32, call: &Call) {
        let op = self.history.invoke(process, call.clone(), event_at(stamp));
        self.open.insert(process, op);
    }

    /// Ends a client's open operation, and returns its call. Without a result, returns `None`, and
    /// the outcome of the operation stays unknown.
    pub fn returned(
        &mut self,
        stamp: EventTime,
        process: u32,
        result: Option<&Result<ClerkReply, CallError>>,
    ) -> Option<&Call> {
        let op = self.open.remove(&process)?;
        let outcome = match result? {
            Ok(answer) => Outcome::Ok { reply: answer.reply.clone(), at: event_at(stamp) },
            Err(CallError::Refused | CallError::Unsupported) => {
                Outcome::Fail { at: event_at(stamp) }
            }
            Err(CallError::Unknown) => Outcome::Unknown,
        };
        self.history.ret(op, outcome);
        Some(&self.history.operations[op.0].call)
    }

    /// Adds a fault, or its end.
    pub fn annotate(&mut self, stamp: EventTime, what: String, detail: String) {
        self.history.annotate(event_at(stamp), what, detail);
    }
}
