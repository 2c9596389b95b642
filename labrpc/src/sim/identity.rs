//! Simulates how nodes detect the outdated disk of a peer ([`crate::boots`]). Also replaces disks
//! with earlier copies, and starts second processes under the id of a node.
//!
//! Real nodes identify themselves in a handshake when they connect. Simulated nodes have no
//! connections, so they compare their boots when one of them starts, and before each message until
//! they know each other. The comparison is no event of the run. Only its effects are: a lost
//! message, or a node that halts.

use super::node::{Node, NodeState};
use super::observe::Observed;
use super::rule::NodeSet;
use super::world::{Deferred, World};
use crate::boots::{BootHistory, Claim, PeerBoots};
use crate::event::Event;
use crate::id::NodeId;

/// The reason in [`Event::Halted`] when a peer refuses a node: see
/// [`crate::Env::refuse_outdated_peers`].
pub const REFUSED_BY_PEER: &str = "a peer refuses this node: it has heard from a boot that the \
                                   disk does not contain; the disk is an old copy or was \
                                   emptied, or two processes use the id, so replace this node \
                                   with a new one";

/// What a host keeps on the disk of its node, besides the files of the node. This data is always
/// durable.
#[derive(Clone, Default)]
pub(crate) struct HostFiles {
    /// The boots on this disk.
    pub boots: BootHistory,
    /// The latest known boots of the peers.
    pub peers: PeerBoots,
    /// Whether the node has halted because a peer refused it. Then it cannot start from this disk.
    pub is_refused: bool,
}

/// A second process that runs under the id of a node, on a copy of its disk.
pub(crate) struct SecondProcess {
    /// The node whose id it uses.
    pub of: NodeId,
    /// The id of the process in the world, in contrast to the id under which it runs.
    pub slot: NodeId,
    /// The nodes that exchange messages with the second process. Their messages to the node reach
    /// the second process and not the first.
    pub near: NodeSet,
}

/// The result of comparing the boots of a sender and a receiver.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Handshake {
    Accepted,
    /// One of the two nodes refuses the other.
    Refused {
        /// Whether the receiver refuses the sender, and the sender learns this.
        told: bool,
    },
}

impl World {
    /// The id under which a process runs.
    pub fn identity(&self, process: NodeId) -> NodeId {
        self.nodes[process.slot()].runs_as.unwrap_or(process)
    }

    /// The process that receives what `from` sends to the node `to`.
    pub fn receiver(&self, from: NodeId, to: NodeId) -> NodeId {
        match &self.second_process {
            Some(second) if second.of == to => {
                let reaches_second = from == second.slot || second.near.contains(from);
                if reaches_second { second.slot } else { to }
            }
            _ => to,
        }
    }

    /// Checks that the disk of a peer contains the latest boot that a node knows, and remembers the
    /// current boot of the peer. Returns whether the node refuses the peer.
    fn refuses(&mut self, node: NodeId, peer: NodeId) -> bool {
        let id = self.identity(peer);
        // If two processes share the id, the boot of one replaces that of the other.
        if self.has_shared_ids && self.nodes.iter().any(|process| process.runs_as == Some(id)) {
            self.net.forget_handshakes(node);
        }
        let known = self.nodes[node.slot()].host.peers.latest(id);
        let history = &self.nodes[peer.slot()].host.boots;
        let mut claim = Claim { current: history.latest(), remembered: history.find(known.boot) };
        let Node { host, state, verifies_peers, trusts_boot_numbers, .. } =
            &mut self.nodes[node.slot()];
        if *trusts_boot_numbers {
            claim.remembered = known;
        }
        let is_outdated = if *state == NodeState::Up {
            host.peers.admit(id, claim).is_err()
        } else {
            // A node that is down or paused remembers no new boot, but its disk contains the latest
            // known one.
            host.peers.check(id, claim).is_err()
        };
        is_outdated && *verifies_peers
    }

    fn knows_latest_boot(&self, node: NodeId, peer: NodeId) -> bool {
        let known = self.nodes[node.slot()].host.peers.latest(self.identity(peer));
        known == self.nodes[peer.slot()].host.boots.latest()
    }

    /// Compares the boots of two nodes before `from` sends a message to `to`.
    pub fn shake_hands(&mut self, from: NodeId, to: NodeId) -> Handshake {
        if self.net.has_handshake(from, to) { Handshake::Accepted } else { self.compare(from, to) }
    }

