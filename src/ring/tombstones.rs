//! Forgets deleted keys without letting their values return.
//!
//! A tombstone defeats the values that it has replaced. It can go when no such value is left on any
//! member, or in any message. The first home of the key establishes that, without trusting a clock:
//!
//! 1. **Pin.** Every member stores the tombstone. Homes are not enough: any member may have a hint.
//! 2. **Confirm.** Every member confirms that it has kept the tombstone since. So there was an
//!    instant at which all members had it, and none had a replaced value.
//! 3. **Reap.** Every member forgets the key.
//!
//! A message from before that instant may still be on its way. So each node has a *generation*,
//! which changes when it starts or forgets a key. It accepts an object only from a sender that knew
//! the current generation before it had the object. For bulk data, an earlier generation of the
//! same boot is enough if the node has forgotten only other keys since.
//!
//! While a member is unreachable, tombstones stay. `stamps` detects a disk that is restored from
//! before a collection.

use super::bugs::bug;
use super::core::{RingEvent, RingNode};
use super::links::Cargo;
use super::message::RingMessage;
use super::placement::position;
use super::version::Object;
use crate::pacing::limits::LARGE_MESSAGE;
use bytes::Bytes;
use labrpc::settings::RING_COLLECTION_BYTES;
use labrpc::{NodeId, Time};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// A collection takes tombstones until they have this many bytes.
const BATCH_BYTES: u64 = 256 << 10;
/// Slow links reduce that to 4 KiB at most.
const MAX_HALVINGS: u32 = 6;
/// The collections of all members together have at most about this many tombstones.
const PINS: usize = 4 << 10;
/// The number of past generations that a node remembers.
const PAST_GENERATIONS: usize = 8 << 10;

/// Proves to a collection of tombstones that a node has kept an object.
#[derive(Clone, Copy)]
pub(super) struct TombstonePin {
    collection: u64,
    receipt: u64,
    /// Handoff waits until this time.
    until: Time,
}

/// A collection that this node has begun.
pub(super) struct Collection {
    id: u64,
    tombstones: Vec<(Bytes, Object)>,
    deadline: Time,
    members: Vec<NodeId>,
    /// The members that have pinned the tombstones, with the receipts of their pins.
    receipts: BTreeMap<NodeId, u64>,
    confirmed: BTreeSet<NodeId>,
}

impl RingNode {
    /// Whether this node accepts an object from a sender that knew this generation.
    pub(super) fn accepts(&self, generation: Option<u64>, key: &Bytes, object: &Object) -> bool {
        if generation == Some(self.generations[&self.config.me]) || bug!(self, GenerationIgnored) {
            return true;
        }
        // Bulk data can take longer than any generation lasts. Only its own key matters to it.
        let own = position(key);
        let past = self.past_generations.iter().rev();
        (object.size() >= LARGE_MESSAGE || self.expected_from(key).is_some())
            && past
                .take_while(|(_, removed)| *removed != own)
                .any(|(it, _)| Some(*it) == generation)
    }

    /// This node has forgotten a key.
    pub(super) fn end_generation(&mut self, key: &Bytes) {
        if self.past_generations.len() == PAST_GENERATIONS {
            self.past_generations.pop_front();
        }
        let next = self.new_id();
        let ended = self.generations.insert(self.config.me, next);
        self.past_generations.extend(ended.map(|ended| (ended, position(key))));
    }

    pub(super) fn is_pinned(&self, key: &Bytes) -> bool {
        self.pins.get(key).is_some_and(|pin| self.now < pin.until)
    }

    pub(super) fn advance_collection(&mut self) {
        self.pins.retain(|_, pin| self.now < pin.until + self.config.timeout);
        if self.collection.as_ref().is_none_or(|collection| self.now >= collection.deadline) {
            if bug!(self, ReapedByTime) && self.collection.is_some() {
                return self.reap();
            }
            if self.collection.is_some() {
                self.collection_halvings = MAX_HALVINGS.min(self.collection_halvings + 2);
            }
            // Each collection logs a stamp, even if it then fails.
            self.collection = if self.is_log_full { None } else { self.new_collection() };
        }
        self.ask_members();
    }

    fn new_collection(&mut self) -> Option<Collection> {
        let cells = self.store.cells.iter().filter(|cell| cell.tombstones > 0);
        let cells = cells.filter(|cell| cell.homes.all().first() == Some(&self.config.me));
        let mut keys = cells.flat_map(|cell| self.store.tombstones(cell)).peekable();
        keys.peek()?;
        let members: Vec<NodeId> = if bug!(self, HintAfterCollection) {
            self.view.homes(keys.peek()?).all().into()
        } else if bug!(self, ReapedWithoutTheDead) {
            self.view.members().filter(|node| !self.is_dead(*node)).collect()
        } else {
            self.view.members().collect()
        };
        // The collection could not end, and would only leave hints on the other members.
        if members.iter().any(|node| self.is_dead(*node)) && !bug!(self, ReapedByTime) {
            return None;
        }
        let mut tombstones = Vec::new();
        let mut bytes = 0;
        for key in keys.take(PINS.div_ceil(members.len().max(1))) {
            let tombstone = self.store.object(&key);
            bytes += key.len() as u64 + tombstone.size();
            tombstones.push((key, tombstone));
            let most = RING_COLLECTION_BYTES.limit(&self.tuning, BATCH_BYTES);
            if bytes >= most.min(BATCH_BYTES >> self.collection_halvings) {
                break;
            }
        }
        let id = self.new_id();
        let deadline = self.now + self.config.timeout;
        let (receipts, confirmed) = Default::default();
        Some(Collection { id, tombstones, deadline, members, receipts, confirmed })
    }

