//! Finds the homes of a key, by consistent hashing with virtual nodes (§4.2, §4.3).
//!
//! Keys and virtual nodes are hashed to positions on a circle. The homes of a key are the first
//! nodes after its position. So a node that joins or leaves moves only the keys next to its own
//! positions. A node with more virtual nodes gets more keys: their number is its weight.

use super::bugs::bug;
use super::config::RingConfig;
use super::membership::{Member, MemberTable};
use labrpc::NodeId;
use std::collections::BTreeSet;
use std::sync::Arc;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The position of a key on the circle.
pub fn position(key: &[u8]) -> u64 {
    xxh3_64(key)
}

/// For statistics, the circle is divided into this many equal ranges.
pub const RANGES: u32 = 1 << RANGE_BITS;
const RANGE_BITS: u32 = 5;

/// The range of a key, from 0.
pub fn range_of(key: &[u8]) -> u32 {
    range_at(position(key))
}

pub fn range_at(position: u64) -> u32 {
    (position >> (u64::BITS - RANGE_BITS)) as u32
}

/// A virtual node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct VirtualNode {
    position: u64,
    node: NodeId,
    zone: u32,
}

/// One assignment of all keys to nodes.
pub struct Placement {
    config: Arc<RingConfig>,
    /// Ordered by position.
    circle: Vec<VirtualNode>,
    /// The numbers of nodes and of zones on the circle.
    nodes: usize,
    zones: usize,
}

impl Placement {
    /// Places the virtual nodes of the members. The `mover` gets the number that it is moving to.
    /// Removed members move together, or one would become the new home for the keys of another.
    pub fn new(config: Arc<RingConfig>, members: &MemberTable, mover: Option<NodeId>) -> Placement {
        let mut placement = Placement { config, circle: Vec::new(), nodes: 0, zones: 0 };
        let mut zones = BTreeSet::new();
        let is_removed = |node| members.get(&node).is_some_and(Member::is_removed);
        for (&node, member) in members {
            let moves = mover.is_some_and(|it| it == node || is_removed(it) && is_removed(node));
            let count = if moves { member.target } else { member.virtual_nodes };
            let zone = if bug!(placement, ZoneIgnoredAfterJoin) && member.version > 0 {
                u32::MAX - node.0
            } else {
                member.zone
            };
            placement.circle.extend((0..count).map(|nth| {
                let mut position = xxh3_64_with_seed(&nth.to_le_bytes(), node.0.into());
                if let Some(&range) = member.ranges.get(&nth) {
                    position =
                        u64::from(range) << (u64::BITS - RANGE_BITS) | position >> RANGE_BITS;
                }
                VirtualNode { position, node, zone }
            }));
            if count > 0 {
                placement.nodes += 1;
                zones.insert(zone);
            }
        }
        placement.zones = zones.len();
        placement.circle.sort_unstable();
        placement
    }

    /// The first and the last position between the two virtual nodes around a position.
    pub fn arc(&self, position: u64) -> (u64, u64) {
        let (before, after) =
            self.circle.split_at(self.circle.partition_point(|it| it.position < position));
        let first = before.last().map_or(0, |it| it.position + 1);
        (first, after.first().map_or(u64::MAX, |it| it.position))
    }

    /// The position and the node of each virtual node, in order.
    pub fn circle(&self) -> impl Iterator<Item = (u64, NodeId)> {
        self.circle.iter().map(|virtual_node| (virtual_node.position, virtual_node.node))
    }

    fn clockwise(&self, position: u64) -> impl Iterator<Item = &VirtualNode> {
        let first = self.circle.partition_point(|virtual_node| virtual_node.position < position);
        self.circle[first..].iter().chain(&self.circle[..first])
    }

    /// The N homes of a position, or all nodes if there are fewer. They are in as many different
    /// zones as possible.
    pub fn homes(&self, position: u64) -> Vec<NodeId> {
        let count = self.config.n.min(self.nodes);
        let mut repeats_left = count.saturating_sub(self.zones);
        let mut homes = Vec::with_capacity(count);
        let mut zones = Vec::with_capacity(count);
        for &VirtualNode { node, zone, .. } in self.clockwise(position) {
            if homes.len() == count {
                break;
            }
            if homes.contains(&node) && !bug!(self, SameMachineTwice) {
                continue;
            }
            if zones.contains(&zone) {
                let Some(left) = repeats_left.checked_sub(1) else { continue };
                repeats_left = left;
            }
            homes.push(node);
            zones.push(zone);
        }
        homes
    }

    /// All nodes, in the order in which they follow a position.
    pub fn successors(&self, position: u64) -> impl Iterator<Item = NodeId> {
        let mut seen = BTreeSet::new();
        let nodes = self.clockwise(position).map(|virtual_node| virtual_node.node);
        nodes.filter(move |node| seen.insert(*node)).take(self.nodes)
    }
}
