//! The pure state of a node: it takes one input at a time, and never waits.
//!
//! This file dispatches the inputs, and is the only one that changes objects and members.

use super::bugs::bug;
use super::config::RingConfig;
use super::coordinator::QuorumCall;
use super::gossip::FailureDetector;
use super::links::{Cargo, NO_TICKET, PeerLink};
use super::load::LoadTable;
use super::membership::{MemberTable, RingView};
use super::merkle::{KeyRange, MerkleTree};
use super::message::{Envelope, RingMessage, RingRequest, StoreReason};
use super::outbox::{Output, RingOutbox, RingReady};
use super::placement::position;
use super::proxy::ForwardedWrite;
use super::repair::RepairBudget;
use super::store::{ObjectStore, StoreRecord};
use super::tombstones::Collection;
use super::transfer::{ExpectedKeys, ObjectTransfer};
use super::version::{Dot, Object, Versioning};
use crate::few::inserted;
use crate::few::map::QueueMap;
use crate::pacing::limits::LONGEST_DELAY;
use bytes::Bytes;
use labrpc::{NodeId, Rng, Time, Tuning};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// Something that happens to a node.
#[derive(Debug)]
pub enum RingInput {
    /// The time of [`RingNode::deadline`] has come.
    Alarm,
    /// A message from a node.
    Message(NodeId, Envelope),
    /// A request of a client, with a number of the driver's choice. It ends with exactly one
    /// [`Output::Reply`].
    Request(u64, RingRequest),
    /// The last records of [`RingNode::ready`] are durable.
    Durable,
}

/// A step of a node, for observers.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(missing_docs)] // the field names are self-explanatory
pub enum RingEvent {
    /// The node coordinates a write.
    Minted { key: Bytes, dot: Dot, value: Option<Bytes> },
    /// The object of a key has changed. These are its values.
    /// `is_hint`: the node is not a home of the key.
    Changed { key: Bytes, before: Vec<Bytes>, after: Vec<Bytes>, is_hint: bool },
    /// With new members, the node has become a home of a key that it stores, or is no longer one.
    Rehomed { key: Bytes, values: Vec<Bytes>, is_hint: bool },
    /// The node has forgotten a key, because its homes have the object.
    HandedOff { key: Bytes },
    /// The node has forgotten a tombstone.
    Collected { key: Bytes },
    /// The move of this node has ended.
    Moved { virtual_nodes: u32 },
}

/// One node of the ring.
pub struct RingNode {
    pub(super) config: Arc<RingConfig>,
    pub(super) tuning: Tuning,
    pub(super) now: Time,
    pub(super) rng: Rng,
    pub(super) outbox: RingOutbox,
    /// Random for each boot. Ids count from here, so those of different boots differ.
    pub(super) first_id: u64,
    pub(super) ids_used: u64,
    next_round: Time,
    pub(super) next_retry: Time,

    pub(super) view: RingView,
    pub(super) detector: FailureDetector,
    pub(super) store: ObjectStore,
    /// For each other node, the objects of which both nodes are homes.
    pub(super) trees: QueueMap<NodeId, MerkleTree>,
    pub(super) repair_budget: RepairBudget,
    pub(super) loads: LoadTable,

    pub(super) calls: QueueMap<u64, Box<QuorumCall>>,
    pub(super) forwarded: QueueMap<u64, ForwardedWrite>,
    /// The unused tickets, and when they expire.
    pub(super) tickets: QueueMap<u64, Time>,
    /// The latest physical time in a timestamp, in nanoseconds.
    pub(super) clock: u64,
    /// See [`RingNode::set_wall_clock`]. In nanoseconds.
    pub(super) wall_clock: Option<u64>,

    /// The homes that must still confirm an object of this node.
    pub(super) handoffs: BTreeMap<Bytes, BTreeSet<NodeId>>,
    /// The members that have sent all keys for the move of this node, in the current view.
    pub(super) drained: BTreeSet<NodeId>,

    /// The generation of each node as last heard, and of this node.
    pub(super) generations: BTreeMap<NodeId, u64>,
    /// The keys whose objects are tombstones.
    pub(super) tombstones: BTreeSet<Bytes>,
    pub(super) collection: Option<Collection>,
    /// How often the size of a collection is halved, because earlier ones took too long.
    pub(super) collection_halvings: u32,
    /// The latest past generations, each with the position of the key whose removal ended it.
    pub(super) past_generations: VecDeque<(u64, u64)>,

