//! Follows the durable content of the servers' disks.

use crate::monitor::DiskFaults;
use labrpc::NodeId;
use labrpc::sim::{DiskVersion, NodeSet, View};
use sim_model::system::{DiskPart, DiskSummary, DiskTracker, DurableChange, SystemUnderTest};
use std::sync::Arc;

/// One [`DiskTracker`] for each server, and what the server must find on its disk when it starts.
pub struct Disks {
    system: Arc<dyn SystemUnderTest>,
    /// In the order of the servers, from server 1.
    trackers: Vec<Box<dyn DiskTracker>>,
    /// Servers that had unsynced writes when they went down.
    unsynced_at_crash: NodeSet,
    /// Servers that have truncated a file since their last sync. The tracker may have read bytes
    /// that are gone.
    truncated: NodeSet,
}

/// What a server must find on its disk when it starts.
pub struct Expected {
    /// The state that the server must recover, or the reason to refuse the disk.
    pub state: Result<DiskSummary, String>,
    /// Unsynced writes were pending at the crash. They may have survived.
    pub was_pending: bool,
    /// The plan has damaged the disk, and the server can detect that.
    pub is_damaged: bool,
}

impl Disks {
    pub fn new(system: Arc<dyn SystemUnderTest>, servers: u32) -> Disks {
        let trackers = system.clone().follow_all(servers);
        Disks { system, trackers, unsynced_at_crash: NodeSet::NONE, truncated: NodeSet::NONE }
    }

    pub fn truncated(&mut self, node: NodeId) {
        self.truncated.insert(node);
    }

    /// Appends to `changes` how the durable state of a server changes, after a sync or a power
    /// failure.
    ///
    /// Returns an error if the server could not start from its durable state, unless the plan has
    /// corrupted the disk.
    pub fn changed(
        &mut self,
        node: NodeId,
        part: DiskPart<'_>,
        view: &View<'_>,
        faults: &DiskFaults,
        changes: &mut Vec<DurableChange>,
    ) -> Result<(), String> {
        let part = if self.truncated.contains(node) { DiskPart::Everything } else { part };
        self.truncated.remove(node);
        let disk = view.disk(node, DiskVersion::Durable);
        let outcome = self.trackers[node.slot() - 1].changed(&disk, part, changes);
        if faults.corrupted().contains(node) { Ok(()) } else { outcome }
    }

    /// The plan has removed, damaged or replaced durable data. Returns the changes that lead from
    /// an empty disk to the data that is left. Returns `None` if the server can detect the damage
    /// and must refuse to start. Then the disk counts as corrupted until the plan changes it again.
    pub fn data_lost(
        &mut self,
        node: NodeId,
        view: &View<'_>,
        faults: &mut DiskFaults,
    ) -> Option<Vec<DurableChange>> {
        let disk = view.disk(node, DiskVersion::Durable);
        let mut tracker = self.system.clone().follow(node);
        let mut left = Vec::new();
        let is_readable = tracker.changed(&disk, DiskPart::Everything, &mut left).is_ok();
        self.trackers[node.slot() - 1] = tracker;
        faults.set_corrupted(node, !is_readable);
        is_readable.then_some(left)
    }

    /// The durable bytes of a server.
    pub fn used_bytes(&self, node: NodeId, view: &View<'_>) -> u64 {
        self.trackers[node.slot() - 1].used_bytes(&view.disk(node, DiskVersion::Durable))
    }

    pub fn crashed(&mut self, node: NodeId, unsynced: bool) {
        if unsynced {
            self.unsynced_at_crash.insert(node);
        }
    }

    /// A server starts. Returns what it must find on its disk.
    pub fn booting(&mut self, node: NodeId, view: &View<'_>, faults: &mut DiskFaults) -> Expected {
        let was_pending = self.unsynced_at_crash.contains(node) || view.has_unsynced_changes(node);
        self.unsynced_at_crash.remove(node);
        faults.booting(node);
        let disk = view.disk(node, DiskVersion::Current);
        Expected {
            state: self.trackers[node.slot() - 1].expected(&disk),
            was_pending,
            is_damaged: faults.corrupted().contains(node),
        }
    }
}
