//! Counts messages and bytes by kind.

use labrpc::sim::Packet;
use labrpc::{Direction, Kind};
use std::ops::{AddAssign, Sub};

/// A number of messages, and the size of their bodies.
#[derive(Clone, Copy, Debug, Default)]
pub struct Traffic {
    pub messages: u64,
    pub bytes: u64,
}

impl AddAssign for Traffic {
    fn add_assign(&mut self, other: Traffic) {
        self.messages += other.messages;
        self.bytes += other.bytes;
    }
}

impl Sub for Traffic {
    type Output = Traffic;

    fn sub(self, other: Traffic) -> Traffic {
        Traffic { messages: self.messages - other.messages, bytes: self.bytes - other.bytes }
    }
}

/// What was sent since the counter was created.
#[derive(Clone, Debug, Default)]
pub struct TrafficCounter(Vec<(Kind, Direction, Traffic)>);

impl TrafficCounter {
    pub fn sent(&mut self, packet: &Packet) {
        let (kind, direction) = (packet.kind, packet.direction);
        let known = self.0.iter().position(|(of, goes, _)| (*of, *goes) == (kind, direction));
        let at = known.unwrap_or_else(|| {
            self.0.push((kind, direction, Traffic::default()));
            self.0.len() - 1
        });
        self.0[at].2 += Traffic { messages: 1, bytes: packet.body.len() as u64 };
    }

    /// The traffic of all kinds and directions that `counts` selects.
    pub fn sum(&self, counts: impl Fn(Kind, Direction) -> bool) -> Traffic {
        let mut sum = Traffic::default();
        for (kind, direction, traffic) in &self.0 {
            if counts(*kind, *direction) {
                sum += *traffic;
            }
        }
        sum
    }
}
