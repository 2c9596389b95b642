//! The pure state of a node: it takes one input at a time, and never waits.
//!
//! This file dispatches the inputs, and is the only one that changes objects and members.

use super::bugs::bug;
use super::config::RingConfig;
use super::coordinator::QuorumCall;
use super::gossip::FailureDetector;
use super::handoffs::HandoffWindow;
use super::links::{Cargo, NO_TICKET, PeerLink};
use super::load::LoadTable;
use super::membership::{MemberTable, RingView};
use super::merkle::KeyRange;
use super::message::{Envelope, RingMessage, RingRequest, StoreReason};
use super::outbox::{Output, RingOutbox, RingReady};
use super::proxy::ForwardedWrite;
use super::repair::RepairBudget;
use super::stamps::{StampKeeper, StampTable};
use super::store::{ObjectStore, StoreRecord};
use super::tombstones::{Collection, TombstonePin};
use super::transfer::{ExpectedKeys, ObjectTransfer};
use super::version::{Dot, Object, Versioning};
use crate::pacing::limits::LONGEST_DELAY;
use bytes::Bytes;
use labrpc::{NodeId, Rng, Time, Tuning};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::panic::Location;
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
    pub(super) stamps: StampKeeper,
    pub(super) repair_budget: RepairBudget,
    pub(super) loads: LoadTable,

    pub(super) calls: BTreeMap<u64, Box<QuorumCall>>,
    pub(super) forwarded: BTreeMap<u64, ForwardedWrite>,
    /// The unused tickets, and when they expire.
    pub(super) tickets: BTreeMap<u64, Time>,
    /// The latest physical time in a timestamp, in nanoseconds.
    pub(super) clock: u64,
    /// See [`RingNode::set_wall_clock`]. In nanoseconds.
    pub(super) wall_clock: Option<u64>,
    /// Whether the disk lacks the space even for small records.
    pub(super) is_log_full: bool,

    pub(super) handoffs: HandoffWindow,
    /// The members that have sent all keys for the move of this node, in the current view.
    pub(super) drained: BTreeSet<NodeId>,

    /// The generation of each node as last heard, and of this node.
    pub(super) generations: BTreeMap<NodeId, u64>,
    pub(super) pins: BTreeMap<Bytes, TombstonePin>,
    pub(super) collection: Option<Collection>,
    /// How often the size of a collection is halved, because earlier ones took too long.
    pub(super) collection_halvings: u32,
    /// The latest past generations, each with the position of the key whose removal ended it.
    pub(super) past_generations: VecDeque<(u64, u64)>,

    pub(super) links: BTreeMap<NodeId, PeerLink>,
    /// See [`RingNode::set_receiving_from`].
    pub(super) receiving_from: Vec<NodeId>,
    /// When that list was last empty.
    pub(super) quiet_at: Time,
    pub(super) transfers: BTreeMap<NodeId, ObjectTransfer>,
    pub(super) expected: BTreeMap<NodeId, ExpectedKeys>,
    /// The size of the objects that handoff and repairs have sent without an offer in this round.
    pub(super) unoffered_bytes: u64,
}

impl RingNode {
    /// Starts a node from the records of its log. `rng` must differ at each start.
    pub fn new(config: RingConfig, log: Vec<StoreRecord>, now: Time, rng: Rng) -> RingNode {
        let members = log.iter().rev().find_map(|record| match record {
            StoreRecord::Members(table) => Some(table),
            _ => None,
        });
        let config = Arc::new(config);
        let view = RingView::new(&config, members.unwrap_or(&config.seeds).clone());
        let mut store = ObjectStore::new(true);
        log.into_iter().for_each(|record| store.replay(&view, record));
        RingNode::recovered((config, Tuning::default()), (view, store, StampTable::new()), now, rng)
    }

    pub(super) fn recovered(
        (config, tuning): (Arc<RingConfig>, Tuning),
        (view, store, stamps): (RingView, ObjectStore, StampTable),
        now: Time,
        mut rng: Rng,
    ) -> RingNode {
        // Peers and clerks may test the highest bit of an id, so it is part of the protocol.
        let first_id = (1 << 63) + rng.below(1 << 62);
        let mut node = RingNode {
            now,
            outbox: RingOutbox::default(),
            first_id,
            ids_used: 0,
            // Nodes that start together must not gossip in step.
            next_round: now + rng.duration_between(config.round / 4, config.round),
            next_retry: Time::NEVER,
            view,
            detector: FailureDetector::new(config.clone()),
            stamps: StampKeeper::new(config.me, stamps, store.is_empty()),
            repair_budget: RepairBudget::new(config.round_bytes),
            calls: BTreeMap::new(),
            forwarded: BTreeMap::new(),
            tickets: BTreeMap::new(),
            clock: 0,
            wall_clock: None,
            is_log_full: false,
            handoffs: HandoffWindow::new(&tuning),
            drained: BTreeSet::new(),
            generations: BTreeMap::from([(config.me, first_id)]),
            pins: BTreeMap::new(),
            collection: None,
            collection_halvings: 0,
            past_generations: VecDeque::new(),
            links: BTreeMap::new(),
            receiving_from: Vec::new(),
            quiet_at: now,
            transfers: BTreeMap::new(),
            expected: BTreeMap::new(),
            unoffered_bytes: 0,
            loads: LoadTable::new(now),
            store,
            rng,
            tuning,
            config,
        };
        node.find_handoffs();
        node
    }

