//! Anti-entropy: two homes find the objects in which they differ, and exchange them (§4.7).
//!
//! In each round, a node sends a Merkle root to one peer. The two then take turns, and descend into
//! the ranges that differ. For a small range they compare the keys. The exchange has no state: if a
//! message is lost or the budget is spent, a later round finds the rest.
//!
//! If the peer lacks many keys of a range, a descent would save little. A transfer then offers all.

use super::bugs::bug;
use super::core::RingNode;
use super::links::Cargo;
use super::merkle::{KeyRange, ObjectSummary, RangeDigest, RingCell};
use super::message::{RingMessage, StoreReason};
use super::version::CausalContext;
use crate::pacing::limits::LARGE_MESSAGE;
use bytes::Bytes;
use labrpc::NodeId;
use labrpc::settings;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A list of this many keys is no larger than the digests of the children.
const FEW_KEYS: u64 = 16;
/// About the size of a digest in a message, in bytes.
const DIGEST_SIZE: u64 = 12;
/// A peer lacks many keys of a range if it lacks this many, and an eighth of all.
const MANY_KEYS: u64 = 128;
/// The most summaries that a node reads in a round, for the digests of leaves.
const READS_PER_ROUND: u64 = 32 << 10;

fn digest_budget(round_bytes: u64) -> u64 {
    (round_bytes / 4).min(256 << 10)
}

/// The bytes that anti-entropy may still send in this round. With a single budget, the digests
/// could use it up in every round, before any object is sent.
pub(super) struct RepairBudget {
    digests: u64,
    objects: u64,
    reads: u64,
    /// The greatest depth of a range that this node has answered in this round.
    depth: u32,
}

impl RepairBudget {
    pub fn new(bytes: u64) -> RepairBudget {
        let digests = digest_budget(bytes);
        RepairBudget { digests, objects: bytes - digests, reads: 0, depth: 0 }
    }

    fn count_reads(&mut self, range: KeyRange, digest: RangeDigest) {
        self.reads += if range.is_leaf() { digest.keys } else { 0 };
    }

    /// Whether the node may answer a range that differs. One descent may always continue: each
    /// round begins at the root, so a small budget would never reach the keys of a deep tree.
    fn admits(&mut self, range: KeyRange) -> bool {
        let is_deeper = range.depth() > self.depth;
        self.depth = self.depth.max(range.depth());
        self.digests > 0 && self.reads < READS_PER_ROUND || is_deeper
    }
}

impl RingNode {
    pub(super) fn start_anti_entropy(&mut self) {
        self.repair_budget = RepairBudget::new(self.config.round_bytes);
        // A peer that has more than this node starts the exchange itself.
        let is_ready = |peer: &NodeId| !self.is_dead(*peer) && !self.is_repairing(*peer);
        let own = self.store.cells.iter().filter(|cell| cell.homes.contains(self.config.me));
        let mut peers: BTreeSet<NodeId> = own.flat_map(|it| it.homes.all()).copied().collect();
        peers.remove(&self.config.me);
        let peers = Vec::from_iter(peers.into_iter().filter(is_ready));
        if !peers.is_empty() {
            let peer = *self.rng.pick(&peers);
            let root = self.range_digest(peer, KeyRange::ROOT);
            self.send(peer, RingMessage::Compare(vec![(KeyRange::ROOT, root)]));
        }
    }

    pub(super) fn range_digest(&self, peer: NodeId, range: KeyRange) -> RangeDigest {
        if range.is_leaf() {
            let objects = self.shared_objects(peer, range.positions());
            objects.map(|(_, _, summary)| RangeDigest { sum: summary.digest, keys: 1 }).sum()
        } else {
            self.shared_cells(peer, range.positions()).map(|cell| cell.digest).sum()
        }
    }

    /// The cells of which both nodes are homes.
    fn shared_cells(&self, peer: NodeId, positions: (u64, u64)) -> impl Iterator<Item = &RingCell> {
        let me = self.config.me;
        let cells = self.store.cells.overlapping(positions);
        cells.filter(move |cell| peer != me && cell.homes.contains(peer) && cell.homes.contains(me))
    }

    pub(super) fn shared_objects(
        &self,
        peer: NodeId,
        positions: (u64, u64),
    ) -> impl Iterator<Item = (u64, Bytes, ObjectSummary)> {
        self.shared_cells(peer, positions).flat_map(move |it| self.store.summaries(it, positions))
    }

    fn shared_keys(&self, peer: NodeId, range: KeyRange) -> Vec<(Bytes, u64)> {
        let shared = self.shared_objects(peer, range.positions());
        shared.map(|(_, key, summary)| (key, summary.digest)).collect()
    }

