//! What a node knows about the ring, for operators.

use super::core::RingNode;
use super::load::{NodeLoad, RangeLoad};
use super::membership::{Member, MemberTable};
use super::merkle::KeyRange;
use super::message::RingMessage;
use super::placement::RANGES;
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The ring, as one node knows it. What it knows about the others is some seconds old.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RingStatus {
    /// The node that has answered.
    pub node: NodeId,
    /// All nodes that have ever been members.
    pub members: BTreeMap<NodeId, MemberStatus>,
    /// The keys that this node still has to hand off, at this moment.
    pub hints: u64,
}

/// What a node knows about a member, or about itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MemberStatus {
    /// What the member has announced.
    pub row: Member,
    /// Whether the node believes that the member is unreachable.
    pub is_dead: bool,
    /// The latest report of the member. `None` until one has arrived.
    pub load: Option<NodeLoad>,
    /// The node's digest of the objects that it shares with the member.
    pub merkle_root: u64,
}

impl MemberStatus {
    /// All results of [`MemberStatus::state`].
    pub const STATES: [&str; 6] = ["up", "dead", "joining", "leaving", "moving", "left"];

    /// The state in one word.
    pub fn state(&self) -> &'static str {
        match (self.row.virtual_nodes, self.row.target) {
            _ if self.row.has_left => "left",
            _ if self.is_dead => "dead",
            (_, 0) => "leaving",
            (0, _) => "joining",
            (current, target) if current != target => "moving",
            _ => "up",
        }
    }
}

impl RingStatus {
    /// The rows of all members.
    pub fn table(&self) -> MemberTable {
        self.members.iter().map(|(node, member)| (*node, member.row.clone())).collect()
    }

    /// The load of each range, summed over the reachable members. So each key counts N times.
    pub fn ranges(&self) -> Vec<RangeLoad> {
        let reachable = self.members.values().filter(|it| !it.is_dead && !it.row.has_left);
        let loads: Vec<&NodeLoad> = reachable.flat_map(|member| &member.load).collect();
        let sum = |range| loads.iter().flat_map(|load| load.ranges.get(&range)).copied().sum();
        (0..RANGES).map(sum).collect()
    }

    /// The ranges with more than twice the mean of the requests, the hottest first.
    pub fn hot_ranges(&self) -> Vec<(u32, RangeLoad)> {
        let ranges = self.ranges();
        let mean = ranges.iter().copied().sum::<RangeLoad>().requests.div_ceil(RANGES.into());
        // A single request in an idle ring makes no range hot.
        let is_hot = |load: &RangeLoad| load.requests > (2 * mean).max(10);
        let mut hot = Vec::from_iter((0..).zip(ranges).filter(|(_, load)| is_hot(load)));
        hot.sort_by_key(|(_, load)| std::cmp::Reverse(load.requests));
        hot
    }
}

impl RingNode {
    /// What this node knows about the ring.
    pub fn status(&self) -> RingStatus {
        let members = self.view.table().iter().map(|(&node, row)| {
            let row = row.clone();
            let load = self.loads.reports.get(&node).cloned();
            let merkle_root = self.range_digest(node, KeyRange::ROOT).sum;
            (node, MemberStatus { row, is_dead: self.is_dead(node), load, merkle_root })
        });
        let hints = self.handoff_count();
        RingStatus { node: self.config.me, members: members.collect(), hints }
    }

    /// Measures the load of this node, and passes it to some of the other members.
    pub(super) fn report_load(&mut self, mut others: Vec<NodeId>) {
        let hints = self.handoff_count();
        let cells = &self.store.cells;
        let tombstones = cells.iter().map(|cell| cell.tombstones).sum();
        let own =
            NodeLoad { age: 0, ranges: self.loads.measure(self.now, cells), hints, tombstones };
        self.loads.reports.insert(self.config.me, own);
        let reports = self.loads.sample(self.config.me, &mut self.rng, &self.tuning);
        for _ in 0..self.config.load_fanout.min(others.len()) {
            let to = others.swap_remove(self.rng.below(others.len() as u64) as usize);
            self.send(to, RingMessage::Load(reports.clone()));
        }
    }
}
