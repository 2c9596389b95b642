//! Who belongs to the ring (§4.8), and which homes a key has while that changes.
//!
//! Each node writes only its own row of the [`MemberTable`], and nodes merge tables by taking the
//! later row. Nodes exchange data only if their tables are equal.
//!
//! To join, to leave or to change its weight, a node announces a target and becomes a *mover*. A
//! strict quorum then needs the old homes and the new ones, as in Raft's joint consensus. The move
//! ends only after every member has seen it: see `hints`. So the tables of two members always share
//! a placement, and their quorums intersect.
//!
//! The exception is a member that is lost for good. Any node can *remove* it, with a row that no
//! row of the member can follow. It then is a mover for which nothing waits, and the first member
//! ends its move.

use super::config::RingConfig;
use super::placement::{Placement, position};
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// The most virtual nodes that one node can have.
pub const MAX_VIRTUAL_NODES: u32 = 4_096;
/// The version of the row that begins a removal. The next one ends it.
const REMOVED: u64 = u64::MAX - 1;

/// What a node has announced about itself. The greater of two rows is the later one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Member {
    /// Counts the changes of this row.
    pub version: u64,
    /// The number of virtual nodes whose keys the node has.
    pub virtual_nodes: u32,
    /// The number of virtual nodes that it is moving to.
    pub target: u32,
    /// Its failure domain.
    pub zone: u32,
    /// Whether it has handed off its last key. Nothing waits for such a node.
    pub has_left: bool,
    /// The virtual nodes that lie in a chosen range, by their numbers. The others lie anywhere.
    pub ranges: BTreeMap<u32, u32>,
}

impl Member {
    /// A member with which a ring begins.
    pub fn seed(zone: u32, virtual_nodes: u32) -> Member {
        let target = virtual_nodes;
        let ranges = BTreeMap::new();
        Member { version: 0, virtual_nodes, target, zone, has_left: false, ranges }
    }

    /// Whether the others have removed this node. They copy its keys until it has no virtual nodes.
    pub fn is_removed(&self) -> bool {
        self.version >= REMOVED
    }

    pub(super) fn removed(&self) -> Member {
        Member { version: REMOVED, target: 0, has_left: true, ..self.clone() }
    }
}

/// Where a move takes a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MoveTarget {
    /// The new number of virtual nodes. With zero, the node leaves.
    pub virtual_nodes: u32,
    /// The range for the virtual nodes that the move adds. `None`: they lie anywhere.
    pub range: Option<u32>,
}

/// The rows of all nodes that have ever been members.
pub type MemberTable = BTreeMap<NodeId, Member>;

/// The homes of one key.
#[derive(Clone, Default)]
pub(super) struct Homes {
    all: Vec<NodeId>,
    /// During a move: the homes in the current placement, and then in that of each mover.
    by_placement: Vec<Vec<NodeId>>,
}

impl Homes {
    /// All homes that are not removed, those of the current placement first.
    pub fn all(&self) -> &[NodeId] {
        &self.all
    }

    /// The homes that the moves add.
    pub fn added(&self) -> impl Iterator<Item = NodeId> {
        let current = self.by_placement.first().unwrap_or(&self.all);
        self.all.iter().copied().filter(|node| !current.contains(node))
    }

    pub fn contains(&self, node: NodeId) -> bool {
        self.all.contains(&node)
    }

    /// The most homes of one placement that `nodes` include.
    fn most_among(&self, nodes: &BTreeSet<NodeId>) -> usize {
        let among = |homes: &Vec<NodeId>| nodes.iter().filter(|node| homes.contains(node)).count();
        self.by_placement.iter().map(among).max().unwrap_or_else(|| among(&self.all))
    }

    /// Whether `nodes` include `count` homes of each placement.
    pub fn has_quorum(&self, nodes: &BTreeSet<NodeId>, count: usize) -> bool {
        let among = |homes: &Vec<NodeId>| nodes.iter().filter(|node| homes.contains(node)).count();
        self.by_placement.iter().chain([&self.all]).all(|homes| among(homes) >= count)
    }
}

/// A member table, and the placements that follow from it.
pub struct RingView {
    table: MemberTable,
    digest: u64,
    /// The current placement, and then that of each mover.
    placements: Vec<Placement>,
}

impl RingView {
    /// Computes the placements of a table.
    pub fn new(config: &Arc<RingConfig>, table: MemberTable) -> RingView {
        let digest = xxh3_64(&labgob::encode(&table).expect("a member table is small"));
        let place = |mover| Placement::new(config.clone(), &table, mover);
        let placements = [None].into_iter().chain(movers(&table).map(Some)).map(place).collect();
        RingView { table, digest, placements }
    }

    /// The rows of all nodes.
    pub fn table(&self) -> &MemberTable {
        &self.table
    }

