//! Which servers may refuse to start, because the plan has corrupted their disks or made them fail.

use labrpc::NodeId;
use labrpc::sim::{DiskAct, NodeSet, Observed, SimCommand};

/// The disk faults of a run, and the servers that refused to start.
#[derive(Default)]
pub struct DiskFaults {
    corrupted: NodeSet,
    /// Servers that must recover from the damage to their disks, with the help of their group.
    repairable: NodeSet,
    /// Disks that may return errors now.
    failing: NodeSet,
    /// Disks that may have returned errors since their server last started.
    failed_since_boot: NodeSet,
    refused: NodeSet,
    /// Disks that have a capacity now.
    full: NodeSet,
    /// Disks that were emptied. Their servers have had no chance to keep space free.
    emptied: NodeSet,
    /// See [`DiskFaults::may_have_noticed`].
    noticed: NodeSet,
}

impl DiskFaults {
    /// Records whether a disk is corrupted after the plan has changed it. The server of a corrupted
    /// disk may refuse to start.
    pub fn set_corrupted(&mut self, node: NodeId, is_corrupted: bool) {
        let node = NodeSet::from(node);
        self.corrupted =
            if is_corrupted { self.corrupted.or(node) } else { self.corrupted.minus(node) };
    }

    pub fn corrupted(&self) -> NodeSet {
        self.corrupted
    }

    /// Records whether a server must repair the damage that the plan is about to cause.
    pub fn set_repairable(&mut self, node: NodeId, is_repairable: bool) {
        let node = NodeSet::from(node);
        self.repairable =
            if is_repairable { self.repairable.or(node) } else { self.repairable.minus(node) };
    }

    /// The servers that must repair their disks, and have not reported that yet.
    pub fn unrepaired(&self) -> NodeSet {
        self.corrupted.and(self.repairable)
    }

    /// Operations on these disks may fail from now on.
    pub fn fail(&mut self, nodes: NodeSet) {
        self.failing = self.failing.or(nodes);
        self.failed_since_boot = self.failed_since_boot.or(nodes);
    }

    /// These disks work again. A server may still refuse to start if its disk has failed since this
    /// boot began.
    pub fn heal(&mut self, nodes: NodeSet) {
        self.failing = self.failing.minus(nodes);
    }

    pub fn failed_since_boot(&self) -> NodeSet {
        self.failed_since_boot
    }

    pub fn booting(&mut self, node: NodeId) {
        self.refused.remove(node);
        self.forget_failures(node.into());
    }

    /// Past errors of these disks no longer explain why a server is down.
    pub fn forget_failures(&mut self, nodes: NodeSet) {
        self.failed_since_boot = self.failed_since_boot.minus(nodes.minus(self.failing));
    }

    /// The server has lost its files, or is about to discard them.
    pub fn empty(&mut self, node: NodeId) {
        self.emptied.insert(node);
    }

    /// Follows the events that [`DiskFaults::may_have_noticed`] depends on.
    pub fn observe(&mut self, seen: &Observed<'_>) {
        match seen {
            Observed::Booting { node, .. } => self.noticed.remove(*node),
            Observed::Disk { node, act: DiskAct::Fail, .. } if self.failing.contains(*node) => {
                self.noticed.insert(*node);
            }
            Observed::Executed { command: SimCommand::Disk { node, conditions } } => {
                match conditions.capacity {
                    Some(_) => self.full.insert(*node),
                    None => self.full.remove(*node),
                }
            }
            Observed::Executed { command: SimCommand::Wipe { node } } => self.empty(*node),
            _ => {}
        }
        self.noticed = self.noticed.or(self.full);
    }

    /// Whether a fault has failed an operation of the server's current boot, or has filled its
    /// disk. A program can learn of a full disk without writing to it.
    pub fn may_have_noticed(&self, node: NodeId) -> bool {
        self.noticed.contains(node)
    }

    /// A server refuses to start. Returns whether a disk fault justifies that.
    pub fn record_refusal(&mut self, node: NodeId) -> bool {
        self.refused.insert(node);
        self.corrupted.or(self.failed_since_boot).or(self.emptied.and(self.noticed)).contains(node)
    }

    /// The servers whose last attempt to start ended in a refusal.
    pub fn refused(&self) -> NodeSet {
        self.refused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(1);

    #[test]
    fn only_a_server_with_a_disk_fault_may_refuse_to_start() {
        let mut faults = DiskFaults::default();
        faults.booting(NODE);
        assert!(!faults.record_refusal(NODE), "its disk works");
        faults.set_corrupted(NODE, true);
        faults.booting(NODE);
        assert!(faults.refused().is_empty(), "a new boot clears the refusal");
        assert!(faults.record_refusal(NODE));
        assert!(!faults.record_refusal(NodeId(2)));
        assert_eq!(faults.refused(), [NODE, NodeId(2)].into_iter().collect());
        faults.set_corrupted(NODE, false);
        assert!(!faults.record_refusal(NODE), "the corrupted files were replaced");
    }

    #[test]
    fn a_server_notices_a_failing_disk_only_through_an_error_in_its_current_boot() {
        let error = Observed::Disk { node: NODE, act: DiskAct::Fail, file: "log", bytes: 0 };
        let mut faults = DiskFaults::default();
        faults.observe(&error);
        faults.fail(NODE.into());
        assert!(!faults.may_have_noticed(NODE), "the earlier error was for a missing file");
        faults.observe(&error);
        assert!(faults.may_have_noticed(NODE));
        faults.observe(&Observed::Booting { node: NODE, boot: 2 });
        assert!(!faults.may_have_noticed(NODE));
    }

    #[test]
    fn a_full_disk_justifies_a_refusal_only_if_the_server_has_lost_its_files() {
        let conditions = labrpc::sim::DiskConditions { capacity: Some(0), ..Default::default() };
        let fill = SimCommand::Disk { node: NODE, conditions };
        let wipe = SimCommand::Wipe { node: NODE };
        for commands in [&[&fill][..], &[&wipe], &[&fill, &wipe]] {
            let mut faults = DiskFaults::default();
            commands.iter().for_each(|command| faults.observe(&Observed::Executed { command }));
            assert_eq!(faults.record_refusal(NODE), commands.len() == 2, "{commands:?}");
        }
    }

    #[test]
    fn a_brief_disk_failure_justifies_a_refusal_until_the_next_boot() {
        let (mut faults, node) = (DiskFaults::default(), NodeSet::from(NODE));
        faults.booting(NODE);
        faults.fail(node);
        faults.heal(node);
        assert!(faults.record_refusal(NODE), "the disk failed during this boot");
        faults.booting(NODE);
        assert!(!faults.record_refusal(NODE), "the disk has worked since this boot");
        faults.fail(node);
        faults.booting(NODE);
        assert!(faults.record_refusal(NODE), "the disk still fails");
    }
}
