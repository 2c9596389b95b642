//! Follows the events of a black box: its traffic, and the history of its clients.

use crate::monitor::{ProtocolMonitor, RunLedger};
use crate::reports::ClientReport;
use labrpc::sim::{EventTime, NodeSet, Observed, Packet, SimCommand, View};
use labrpc::{Event, NodeId};
use sim_oracle::Violation;
use std::collections::VecDeque;

/// The number of messages between servers that decide which server is the busiest.
const RECENT_MESSAGES: usize = 64;

pub struct BlackBoxMonitor {
    ledger: RunLedger,
    /// The sender and the receiver of each.
    recent_messages: VecDeque<[NodeId; 2]>,
}

impl BlackBoxMonitor {
    pub fn new(ledger: RunLedger) -> BlackBoxMonitor {
        BlackBoxMonitor { ledger, recent_messages: VecDeque::new() }
    }

    fn remember(&mut self, packet: &Packet) {
        if packet.from.max(packet.to).0 <= self.ledger.plan.server_count() {
            self.recent_messages.truncate(RECENT_MESSAGES - 1);
            self.recent_messages.push_front([packet.from, packet.to]);
        }
    }
}

impl ProtocolMonitor for BlackBoxMonitor {
    fn ledger(&mut self) -> &mut RunLedger {
        &mut self.ledger
    }

    fn busiest(&self, among: NodeSet) -> Option<NodeId> {
        let messages = || self.recent_messages.iter();
        // Two servers always tie, so the latest sender wins.
        let latest_sender = messages().next().map(|[from, _]| from);
        among.iter().max_by_key(|node| {
            (messages().filter(|ends| ends.contains(node)).count(), latest_sender == Some(node))
        })
    }

    fn at_end(&mut self, stamp: EventTime, _: u64) -> Option<Violation> {
        self.ledger.check_history(stamp, None)
    }

    fn observe(
        &mut self,
        stamp: EventTime,
        seen: &Observed<'_>,
        _: &View<'_>,
        _: &mut Vec<SimCommand>,
    ) {
        self.ledger.disk_faults.observe(seen);
        match (seen, ClientReport::of(seen)) {
            (_, Some(ClientReport::Invoked { process, call })) => {
                self.ledger.history.invoked(stamp, *process, call);
            }
            (_, Some(ClientReport::Returned { process, result })) => {
                self.ledger.history.returned(stamp, *process, result.as_ref());
            }
            (Observed::Sent { packet, sending }, _) => {
                self.ledger.count_sent(packet, *sending);
                if self.ledger.recording.is_some() {
                    self.ledger.decode(packet);
                }
            }
            (Observed::Delivered { packet }, _) => self.remember(packet),
            (Observed::Emitted { event: Event::Role { .. }, .. }, _) => {
                self.ledger.waiters.wake_all()
            }
            _ => {}
        }
    }
}