    pub(super) links: QueueMap<NodeId, PeerLink>,
    /// See [`RingNode::set_receiving_from`].
    pub(super) receiving_from: Vec<NodeId>,
    /// When that list was last empty.
    pub(super) quiet_at: Time,
    pub(super) transfers: QueueMap<NodeId, ObjectTransfer>,
    pub(super) expected: QueueMap<NodeId, ExpectedKeys>,
    /// The size of the objects that handoff and repairs have sent without an offer in this round.
    pub(super) unoffered_bytes: u64,
}

impl RingNode {
    /// Starts a node from the records of its log. `rng` must differ at each start.
    pub fn new(config: RingConfig, log: Vec<StoreRecord>, now: Time, rng: Rng) -> RingNode {
        RingNode::tuned(config, Tuning::default(), log, now, rng)
    }

    pub(super) fn tuned(
        config: RingConfig,
        tuning: Tuning,
        log: Vec<StoreRecord>,
        now: Time,
        mut rng: Rng,
    ) -> RingNode {
        let (mut store, mut table) = (ObjectStore::default(), config.seeds.clone());
        for record in log {
            match record {
                StoreRecord::Put(key, object) => store.put(&key, object),
                StoreRecord::Remove(key) => store.remove(&key),
                StoreRecord::Members(members) => table = members,
            }
        }
        let mut loads = LoadTable::new(now);
        store.iter().for_each(|(key, it)| loads.count_change(key, None, Some(it.object.size())));
        let tombstones = store.iter().filter(|(_, stored)| stored.object.is_tombstone());
        let config = Arc::new(config);
        let first_id = rng.below(1 << 63);
        let mut node = RingNode {
            now,
            outbox: RingOutbox::default(),
            first_id,
            ids_used: 0,
            // Nodes that start together must not gossip in step.
            next_round: now + rng.duration_between(config.round / 4, config.round),
            next_retry: Time::NEVER,
            view: RingView::new(&config, table),
            detector: FailureDetector::new(config.clone()),
            trees: QueueMap::new(),
            repair_budget: RepairBudget::new(config.round_bytes),
            calls: QueueMap::new(),
            forwarded: QueueMap::new(),
            tickets: QueueMap::new(),
            clock: 0,
            wall_clock: None,
            handoffs: BTreeMap::new(),
            drained: BTreeSet::new(),
            generations: inserted([(config.me, first_id)]),
            tombstones: inserted(tombstones.map(|(key, _)| key.clone())),
            collection: None,
            collection_halvings: 0,
            past_generations: VecDeque::new(),
            links: QueueMap::new(),
            receiving_from: Vec::new(),
            quiet_at: now,
            transfers: QueueMap::new(),
            expected: QueueMap::new(),
            unoffered_bytes: 0,
            loads,
            store,
            rng,
            tuning,
            config,
        };
        node.adapt_to_view();
        node
    }

    /// Processes an input.
    pub fn step(&mut self, now: Time, input: RingInput) {
        self.now = now;
        match input {
            RingInput::Alarm => self.on_alarm(),
            RingInput::Message(from, envelope) => self.on_envelope(from, envelope),
            RingInput::Request(number, request) => self.on_request(number, request),
            RingInput::Durable => self.outbox.write_finished(),
        }
        // A coordinator treats its own replica like any other.
        let me = self.config.me;
        let is_local = |output: &Output| matches!(output, Output::Message(to, _) if *to == me);
        while let Some(at) = self.outbox.ready.outputs.iter().position(is_local) {
            if let Output::Message(_, envelope) = self.outbox.ready.outputs.remove(at) {
                self.on_envelope(me, envelope);
            }
        }
    }

    /// Takes the work that the steps so far have caused.
    pub fn ready(&mut self) -> RingReady {
        self.outbox.take_ready()
    }

    /// The time at which the node needs an [`RingInput::Alarm`].
    pub fn deadline(&self) -> Time {
        self.next_round.min(self.next_retry)
    }