    /// Sends the request of the current step to the members that have not answered it.
    fn ask_members(&mut self) {
        let Some(Collection { id, tombstones, members, receipts, confirmed, .. }) =
            &self.collection
        else {
            return;
        };
        let request = |node: &NodeId| match receipts.get(node) {
            None => Some(RingMessage::Pin { id: *id, tombstones: tombstones.clone() }),
            Some(&receipt) if receipts.len() == members.len() && !confirmed.contains(node) => {
                let keys = tombstones.iter().map(|(key, _)| key.clone()).collect();
                Some(RingMessage::Confirm { id: *id, receipt, keys })
            }
            Some(_) => None,
        };
        let requests = Vec::from_iter(members.iter().filter_map(|to| Some((*to, request(to)?))));
        let cargo = Cargo::Request(*id);
        let size = tombstones.iter().map(|(key, it)| key.len() as u64 + it.size()).sum();
        for (to, request) in requests {
            if self.may_send(to, cargo, size) {
                self.send(to, request);
            }
        }
    }

    pub(super) fn on_pin(&mut self, from: NodeId, id: u64, tombstones: Vec<(Bytes, Object)>) {
        // The request is repeated if the answer is slow. That must not void the first receipt.
        let pin = tombstones.first().and_then(|(key, _)| self.pins.get(key).copied());
        if let Some(TombstonePin { receipt, .. }) = pin.filter(|pin| pin.collection == id) {
            return self.send_when_durable(from, RingMessage::Pinned { id, receipt });
        }
        if !self.count_pin() {
            return;
        }
        let receipt = self.new_id();
        let until = self.now + self.config.timeout;
        for (key, tombstone) in tombstones {
            self.merge(&key, &tombstone);
            self.pins.insert(key, TombstonePin { collection: id, receipt, until });
        }
        self.send_when_durable(from, RingMessage::Pinned { id, receipt });
    }

    pub(super) fn on_pinned(&mut self, from: NodeId, id: u64, receipt: u64) {
        let Some(collection) = self.collection.as_mut().filter(|it| it.id == id) else { return };
        // Only a receipt from before the last member's answer proves the common instant.
        if let Entry::Vacant(entry) = collection.receipts.entry(from) {
            entry.insert(receipt);
            let is_complete = collection.receipts.len() == collection.members.len();
            self.untrack(from, Cargo::Request(id));
            if is_complete {
                self.ask_members();
            }
        }
    }

    pub(super) fn on_confirm(&mut self, from: NodeId, id: u64, receipt: u64, keys: &[Bytes]) {
        if keys.iter().all(|key| self.pins.get(key).is_some_and(|pin| pin.receipt == receipt)) {
            // A running read may have a replaced value, and its later replies may lack the key.
            keys.iter().for_each(|key| self.merge_into_reads(key));
            // The request has brought the stamps of all members.
            self.send_when_durable(from, RingMessage::Confirmed { id });
        }
    }

    pub(super) fn on_confirmed(&mut self, from: NodeId, id: u64) {
        let Some(collection) = self.collection.as_mut().filter(|it| it.id == id) else { return };
        collection.confirmed.insert(from);
        if collection.confirmed.len() == collection.members.len() {
            if self.now + self.config.timeout * 2 / 3 < collection.deadline {
                self.collection_halvings = self.collection_halvings.saturating_sub(1);
            }
            self.reap();
        }
    }

    fn reap(&mut self) {
        let Some(Collection { tombstones, members, .. }) = self.collection.take() else { return };
        let digests =
            Vec::from_iter(tombstones.iter().map(|(key, it)| (key.clone(), it.digest(key))));
        members.into_iter().for_each(|node| self.send(node, RingMessage::Reap(digests.clone())));
    }

    /// If this message is lost, the tombstone spreads again, and a later collection removes it.
    pub(super) fn on_reap(&mut self, tombstones: Vec<(Bytes, u64)>) {
        for (key, digest) in tombstones {
            let is_unchanged = self.store.digest(&key) == Some(digest)
                || bug!(in self.tuning, LateReapRemovesWrite);
            if is_unchanged && self.forget(&key) {
                self.emit(RingEvent::Collected { key });
            }
        }
    }
}