    /// Processes an input.
    pub fn step(&mut self, now: Time, input: RingInput) {
        self.step_with(now, |node| match input {
            RingInput::Alarm => node.on_alarm(),
            RingInput::Message(from, envelope) => node.on_envelope(from, envelope),
            RingInput::Request(number, request) => node.on_request(number, request),
            RingInput::Durable => {
                node.stamps.durable = node.stamps.writing;
                node.outbox.write_finished();
            }
        });
    }

    pub(super) fn step_with(&mut self, now: Time, step: impl FnOnce(&mut RingNode)) {
        self.now = now;
        let me = self.config.me;
        let checked = self.outbox.ready.outputs.len();
        step(self);
        // A coordinator treats its own replica like any other.
        let is_local = |output: &mut Output| matches!(output, Output::Message(to, _) if *to == me);
        loop {
            let local = Vec::from_iter(self.outbox.ready.outputs.extract_if(checked.., is_local));
            if local.is_empty() {
                return;
            }
            for output in local {
                if let Output::Message(_, envelope) = output {
                    self.on_envelope(me, envelope);
                }
            }
        }
    }

    /// Takes the work that the steps so far have caused.
    pub fn ready(&mut self) -> RingReady {
        let ready = self.outbox.take_ready();
        if !ready.records.is_empty() {
            self.stamps.writing = self.stamps.table.get(&self.config.me).copied();
        }
        ready
    }

    /// The time at which the node needs an [`RingInput::Alarm`].
    pub fn deadline(&self) -> Time {
        self.next_round.min(self.next_retry)
    }

    /// The members, as this node knows them.
    pub fn view(&self) -> &RingView {
        &self.view
    }