    /// Records that can replace the log, including all records of [`RingNode::ready`] so far.
    pub fn all_records(&self) -> Vec<StoreRecord> {
        let puts =
            self.objects().map(|(key, object)| StoreRecord::Put(key.clone(), object.clone()));
        puts.chain([StoreRecord::Members(self.view.table().clone())]).collect()
    }

    /// The members, as this node knows them.
    pub fn view(&self) -> &RingView {
        &self.view
    }

    /// The objects of this node, including hints and tombstones.
    pub fn objects(&self) -> impl Iterator<Item = (&Bytes, &Object)> {
        self.store.iter().map(|(key, stored)| (key, &stored.object))
    }

    /// Whether this node believes that a member is unreachable.
    pub fn is_dead(&self, node: NodeId) -> bool {
        self.detector.is_dead(node)
    }

    // --- inputs

    fn on_alarm(&mut self) {
        if self.now >= self.next_retry {
            self.next_retry = Time::NEVER;
            self.retry_calls();
            self.retry_forwarded_writes();
        }
        if self.now >= self.next_round {
            self.next_round = self.now + self.config.round;
            // A write that is still arriving needs its ticket.
            let overtime = LONGEST_DELAY * u32::from(!self.receiving_from.is_empty());
            self.tickets.retain(|_, expires| *expires + overtime > self.now);
            self.watch_links();
            self.begin_transfer_round();
            let others = Vec::from_iter(self.view.members().filter(|node| *node != self.config.me));
            for (to, ping) in self.detector.round(&others, &mut self.rng) {
                self.send(to, RingMessage::Gossip(ping));
            }
            self.greet_contact();
            if self.loads.round() {
                self.report_load(others);
            }
            self.send_handoffs();
            self.advance_move();
            self.start_anti_entropy();
            self.advance_collection();
        }
        self.advance_transfers();
    }

    /// Sends the member table to a contact that is not in it. The contact answers with its own.
    fn greet_contact(&mut self) {
        let is_new =
            |node: &NodeId| *node != self.config.me && !self.view.table().contains_key(node);
        let new = Vec::from_iter(self.config.contacts.iter().copied().filter(is_new));
        if !new.is_empty() {
            let contact = *self.rng.pick(&new);
            self.send_when_durable(contact, RingMessage::Members(self.view.table().clone()));
        }
    }

    fn on_envelope(&mut self, from: NodeId, envelope: Envelope) {
        let Envelope { view, generation, message } = envelope;
        if from != self.config.me {
            self.generations.insert(from, generation);
        }
        if let RingMessage::Members(table) = &message
            && let Some(merged) = self.view.merged(table)
        {
            self.set_members(merged);
        }
        let is_same_view = view == self.view.digest();
        if !is_same_view && from != self.config.me {
            self.send_when_durable(from, RingMessage::Members(self.view.table().clone()));
        }
        match message {
            RingMessage::Gossip(gossip) => {
                if let Some((to, next)) = self.detector.receive(from, gossip) {
                    self.send(to, RingMessage::Gossip(next));
                }
            }
            RingMessage::Load(reports) => {
                let others = reports.into_iter().filter(|(node, _)| *node != self.config.me);
                others.for_each(|(node, report)| self.loads.learn(node, report));
            }
            RingMessage::Outcome { id, reply } => self.on_outcome(id, reply),
            message if is_same_view => self.on_message(from, message),
            // The sender tries again when both have the same table.
            _ => {}
        }
    }

