//! The timers of release 0.1.3, which a plan without the setting `linux_tcp` still runs with.
//! Connections never time out, and each node probes its half-open ones whatever their options.

use crate::network::Kernels;
use crate::segment::{Segment, SegmentContent};
use crate::timers::Backoff;
use labrpc::{NodeId, Time};
use std::time::Duration;

pub(crate) const PROBE_PERIOD: Duration = Duration::from_secs(15);
pub(crate) const ENDLESS_BACKOFF: Backoff = Backoff {
    first: Duration::from_millis(200),
    longest: Duration::from_secs(2),
    retries: u32::MAX,
};

impl Kernels {
    /// Sends the probes if they are due, and returns when the next ones are.
    pub(crate) fn probe_half_open(&mut self, node: NodeId, now: Time) -> Time {
        if self.kernel(node).next_probes <= now {
            self.kernel(node).next_probes = now + PROBE_PERIOD;
            let open = self.ends.iter().filter(|(id, end)| {
                id.node == node && end.error.is_none() && end.output.on_the_way.is_empty()
            });
            let lost = open.map(|(id, _)| id.other()).filter(|it| !self.ends.contains_key(it));
            for to in Vec::from_iter(lost) {
                self.post(Segment { to, place: None, content: SegmentContent::KeepAlive });
            }
        }
        self.kernel(node).next_probes
    }
}
