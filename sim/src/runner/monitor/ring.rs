//! Passes the events of a ring to its oracle. The checks of Raft see none of them.

use super::Monitor;
use crate::history::{Call, Reply};
use crate::oracle::ring::{RingClientStep, RingOracle, describe, is_lww};
use crate::oracle::runner_violation;
use crate::runner::TraceLevel;
use crate::system::kv::{CallError, ClerkReply};
use crate::system::ring::{RingStep, WriteOutcome};
use bytes::Bytes;
use labrpc::sim::{EventTime, Observed, SimCommand};

impl Monitor {
    pub(super) fn observe_ring(&mut self, stamp: EventTime, seen: &Observed<'_>) {
        match *seen {
            Observed::Reported { node, report } => {
                if let Some((node, step)) = node.zip(report.downcast_ref()) {
                    self.with_ring_oracle(|oracle| oracle.server_step(node, step));
                    if let Some(trace) = &mut self.trace {
                        trace.write(stamp, Some(node), TraceLevel::Milestones, server_text(step));
                    }
                } else if let Some((client, step)) = report.downcast_ref::<(u32, RingClientStep)>()
                {
                    self.with_ring_oracle(|oracle| oracle.client_step(*client, step));
                    self.record_ring_step(stamp, *client, step);
                    if let Some(trace) = &mut self.trace {
                        let text = format!("client {client} {}", client_text(step));
                        trace.write(stamp, None, TraceLevel::Milestones, text);
                    }
                }
                return;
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
        self.trace.iter_mut().for_each(|trace| trace.write_undecoded(stamp, seen));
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

fn text(bytes: &Bytes) -> std::borrow::Cow<'_, str> {
    String::from_utf8_lossy(bytes)
}

fn server_text(step: &RingStep) -> String {
    match step {
        RingStep::Minted { key, dot, .. } => format!("coordinates {} as {dot}", text(key)),
        RingStep::Changed { key, after, .. } => format!("has {} = {}", text(key), describe(after)),
        RingStep::HandedOff { key } => format!("has handed off {}", text(key)),
        RingStep::Collected { key } => format!("forgets the tombstone of {}", text(key)),
        RingStep::Moved { virtual_nodes } => format!("has {virtual_nodes} virtual nodes"),
    }
}

fn client_text(step: &RingClientStep) -> String {
    match step {
        RingClientStep::Get { key, quorums } => format!("invokes: get {} ({quorums})", text(key)),
        RingClientStep::Write { key, value: Some(value), quorums } => {
            format!("invokes: put {} = {} ({quorums})", text(key), text(value))
        }
        RingClientStep::Write { key, value: None, quorums } => {
            format!("invokes: delete {} ({quorums})", text(key))
        }
        RingClientStep::Got(Some(values)) => format!("returns: {}", describe(values)),
        RingClientStep::Written(WriteOutcome::Acknowledged) => "returns: ok".into(),
        RingClientStep::Written(WriteOutcome::Unknown) => "returns: unknown outcome".into(),
        RingClientStep::Got(None) | RingClientStep::Written(WriteOutcome::Refused) => {
            "returns: not executed".into()
        }
    }
}