    fn on_message(&mut self, from: NodeId, message: RingMessage) {
        use RingMessage::*;
        match message {
            Gossip(_) | Members(_) | Load(_) | Outcome { .. } => {}
            NeedTicket { id } => {
                let ticket = self.new_ticket();
                self.send(from, Ticket { id, ticket });
            }
            Ticket { id, ticket } => {
                self.on_link_progress(from, id);
                match ticket {
                    NO_TICKET => self.on_coordinator_progress(id),
                    _ => self.on_ticket(from, id, ticket),
                }
            }
            Forward { id, ticket, write } => self.on_forward(from, id, ticket, write),
            Read { id, key } => {
                self.loads.count_request(&key);
                let object = self.store.object(&key);
                if self.may_send(from, Cargo::ReadReply(id), object.size()) {
                    self.send(from, ReadReply { id, object });
                }
            }
            ReadReply { id, object } => self.on_read_reply(from, id, &object),
            Store { reason, generation, key, object }
                if !self.accepts(generation, &key, &object) =>
            {
                self.send(from, Outdated { reason });
            }
            Store { reason, key, object, .. } => self.on_store(from, reason, key, object),
            Stored { id } => self.on_answer(from, id),
            Outdated { reason: StoreReason::Write(id) } => {
                self.untrack(from, Cargo::Request(id));
                self.ask_again(from, id);
            }
            // Handoff and anti-entropy repeat in the next round.
            Outdated { .. } => {}
            HandedOff { key, digest } => self.on_handed_off(from, &key, digest),
            Drain if self.handoffs.is_empty() => self.send_when_durable(from, Drained),
            Drain => {}
            Drained => _ = self.drained.insert(from),
            Compare(ranges) => self.on_compare(from, ranges),
            Keys(range @ (KeyRange::OFFER | KeyRange::PATIENT_OFFER), keys) => {
                self.on_offer(from, range, keys);
            }
            Keys(KeyRange::CONFIRMATION, keys) => {
                keys.iter().for_each(|(key, digest)| self.on_handed_off(from, key, *digest));
            }
            Keys(range, keys) => self.on_keys(from, range, keys),
            Fetch(keys) => self.on_fetch(from, keys),
            Pin { id, tombstones } => self.on_pin(from, id, tombstones),
            Pinned { id, receipt } => self.on_pinned(from, id, receipt),
            Confirm { id, receipt, keys } => self.on_confirm(from, id, receipt, &keys),
            Confirmed { id } => self.on_confirmed(from, id),
            Reap(tombstones) => self.on_reap(tombstones),
        }
    }

    fn on_store(&mut self, from: NodeId, reason: StoreReason, key: Bytes, object: Object) {
        self.note_arrival(from, &key);
        if (bug!(self, ReadRepairOverwrites) && reason == StoreReason::ReadRepair)
            || (bug!(self, StaleTombstoneWins) && object.is_tombstone())
        {
            self.put(&key, object.clone());
        } else if bug!(self, MerkleMissesHandoff) && reason == StoreReason::Handoff {
            let trees = std::mem::take(&mut self.trees);
            self.merge(&key, &object);
            self.trees = trees;
        } else {
            self.merge(&key, &object);
        }
        match reason {
            StoreReason::Write(id) if bug!(self, AckBeforeDurable) => {
                self.send(from, RingMessage::Stored { id });
            }
            StoreReason::Write(id) => {
                self.loads.count_request(&key);
                self.send_when_durable(from, RingMessage::Stored { id });
            }
            StoreReason::Handoff if bug!(self.tuning, pairs::HANDOFF_ACKED_FROM_MEMORY) => {
                self.send(from, RingMessage::HandedOff { digest: object.digest(&key), key });
            }
            StoreReason::Handoff => {
                let digest = object.digest(&key);
                self.send_when_durable(from, RingMessage::HandedOff { key, digest });
            }
            StoreReason::ReadRepair | StoreReason::AntiEntropy => {}
        }
    }

    // --- changes to the durable state

    /// Adds what `other` has seen to the object of a key.
    pub(super) fn merge(&mut self, key: &Bytes, other: &Object) {
        if self.store.get(key).is_some_and(|stored| stored.object == *other) {
            return;
        }
        let mut object = self.store.object(key);
        Versioning { config: &self.config, key }.merge(&mut object, other);
        self.put(key, object);
    }

    pub(super) fn put(&mut self, key: &Bytes, object: Object) {
        let (stored, absent) = (self.store.get(key), Object::default());
        let (before, old_digest) =
            stored.map_or((&absent, None), |it| (&it.object, Some(it.digest)));
        if object == *before {
            return;
        }
        self.loads.count_change(key, old_digest.map(|_| before.size()), Some(object.size()));
        let (before, after) = (before.values(), object.values());
        if object.is_tombstone() {
            self.tombstones.insert(key.clone());
        } else {
            self.tombstones.remove(key);
        }
        self.outbox.ready.records.push(StoreRecord::Put(key.clone(), object.clone()));
        self.store.put(key, object);
        let is_hint = !self.index(key, old_digest);
        self.emit(RingEvent::Changed { key: key.clone(), before, after, is_hint });
    }

