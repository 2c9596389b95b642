//! Writes the events of a node to the log, and counts them.

use crate::event::{Event, ShardChange};
use crate::id::NodeId;
use crate::locks::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// The number of events of each kind.
#[derive(Default)]
pub(crate) struct EventLog {
    counts: Mutex<BTreeMap<&'static str, u64>>,
}

impl EventLog {
    pub fn record(&self, node: NodeId, event: &Event) {
        *lock(&self.counts).entry(event.name()).or_default() += 1;
        // The level of a `tracing` event must be a constant, so each level needs its own call.
        macro_rules! say {
            ($say:ident) => {
                tracing::$say!(target: "shardlab::event", %node, event = event.name(), "{}", event.describe(size))
            };
        }
        match event {
            Event::Halted { .. } => say!(error),
            Event::ShardConfigRefused { .. }
            | Event::ShardMissing { .. }
            | Event::EntriesLost { .. }
            | Event::RepairStarted { .. }
            | Event::LogLost { .. }
            | Event::Repaired { .. }
            | Event::Shard { change: ShardChange::Unreadable { .. }, .. } => say!(warn),
            Event::Role { .. } => say!(info),
            _ => say!(debug),
        }
    }

    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        lock(&self.counts).clone()
    }
}

/// Logs contain only the size of a command, because its content may be confidential.
fn size(command: &[u8]) -> String {
    format!(" {} bytes", command.len())
}
