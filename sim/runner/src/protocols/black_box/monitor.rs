//! Follows the events of a black box: its traffic, and the history of its clients.

use crate::monitor::{ProtocolMonitor, RunLedger};
use crate::reports::ClientReport;
use labrpc::Event;
use labrpc::sim::{EventTime, Observed, SimCommand, View};
use sim_oracle::Violation;

pub struct BlackBoxMonitor {
    pub ledger: RunLedger,
}

impl ProtocolMonitor for BlackBoxMonitor {
    fn ledger(&mut self) -> &mut RunLedger {
        &mut self.ledger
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
            (Observed::Emitted { event: Event::Role { .. }, .. }, _) => {
                self.ledger.waiters.wake_all()
            }
            _ => {}
        }
    }
}
