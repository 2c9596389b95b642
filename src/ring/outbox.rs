//! What the core asks its driver to do, and the rule that a promise leaves only after its write.

use super::core::RingEvent;
use super::message::{Envelope, RingReply};
use super::store::StoreRecord;
use labrpc::{NodeId, SourceLine};
use std::mem::take;

/// Something to send.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Output {
    /// A message to a node.
    Message(NodeId, Envelope),
    /// The end of the request with this number. `None`: the client gets no reply.
    Reply(u64, Option<RingReply>),
}

/// The work for the driver.
#[derive(Debug, Default)]
pub struct RingReady {
    /// Report these first.
    pub events: Vec<(RingEvent, SourceLine)>,
    /// Send these now.
    pub outputs: Vec<Output>,
    /// Append these to the log and sync it, then pass [`RingInput::Durable`](super::RingInput).
    /// Until then, no more records come: they collect for the next sync.
    pub records: Vec<StoreRecord>,
}

#[derive(Default)]
pub(super) struct RingOutbox {
    pub ready: RingReady,
    /// Outputs that wait for `ready.records`.
    after_next_write: Vec<Output>,
    /// Outputs that wait for the running write, if there is one.
    after_running_write: Option<Vec<Output>>,
}

impl RingOutbox {
    /// Sends the output when all records so far are durable.
    pub fn when_durable(&mut self, output: Output) {
        if self.ready.records.is_empty() {
            self.after_running_write.as_mut().unwrap_or(&mut self.ready.outputs).push(output);
        } else {
            self.after_next_write.push(output);
        }
    }

    pub fn write_finished(&mut self) {
        self.ready.outputs.extend(self.after_running_write.take().into_iter().flatten());
    }

    pub fn take_ready(&mut self) -> RingReady {
        let mut ready = take(&mut self.ready);
        if self.after_running_write.is_some() {
            self.ready.records = take(&mut ready.records);
        } else if !ready.records.is_empty() {
            self.after_running_write = Some(take(&mut self.after_next_write));
        }
        ready
    }
}
