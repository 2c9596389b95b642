//! Follows the events of a black box: its traffic, and the history of its clients.

use super::{Monitor, RECENT};
use crate::runner::reports::ClientReport;
use labrpc::Event;
use labrpc::sim::{EventTime, Observed, SendOutcome};

impl Monitor {
    pub(super) fn observe_black_box(&mut self, stamp: EventTime, seen: &Observed<'_>) {
        match (seen, ClientReport::of(seen)) {
            (_, Some(ClientReport::Invoked { process, call })) => {
                self.history.invoked(stamp, *process, call);
            }
            (_, Some(ClientReport::Returned { process, result })) => {
                self.history.returned(stamp, *process, result.as_ref());
            }
            (Observed::Sent { packet, sending }, _) => {
                if let Some(traffic) = &mut self.traffic {
                    traffic.sent(packet);
                }
                if *sending == SendOutcome::Held {
                    self.waiters.wake_all();
                }
                if self.recording.is_some() {
                    let summary = (packet.number, self.decode(packet));
                    self.recently_sent[packet.number as usize % RECENT] = summary;
                }
            }
            (Observed::Emitted { event: Event::Role { .. }, .. }, _) => self.waiters.wake_all(),
            _ => {}
        }
    }
}
