//! Brings many or large objects to a peer at the pace of its link, and each only once.
//!
//! Several nodes have each object, and the peer may have it too. So a node first *offers* keys. The
//! peer confirms those that it has, and fetches those that it expects from no other node. The node
//! sends them in pieces, each when the one before has left the link. A transfer repeats nothing:
//! handoff and anti-entropy find again what is lost.
//!
//! An offer is a list of `Keys` for a range outside the tree, with inverted digests. A node of a
//! release without offers sees that all these keys differ, and fetches them.

use super::core::RingNode;
use super::links::Cargo;
use super::merkle::KeyRange;
use super::message::{RingMessage, StoreReason};
use super::version::CausalContext;
use crate::pacing::limits::{LARGE_MESSAGE, LONGEST_DELAY};
use crate::pacing::pace::Pace;
use bytes::Bytes;
use labrpc::{NodeId, Time};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// An offer ends at this many keys if they fill a piece, and in any case at eight times as many,
/// or at this many bytes of objects.
const OFFER_KEYS: usize = 128;
const OFFER_BYTES: u64 = 512 << 10;
/// The memory of the queues of all transfers, and about that of a key in them besides its bytes.
const QUEUED_BYTES: usize = 3 << 20;
const KEY_OVERHEAD: usize = 128;

/// The objects for one peer. Each key is queued, then offered, and then perhaps wanted.
#[derive(Default)]
pub(super) struct ObjectTransfer {
    queue: VecDeque<Bytes>,
    queued_bytes: usize,
    /// The first and last positions of ranges whose keys follow when the queue is empty.
    ranges: BTreeMap<u64, u64>,
    /// Why each key is in the queue.
    reasons: BTreeMap<Bytes, StoreReason>,
    /// The last two offers, because the answer to a probe can overtake that to an offer.
    offers: [BTreeMap<Bytes, StoreReason>; 2],
    wanted: VecDeque<(Bytes, StoreReason)>,
    pace: Pace,
    /// When the piece in flight was sent, and its size.
    piece: Option<(Time, u64)>,
    active_at: Time,
    bytes_in_round: u64,
    /// The size of all pieces that have left the link.
    pub bytes: u64,
}

impl ObjectTransfer {
    fn enqueue(&mut self, key: &Bytes, reason: StoreReason) {
        let known = self.reasons.entry(key.clone()).or_insert_with(|| {
            self.queue.push_back(key.clone());
            self.queued_bytes += key.len() + KEY_OVERHEAD;
            reason
        });
        if reason == StoreReason::Handoff {
            *known = reason;
        }
    }

    /// Whether the peer has wanted any object so far.
    pub fn has_sent(&self) -> bool {
        self.bytes > 0 || self.piece.is_some()
    }
}

/// The keys that this node has fetched from one peer, and not yet received.
pub(super) struct ExpectedKeys {
    fetched_at: BTreeMap<Bytes, Time>,
    progress_at: Time,
}

impl RingNode {
    // --- the sender

    /// Sends the object of a key soon. Returns about its size.
    pub(super) fn deliver(&mut self, to: NodeId, key: &Bytes, reason: StoreReason) -> u64 {
        let size = self.size_of(key);
        // An offer would cost more than a few small objects.
        if self.unoffered_bytes + size < LARGE_MESSAGE && !self.is_transferring(to)
            || to == self.config.me
        {
            self.unoffered_bytes += size;
            return self.send_object(to, key, reason);
        }
        let share = QUEUED_BYTES / self.transfers.len().max(1);
        let transfer = self.transfers.entry(to).or_default();
        if transfer.queued_bytes < share {
            transfer.enqueue(key, reason);
        }
        transfer.active_at = self.now;
        size
    }

    /// Offers all shared keys from one position to another.
    pub(super) fn offer_range(&mut self, to: NodeId, (first, last): (u64, u64)) {
        let transfer = self.transfers.entry(to).or_default();
        if transfer.ranges.range(..=last).next_back().is_none_or(|(_, end)| *end < first) {
            transfer.ranges.insert(first, last);
        }
        transfer.active_at = self.now;
        self.advance_transfer(to);
    }

