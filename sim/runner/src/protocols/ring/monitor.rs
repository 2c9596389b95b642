//! Passes the events of a ring to its oracle.

use crate::monitor::{ProtocolMonitor, ProtocolSummary, RunLedger};
use crate::recording::{Insight, StateSample};
use crate::reports::{OperatorReport, OperatorStep};
use history::{Call, Reply};
use labrpc::settings;
use labrpc::sim::{EventTime, Observed, Packet, SimCommand, View};
use labrpc::{Direction, Event, NodeId};
use sim_model::system::kv::{CallError, ClerkReply};
use sim_model::system::ring::{RingProbe, RingSystem, WriteOutcome};
use sim_oracle::ring::{RingClientStep, RingOracle, is_lww};
use sim_oracle::{LossKind, RingFact, waiver_scopes};
use sim_oracle::{MarkSet, runner_violation};
use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

pub struct RingMonitor {
    ledger: RunLedger,
    system: Arc<dyn RingSystem>,
    oracle: RingOracle,
    /// The running servers, if the run takes samples.
    probes: BTreeMap<NodeId, RingProbe>,
}

impl ProtocolMonitor for RingMonitor {
    fn ledger(&mut self) -> &mut RunLedger {
        &mut self.ledger
    }

    fn observe(
        &mut self,
        stamp: EventTime,
        seen: &Observed<'_>,
        _: &View<'_>,
        _: &mut Vec<SimCommand>,
    ) {
        if let Some(fact) = self.fact_of(seen) {
            self.with_oracle(|oracle| fact.tell(oracle));
        }
        self.ledger.disk_faults.observe(seen);
        match *seen {
            Observed::Reported { node, report } => {
                if let Some((node, step)) = node.zip(report.downcast_ref()) {
                    self.with_oracle(|oracle| oracle.server_step(node, step));
                } else if let Some((client, step)) = report.downcast_ref::<(u32, RingClientStep)>()
                {
                    self.with_oracle(|oracle| oracle.client_step(*client, step));
                    if let RingClientStep::Got(Some(_))
                    | RingClientStep::Written(WriteOutcome::Acknowledged) = step
                    {
                        self.ledger.coverage.count_work();
                    }
                    self.record_step(stamp, *client, step);
                }
            }
            Observed::Executed { command } => {
                if let Some(node) = command.node_losing_data() {
                    let is_emptied = matches!(command, SimCommand::Wipe { .. });
                    let faults = &self.ledger.disk_faults;
                    // A damaged disk that its server has refused already counts as lost.
                    let is_counted = faults.corrupted().and(faults.refused()).contains(node);
                    if self.system.operated().is_none() && !(is_emptied && is_counted) {
                        self.with_oracle(|oracle| oracle.disk_lost(!is_emptied));
                    }
                    let is_damaged =
                        matches!(command, SimCommand::Corrupt { .. } | SimCommand::Truncate { .. });
                    self.ledger.disk_faults.set_corrupted(node, is_damaged);
                }
            }
            Observed::Sent { packet, .. } => self.ledger.count_traffic(packet),
            Observed::Booting { node, .. } => self.ledger.disk_faults.booting(node),
            Observed::Crashed { node, .. } => _ = self.probes.remove(&node),
            _ => {}
        }
    }

    fn summary(&mut self) -> ProtocolSummary {
        ProtocolSummary {
            commits: self.oracle.acknowledged(),
            marks: take(&mut self.oracle.marks),
            waived: self.oracle.waived.iter().map(ToString::to_string).collect(),
            waiver_scopes: waiver_scopes(&self.oracle),
            ..ProtocolSummary::default()
        }
    }

    fn take_new_marks(&mut self) -> MarkSet {
        take(&mut self.oracle.new_marks)
    }

    fn sample(&self, seen: &Observed<'_>) -> Vec<(NodeId, StateSample)> {
        // At other events, a server may have changed keys that it has not reported yet.
        if !matches!(seen, Observed::Delivered { .. } | Observed::Timer { .. }) {
            return Vec::new();
        }
        self.probes.iter().map(|(node, probe)| (*node, StateSample::Ring(probe()))).collect()
    }
}

