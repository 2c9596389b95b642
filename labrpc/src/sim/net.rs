//! The simulated network: determines whether and when each message is delivered.

use super::conditions::NetConditions;
use super::hash_rng::HashRng;
use super::identity::Handshake;
use super::node::NodeState;
use super::observe::{DropReason, Observed, Packet, SendOutcome};
use super::probe::with_current;
use super::rule::{MessageAction, NodeSet, Rules};
use super::traffic::SAMPLED_EVERY;
use super::world::{Scheduled, World};
use crate::id::NodeId;
use crate::message::{Direction, Kind, OneWayMessage, Request};
use crate::time::{Time, nanos};
use bytes::Bytes;

/// A message up to this size arrives all at once, like one segment of TCP.
const SEGMENT: usize = 1_460;

/// The state of all links.
pub(crate) struct Network {
    pub conditions: NetConditions,
    pub rules: Rules,
    /// A link with a limited bandwidth drops new packets while this many bytes wait (tail drop).
    pub queue_bytes: Option<u64>,
    /// For each sender, the receivers to which its links are cut.
    cut: Vec<NodeSet>,
    /// Packets held by rules, with the name of the rule.
    held: Vec<(String, Packet)>,
    links: Vec<Vec<Link>>,
    sent: u64,
}

/// One direction of the connection between two nodes.
#[derive(Clone, Default)]
struct Link {
    /// The number of messages of each kind sent on this link.
    counts: Vec<(u64, u64)>,
    /// When the link finishes transmitting all bytes sent so far, if bandwidth is limited.
    busy_until: u64,
    /// From when and until when the receiver sees parts of larger messages.
    partial: std::ops::Range<u64>,
    /// Both nodes know each other's latest boot, so they need not compare their boots again.
    has_handshake: bool,
}

impl Link {
    fn count(&mut self, kind: u64) -> u64 {
        match self.counts.iter_mut().find(|(known, _)| *known == kind) {
            Some((_, n)) => {
                *n += 1;
                *n
            }
            None => {
                self.counts.push((kind, 1));
                1
            }
        }
    }
}

impl Network {
    pub fn new(conditions: NetConditions) -> Network {
        Network {
            conditions,
            rules: Rules::default(),
            queue_bytes: None,
            cut: Vec::new(),
            held: Vec::new(),
            links: Vec::new(),
            sent: 0,
        }
    }

    pub fn grow(&mut self, nodes: usize) {
        self.cut.resize(nodes, NodeSet::NONE);
        self.links.resize(nodes, Vec::new());
        self.links.iter_mut().for_each(|row| row.resize(nodes, Link::default()));
    }

    pub fn cut(&mut self, from: NodeSet, to: NodeSet) {
        for (slot, cut) in self.cut.iter_mut().enumerate() {
            let sender = NodeId(slot as u32);
            if from.contains(sender) {
                *cut = cut.or(to.minus(sender.into()));
            }
        }
    }

    pub fn mend(&mut self, from: NodeSet, to: NodeSet) {
        for (slot, cut) in self.cut.iter_mut().enumerate() {
            if from.contains(NodeId(slot as u32)) {
                *cut = cut.minus(to);
            }
        }
    }