    /// The objects of this node, including hints and tombstones. A node of
    /// [`RingServer::start_with`](super::RingServer::start_with) lists none: use a scan.
    pub fn objects(&self) -> impl Iterator<Item = (&Bytes, &Object)> {
        self.store.mirror.iter().flatten()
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
            if !bug!(in self.tuning, ExpiredTicketsStay) {
                self.tickets.retain(|_, expires| *expires + overtime > self.now);
            }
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
            self.handoffs.sent = 0;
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
            // No collection waits for a removed node, so it may have deleted values.
            _ if self.view.is_removed(from) => {}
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
            HandoffRefused { key } => self.on_handoff_refused(&key),
            Drain if self.is_drained() => self.send_when_durable(from, Drained),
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
            self.put(&key, object.clone(), None);
        } else if bug!(self, MerkleMissesHandoff) && reason == StoreReason::Handoff {
            let cells = self.store.cells.clone();
            self.merge(&key, &object);
            self.store.cells = cells;
        } else {
            self.merge(&key, &object);
        }
        match reason {
            StoreReason::Write(id) => self.acknowledge(from, id, &key),
            StoreReason::Handoff if bug!(in self.tuning, HandoffAckedFromMemory) => {
                self.send(from, RingMessage::HandedOff { digest: object.digest(&key), key });
            }
            StoreReason::Handoff => {
                let digest = object.digest(&key);
                self.send_when_durable(from, RingMessage::HandedOff { key, digest });
            }
            StoreReason::ReadRepair | StoreReason::AntiEntropy => {}
        }
    }

    pub(super) fn acknowledge(&mut self, coordinator: NodeId, id: u64, key: &[u8]) {
        self.loads.count_request(key);
        if bug!(self, RingAckBeforeDurable) {
            self.send(coordinator, RingMessage::Stored { id });
        } else {
            self.send_when_durable(coordinator, RingMessage::Stored { id });
        }
    }

    // --- changes to the durable state

    /// Adds what `other` has seen to the object of a key.
    #[track_caller]
    pub(super) fn merge(&mut self, key: &Bytes, other: &Object) {
        if let Some(object) = self.merged(key, other) {
            self.put(key, object, None);
        }
    }

    /// `None` if the stored object has seen it all.
    fn merged(&mut self, key: &Bytes, other: &Object) -> Option<Object> {
        let stored = self.store.get(key);
        let absent = Object::default();
        let before = stored.as_ref().map_or(&absent, |stored| &stored.object);
        let mut object = before.clone();
        let versioning = Versioning { config: &self.config, key };
        versioning.merge(&mut object, other);
        if crate::gauge::are_checked(&self.tuning) {
            let mut reversed = other.clone();
            versioning.merge(&mut reversed, before);
            assert!(object == reversed, "the result of a merge depends on the order of its copies");
        }
        (object != *before).then_some(object)
    }

    /// `epoch` is that of this node, if it has coordinated the change.
    #[track_caller]
    pub(super) fn put(&mut self, key: &Bytes, object: Object, epoch: Option<u64>) {
        let homes = self.view.homes(key);
        let is_hint = !homes.contains(self.config.me);
        if !(bug!(in self.tuning, HintNotLogged) && is_hint) {
            self.outbox.ready.records.push(StoreRecord::Put(key.clone(), object.clone()));
        }
        let after = object.values();
        let before = self.store.put(&self.view, key, object, epoch).values();
        if is_hint {
            self.handoffs.add_hint(key, homes.all());
        }
        self.emit(RingEvent::Changed { key: key.clone(), before, after, is_hint });
    }

    /// Forgets a key, unless a write of this node still has to send its object. Returns whether the
    /// key is gone.
    pub(super) fn forget(&mut self, key: &Bytes) -> bool {
        if self.calls.values().any(|call| call.is_write_of(key)) {
            return false;
        }
        self.store.remove(&self.view, key);
        self.pins.remove(key);
        self.handoffs.remove(key);
        self.outbox.ready.records.push(StoreRecord::Remove(key.clone()));
        self.end_generation(key);
        true
    }

    /// Causes a write. With the members, the driver stores the stamps.
    pub(super) fn record_members(&mut self) {
        let records = &mut self.outbox.ready.records;
        records.pop_if(|last| matches!(last, StoreRecord::Members(_)));
        records.push(StoreRecord::Members(self.view.table().clone()));
    }

    /// Discards what other nodes have confirmed in another view. Handoffs go on if no key moves.
    pub(super) fn set_members(&mut self, table: MemberTable) {
        let old = std::mem::replace(&mut self.view, RingView::new(&self.config, table));
        self.record_members();
        for (key, object) in self.store.mirror.iter().flatten() {
            let [was_hint, is_hint] =
                [&old, &self.view].map(|view| !view.homes(key).contains(self.config.me));
            if was_hint != is_hint {
                let key = key.clone();
                let values = object.values();
                self.outbox
                    .ready
                    .events
                    .push((RingEvent::Rehomed { key, values, is_hint }, Location::caller()));
            }
        }
        self.store.adapt_to(&self.view);
        (self.drained, self.collection) = Default::default();
        if !self.view.only_adds_departures_to(&old) {
            self.handoffs = HandoffWindow::new(&self.tuning);
            self.find_handoffs();
        }
        self.restart_calls();
    }

    // --- outputs

    /// A number that no boot of this node has used, with overwhelming probability.
    pub(super) fn new_id(&mut self) -> u64 {
        self.ids_used += 1;
        self.first_id + self.ids_used
    }

    pub(super) fn is_of_this_boot(&self, id: u64) -> bool {
        (self.first_id..=self.first_id + self.ids_used).contains(&id)
    }

    #[track_caller]
    pub(super) fn emit(&mut self, event: RingEvent) {
        self.outbox.ready.events.push((event, Location::caller()));
    }

    fn address(&self, to: NodeId, message: RingMessage) -> Output {
        let view = self.view.digest();
        let generation = self.generations[&self.config.me];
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
        self.store.summary(key).map_or(0, |summary| summary.size)
    }

    /// Sends the current object of a key, if there is one. Returns about the size of the message.
    pub(super) fn send_object(&mut self, to: NodeId, key: &Bytes, reason: StoreReason) -> u64 {
        let Some(object) = self.store.get(key).map(|stored| stored.into_owned().object) else {
            return 0;
        };
        let size = key.len() as u64 + object.size();
        let generation = self.generations.get(&to).copied();
        if let StoreReason::Write(id) = reason
            && !self.may_send(to, Cargo::Request(id), size)
        {
            return 0;
        }
        self.send(to, RingMessage::Store { reason, generation, key: key.clone(), object });
        size
    }
}