impl RingMonitor {
    pub fn new(ledger: RunLedger, system: Arc<dyn RingSystem>) -> RingMonitor {
        let mut oracle = RingOracle::new(ledger.plan.knobs.ring.n);
        if ledger.plan.settings.get(settings::RING_OLD_COPIES.name) == Some(&1) {
            oracle.expect_detection_of_old_copies();
        }
        oracle.is_absence_strict = ledger.plan.is_strict();
        RingMonitor { ledger, system, oracle, probes: BTreeMap::new() }
    }

    /// What an event shows about the disks and the procedures of an operated ring.
    fn fact_of(&self, seen: &Observed<'_>) -> Option<RingFact> {
        let ring = self.system.operated()?;
        let claims = |packet: &Packet| match packet.direction {
            Direction::OneWay => ring.claims(packet.kind, &packet.body),
            _ => Vec::new(),
        };
        Some(match *seen {
            Observed::Sent { packet, .. } => {
                RingFact::Sent { from: packet.from, to: packet.to, claims: claims(packet) }
            }
            Observed::Delivered { packet } if packet.direction == Direction::Reply => {
                RingFact::Replied { server: packet.from, to: packet.to }
            }
            Observed::Delivered { packet } => {
                RingFact::Delivered { from: packet.from, to: packet.to, claims: claims(packet) }
            }
            Observed::Crashed { node, .. } => RingFact::Crashed(node),
            Observed::Emitted { node, event: Event::Repaired { .. } } => RingFact::Repaired(node),
            Observed::Executed { command } => {
                let kind = match command {
                    SimCommand::Wipe { .. } => LossKind::Emptied,
                    SimCommand::RollBack { .. } => LossKind::Restored,
                    _ => LossKind::Damaged,
                };
                RingFact::DiskChanged(command.node_losing_data()?, kind)
            }
            Observed::Reported { report, .. } => {
                match report.downcast_ref::<OperatorReport>()?.clone() {
                    OperatorReport { operator, step: OperatorStep::Changes(change, server) } => {
                        RingFact::Changes { operator, change, server }
                    }
                    OperatorReport { operator, step: OperatorStep::Ended(Err(failure)) } => {
                        RingFact::Failed { operator, failure }
                    }
                    _ => return None,
                }
            }
            _ => return None,
        })
    }

    /// A server has read its disk. No event says what it has found.
    pub fn started(&mut self, node: NodeId, probe: &RingProbe) {
        self.ledger.record_insight(|| Insight::RingRecovered(node, probe()));
        if self.ledger.sample_one_in.is_some() {
            self.probes.insert(node, probe.clone());
        }
    }

    /// Only a key whose last writer wins is a register, so the history has no other keys.
    fn record_step(&mut self, stamp: EventTime, client: u32, step: &RingClientStep) {
        let answer = |reply| Ok(ClerkReply { reply, positions: Vec::new() });
        let result = match step.clone() {
            RingClientStep::Get { key, .. } | RingClientStep::Write { key, .. }
                if !is_lww(&key) =>
            {
                return;
            }
            RingClientStep::Get { key, .. } => {
                return self.ledger.history.invoked(stamp, client, &Call::Get { key });
            }
            RingClientStep::Write { key, value: Some(value), .. } => {
                return self.ledger.history.invoked(stamp, client, &Call::Put { key, value });
            }
            // The reply to a delete must say whether the key existed, so its outcome stays unknown.
            RingClientStep::Write { key, value: None, .. } => {
                self.ledger.history.invoked(stamp, client, &Call::Delete { key });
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
        self.ledger.history.returned(stamp, client, Some(&result));
    }

    /// Calls the oracle of the ring, and reports the violations that it finds.
    pub fn with_oracle(&mut self, call: impl FnOnce(&mut RingOracle)) {
        RingFact::Now(self.ledger.stamp).tell(&mut self.oracle);
        call(&mut self.oracle);
        for (check, detail) in take(&mut self.oracle.violations) {
            self.ledger.violate(runner_violation(check, detail, self.ledger.stamp));
        }
    }
}
