//! Coordinates reads and writes: asks the homes of a key, and waits for a quorum (§4.5).
//!
//! With a sloppy quorum, the next nodes on the circle replace homes that do not answer (§4.6). A
//! call continues after its reply, until all homes have answered. A read then repairs the homes
//! that were behind (§5).

use super::bugs::bug;
use super::config::Quorums;
use super::core::{RingEvent, RingNode};
use super::links::{Cargo, NO_TICKET};
use super::membership::Homes;
use super::message::{RingError, RingMessage, RingReply, StoreReason, Versions, WriteRequest};
use super::proxy::Requester;
use super::version::{Actor, Object, Versioning};
use crate::pacing::limits::{LARGE_MESSAGE, LONGEST_DELAY};
use bytes::Bytes;
use labrpc::settings;
use labrpc::{NodeId, Time};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A coordinator refuses a write that would make a key and its object larger than this, in bytes.
const MAX_OBJECT: u64 = 1 << 20;
/// A larger object goes to a node that seems dead only if the others give no quorum in time. It
/// would wait for a connection, and arrive beside its hint when the node returns.
const MAX_SENT_TO_THE_DEAD: u64 = 1 << 10;

/// A read or a write that waits for replicas.
pub(super) struct QuorumCall {
    key: Bytes,
    quorums: Quorums,
    /// `None` after the reply.
    requester: Option<Requester>,
    deadline: Time,
    /// By how much busy links have postponed the deadline.
    overtime: Duration,
    asked_at: Time,
    /// When the call last asked a further node.
    widened_at: Time,
    homes: Homes,
    asked: BTreeSet<NodeId>,
    answered: BTreeSet<NodeId>,
    /// `None` for a write.
    read: Option<ReadReplies>,
}

#[derive(Default)]
struct ReadReplies {
    merged: Object,
    digests: BTreeMap<NodeId, u64>,
    /// The generations of the homes, from before any reply: see `tombstones`.
    generations: BTreeMap<NodeId, u64>,
}

impl QuorumCall {
    pub fn is_write_of(&self, key: &Bytes) -> bool {
        self.read.is_none() && self.key == key
    }
}

impl RingNode {
    pub(super) fn max_object(&self) -> u64 {
        settings::RING_OBJECT_BYTES.limit(&self.tuning, MAX_OBJECT)
    }

    pub(super) fn coordinate_read(&mut self, requester: Requester, key: Bytes, quorums: Quorums) {
        let mut call = self.new_call(requester, key, quorums);
        call.read = Some(ReadReplies::default());
        self.start_call(call);
    }

    /// Adds the write to the local object, and sends the whole object to the replicas.
    pub(super) fn coordinate_write(&mut self, requester: Requester, write: WriteRequest) {
        let WriteRequest { key, value, context, quorums } = write;
        let stored = self.store.get(&key).map(Cow::into_owned);
        let (mut object, epoch) = stored.map(|it| (it.object, it.epoch)).unwrap_or_default();
        let epoch = match epoch.filter(|epoch| self.is_of_this_boot(*epoch)) {
            Some(epoch) => epoch,
            None if bug!(self, NoNewEpoch) => 0,
            None if bug!(self, EpochKeptAfterHandoff) => self.first_id,
            None => self.new_id(),
        };
        let actor = Actor { node: self.config.me, epoch };
        let seen = context.timestamp.max(object.context.timestamp);
        let timestamp = if self.config.is_lww(&key) { self.next_timestamp(seen) } else { 0 };
        let versioning = Versioning { config: &self.config, key: &key };
        let dot = versioning.update(&mut object, &context, (actor, timestamp), value.clone());
        if key.len() as u64 + object.size() > self.max_object() {
            return self.reply(requester, RingReply::Failed(RingError::TooLarge));
        }
        self.emit(RingEvent::Minted { key: key.clone(), dot, value });
        self.put(&key, object, Some(epoch));
        let call = self.new_call(requester, key, quorums.unwrap_or(self.config.quorums));
        self.start_call(call);
    }

    /// Like a write, but the object brings its own dots.
    pub(super) fn coordinate_merge(&mut self, requester: Requester, key: Bytes, object: &Object) {
        self.merge(&key, object);
        let call = self.new_call(requester, key, self.config.quorums);
        self.start_call(call);
    }

    /// Sets the physical time for last-writer-wins, instead of the configured `clock_offset`. A
    /// fixed offset becomes wrong when the machine is suspended, or its clock is corrected.
    pub fn set_wall_clock(&mut self, since_1970: std::time::Duration) {
        let nanos = (Time::ZERO + since_1970).nanos();
        // A clock that was ahead must not keep winning. Each key keeps its own timestamps in order.
        if Some(nanos) < self.wall_clock {
            self.clock = nanos;
        }
        self.wall_clock = Some(nanos);
    }

