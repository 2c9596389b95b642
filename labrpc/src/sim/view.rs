//! What an observer and the driver of a run can read of the world.

use super::disk::{DiskVersion, DiskView, FileLoss};
use super::limits::Counters;
use super::node::{Node, NodeState};
use super::observe::CrashPoint;
use super::rule::NodeSet;
use super::world::World;
use crate::disk_op::DiskError;
use crate::event::SourceLine;
use crate::id::NodeId;
use crate::time::Time;

/// A read-only view of the world for the observer and the driver.
pub struct View<'a>(pub(crate) &'a World);

impl View<'_> {
    /// The virtual time since the start of the run.
    pub fn now(&self) -> Time {
        Time::from_nanos(self.0.now)
    }

    /// The line of code that caused the current event. Known for protocol events, and for the
    /// sending of one-way messages and replies.
    pub fn source(&self) -> Option<SourceLine> {
        self.0.source
    }

    /// The latest disk operation that has failed, as a verb such as `sync`, and its error.
    pub fn disk_failure(&self) -> Option<&(&'static str, DiskError)> {
        self.0.disk_failure.as_ref()
    }

    /// What the latest power failure has lost. Empty unless the run
    /// [traces its activity](super::SimHandle::trace_activity).
    pub fn losses(&self) -> &[FileLoss] {
        &self.0.losses
    }

    /// The given version of a node's disk.
    ///
    /// # Panics
    /// If the node does not exist.
    pub fn disk(&self, node: NodeId, face: DiskVersion) -> DiskView<'_> {
        self.0.nodes[node.slot()].disk.view(face)
    }

    /// Whether a power failure now could lose data of the node.
    ///
    /// # Panics
    /// If the node does not exist.
    pub fn has_unsynced_changes(&self, node: NodeId) -> bool {
        self.0.nodes[node.slot()].disk.has_unsynced_changes()
    }

    /// Whether the node is up. A paused node is up.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.0.nodes.get(node.slot()).is_some_and(|node| node.state != NodeState::Down)
    }

    /// The nodes that are up, including paused ones.
    pub fn up(&self) -> NodeSet {
        let up = |(slot, node): (usize, &Node)| {
            (node.state != NodeState::Down).then_some(NodeId(slot as u32))
        };
        self.0.nodes.iter().enumerate().filter_map(up).collect()
    }

    /// The number of the node's latest boot; 0 if there was none.
    pub fn boot(&self, node: NodeId) -> u32 {
        self.0.nodes.get(node.slot()).map_or(0, |node| node.boot)
    }

    /// Whether the disk of a node is outdated, so that a peer has refused the node or would refuse
    /// it: see [`crate::Env::refuse_outdated_peers`].
    pub fn is_outdated(&self, node: NodeId) -> bool {
        self.0.is_outdated(node)
    }

    /// Whether an image of a node's disk lacks the latest boot of the node from which a peer has
    /// heard. `None` stands for an empty disk.
    ///
    /// # Panics
    /// If the peer does not exist.
    pub fn remembers_later_boot(&self, peer: NodeId, node: NodeId, image: Option<&str>) -> bool {
        self.0.remembers_later_boot(peer, node, image)
    }

    /// Whether there is an image of a node's disk with this name.
    pub fn has_image(&self, node: NodeId, name: &str) -> bool {
        self.0.images.contains_key(&(node, name.to_string()))
    }

    /// Whether a second process runs or is about to start: see [`super::SimCommand::StartSecond`].
    pub fn has_second_process(&self) -> bool {
        self.0.second_process.is_some()
    }

    /// Whether the node is paused.
    pub fn is_paused(&self, node: NodeId) -> bool {
        self.0.nodes.get(node.slot()).is_some_and(|node| node.state == NodeState::Paused)
    }

    /// Whether the link from one node to the other is not cut.
    pub fn is_linked(&self, from: NodeId, to: NodeId) -> bool {
        !self.0.net.is_cut(from, to)
    }

    /// Whether any rule is active.
    pub fn has_rules(&self) -> bool {
        !self.0.net.rules.is_empty()
    }

    /// Names of the active rules that have not applied to any message yet.
    pub fn unused_rules(&self) -> Vec<String> {
        self.0.net.rules.unused().map(|rule| rule.name.clone()).collect()
    }

    /// The crash points that have not triggered yet.
    pub fn crash_points(&self) -> impl Iterator<Item = &CrashPoint> {
        self.0.crash_points.iter().map(|(point, _)| point)
    }

    /// The number of messages held by the rules with this name.
    pub fn held_count(&self, rule: &str) -> usize {
        self.0.net.held_count(rule)
    }

    /// The counters of the run so far.
    pub fn counters(&self) -> Counters {
        self.0.counters
    }
}
