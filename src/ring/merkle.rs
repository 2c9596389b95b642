//! A Merkle tree over the keys that two nodes share (§4.7).
//!
//! Each node of the tree is a range of the circle, and has 16 children. Its digest is the sum of
//! the digests of its objects, so a write updates one path without reading other keys. A sum
//! detects accidents, not attacks.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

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

    pub fn positions(self) -> RangeInclusive<u64> {
        let fixed = self.depth.min(DEPTH) * BITS;
        let first = self.prefix.unbounded_shl(u64::BITS - fixed);
        first..=first | u64::MAX >> fixed
    }
}

/// The content of a range.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RangeDigest {
    pub sum: u64,
    pub keys: u64,
}

/// Stores only the ranges that have keys.
#[derive(Default)]
pub struct MerkleTree(BTreeMap<KeyRange, RangeDigest>);

impl MerkleTree {
    pub fn get(&self, range: KeyRange) -> RangeDigest {
        self.0.get(&range).copied().unwrap_or_default()
    }

    /// Replaces the digest of the object at a position. `None`: there is no object.
    pub fn replace(&mut self, position: u64, old: Option<u64>, new: Option<u64>) {
        for depth in 0..=DEPTH {
            let range =
                KeyRange { depth, prefix: position.unbounded_shr(u64::BITS - depth * BITS) };
            let RangeDigest { sum, keys } = self.get(range);
            let sum = sum.wrapping_add(new.unwrap_or(0)).wrapping_sub(old.unwrap_or(0));
            match (keys + u64::from(new.is_some())).saturating_sub(old.is_some().into()) {
                0 => self.0.remove(&range),
                keys => self.0.insert(range, RangeDigest { sum, keys }),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_path_leads_to_a_key_and_disappears_with_it() {
        for position in [0, 0x1234_5678_9abc_def0, u64::MAX] {
            let mut tree = MerkleTree::default();
            tree.replace(position, None, Some(7));
            tree.replace(position, Some(7), Some(3));
            let mut range = KeyRange::ROOT;
            while !range.is_leaf() {
                let filled = Vec::from_iter(range.children().filter(|it| tree.get(*it).keys > 0));
                let around = range.children().filter(|it| it.positions().contains(&position));
                assert_eq!(filled, Vec::from_iter(around));
                range = filled[0];
                assert_eq!(tree.get(range), RangeDigest { sum: 3, keys: 1 });
            }
            tree.replace(position, Some(3), None);
            assert!(tree.0.is_empty());
        }
    }
}