    pub fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut.get(from.slot()).is_some_and(|cut| cut.contains(to))
    }

    pub fn has_handshake(&self, from: NodeId, to: NodeId) -> bool {
        self.links[from.slot()][to.slot()].has_handshake
    }

    pub fn remember_handshake(&mut self, from: NodeId, to: NodeId) {
        self.links[from.slot()][to.slot()].has_handshake = true;
    }

    /// Call this when the boots of a node change, or what it knows about the boots of others.
    pub fn forget_handshakes(&mut self, node: NodeId) {
        for other in 0..self.links.len() {
            self.links[node.slot()][other].has_handshake = false;
            self.links[other][node.slot()].has_handshake = false;
        }
    }

    pub fn held_count(&self, rule: &str) -> usize {
        self.held.iter().filter(|(name, _)| name == rule).count()
    }

    pub fn take_held(&mut self, rule: &str) -> Vec<Packet> {
        let (taken, kept) =
            std::mem::take(&mut self.held).into_iter().partition(|(name, _)| name == rule);
        self.held = kept;
        taken.into_iter().map(|(_, packet): (String, Packet)| packet).collect()
    }

    /// Counts a packet, and returns the words that identify its random stream: its link, its kind,
    /// and its number among the messages of that kind on that link.
    fn count(&mut self, packet: &Packet) -> [u64; 3] {
        let (from, to) = (packet.from, packet.to);
        let kind = packet.kind.hash() ^ packet.direction as u64;
        let nth = self.links[from.slot()][to.slot()].count(kind);
        [u64::from(from.0) << 32 | u64::from(to.0), kind, nth]
    }

    /// The arrival times of a packet sent `now` and of its duplicate under the current conditions.
    /// The first is `None` if the packet is lost, the second if there is no duplicate.
    fn arrival_times(
        &mut self,
        mut rng: HashRng,
        packet: &Packet,
        now: u64,
    ) -> (Option<u64>, Option<u64>) {
        let link = &mut self.links[packet.from.slot()][packet.to.slot()];
        let conditions = &self.conditions;
        let start = match conditions.bandwidth {
            Some(rate) => {
                let transfer =
                    (packet.body.len() as u64).saturating_mul(1_000_000_000) / rate.max(1);
                link.busy_until = link.busy_until.max(now) + transfer;
                if packet.body.len() > SEGMENT {
                    if link.partial.end <= now {
                        link.partial.start = now + nanos(conditions.delay.min.0);
                    }
                    link.partial.end = link.busy_until + nanos(conditions.delay.max.0);
                }
                link.busy_until
            }
            None => now,
        };
        let drop = if packet.direction == Direction::Reply {
            conditions.drop_reply
        } else {
            conditions.drop
        };
        let lost = rng.chance(drop);
        let arrives = start + travel(conditions, packet.direction, &mut rng);
        let copy = rng
            .chance(conditions.duplicate)
            .then(|| start + travel(conditions, packet.direction, &mut rng));
        ((!lost).then_some(arrives), copy)
    }

    /// The size of the packet does not count. Otherwise a heartbeat before each large packet could
    /// keep that packet out forever.
    fn is_queue_full(&self, packet: &Packet, now: u64) -> bool {
        let (Some(limit), Some(rate)) = (self.queue_bytes, self.conditions.bandwidth) else {
            return false;
        };
        let nanos = self.links[packet.from.slot()][packet.to.slot()].busy_until.saturating_sub(now);
        nanos.saturating_mul(rate) / 1_000_000_000 >= limit
    }

    /// Determines the outcome of a packet.
    fn send(&mut self, seed: u64, packet: &Packet, now: u64) -> SendOutcome {
        // Count the message in any case, so that a cut does not change the outcomes of later
        // messages.
        let words = self.count(packet);
        if self.is_queue_full(packet, now) {
            return SendOutcome::Lost(DropReason::Overflow);
        }
        let (arrives, copy) = self.arrival_times(HashRng::new(seed, words), packet, now);
        if self.is_cut(packet.from, packet.to) {
            return SendOutcome::Lost(DropReason::Cut);
        }
        let on_its_way = |arrives: u64, copy: Option<u64>| SendOutcome::OnItsWay {
            arrives: Time::from_nanos(arrives),
            copy: copy.map(Time::from_nanos),
        };
        let base = self.conditions.delay;
        // These delays come from separate streams, which are also identified by link. Removing
        // one fault from a plan leaves the delays on other links unchanged.
        let later = |spread, of: u64| {
            let mut rng = HashRng::new(seed ^ (0x11 << 8) ^ of, words);
            rng.duration_in(base) + rng.duration_in(spread)
        };
        match self.rules.apply_first_match(
            packet.from,
            packet.to,
            packet.kind,
            packet.direction,
            seed,
        ) {
            Some((_, MessageAction::Drop)) => SendOutcome::Lost(DropReason::Rule),
            Some((name, MessageAction::Hold)) => {
                let name = name.to_string();
                self.held.push((name, packet.clone()));
                SendOutcome::Held
            }
            Some((_, MessageAction::Delay(spread))) => on_its_way(now + later(*spread, 1), None),
            Some((_, MessageAction::Duplicate(spread))) => {
                let second = now + later(*spread, 2);
                match arrives {
                    Some(first) => on_its_way(first, Some(second)),
                    None => on_its_way(second, None),
                }
            }
            Some((_, MessageAction::Pass)) | None => match (arrives, copy) {
                (Some(first), copy) => on_its_way(first, copy),
                (None, Some(copy)) => on_its_way(copy, None),
                (None, None) => SendOutcome::Lost(DropReason::Random),
            },
        }
    }
}

/// Draws the latency of a message, in nanoseconds.
#[inline(always)]
fn travel(conditions: &NetConditions, direction: Direction, rng: &mut HashRng) -> u64 {
    let base = rng.duration_in(conditions.delay);
    let mut extra = 0;
    // Draw for all tails, so that the stream advances by the same amount whether or not an earlier
    // tail applies.
    let for_replies = if direction == Direction::Reply { &conditions.reply_tails[..] } else { &[] };
    for tails in [&conditions.tails[..], for_replies] {
        for tail in tails {
            if rng.chance(tail.ppm) && extra == 0 {
                extra = rng.duration_in(tail.delay);
            } else {
                rng.skip_duration_in(tail.delay);
            }
        }
    }
    base + extra
}

impl World {
    /// See [`crate::Env::receiving_from`].
    pub fn receiving_from(&self, node: NodeId) -> Vec<NodeId> {
        if self.net.conditions.bandwidth.is_none() {
            return Vec::new();
        }
        let is_sending = |from: &NodeId| {
            self.net.links[from.slot()][node.slot()].partial.contains(&self.now)
                && !self.net.is_cut(*from, node)
        };
        let all = (0..self.net.links.len() as u32).map(NodeId);
        all.filter(is_sending).map(|from| self.identity(from)).collect()
    }