    /// Equal tables have equal digests.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// The nodes that may have data.
    pub fn members(&self) -> impl Iterator<Item = NodeId> {
        self.table.iter().filter(|(_, member)| !member.has_left).map(|(node, _)| *node)
    }

    /// The homes of a key, followed by the fallbacks in the order in which they replace a home.
    pub fn preference_list(&self, key: &[u8]) -> Vec<NodeId> {
        let homes = self.homes(key);
        let others = self.placements[0].successors(position(key));
        let others = others.filter(|node| !homes.contains(*node) && !self.is_removed(*node));
        homes.all().iter().copied().chain(others).collect()
    }

    /// The position and the node of each virtual node in the current placement, in order.
    pub fn circle(&self) -> impl Iterator<Item = (u64, NodeId)> {
        self.placements[0].circle()
    }

    pub(super) fn homes(&self, key: &[u8]) -> Homes {
        self.homes_at(position(key))
    }

    pub(super) fn homes_at(&self, position: u64) -> Homes {
        if let [only] = &self.placements[..] {
            return Homes { all: only.homes(position), by_placement: Vec::new() };
        }
        let by_placement = Vec::from_iter(self.placements.iter().map(|it| it.homes(position)));
        let mut all = by_placement.concat();
        let mut seen = BTreeSet::new();
        all.retain(|node| seen.insert(*node) && !self.is_removed(*node));
        Homes { all, by_placement }
    }

    /// The part of `within` around a position in which no placement has a border.
    pub(super) fn arc(&self, position: u64, within: (u64, u64)) -> (u64, u64) {
        let arcs = self.placements.iter().map(|placement| placement.arc(position));
        arcs.fold(within, |(first, last), arc| (first.max(arc.0), last.min(arc.1)))
    }

    /// Whether `nodes` include `count` homes of every key.
    pub(super) fn has_quorum_everywhere(&self, nodes: &BTreeSet<NodeId>, count: usize) -> bool {
        let mut borders = self.placements.iter().flat_map(Placement::circle);
        borders.all(|(position, _)| self.homes_at(position).has_quorum(nodes, count))
    }

    /// The share of all keys for which `nodes` include `count` homes of some placement.
    pub(super) fn share_with_homes(&self, nodes: &BTreeSet<NodeId>, count: usize) -> f64 {
        let borders = self.placements.iter().flat_map(Placement::circle).map(|it| it.0);
        let mut first = 0;
        let mut positions = 0;
        for last in BTreeSet::from_iter(borders.chain([u64::MAX])) {
            let end = u128::from(last) + 1;
            if self.homes_at(last).most_among(nodes) >= count {
                positions += end - first;
            }
            first = end;
        }
        positions as f64 / first as f64
    }

    pub(super) fn is_removed(&self, node: NodeId) -> bool {
        self.table.get(&node).is_some_and(Member::is_removed)
    }

    pub(super) fn is_member(&self, node: NodeId) -> bool {
        self.table.get(&node).is_some_and(|member| !member.has_left)
    }

    /// The number of nodes that have keys.
    pub(super) fn owner_count(&self) -> usize {
        self.table.values().filter(|row| row.virtual_nodes > 0 && !row.has_left).count()
    }

    /// The mover whose turn it is. No placement prepares for two moves that end together.
    pub(super) fn active_mover(&self) -> Option<NodeId> {
        movers(&self.table).next()
    }

    /// Whether the only news is that nodes without keys have left. No home can have changed
    /// meanwhile, because no version of a row is skipped.
    pub(super) fn only_adds_departures_to(&self, old: &RingView) -> bool {
        let departed = |row: &Member| {
            let version = row.version.saturating_add(1);
            let has_no_keys = row.virtual_nodes == 0 && row.target == 0 && !row.has_left;
            has_no_keys.then(|| Member { version, has_left: true, ..row.clone() })
        };
        self.table.iter().all(|(node, new)| {
            old.table.get(node).is_some_and(|row| row == new || departed(row).as_ref() == Some(new))
        })
    }

    /// The table with the later rows of both. `None` if `other` has nothing new.
    pub(super) fn merged(&self, other: &MemberTable) -> Option<MemberTable> {
        let mut table = self.table.clone();
        let valid =
            other.iter().filter(|(_, row)| row.virtual_nodes.max(row.target) <= MAX_VIRTUAL_NODES);
        let later = valid.filter(|(node, row)| self.table.get(node) < Some(row));
        table.extend(later.map(|(node, row)| (*node, row.clone())));
        (table != self.table).then_some(table)
    }
}

fn movers(table: &MemberTable) -> impl Iterator<Item = NodeId> {
    table.iter().filter(|(_, member)| member.target != member.virtual_nodes).map(|(node, _)| *node)
}
