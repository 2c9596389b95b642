//! Adds each event to the recording, after the checks have seen it.

use super::{Monitor, RECENT};
use crate::runner::recording::{Insight, StateSample};
use crate::system::ring::RingProbe;
use labrpc::sim::{Digest, EventTime, Observed, View};
use labrpc::{Event, NodeId};
use std::mem::take;

impl Monitor {
    /// Adds to the current event, if the run is recorded.
    pub(super) fn record_insight(&mut self, insight: impl FnOnce() -> Insight) {
        if let Some(recording) = &mut self.recording {
            recording.add_insight(self.oracles.stamp.nth, insight());
        }
    }

    /// A server of a ring has read its disk. No event says what it has found.
    pub fn ring_server_started(&mut self, node: NodeId, probe: &RingProbe) {
        self.record_insight(|| Insight::RingRecovered(node, probe()));
        if self.sample_one_in.is_some() {
            self.ring_probes.insert(node, probe.clone());
        }
    }

    pub(super) fn record(&mut self, stamp: EventTime, seen: &Observed<'_>, world: &View<'_>) {
        let Some(recording) = &mut self.recording else { return };
        let mut wire = None;
        match *seen {
            Observed::Sent { packet, .. } => {
                let (number, summary) = self.recently_sent[packet.number as usize % RECENT];
                wire = summary.filter(|_| number == packet.number);
            }
            Observed::Emitted {
                node,
                event: Event::Recovered { .. } | Event::Truncated { .. } | Event::Installed { .. },
            } if self.oracles.group_of(node).is_some() => {
                let members = self.oracles.ghost_state_of_server(node).configuration_of(node);
                recording.add_insight(stamp.nth, Insight::Members(members));
            }
            Observed::Crashed { node, .. } => _ = self.ring_probes.remove(&node),
            _ => {}
        }
        recording.add(stamp.at, seen, world.source(), wire);
        let marks = match &mut self.ring {
            Some(ring) => take(&mut ring.new_marks),
            None => self.oracles.take_new_marks().or(take(&mut self.marks.new)),
        };
        if !marks.is_empty() {
            recording.add_insight(stamp.nth, Insight::Marks(marks));
        }
        if self
            .sample_one_in
            .is_some_and(|n| Digest::of(&(stamp.nth, stamp.at.nanos())).is_multiple_of(n))
        {
            self.sample(stamp.nth, seen);
        }
    }

    fn sample(&mut self, event: u64, seen: &Observed<'_>) {
        let Some(recording) = &mut self.recording else { return };
        if self.ring.is_none() {
            for node in (1..).map(NodeId).take_while(|node| self.oracles.group_of(*node).is_some())
            {
                let known = self.oracles.ghost_state_of_server(node);
                let server = Box::new(known.server(node).clone());
                recording.samples.push((
                    event,
                    node,
                    StateSample::Raft(server, known.configuration_of(node)),
                ));
            }
        } else if matches!(seen, Observed::Delivered { .. } | Observed::Timer { .. }) {
            // At other events, a server may have changed keys that it has not reported yet.
            let probes = self.ring_probes.iter();
            recording
                .samples
                .extend(probes.map(|(node, it)| (event, *node, StateSample::Ring(it()))));
        }
    }
}