    pub fn transmit(
        &mut self,
        from: NodeId,
        to: NodeId,
        kind: Kind,
        direction: Direction,
        call: u64,
        body: Bytes,
    ) {
        self.net.sent += 1;
        if self.net.sent.is_multiple_of(SAMPLED_EVERY) {
            with_current(|probe| probe.traffic.lock().add(self.now, kind));
        }
        let to = self.receiver(from, to);
        let hash = xxhash_rust::xxh3::xxh3_64(&body);
        let number = self.net.sent;
        let sent = Time::from_nanos(self.now);
        let packet =
            Packet { number, from, to, kind, direction, call, body, hash, sent, copy: false };
        self.counters.messages_sent += 1;
        self.counters.bytes_sent += packet.body.len() as u64;
        let handshake = (to.slot() < self.nodes.len()).then(|| self.shake_hands(from, to));
        let sending = match handshake {
            Some(Handshake::Accepted) => self.outcome_of(&packet),
            Some(Handshake::Refused { .. }) => SendOutcome::Lost(DropReason::Refused),
            None => SendOutcome::Lost(DropReason::Down),
        };
        self.record_inline(&Observed::Sent { packet: &packet, sending });
        if matches!(handshake, Some(Handshake::Refused { told: true })) {
            self.stop_refused(from);
        }
        if let SendOutcome::OnItsWay { arrives, copy } = sending {
            if let Some(copy) = copy {
                self.schedule(
                    copy.nanos(),
                    Scheduled::Arrival(Packet { copy: true, ..packet.clone() }),
                );
            }
            self.schedule(arrives.nanos(), Scheduled::Arrival(packet));
        } else if let SendOutcome::Lost(why) = sending {
            self.note_lost_call(&packet, why);
        }
    }

    fn outcome_of(&mut self, packet: &Packet) -> SendOutcome {
        let outcome = self.net.send(self.outcome_seed, packet, self.now);
        match outcome {
            _ if !self.take_reversal() => outcome,
            SendOutcome::Lost(_) => self.rescued(),
            _ => {
                self.net.held.retain(|(_, held)| held.number != packet.number);
                SendOutcome::Lost(DropReason::Random)
            }
        }
    }

    /// Handles the arrival of a message at its node. If the node has a service time, the message is
    /// delivered when this time has passed for all earlier messages and for this one.
    #[inline(always)]
    pub fn arrive(&mut self, packet: Packet) {
        let node = &mut self.nodes[packet.to.slot()];
        if node.service_time.each == 0
            || node.service_time.of(packet.kind) == 0
            || node.state == NodeState::Down
        {
            return self.deliver(packet);
        }
        node.busy_until = node.busy_until.max(self.now) + node.service_time.each;
        let at = node.busy_until;
        self.schedule(at, Scheduled::Delivery(packet));
    }

    /// Puts a message into the queue from which the node reads it.
    pub fn deliver(&mut self, packet: Packet) {
        if self.net.is_cut(packet.from, packet.to) {
            return self.lose(&packet, DropReason::Cut);
        }
        let node = &mut self.nodes[packet.to.slot()];
        if node.state == NodeState::Down {
            return self.lose(&packet, DropReason::Down);
        }
        let refused = match packet.direction {
            Direction::OneWay => node.inbox.is_full().then_some(DropReason::Overflow),
            Direction::Request => node.requests.is_full().then_some(DropReason::Overflow),
            Direction::Reply => (!node.calls.is_awaited(packet.call)).then_some(DropReason::Late),
        };
        if let Some(why) = refused {
            return self.lose(&packet, why);
        }
        self.counters.messages_delivered += 1;
        self.record_inline(&Observed::Delivered { packet: &packet });
        let Packet { from, to, kind, call, body, direction, .. } = packet;
        let from = self.identity(from);
        let node = &mut self.nodes[to.slot()];
        match direction {
            Direction::OneWay => node.inbox.push(OneWayMessage { from, kind, body }),
            Direction::Request => node.requests.push(Request::simulated(from, kind, body, call)),
            Direction::Reply => node.calls.answer(call, body),
        }
    }

    fn lose(&mut self, packet: &Packet, why: DropReason) {
        self.record(&Observed::Lost { packet, why });
        self.note_lost_call(packet, why);
    }

    fn note_lost_call(&mut self, packet: &Packet, why: DropReason) {
        let caller = match packet.direction {
            Direction::OneWay => return,
            Direction::Request => packet.from,
            Direction::Reply => packet.to,
        };
        let calls = self.nodes.get_mut(caller.slot()).map(|node| &mut node.calls);
        if let Some(loss) = calls.and_then(|calls| calls.loss(packet.call)) {
            *loss = Some(why);
        }
    }
}
