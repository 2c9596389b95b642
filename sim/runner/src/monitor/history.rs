//! Records the history of the clients of a key/value service.

use history::{Call, OperationError, Recorder};
use labrpc::sim::EventTime;
use sim_model::system::kv::{CallError, ClerkReply};
use sim_oracle::event_at;
use std::ops::{Deref, DerefMut};

/// A recorder that takes the times and the replies of a simulation.
#[derive(Default)]
pub struct HistoryRecorder(Recorder);

impl HistoryRecorder {
    pub fn invoked(&mut self, stamp: EventTime, process: u32, call: &Call) {
        self.0.invoke(process, call.clone(), event_at(stamp));
    }

    /// Ends a client's open operation, and returns its call. Without a result, returns `None`, and
    /// the outcome of the operation stays unknown.
    pub fn returned(
        &mut self,
        stamp: EventTime,
        process: u32,
        result: Option<&Result<ClerkReply, CallError>>,
    ) -> Option<&Call> {
        let known = match result {
            Some(Ok(answer)) => Ok(answer.reply.clone()),
            Some(Err(CallError::Refused | CallError::Unsupported)) => {
                Err(OperationError::NotExecuted)
            }
            Some(Err(CallError::Unknown)) | None => Err(OperationError::Unknown),
        };
        self.0.complete(process, known, event_at(stamp)).filter(|_| result.is_some())
    }

    /// Adds a fault, or its end.
    pub fn annotate(&mut self, stamp: EventTime, what: String, detail: String) {
        self.0.annotate(what, detail, event_at(stamp));
    }
}

impl Deref for HistoryRecorder {
    type Target = Recorder;

    fn deref(&self) -> &Recorder {
        &self.0
    }
}

impl DerefMut for HistoryRecorder {
    fn deref_mut(&mut self) -> &mut Recorder {
        &mut self.0
    }
}