    /// A hybrid logical clock (Kulkarni et al., 2014): the physical time, but later than all that
    /// the write has seen. What one key has seen affects no other key, so a wrong timestamp from a
    /// client or a node does not spread.
    fn next_timestamp(&mut self, seen: u64) -> u64 {
        let physical = (self.now + self.config.clock_offset).nanos();
        let physical = self.wall_clock.unwrap_or(physical);
        let step = settings::RING_CLOCK_STEP_NANOS.get(&self.tuning).unwrap_or(1);
        let physical = physical - physical % step;
        self.clock = physical.max(self.clock + 1);
        if bug!(self, LwwBySkewedClock) { physical } else { self.clock.max(seen.saturating_add(1)) }
    }

    fn new_call(&self, requester: Requester, key: Bytes, quorums: Quorums) -> Box<QuorumCall> {
        let homes = Homes::default();
        let deadline = self.now + self.config.timeout;
        let (asked, answered, read) = Default::default();
        let requester = Some(requester);
        let asked_at = self.now;
        let call = QuorumCall {
            key,
            quorums,
            requester,
            deadline,
            overtime: Duration::ZERO,
            asked_at,
            widened_at: asked_at,
            homes,
            asked,
            answered,
            read,
        };
        Box::new(call)
    }

    /// Begins a call without any answers, under a new id.
    fn start_call(&mut self, mut call: Box<QuorumCall>) {
        let id = if bug!(in self.tuning, CallIdsRestart) {
            self.new_id() - self.first_id
        } else {
            self.new_id()
        };
        call.homes = self.view.homes(&call.key);
        call.widened_at = self.now;
        call.asked = call.homes.all().iter().copied().collect();
        call.answered = BTreeSet::new();
        if let Some(read) = &mut call.read {
            let known = call.asked.iter().filter_map(|home| self.generations.get_key_value(home));
            let generations = known.map(|(home, generation)| (*home, *generation)).collect();
            *read = ReadReplies { generations, ..ReadReplies::default() };
        }
        let dead = call.asked.iter().filter(|home| self.is_dead(**home)).count();
        self.add_fallbacks(&mut call, dead);
        if call.read.is_none() {
            // This node has a copy, even if it is no home.
            call.asked.insert(self.config.me);
        }
        let skips_dead =
            dead > 0 && call.read.is_none() && self.size_of(&call.key) > MAX_SENT_TO_THE_DEAD;
        self.ask_silent_nodes(id, call, skips_dead);
    }

    /// Answers from another view do not count.
    pub(super) fn restart_calls(&mut self) {
        let calls = std::mem::take(&mut self.calls).into_values();
        calls.filter(|call| call.requester.is_some()).for_each(|call| self.start_call(call));
    }

    fn is_sloppy(&self, call: &QuorumCall) -> bool {
        call.quorums.sloppy || bug!(self, HintCountsAsHome)
    }

    /// Adds nodes to a sloppy call, first those that seem to be alive.
    fn add_fallbacks(&self, call: &mut QuorumCall, count: usize) {
        if count > 0 && self.is_sloppy(call) {
            let mut fallbacks = self.view.preference_list(&call.key);
            fallbacks.retain(|node| !call.asked.contains(node));
            fallbacks.sort_by_key(|node| self.is_dead(*node));
            if !fallbacks.is_empty() {
                call.widened_at = self.now;
            }
            call.asked.extend(fallbacks.into_iter().take(count));
        }
    }

    fn ask_silent_nodes(&mut self, id: u64, mut call: Box<QuorumCall>, skips_dead: bool) {
        call.asked_at = self.now;
        self.next_retry = self.next_retry.min(self.now + self.config.retry);
        let mut silent = Vec::from_iter(call.asked.difference(&call.answered).copied());
        if skips_dead {
            silent.retain(|node| !self.is_dead(*node));
        }
        self.calls.insert(id, call);
        silent.into_iter().for_each(|node| self.ask_again(node, id));
    }

    pub(super) fn ask_again(&mut self, node: NodeId, id: u64) {
        let Some(call) = self.calls.get(&id) else { return };
        let key = call.key.clone();
        match call.read {
            Some(_) => self.send(node, RingMessage::Read { id, key }),
            None if node == self.config.me => self.acknowledge(node, id, &key),
            None => _ = self.send_object(node, &key, StoreReason::Write(id)),
        }
    }

    pub(super) fn retry_calls(&mut self) {
        for (id, mut call) in std::mem::take(&mut self.calls) {
            let due = call.asked_at + self.config.retry;
            if self.now < due {
                self.next_retry = self.next_retry.min(due);
                self.calls.insert(id, call);
                continue;
            }
            let delayed = self.wait_for_links(&mut call);
            // After the reply, only a read has a use for late answers.
            let is_useful = call.requester.is_some() || delayed > 0 && call.read.is_some();
            if self.now >= call.deadline || !is_useful {
                self.end_call(*call);
            } else {
                let missing = call.homes.all().len().saturating_sub(call.answered.len() + delayed);
                let missing = if call.requester.is_some() { missing } else { 0 };
                let missing = if bug!(self, FallbackOnlyForTheDead) { 0 } else { missing };
                self.add_fallbacks(&mut call, missing);
                self.ask_silent_nodes(id, call, false);
            }
        }
    }

