//! Knows which large messages are still on their way, so that no timer repeats them.
//!
//! A link keeps the order of its messages, or nearly. So a node sends a *probe* behind its large
//! messages. When the probe is answered, each of them has arrived or is lost. The probe is a
//! request for a ticket, which every release answers. A node that has received only a part of a
//! message tells the sender so, with [`NO_TICKET`]. No safety property depends on this file.

use super::core::RingNode;
use super::message::RingMessage;
use crate::pacing::limits::{LARGE_MESSAGE, LONGEST_DELAY};
use labrpc::{NodeId, Time};
use std::collections::BTreeMap;
use std::time::Duration;

/// In a `Ticket`: the sender makes progress on the forwarded write with this id, or, if the id is
/// 0, on a message that it receives.
pub(super) const NO_TICKET: u64 = 0;

/// What a large message is for. Its copies have the same purpose.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Cargo {
    /// The call, forwarded write or collection of this node with this id.
    Request(u64),
    /// The read of the peer with this id.
    ReadReply(u64),
    /// The object with this digest.
    ReadRepair(u64),
    /// Digests of anti-entropy.
    Digests,
    /// The latest offer or piece of a transfer.
    Transfer,
}

struct LargeMessage {
    sent_at: Time,
    /// Lower than the ids of later probes.
    id: u64,
    /// How long the peer may take to answer after the arrival.
    grace: Duration,
}

/// The large messages to one peer.
pub(super) struct PeerLink {
    in_flight: BTreeMap<Cargo, LargeMessage>,
    /// Those that have left the link, and until when the peer may take to answer them.
    passed: BTreeMap<Cargo, Time>,
    /// The last sign that the link moves.
    progress_at: Time,
    next_probe: Time,
}

impl RingNode {
    /// Tells the node of which nodes and clients a message has arrived in part, as
    /// [`labrpc::Env::receiving_from`] does. Its timers then wait for these links.
    pub fn set_receiving_from(&mut self, senders: Vec<NodeId>) {
        if senders.is_empty() {
            self.quiet_at = self.now;
        }
        self.receiving_from = senders;
    }

    /// Whether to send a message of this size now: yes, unless a copy is on its way.
    pub(super) fn may_send(&mut self, to: NodeId, cargo: Cargo, bytes: u64) -> bool {
        if bytes < LARGE_MESSAGE || to == self.config.me {
            return true;
        }
        if let Some(link) = self.links.get(&to) {
            if link.in_flight.contains_key(&cargo) {
                self.probe_if_due(to);
                return false;
            } else if link.passed.get(&cargo).is_some_and(|until| self.now < *until) {
                return false;
            }
        }
        // The peer may have to write the message to a busy disk, at 2 MB/s.
        self.track(to, cargo, self.config.retry / 2 + Duration::from_micros(bytes / 2));
        true
    }

    pub(super) fn track(&mut self, to: NodeId, cargo: Cargo, grace: Duration) {
        let now = self.now;
        let id = self.new_id();
        let link = self.links.entry(to).or_insert_with(|| {
            let (in_flight, passed) = Default::default();
            PeerLink { in_flight, passed, progress_at: now, next_probe: now }
        });
        if link.in_flight.is_empty() {
            link.progress_at = now;
        }
        link.in_flight.insert(cargo, LargeMessage { sent_at: now, id, grace });
    }

    /// The peer has answered a message, so another for the same purpose may follow at once.
    pub(super) fn untrack(&mut self, to: NodeId, cargo: Cargo) {
        if let Some(link) = self.links.get_mut(&to) {
            link.in_flight.remove(&cargo);
            link.passed.remove(&cargo);
        }
    }

    pub(super) fn is_in_flight(&self, to: NodeId, cargo: Cargo) -> bool {
        self.links.get(&to).is_some_and(|link| link.in_flight.contains_key(&cargo))
    }

    /// Whether a busy link explains that a peer has not answered what it was asked at this time.
    pub(super) fn is_delayed(&self, peer: NodeId, asked_at: Time) -> bool {
        self.receiving_from.contains(&peer)
            || self.links.get(&peer).is_some_and(|link| {
                self.now < link.progress_at + 3 * self.config.round
                    && link.in_flight.values().any(|message| message.sent_at <= asked_at)
            })
    }

    pub(super) fn probe(&mut self, to: NodeId) {
        if let Some(link) = self.links.get_mut(&to) {
            link.next_probe = self.now + self.config.retry;
            let id = self.new_id();
            self.send(to, RingMessage::NeedTicket { id });
        }
    }

    pub(super) fn probe_if_due(&mut self, to: NodeId) {
        let is_due = |link: &PeerLink| !link.in_flight.is_empty() && self.now >= link.next_probe;
        if self.links.get(&to).is_some_and(is_due) {
            self.probe(to);
        }
    }

    /// The peer has received a message that was sent after this id was chosen.
    pub(super) fn on_link_progress(&mut self, from: NodeId, id: u64) {
        let now = self.now;
        let is_of_this_boot = id <= self.first_id + self.ids_used;
        let Some(link) = self.links.get_mut(&from).filter(|_| is_of_this_boot) else { return };
        link.progress_at = now;
        link.in_flight.retain(|cargo, message| {
            if message.id < id {
                link.passed.insert(*cargo, now + message.grace);
            }
            message.id >= id
        });
        self.advance_transfer(from);
    }

    /// The work of a round.
    pub(super) fn watch_links(&mut self) {
        if self.links.is_empty() && self.receiving_from.is_empty() {
            return;
        }
        let now = self.now;
        self.links.retain(|_, link| {
            link.passed.retain(|_, until| now < *until);
            link.in_flight.len() + link.passed.len() > 0 && now < link.progress_at + LONGEST_DELAY
        });
        for peer in Vec::from_iter(self.links.keys().copied()) {
            self.probe_if_due(peer);
        }
        for peer in self.receiving_from.clone() {
            if self.view.is_member(peer) {
                self.send(peer, RingMessage::Ticket { id: 0, ticket: NO_TICKET });
            }
        }
        // A ping and its answer wait in the same queues.
        if let Some(target) = self.detector.awaited()
            && self.is_delayed(target, now - self.config.round)
        {
            self.detector.excuse();
        }
    }
}
