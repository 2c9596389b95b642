//! How much each node stores and serves, by range of the circle. Nodes pass these figures on, so
//! each of them can show the whole ring. No decision of a node depends on them.

use super::merkle::RingCells;
use super::placement::{RANGES, range_at, range_of};
use labrpc::settings;
use labrpc::{NodeId, Rng, Time, Tuning};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A node measures its load, and sends it to some members, once in this many rounds.
const ROUNDS_PER_REPORT: u32 = 4;
/// A message has the load of at most this many other nodes, however large the ring is.
const OTHERS_PER_MESSAGE: usize = 8;

/// The load of one node in one range, or a sum of such loads.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RangeLoad {
    /// The stored keys, including hints and tombstones.
    pub keys: u64,
    /// About the size of these keys and their objects.
    pub bytes: u64,
    /// Reads and writes per second in which the node is a replica.
    pub requests: u64,
}

impl std::iter::Sum for RangeLoad {
    fn sum<I: Iterator<Item = RangeLoad>>(loads: I) -> RangeLoad {
        loads.fold(RangeLoad::default(), |sum, load| RangeLoad {
            keys: sum.keys.saturating_add(load.keys),
            bytes: sum.bytes.saturating_add(load.bytes),
            requests: sum.requests.saturating_add(load.requests),
        })
    }
}

/// What a node has reported about itself.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct NodeLoad {
    /// Rounds since the measurement. The younger of two reports wins, so no clocks are compared.
    pub age: u32,
    /// The ranges that have any load.
    pub ranges: BTreeMap<u32, RangeLoad>,
    /// The keys that the node still has to hand off.
    pub hints: u64,
    /// The deleted keys that the node cannot forget yet.
    pub tombstones: u64,
}

impl NodeLoad {
    /// The sum over all ranges.
    pub fn total(&self) -> RangeLoad {
        self.ranges.values().copied().sum()
    }
}

/// Counts the load of one node, and keeps the reports of all nodes.
pub(super) struct LoadTable {
    /// The requests since `measured_at`.
    requests: [u64; RANGES as usize],
    measured_at: Time,
    rounds: u32,
    pub reports: BTreeMap<NodeId, NodeLoad>,
}

impl LoadTable {
    pub fn new(now: Time) -> LoadTable {
        let (requests, rounds, reports) = Default::default();
        LoadTable { requests, measured_at: now, rounds, reports }
    }

    pub fn count_request(&mut self, key: &[u8]) {
        self.requests[range_of(key) as usize] += 1;
    }

    /// Begins a round. Returns whether a report is due.
    pub fn round(&mut self) -> bool {
        self.reports.values_mut().for_each(|report| report.age = report.age.saturating_add(1));
        self.rounds = (self.rounds + 1) % ROUNDS_PER_REPORT;
        self.rounds == 0
    }

    /// Ends a measurement. Returns the ranges that have any load.
    pub fn measure(&mut self, now: Time, cells: &RingCells) -> BTreeMap<u32, RangeLoad> {
        let millis = (now.since(self.measured_at).as_millis() as u64).max(1);
        self.measured_at = now;
        let mut loads = std::mem::take(&mut self.requests).map(|count| RangeLoad {
            requests: (count * 1_000).div_ceil(millis),
            ..RangeLoad::default()
        });
        for cell in cells.iter() {
            let load = &mut loads[range_at(cell.first) as usize];
            load.keys += cell.digest.keys;
            load.bytes += cell.bytes;
        }
        (0..).zip(loads).filter(|(_, load)| *load != RangeLoad::default()).collect()
    }

    /// The report of this node, and those of some others.
    pub fn sample(&self, me: NodeId, rng: &mut Rng, tuning: &Tuning) -> Vec<(NodeId, NodeLoad)> {
        let mut nodes = Vec::from_iter(self.reports.keys().copied().filter(|node| *node != me));
        rng.shuffle(&mut nodes);
        let others = settings::RING_LOAD_REPORTS.limit(tuning, OTHERS_PER_MESSAGE);
        let nodes = nodes.into_iter().take(others).chain([me]);
        nodes.filter_map(|node| Some((node, self.reports.get(&node)?.clone()))).collect()
    }

    pub fn learn(&mut self, node: NodeId, report: NodeLoad) {
        if self.reports.get(&node).is_none_or(|known| report.age < known.age) {
            self.reports.insert(node, report);
        }
    }
}
