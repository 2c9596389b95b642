//! The settings of a ring in a plan.

use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A move can name one of this many equal ranges of the circle.
pub const RANGES: u32 = 32;

/// How many replicas a request waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RingQuorums {
    /// Replies for a read, from 1 to N.
    pub r: u32,
    /// Durable copies for a write, from 1 to N.
    pub w: u32,
    /// Whether other servers may replace unreachable homes.
    #[serde(default)]
    pub sloppy: bool,
}

impl fmt::Display for RingQuorums {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.sloppy { "sloppy" } else { "strict" };
        write!(f, "R = {}, W = {}, {kind}", self.r, self.w)
    }
}

/// The settings of a ring.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RingKnobs {
    /// The number of homes of each key.
    pub n: u32,
    /// The quorums of a client, until it chooses others.
    pub quorums: RingQuorums,
    /// The number of zones. The servers are assigned to them in turn.
    pub zones: u32,
    /// The number of virtual nodes of each initial member.
    pub virtual_nodes: u32,
    /// The last servers, this many, are no members until they join.
    pub spares: u32,
    /// Bytes that a server may send in a round of anti-entropy, and of handoff.
    pub round_bytes: u32,
    /// Size in bytes above which a server rewrites its log.
    pub rewrite_bytes: u32,
}

impl Default for RingKnobs {
    fn default() -> RingKnobs {
        RingKnobs {
            n: 3,
            quorums: RingQuorums { r: 2, w: 2, sloppy: false },
            zones: 1,
            virtual_nodes: 16,
            spares: 0,
            round_bytes: 64 << 10,
            rewrite_bytes: 64 << 10,
        }
    }
}

impl RingKnobs {
    /// The zone of a server, from 0.
    pub fn zone_of(&self, server: NodeId) -> u32 {
        (server.0 - 1) % self.zones
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == RingKnobs::default()
    }
}