    fn next_in_queue(&self, to: NodeId, transfer: &mut ObjectTransfer) -> Option<Bytes> {
        while transfer.queue.is_empty() {
            let (first, last) = transfer.ranges.pop_first()?;
            for (position, key, _) in self.shared_objects(to, (first, last)) {
                if transfer.queue.len() >= OFFER_KEYS && position > first {
                    transfer.ranges.insert(position, last);
                    break;
                }
                transfer.enqueue(&key, StoreReason::AntiEntropy);
            }
        }
        transfer.queue.pop_front().inspect(|key| transfer.queued_bytes -= key.len() + KEY_OVERHEAD)
    }

    pub(super) fn is_transferring(&self, to: NodeId) -> bool {
        self.transfers.get(&to).is_some_and(|it| {
            it.queue.len() + it.ranges.len() + it.wanted.len() > 0
                || self.is_in_flight(to, Cargo::Transfer)
        })
    }

    /// Sends the next piece or offer, if the link is ready for it.
    pub(super) fn advance_transfer(&mut self, to: NodeId) {
        if self.is_in_flight(to, Cargo::Transfer) {
            return;
        }
        let Some(mut transfer) = self.transfers.remove(&to) else { return };
        if let Some((sent_at, bytes)) = transfer.piece.take() {
            transfer.pace.measure(bytes, self.now.since(sent_at), self.config.retry);
            transfer.bytes += bytes;
            transfer.active_at = self.now;
        }
        if self.send_piece(to, &mut transfer)
            || transfer.wanted.is_empty() && self.send_offer(to, &mut transfer)
        {
            self.track(to, Cargo::Transfer, Duration::ZERO);
            self.probe(to);
            self.next_retry = self.next_retry.min(self.now + self.config.retry);
        }
        self.transfers.insert(to, transfer);
    }

    /// Returns whether there was something to send, within the budget of the round.
    fn send_piece(&mut self, to: NodeId, transfer: &mut ObjectTransfer) -> bool {
        let others = self.transfers.values().filter(|other| !other.wanted.is_empty()).count();
        let budget = self.config.round_bytes.div_ceil(others as u64 + 1);
        let limit = transfer.pace.piece().min(budget.saturating_sub(transfer.bytes_in_round));
        let mut bytes = 0;
        while bytes < limit
            && let Some((key, reason)) = transfer.wanted.pop_front()
        {
            bytes += self.send_object(to, &key, reason);
        }
        transfer.bytes_in_round += bytes;
        transfer.piece = (bytes > 0).then_some((self.now, bytes));
        bytes > 0
    }

    /// Returns whether there was something to offer.
    fn send_offer(&mut self, to: NodeId, transfer: &mut ObjectTransfer) -> bool {
        let mut offer = BTreeMap::new();
        let mut keys = Vec::new();
        let mut bytes = 0;
        while bytes < OFFER_BYTES
            && (keys.len() < OFFER_KEYS || bytes < transfer.pace.piece())
            && keys.len() < 8 * OFFER_KEYS
            && let Some(key) = self.next_in_queue(to, transfer)
        {
            let is_awaited =
                self.handoffs.waiting.get(&key).is_some_and(|homes| homes.contains(&to));
            if let Some((reason, summary)) =
                transfer.reasons.remove(&key).zip(self.store.summary(&key))
                && (is_awaited
                    || reason != StoreReason::Handoff && self.view.homes(&key).contains(to))
            {
                // A key that is offered twice is still sent once.
                transfer.offers[0].remove(&key);
                bytes += summary.size;
                keys.push((key.clone(), !summary.digest));
                offer.insert(key, if is_awaited { StoreReason::Handoff } else { reason });
            }
        }
        if keys.is_empty() {
            return false;
        }
        // If few keys differ, their writes may still be on their way from another node.
        let can_wait = keys.len() < OFFER_KEYS && self.view.active_mover().is_none();
        let range = if can_wait { KeyRange::PATIENT_OFFER } else { KeyRange::OFFER };
        self.send(to, RingMessage::Keys(range, keys));
        transfer.offers = [offer, std::mem::take(&mut transfer.offers[0])];
        true
    }

    /// The peer fetches a key. Returns whether that answers an offer.
    pub(super) fn take_offered(&mut self, peer: NodeId, key: &Bytes) -> bool {
        let Some(transfer) = self.transfers.get_mut(&peer) else { return false };
        let offered = transfer.offers.iter_mut().find_map(|offer| offer.remove_entry(key));
        offered.map(|offered| transfer.wanted.push_back(offered)).is_some()
    }

