//! Finds out which members are reachable, as SWIM does (Das et al., 2002).
//!
//! In each round, a node pings one member. Without an answer it asks others to ping that member,
//! then suspects it, and some rounds later declares it dead. These rumors travel with the pings.
//! Only the member itself can refute a rumor, by raising its incarnation.
//!
//! Unlike in SWIM, a dead member stays a member and is still pinged: an outage must not move its
//! keys (§4.8.1), and a partition must be able to heal. No safety property depends on this file.

use super::bugs::bug;
use super::config::RingConfig;
use labrpc::{NodeId, Rng};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The number of members that repeat a failed ping.
const HELPERS: usize = 2;
/// The rounds that a suspect has for its refutation.
const SUSPICION_ROUNDS: u32 = 4;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
enum Liveness {
    #[default]
    Alive,
    Suspect,
    Dead,
}

/// The greater of two rumors about a member wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
struct Rumor {
    incarnation: u64,
    liveness: Liveness,
}

/// A ping or its answer, on the way from or to `origin`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Gossip {
    pub is_answer: bool,
    origin: NodeId,
    target: NodeId,
    rumors: BTreeMap<NodeId, Rumor>,
}

/// What one node believes about the others.
pub struct FailureDetector {
    config: Arc<RingConfig>,
    /// A member without a rumor is alive.
    rumors: BTreeMap<NodeId, Rumor>,
    /// The rounds since each suspicion began.
    suspicions: BTreeMap<NodeId, u32>,
    /// The members that are still to be pinged in this cycle. So each has its turn in bounded time.
    cycle: Vec<NodeId>,
    /// The member that has not answered yet, and whether helpers were asked.
    awaited: Option<(NodeId, bool)>,
}

impl FailureDetector {
    pub fn new(config: Arc<RingConfig>) -> FailureDetector {
        let (rumors, suspicions, cycle, awaited) = Default::default();
        FailureDetector { config, rumors, suspicions, cycle, awaited }
    }

    pub fn is_dead(&self, node: NodeId) -> bool {
        self.rumor(node).liveness == Liveness::Dead
    }

    /// The member that has not answered its ping yet.
    pub fn awaited(&self) -> Option<NodeId> {
        self.awaited.map(|(target, _)| target)
    }

    /// Draws no conclusion from the current ping.
    pub fn excuse(&mut self) {
        self.awaited = None;
    }

    fn rumor(&self, node: NodeId) -> Rumor {
        self.rumors.get(&node).copied().unwrap_or_default()
    }

    /// Begins a round, and returns the pings to send. `others` are the other members.
    pub fn round(&mut self, others: &[NodeId], rng: &mut Rng) -> Vec<(NodeId, Gossip)> {
        self.suspicions.values_mut().for_each(|rounds| *rounds += 1);
        let overdue = self.suspicions.iter().filter(|(_, rounds)| **rounds > SUSPICION_ROUNDS);
        for node in Vec::from_iter(overdue.map(|(node, _)| *node)) {
            self.learn(node, Rumor { liveness: Liveness::Dead, ..self.rumor(node) });
        }
        match self.awaited.take().filter(|(target, _)| !self.is_dead(*target)) {
            Some((target, false)) => return self.ping_through_helpers(target, others, rng),
            Some((target, true)) => {
                self.learn(target, Rumor { liveness: Liveness::Suspect, ..self.rumor(target) });
            }
            None => {}
        }
        if self.cycle.is_empty() {
            self.cycle = others.to_vec();
            rng.shuffle(&mut self.cycle);
        }
        self.awaited = self.cycle.pop().map(|target| (target, false));
        Vec::from_iter(self.awaited.map(|(target, _)| (target, self.ping(target))))
    }

    fn ping_through_helpers(
        &mut self,
        target: NodeId,
        others: &[NodeId],
        rng: &mut Rng,
    ) -> Vec<(NodeId, Gossip)> {
        self.awaited = Some((target, true));
        let can_help = |node: &NodeId| *node != target && !self.is_dead(*node);
        let mut helpers: Vec<NodeId> = others.iter().copied().filter(can_help).collect();
        rng.shuffle(&mut helpers);
        let receivers = helpers.into_iter().take(HELPERS).chain([target]);
        receivers.map(|receiver| (receiver, self.ping(target))).collect()
    }

    fn ping(&self, target: NodeId) -> Gossip {
        Gossip { is_answer: false, origin: self.config.me, target, rumors: self.rumors.clone() }
    }

    /// Learns the rumors of a message. Returns the answer, or the message that a helper passes on.
    pub fn receive(&mut self, from: NodeId, gossip: Gossip) -> Option<(NodeId, Gossip)> {
        let Gossip { is_answer, origin, target, rumors } = gossip;
        rumors.into_iter().for_each(|(node, rumor)| self.learn(node, rumor));
        let (to, is_answer) = match is_answer {
            false if target == self.config.me => (from, true),
            false => (target, false),
            true if origin != self.config.me => (origin, true),
            true => {
                self.awaited.take_if(|(awaited, _)| *awaited == target);
                return None;
            }
        };
        Some((to, Gossip { is_answer, origin, target, rumors: self.rumors.clone() }))
    }

    fn learn(&mut self, node: NodeId, mut rumor: Rumor) {
        if rumor <= self.rumor(node) {
            return;
        }
        if node == self.config.me {
            let step = if bug!(self, NoIncarnation) { 0 } else { 1 };
            let incarnation = rumor.incarnation.saturating_add(step);
            rumor = Rumor { incarnation, liveness: Liveness::Alive };
        }
        self.rumors.insert(node, rumor);
        match rumor.liveness {
            Liveness::Suspect => self.suspicions.insert(node, 0),
            Liveness::Alive | Liveness::Dead => self.suspicions.remove(&node),
        };
    }
}
