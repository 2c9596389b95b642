//! Records the history of the clients of a key/value service.

use history::{History, OpId, OperationError, Recorder};
use history::{HistoryView, KvCall, TxnTable};
use labrpc::sim::EventTime;
use sim_model::system::kv::{CallError, ClerkReply};
use sim_oracle::event_at;
use std::collections::BTreeMap;

/// A recorder that takes the times and the replies of a simulation.
#[derive(Default)]
pub struct HistoryRecorder {
    recorder: Recorder,
    txns: TxnTable,
    /// The latest operation of each process.
    latest: BTreeMap<u32, OpId>,
}

impl HistoryRecorder {
    pub fn invoked(&mut self, stamp: EventTime, process: u32, call: &KvCall) {
        let id = OpId(self.recorder.history.operations.len());
        self.latest.insert(process, id);
        self.recorder.invoke(process, self.txns.add(id, call.clone()), event_at(stamp));
    }

    /// Ends a client's open operation, and returns its call. Without a result, returns `None`, and
    /// the outcome of the operation stays unknown.
    pub fn returned(
        &mut self,
        stamp: EventTime,
        process: u32,
        result: Option<&Result<ClerkReply, CallError>>,
    ) -> Option<KvCall> {
        let known = match result {
            Some(Ok(answer)) => Ok(answer.reply.clone()),
            Some(Err(CallError::Refused | CallError::Unsupported)) => {
                Err(OperationError::NotExecuted)
            }
            Some(Err(CallError::Unknown)) | None => Err(OperationError::Unknown),
        };
        self.recorder.complete(process, known, event_at(stamp))?;
        result.map(|_| self.view().operation(self.latest[&process]).to_call())
    }

    /// Adds a fault, or its end.
    pub fn annotate(&mut self, stamp: EventTime, what: String, detail: String) {
        self.recorder.annotate(what, detail, event_at(stamp));
    }

    pub fn view(&self) -> HistoryView<'_> {
        HistoryView { history: &self.recorder.history, txns: Some(&self.txns) }
    }

    /// The history for a report, and the transactions that it cannot hold.
    pub fn finish(mut self) -> (History, TxnTable) {
        self.txns.move_into(&mut self.recorder.history);
        (self.recorder.history, self.txns)
    }
}