    pub(super) fn on_compare(&mut self, peer: NodeId, ranges: Vec<(KeyRange, RangeDigest)>) {
        let few_keys = settings::RING_LISTED_KEYS.limit(&self.tuning, FEW_KEYS);
        let many_keys = settings::RING_OFFERED_KEYS.limit(&self.tuning, MANY_KEYS);
        for (range, theirs) in ranges {
            let own = self.range_digest(peer, range);
            self.repair_budget.count_reads(range, own);
            if own == theirs
                || range == KeyRange::ROOT && self.is_repairing(peer)
                || !self.repair_budget.admits(range)
            {
                continue;
            }
            if own.keys.saturating_sub(theirs.keys) >= many_keys.max(own.keys / 8) {
                self.offer_range(peer, range.positions());
            } else if range.is_leaf() || own.keys.max(theirs.keys) <= few_keys {
                let keys = self.shared_keys(peer, range);
                self.spend_on_digests(
                    peer,
                    keys.iter().map(|(key, _)| key.len() as u64 + DIGEST_SIZE).sum(),
                );
                self.send(peer, RingMessage::Keys(range, keys));
            } else {
                let children = range.children().map(|it| (it, self.range_digest(peer, it)));
                let children: Vec<_> = if bug!(in self.tuning, MerkleChildSkipped) {
                    children.skip(1).collect()
                } else {
                    children.collect()
                };
                children.iter().for_each(|(range, it)| self.repair_budget.count_reads(*range, *it));
                self.spend_on_digests(peer, children.len() as u64 * DIGEST_SIZE);
                self.send(peer, RingMessage::Compare(children));
            }
        }
    }

    pub(super) fn on_keys(&mut self, peer: NodeId, range: KeyRange, theirs: Vec<(Bytes, u64)>) {
        let mut own: BTreeMap<_, _> = self.shared_keys(peer, range).into_iter().collect();
        let mut wanted = Vec::new();
        for (key, digest) in theirs {
            if own.remove(&key) != Some(digest) {
                let seen = self.store.object(&key).context;
                wanted.push((key, seen));
            }
        }
        self.fetch(peer, wanted);
        own.keys().for_each(|key| self.send_repair(peer, key));
        self.advance_transfer(peer);
    }

    /// Digests do not show which side is ahead, but version vectors do. So an object travels in
    /// both directions only after concurrent writes.
    pub(super) fn on_fetch(&mut self, peer: NodeId, keys: Vec<(Bytes, CausalContext)>) {
        let mut wanted = Vec::new();
        for (key, theirs) in keys {
            if self.take_offered(peer, &key) {
                continue;
            }
            let own = self.store.object(&key).context;
            if own == theirs || !theirs.includes(&own) {
                self.send_repair(peer, &key);
            }
            // With an empty context, the peer sends its object and asks for nothing in return.
            if !own.includes(&theirs) {
                wanted.push((key, CausalContext::default()));
            }
        }
        self.fetch(peer, wanted);
        self.advance_transfer(peer);
    }

    fn fetch(&mut self, peer: NodeId, mut keys: Vec<(Bytes, CausalContext)>) {
        keys.retain(|(key, _)| self.expected_from(key).is_none());
        if !keys.is_empty() {
            self.spend_on_digests(
                peer,
                keys.iter().map(|(key, it)| key.len() as u64 + it.size()).sum(),
            );
            self.send(peer, RingMessage::Fetch(keys));
        }
    }

    fn send_repair(&mut self, peer: NodeId, key: &Bytes) {
        // A transfer keeps to the budget itself. Its queue saves finding the key again.
        if self.repair_budget.objects > 0 || self.is_transferring(peer) {
            let size = self.deliver(peer, key, StoreReason::AntiEntropy);
            self.repair_budget.objects = self.repair_budget.objects.saturating_sub(size);
        }
    }

    fn spend_on_digests(&mut self, peer: NodeId, bytes: u64) {
        self.withdraw_offers(peer);
        self.repair_budget.digests = self.repair_budget.digests.saturating_sub(bytes);
        if digest_budget(self.config.round_bytes) - self.repair_budget.digests >= LARGE_MESSAGE {
            self.track(peer, Cargo::Digests, Duration::ZERO);
        }
    }

    /// Whether a new exchange would only find what an earlier one, or a move, is still working on.
    fn is_repairing(&self, peer: NodeId) -> bool {
        if self.links.is_empty() && self.transfers.is_empty() {
            return false;
        }
        self.is_transferring(peer)
            || self.is_in_flight(peer, Cargo::Digests)
            || !self.transfers.is_empty() && self.view.active_mover().is_some()
    }
}
