//! A Merkle tree over the keys that two nodes share (§4.7).
//!
//! Each node of the tree is a range of the circle, and has 16 children. Its digest is the sum of
//! the digests of its objects. A sum detects accidents, not attacks.
//!
//! A node stores no tree, but one sum for each *cell*: a part of the circle whose keys have the
//! same homes, within one parent of leaves. The tree for any peer follows from the cells that the
//! two share. So the memory does not depend on the number of keys, and a write updates one sum.

use super::membership::{Homes, RingView};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The bits of a position that each level adds, and the depth of the leaves.
const BITS: u32 = 4;
const DEPTH: u32 = 4;

/// A node of the tree: the positions that begin with `depth` digits of `prefix`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct KeyRange {
    depth: u32,
    prefix: u64,
}

impl KeyRange {
    /// The whole circle.
    pub const ROOT: KeyRange = KeyRange { depth: 0, prefix: 0 };
    /// No part of the tree: it marks a list of keys as an offer. See `transfer`.
    pub(super) const OFFER: KeyRange = KeyRange { depth: DEPTH + 1, prefix: 0 };
    /// An offer of which the receiver fetches nothing while other large messages arrive.
    pub(super) const PATIENT_OFFER: KeyRange = KeyRange { depth: DEPTH + 1, prefix: 1 };
    /// The keys of an offer of which the receiver has a durable copy.
    pub(super) const CONFIRMATION: KeyRange = KeyRange { depth: DEPTH + 1, prefix: 2 };

    pub(super) fn depth(self) -> u32 {
        self.depth.min(DEPTH)
    }

    pub fn is_leaf(self) -> bool {
        self.depth >= DEPTH
    }

    pub fn children(self) -> impl Iterator<Item = KeyRange> {
        let depth = self.depth + 1;
        (0..1 << BITS).map(move |digit| KeyRange { depth, prefix: self.prefix << BITS | digit })
    }

    /// The first and the last position.
    pub fn positions(self) -> (u64, u64) {
        let fixed = self.depth.min(DEPTH) * BITS;
        let first = self.prefix.unbounded_shl(u64::BITS - fixed);
        (first, first | u64::MAX >> fixed)
    }
}

/// The content of a range.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RangeDigest {
    pub sum: u64,
    pub keys: u64,
}

impl std::iter::Sum for RangeDigest {
    fn sum<I: Iterator<Item = RangeDigest>>(parts: I) -> RangeDigest {
        parts.fold(RangeDigest::default(), |all, part| RangeDigest {
            sum: all.sum.wrapping_add(part.sum),
            keys: all.keys + part.keys,
        })
    }
}

/// What a node knows about an object without reading it.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct ObjectSummary {
    pub digest: u64,
    /// About the size of the key and the object, in bytes.
    pub size: u64,
    pub is_tombstone: bool,
}

/// The sums over the objects from one position to another.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct RingCell {
    pub first: u64,
    pub last: u64,
    pub digest: RangeDigest,
    pub bytes: u64,
    pub tombstones: u64,
    #[serde(skip)]
    pub(super) homes: Homes,
}

/// The cells that have keys, by their last positions.
#[derive(Clone, Default)]
pub struct RingCells(BTreeMap<u64, RingCell>);

fn borders(view: &RingView, position: u64) -> (u64, u64) {
    let rest = u64::MAX >> ((DEPTH - 1) * BITS);
    view.arc(position, (position & !rest, position | rest))
}

impl RingCells {
    /// Returns the cells that exist in this view too, and the others.
    pub fn adopt(cells: Vec<RingCell>, view: &RingView) -> (RingCells, Vec<RingCell>) {
        let mut kept = RingCells::default();
        let mut others = Vec::new();
        for cell in cells {
            if borders(view, cell.first) == (cell.first, cell.last) {
                kept.0.insert(cell.last, RingCell { homes: view.homes_at(cell.first), ..cell });
            } else {
                others.push(cell);
            }
        }
        (kept, others)
    }

    pub fn iter(&self) -> impl Iterator<Item = &RingCell> {
        self.0.values()
    }

    pub fn overlapping(&self, (first, last): (u64, u64)) -> impl Iterator<Item = &RingCell> {
        self.0.range(first..).map(|(_, cell)| cell).take_while(move |cell| cell.first <= last)
    }

    /// Replaces the object at a position. `None`: there is no object. After a failed read, `old`
    /// is wrong, and the node discards the result.
    pub fn replace(
        &mut self,
        view: &RingView,
        position: u64,
        [old, new]: [Option<ObjectSummary>; 2],
    ) {
        let (first, last) = borders(view, position);
        let empty = || RingCell { first, last, homes: view.homes_at(first), ..Default::default() };
        let cell = self.0.entry(last).or_insert_with(empty);
        let change = |sum: &mut u64, part: fn(ObjectSummary) -> u64| {
            *sum = (*sum + new.map_or(0, part)).saturating_sub(old.map_or(0, part));
        };
        change(&mut cell.digest.keys, |_| 1);
        change(&mut cell.bytes, |it| it.size);
        change(&mut cell.tombstones, |it| it.is_tombstone.into());
        let [old, new] = [old, new].map(|it| it.map_or(0, |it| it.digest));
        cell.digest.sum = cell.digest.sum.wrapping_add(new).wrapping_sub(old);
        if cell.digest.keys == 0 {
            self.0.remove(&last);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::config::RingConfig;
    use crate::ring::membership::Member;
    use labrpc::NodeId;

    #[test]
    fn one_path_leads_to_a_key_and_disappears_with_it() {
        let config = RingConfig::new(NodeId(1), [(NodeId(1), Member::seed(0, 16))].into());
        let view = RingView::new(&config.clone().into(), config.seeds);
        let object = |digest| Some(ObjectSummary { digest, size: 1, is_tombstone: false });
        let borders = view.circle().flat_map(|(position, _)| [position, position + 1]);
        for position in borders.chain([0, 0x1234_5678_9abc_def0, u64::MAX]) {
            let mut cells = RingCells::default();
            cells.replace(&view, position, [None, object(7)]);
            cells.replace(&view, position, [object(7), object(3)]);
            let digest = |range: KeyRange| -> RangeDigest {
                cells.overlapping(range.positions()).map(|cell| cell.digest).sum()
            };
            let mut range = KeyRange::ROOT;
            for _ in 1..DEPTH {
                let filled = Vec::from_iter(range.children().filter(|it| digest(*it).keys > 0));
                assert_eq!(filled.len(), 1);
                range = filled[0];
                assert!((range.positions().0..=range.positions().1).contains(&position));
                assert_eq!(digest(range), RangeDigest { sum: 3, keys: 1 });
            }
            cells.replace(&view, position, [object(3), None]);
            assert!(cells.0.is_empty());
        }
    }
}
