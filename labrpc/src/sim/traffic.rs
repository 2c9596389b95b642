//! A sample of the latest messages of a run. It tells a person who waits what the run is doing.

use crate::message::Kind;
use std::collections::VecDeque;

/// One in this many messages is a sample. A prime does not follow the rhythm of a protocol.
pub(super) const SAMPLED_EVERY: u64 = 251;
const KEPT: usize = 32;

/// The virtual time in nanoseconds and the kind of each sample.
#[derive(Default)]
pub(super) struct TrafficSamples(VecDeque<(u64, Kind)>);

impl TrafficSamples {
    pub(super) fn add(&mut self, now: u64, kind: Kind) {
        if self.0.len() == KEPT {
            self.0.pop_front();
        }
        self.0.push_back((now, kind));
    }

    pub(super) fn describe(&self) -> Option<String> {
        let (first, last) = (self.0.front()?.0, self.0.back()?.0);
        let mut text = format!("at {:.1} simulated s", last as f64 / 1e9);
        let messages = (self.0.len() as u64 - 1) * SAMPLED_EVERY;
        if let Some(rate) = (messages * 1_000_000_000).checked_div(last - first) {
            let count = |kind: &Kind| self.0.iter().filter(|it| it.1 == *kind).count();
            let kind = self.0.iter().map(|it| it.1).max_by_key(count)?;
            text += &format!(" with {rate} messages/s, most often `{kind}`");
        }
        Some(text)
    }
}

#[test]
fn a_storm_replaces_the_calm_before_it() {
    let mut samples = TrafficSamples::default();
    assert_eq!(samples.describe(), None);
    samples.add(0, Kind::new("read"));
    assert_eq!(samples.describe().unwrap(), "at 0.0 simulated s");
    for millis in 2_000..=2_100 {
        samples.add(millis * 1_000_000, Kind::new(if millis % 4 == 0 { "read" } else { "gossip" }));
    }
    let storm = "at 2.1 simulated s with 251000 messages/s, most often `gossip`";
    assert_eq!(samples.describe().unwrap(), storm);
}
