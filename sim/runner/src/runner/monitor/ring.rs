//! Passes the events of a ring to its oracle. The checks of Raft see none of them.

use super::Monitor;
use crate::history::{Call, Reply};
use crate::oracle::ring::{RingClientStep, RingOracle, is_lww};
use crate::oracle::runner_violation;
use crate::system::kv::{CallError, ClerkReply};
use crate::system::ring::WriteOutcome;
use labrpc::sim::{EventTime, Observed, SimCommand};

impl Monitor {
    pub(super) fn observe_ring(&mut self, stamp: EventTime, seen: &Observed<'_>) {
        match *seen {
            Observed::Reported { node, report } => {
                if let Some((node, step)) = node.zip(report.downcast_ref()) {
                    self.with_ring_oracle(|oracle| oracle.server_step(node, step));
                } else if let Some((client, step)) = report.downcast_ref::<(u32, RingClientStep)>()
                {
                    self.with_ring_oracle(|oracle| oracle.client_step(*client, step));
                    self.record_ring_step(stamp, *client, step);
                }
            }
            Observed::Executed { command } => {
                if let Some(node) = command.node_losing_data() {
                    let is_emptied = matches!(command, SimCommand::Wipe { .. });
                    self.with_ring_oracle(|oracle| oracle.disk_lost(!is_emptied));
                    let is_damaged = matches!(command, SimCommand::Corrupt { .. });
                    self.disks.faults.set_corrupted(node, is_damaged);
                }
            }
            Observed::Booting { node, .. } => self.disks.faults.booting(node),
            _ => {}
        }
    }

    /// Only a key whose last writer wins is a register, so the history has no other keys.
    fn record_ring_step(&mut self, stamp: EventTime, client: u32, step: &RingClientStep) {
        let answer = |reply| Ok(ClerkReply { reply, positions: Vec::new() });
        let result = match step.clone() {
            RingClientStep::Get { key, .. } | RingClientStep::Write { key, .. }
                if !is_lww(&key) =>
            {
                return;
            }
            RingClientStep::Get { key, .. } => {
                return self.history.invoked(stamp, client, &Call::Get { key });
            }
            RingClientStep::Write { key, value: Some(value), .. } => {
                return self.history.invoked(stamp, client, &Call::Put { key, value });
            }
            // The reply to a delete must say whether the key existed, so its outcome stays unknown.
            RingClientStep::Write { key, value: None, .. } => {
                self.history.invoked(stamp, client, &Call::Delete { key });
                Err(CallError::Unknown)
            }
            RingClientStep::Got(Some(mut values)) => {
                answer(Reply::Value { value: values.pop(), version: 0 })
            }
            RingClientStep::Written(WriteOutcome::Acknowledged) => {
                answer(Reply::Written { version: 0 })
            }
            RingClientStep::Written(WriteOutcome::Unknown) => Err(CallError::Unknown),
            _ => Err(CallError::Refused),
        };
        self.history.returned(stamp, client, Some(&result));
    }

    /// Calls the oracle of the ring, and reports the violations that it finds.
    pub fn with_ring_oracle(&mut self, call: impl FnOnce(&mut RingOracle)) {
        let oracle = self.ring.as_mut().expect("the system is a ring");
        call(oracle);
        for (check, detail) in std::mem::take(&mut oracle.violations) {
            self.violate(runner_violation(check, detail, self.oracles.stamp));
        }
    }
}