    /// The next `Fetch` of the peer belongs to anti-entropy, not to an offer that it has declined.
    pub(super) fn withdraw_offers(&mut self, peer: NodeId) {
        if !self.is_transferring(peer)
            && let Some(transfer) = self.transfers.get_mut(&peer)
        {
            transfer.offers = Default::default();
        }
    }

    /// Starts the transfers that wait, and repeats the probes of the others.
    pub(super) fn advance_transfers(&mut self) {
        if self.transfers.is_empty() {
            return;
        }
        for peer in Vec::from_iter(self.transfers.keys().copied()) {
            self.advance_transfer(peer);
            if self.is_in_flight(peer, Cargo::Transfer) {
                self.probe_if_due(peer);
                self.next_retry = self.next_retry.min(self.now + self.config.retry);
            }
        }
    }

    /// Renews the budgets, and forgets the transfers that have ended, in both directions.
    pub(super) fn begin_transfer_round(&mut self) {
        let now = self.now;
        let timeout = self.config.timeout;
        self.unoffered_bytes =
            if self.handoffs.waiting.len() < OFFER_KEYS { 0 } else { LARGE_MESSAGE };
        if self.transfers.is_empty() && self.expected.is_empty() {
            return;
        }
        self.transfers.values_mut().for_each(|transfer| transfer.bytes_in_round = 0);
        for (peer, active_at) in
            Vec::from_iter(self.transfers.iter().map(|(peer, it)| (*peer, it.active_at)))
        {
            let is_gone =
                !self.view.is_member(peer) || self.is_dead(peer) && !self.is_delayed(peer, now);
            if is_gone || !self.is_transferring(peer) && now >= active_at + timeout / 2 {
                self.transfers.remove(&peer);
            }
        }
        self.expected.retain(|peer, keys| {
            if self.receiving_from.contains(peer) {
                keys.progress_at = now;
            }
            keys.fetched_at.retain(|_, at| now < *at + LONGEST_DELAY);
            now < keys.progress_at + timeout
        });
    }

    // --- the receiver

    pub(super) fn on_offer(&mut self, peer: NodeId, range: KeyRange, keys: Vec<(Bytes, u64)>) {
        let may_send_writes = |node: &NodeId| {
            *node != peer
                && self.view.is_member(*node)
                && self.expected.get(node).is_none_or(|keys| keys.fetched_at.is_empty())
        };
        let waits = range == KeyRange::PATIENT_OFFER
            && self.receiving_from.iter().any(may_send_writes)
            && self.now < self.quiet_at + LONGEST_DELAY;
        let now = self.now;
        let mut present = Vec::new();
        let mut wanted = Vec::new();
        for (key, digest) in keys.into_iter().map(|(key, inverted)| (key, !inverted)) {
            if self.store.digest(&key) == Some(digest) {
                present.push((key, digest));
            } else if !waits && self.expected_from(&key).is_none_or(|sender| sender == peer) {
                let new = || ExpectedKeys { fetched_at: BTreeMap::new(), progress_at: now };
                let expected = self.expected.entry(peer).or_insert_with(new);
                if expected.fetched_at.is_empty() {
                    expected.progress_at = now;
                }
                expected.fetched_at.insert(key.clone(), now);
                wanted.push((key, CausalContext::default()));
            }
        }
        if !present.is_empty() {
            self.send_when_durable(peer, RingMessage::Keys(KeyRange::CONFIRMATION, present));
        }
        if !wanted.is_empty() {
            self.send(peer, RingMessage::Fetch(wanted));
        }
    }

    pub(super) fn expected_from(&self, key: &Bytes) -> Option<NodeId> {
        self.expected
            .iter()
            .find(|(_, keys)| keys.fetched_at.contains_key(key))
            .map(|(peer, _)| *peer)
    }

    pub(super) fn note_arrival(&mut self, from: NodeId, key: &Bytes) {
        if let Some(keys) = self.expected.get_mut(&from)
            && keys.fetched_at.remove(key).is_some()
        {
            keys.progress_at = self.now;
        }
    }
}