    #[cold]
    fn compare(&mut self, from: NodeId, to: NodeId) -> Handshake {
        if self.identity(from) == self.identity(to) || self.net.is_cut(from, to) {
            return Handshake::Accepted;
        }
        let (knows, is_known) =
            (self.knows_latest_boot(from, to), self.knows_latest_boot(to, from));
        if knows && is_known {
            self.net.remember_handshake(from, to);
            return Handshake::Accepted;
        }
        let replies = self.nodes[to.slot()].state == NodeState::Up && !self.net.is_cut(to, from);
        if !is_known && self.refuses(to, from) {
            Handshake::Refused { told: replies }
        } else if replies && !knows && self.refuses(from, to) {
            Handshake::Refused { told: false }
        } else {
            Handshake::Accepted
        }
    }

    /// Compares the boots of a node that has just started with those of the running nodes that it
    /// can reach. Real nodes connect to each other soon after a start, because they exchange
    /// addresses.
    pub fn introduce(&mut self, node: NodeId) {
        for peer in (1..self.nodes.len() as u32).map(NodeId) {
            if self.nodes[peer.slot()].state == NodeState::Up
                && matches!(self.shake_hands(node, peer), Handshake::Refused { told: true })
            {
                return self.stop_refused(node);
            }
        }
    }

    /// Halts a node because a peer refuses it. The node cannot start from this disk again.
    pub fn stop_refused(&mut self, node: NodeId) {
        self.nodes[node.slot()].host.is_refused = true;
        let event = Event::Halted { why: REFUSED_BY_PEER.into() };
        self.record(&Observed::Emitted { node, event: &event });
        self.crash(node, false);
    }

    /// Whether this node has halted because a peer refused it, or a peer would refuse it.
    pub fn is_outdated(&self, node: NodeId) -> bool {
        let host = &self.nodes[node.slot()].host;
        let refuses = |peer: &Node| peer.verifies_peers && misses_boot(&host.boots, peer, node);
        host.is_refused || self.nodes.iter().any(refuses)
    }

    /// Whether an image of a node's disk lacks the latest boot of the node that a peer knows.
    /// `None` stands for an empty disk.
    pub fn remembers_later_boot(&self, peer: NodeId, node: NodeId, image: Option<&str>) -> bool {
        let image = image.and_then(|name| self.images.get(&(node, name.to_string())));
        let boots = image.map(|(_, host)| host.boots.clone()).unwrap_or_default();
        misses_boot(&boots, &self.nodes[peer.slot()], node)
    }

    /// Copies what is durable on the disk of a node.
    pub fn take_image(&mut self, node: NodeId, name: String) {
        let Node { disk, host, .. } = &self.nodes[node.slot()];
        let image = (disk.image(), host.clone());
        self.images.insert((node, name), image);
    }

    /// Replaces the disk of a node that is down with an image of it, or with an empty disk. If
    /// there is no such image, nothing changes.
    pub fn replace_disk(&mut self, node: NodeId, image: Option<&str>) {
        let replacement = match image {
            Some(name) => self.images.get(&(node, name.to_string())).cloned(),
            None => Some(Default::default()),
        };
        if let Some((files, host)) = replacement {
            self.net.forget_handshakes(node);
            let node = &mut self.nodes[node.slot()];
            node.disk.restore(&files);
            node.host = host;
        }
    }

    /// Starts a second process under the id of a node, on an image of its disk. Without such an
    /// image, nothing happens.
    pub fn start_second_process(&mut self, second: SecondProcess, image: String) {
        let SecondProcess { of, slot, near } = second;
        let Some((files, host)) = self.images.get(&(of, image)).cloned() else { return };
        self.grow(slot);
        self.has_shared_ids = true;
        let Node { boot_fn, disk_conditions, .. } = &self.nodes[of.slot()];
        let (boot_fn, disk_conditions) = (boot_fn.clone(), disk_conditions.clone());
        let process = &mut self.nodes[slot.slot()];
        (process.boot_fn, process.disk_conditions) = (boot_fn, disk_conditions);
        (process.host, process.runs_as) = (host, Some(of));
        process.disk.restore(&files);
        self.net.forget_handshakes(slot);
        self.net.cut(slot.into(), NodeSet::ALL);
        self.net.cut(NodeSet::ALL, slot.into());
        self.net.mend(slot.into(), near);
        self.net.mend(near, slot.into());
        self.second_process = Some(SecondProcess { of, slot, near });
        self.defer(Deferred::Start(slot));
    }
}

/// Whether these boots of a node lack the latest boot of the node that a peer knows.
fn misses_boot(boots: &BootHistory, peer: &Node, node: NodeId) -> bool {
    let known = peer.host.peers.latest(node);
    boots.find(known.boot) != known
}
