//! The settings of a node of the ring.

use super::bugs::Bug;
use super::membership::MemberTable;
use bytes::Bytes;
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How many replicas a request waits for (§4.5).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Quorums {
    /// A read waits for this many replies, from 1 to N.
    pub r: usize,
    /// A write waits for this many durable copies, from 1 to N.
    pub w: usize,
    /// Whether other nodes may replace unreachable homes (§4.6). A read can then miss an
    /// acknowledged write, even if R + W > N. But only homes can report that a key is absent.
    pub sloppy: bool,
}

/// The settings of a node. All nodes need the same `seeds`, `n` and `lww_prefixes`.
#[derive(Clone, Debug)]
pub struct RingConfig {
    /// The id of this node.
    pub me: NodeId,
    /// The failure domain of this node, such as a rack. It is used when the node joins.
    pub zone: u32,
    /// The members with which the ring began. A node that is not among them can join later.
    pub seeds: MemberTable,
    /// Further nodes that may be members. A new node needs them if all seeds have left.
    pub contacts: Vec<NodeId>,
    /// The number of homes of each key.
    pub n: usize,
    /// The quorums of a request that names none.
    pub quorums: Quorums,
    /// Keys with these prefixes have no siblings: the last writer wins.
    pub lww_prefixes: Vec<Bytes>,
    /// The interval of gossip, handoff, anti-entropy and the collection of tombstones.
    pub round: Duration,
    /// A coordinator asks again after this time. With a sloppy quorum, it also asks more nodes.
    pub retry: Duration,
    /// A coordinator gives up after this time, not counting the time in which a link is busy.
    pub timeout: Duration,
    /// About the bytes that handoff and anti-entropy may send in a round. A slow link gets fewer.
    pub round_bytes: u64,
    /// The number of members to which a node sends each report of its load.
    pub load_fanout: usize,
    /// A checkpoint begins when the log has grown by this many bytes, and by the size of a
    /// snapshot.
    pub rewrite_after: u64,
    /// The wall-clock time at which the node's clock shows zero. Only last-writer-wins uses it.
    pub clock_offset: Duration,
    /// The planted bug.
    pub bug: Option<Bug>,
}

impl RingConfig {
    /// The settings for N = 3, R = 2 and W = 2, with a sloppy quorum.
    pub fn new(me: NodeId, seeds: MemberTable) -> RingConfig {
        RingConfig {
            me,
            zone: seeds.get(&me).map_or(0, |member| member.zone),
            seeds,
            contacts: Vec::new(),
            n: 3,
            quorums: Quorums { r: 2, w: 2, sloppy: true },
            lww_prefixes: Vec::new(),
            round: Duration::from_millis(250),
            retry: Duration::from_millis(100),
            timeout: Duration::from_secs(1),
            round_bytes: 1 << 20,
            load_fanout: 4,
            rewrite_after: 32 << 20,
            clock_offset: Duration::ZERO,
            bug: None,
        }
    }

    /// Whether the last writer of this key wins.
    pub fn is_lww(&self, key: &[u8]) -> bool {
        self.lww_prefixes.iter().any(|prefix| key.starts_with(prefix))
    }
}