    /// Forgets a key, unless a write of this node still has to send its object. Returns whether the
    /// key is gone.
    pub(super) fn forget(&mut self, key: &Bytes) -> bool {
        if self.calls.values().any(|call| call.is_write_of(key)) {
            return false;
        }
        let old_digest = self.store.digest(key);
        self.loads.count_change(key, self.store.get(key).map(|it| it.object.size()), None);
        self.store.remove(key);
        self.tombstones.remove(key);
        self.handoffs.remove(key);
        self.outbox.ready.records.push(StoreRecord::Remove(key.clone()));
        self.index(key, old_digest);
        self.end_generation(key);
        true
    }

    /// Puts the object of a key into the Merkle trees if this node is a home, or else hands it off.
    /// Returns whether it is a home.
    fn index(&mut self, key: &Bytes, old_digest: Option<u64>) -> bool {
        let (homes, digest) = (self.view.homes(key).all(), self.store.digest(key));
        let is_home = homes.contains(&self.config.me);
        if is_home {
            for peer in homes.into_iter().filter(|node| *node != self.config.me) {
                let tree = self.trees.get_or_insert_with(peer, MerkleTree::default);
                tree.replace(position(key), old_digest, digest);
            }
        } else if digest.is_some() {
            self.handoffs.insert(key.clone(), inserted(homes));
        }
        is_home
    }

    pub(super) fn set_members(&mut self, table: MemberTable) {
        self.outbox.ready.records.push(StoreRecord::Members(table.clone()));
        let old = std::mem::replace(&mut self.view, RingView::new(&self.config, table));
        for (key, stored) in self.store.iter() {
            let [was_hint, is_hint] =
                [&old, &self.view].map(|view| !view.homes(key).all().contains(&self.config.me));
            if was_hint != is_hint {
                let (key, values) = (key.clone(), stored.object.values());
                self.outbox.ready.events.push(RingEvent::Rehomed { key, values, is_hint });
            }
        }
        self.adapt_to_view();
    }

    /// Discards all that other nodes have confirmed in another view.
    fn adapt_to_view(&mut self) {
        (self.trees, self.handoffs, self.drained, self.collection) = Default::default();
        for key in Vec::from_iter(self.store.iter().map(|(key, _)| key.clone())) {
            // Later writes reach the new homes through their quorums.
            let added = self.view.homes(&key).added();
            if !added.is_empty() {
                self.handoffs.insert(key.clone(), inserted(added));
            }
            self.index(&key, None);
        }
        self.restart_calls();
    }

    // --- outputs

    /// A number that no boot of this node has used, with overwhelming probability.
    pub(super) fn new_id(&mut self) -> u64 {
        self.ids_used += 1;
        self.first_id + self.ids_used
    }

    pub(super) fn emit(&mut self, event: RingEvent) {
        self.outbox.ready.events.push(event);
    }

    fn address(&self, to: NodeId, message: RingMessage) -> Output {
        let (view, generation) = (self.view.digest(), self.generations[&self.config.me]);
        Output::Message(to, Envelope { view, generation, message })
    }

    pub(super) fn send(&mut self, to: NodeId, message: RingMessage) {
        let output = self.address(to, message);
        self.outbox.ready.outputs.push(output);
    }

    pub(super) fn send_when_durable(&mut self, to: NodeId, message: RingMessage) {
        let output = self.address(to, message);
        self.outbox.when_durable(output);
    }

    /// About the size of a message with the object of a key.
    pub(super) fn size_of(&self, key: &Bytes) -> u64 {
        self.store.get(key).map_or(0, |stored| key.len() as u64 + stored.object.size())
    }

    /// Sends the current object of a key, if there is one. Returns about the size of the message.
    pub(super) fn send_object(&mut self, to: NodeId, key: &Bytes, reason: StoreReason) -> u64 {
        let Some(object) = self.store.get(key).map(|stored| stored.object.clone()) else {
            return 0;
        };
        let (size, generation) =
            (key.len() as u64 + object.size(), self.generations.get(&to).copied());
        if let StoreReason::Write(id) = reason
            && !self.may_send(to, Cargo::Request(id), size)
        {
            return 0;
        }
        self.send(to, RingMessage::Store { reason, generation, key: key.clone(), object });
        size
    }
}