    /// Counts the nodes whose answers a busy link delays. Meanwhile, the time of the call
    /// does not run out.
    fn wait_for_links(&mut self, call: &mut QuorumCall) -> usize {
        let silent = call.asked.difference(&call.answered);
        let delayed = silent.filter(|node| self.is_delayed(**node, call.widened_at)).count();
        if delayed > 0 && call.overtime < LONGEST_DELAY {
            let waited = self.now.since(call.asked_at);
            call.deadline += waited;
            call.overtime += waited;
            if let Some(Requester::Proxy(proxy, id)) = call.requester {
                self.send(proxy, RingMessage::Ticket { id, ticket: NO_TICKET });
            }
        }
        delayed
    }

    /// The numbers of the clients' requests that a busy link has delayed.
    pub(super) fn delayed_requests(&self) -> impl Iterator<Item = u64> {
        let calls = self.calls.values().filter_map(|call| match call.requester {
            Some(Requester::Client(number)) if !call.overtime.is_zero() => Some(number),
            _ => None,
        });
        calls.chain(self.forwarded.values().filter_map(|write| write.delayed_request()))
    }

    pub(super) fn on_read_reply(&mut self, from: NodeId, id: u64, object: &Object) {
        let Some(QuorumCall { key, read: Some(read), .. }) =
            self.calls.get_mut(&id).map(Box::as_mut)
        else {
            return;
        };
        Versioning { config: &self.config, key }.merge(&mut read.merged, object);
        read.digests.insert(from, object.digest(key));
        self.on_answer(from, id);
    }

    /// Lets the running reads of a key see the local object.
    pub(super) fn merge_into_reads(&mut self, key: &Bytes) {
        let calls = self.calls.values_mut().filter(|call| call.key == key);
        for read in calls.filter_map(|call| call.read.as_mut()) {
            Versioning { config: &self.config, key }
                .merge(&mut read.merged, &self.store.object(key));
        }
    }

    /// A node has replied to a read, or has a durable copy of a write.
    pub(super) fn on_answer(&mut self, from: NodeId, id: u64) {
        let Some(mut call) = self.calls.remove(&id) else { return };
        call.answered.insert(from);
        if self.has_quorum(&call)
            && let Some(requester) = call.requester.take()
        {
            let reply = call.read.as_ref().map(|read| self.versions(&read.merged));
            self.reply(requester, reply.map_or(RingReply::Done, RingReply::Versions));
        }
        if call.requester.is_none() && call.answered.is_superset(&call.asked) {
            self.end_call(*call);
        } else {
            self.calls.insert(id, call);
        }
    }

    fn has_quorum(&self, call: &QuorumCall) -> bool {
        let needed = match call.read {
            Some(_) if bug!(self, AnswerBeforeR) => 1,
            Some(_) => call.quorums.r,
            None => call.quorums.w,
        };
        // A stand-in has only what was written while it stood in. So its silence about a key, or an
        // old tombstone, is no evidence that the key is absent.
        let finds_nothing = call.read.as_ref().is_some_and(|read| read.merged.values().is_empty());
        let needs_homes = finds_nothing && !bug!(self, EmptyStandInCounts);
        if self.is_sloppy(call) && !needs_homes {
            call.answered.len() >= needed
        } else {
            call.homes.has_quorum(&call.answered, needed)
        }
    }

    fn versions(&self, object: &Object) -> Versions {
        let context = if bug!(self, ContextPruned) {
            object.clone().without_history().context
        } else {
            object.context.clone()
        };
        Versions { values: object.values(), context }
    }

    fn end_call(&mut self, call: QuorumCall) {
        if let Some(requester) = call.requester {
            let error =
                if call.read.is_some() { RingError::Unavailable } else { RingError::Unknown };
            self.reply(requester, RingReply::Failed(error));
        }
        let Some(ReadReplies { merged, digests, generations }) = call.read else { return };
        let key = call.key.clone();
        let digest = merged.digest(&call.key);
        let merged = if bug!(self, ReadRepairPrunes) { merged.without_history() } else { merged };
        for &home in call.homes.all() {
            if digests.get(&home).is_none_or(|theirs| *theirs == digest) {
                continue;
            }
            if merged.size() >= LARGE_MESSAGE && self.store.digest(&key) == Some(digest) {
                // Other coordinators may repair the same home.
                self.deliver(home, &key, StoreReason::ReadRepair);
                self.advance_transfer(home);
            } else if self.may_send(home, Cargo::ReadRepair(digest), merged.size()) {
                let reason = StoreReason::ReadRepair;
                let generation = generations.get(&home).copied();
                let key = key.clone();
                let object = merged.clone();
                self.send(home, RingMessage::Store { reason, generation, key, object });
            }
        }
    }
}
