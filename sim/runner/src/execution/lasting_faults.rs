//! The faults of the strict ending. Each lasts until the clients have been served in spite of it.

use super::plan_runner::PlanRunner;
use crate::monitor::Monitored;
use labrpc::sim::{DiskConditions, DurationRange, NodeSet, SimCommand, SimDuration};

/// Longer than any run.
const FOREVER: SimDuration = SimDuration::secs(3_600);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LastingFault {
    Down,
    Paused,
    CutOff,
    /// The server sends, but receives nothing from the other servers.
    Deaf,
    /// Each sync takes this long.
    SlowDisk(SimDuration),
    HungDisk,
    /// Other programs take nearly all free space.
    FullDisk,
}

impl LastingFault {
    /// Completes the sentence "while ...".
    pub(crate) fn describe(self, servers: NodeSet) -> String {
        let verb = if servers.len() == 1 { "is" } else { "are" };
        match self {
            LastingFault::Down => format!("{servers} {verb} down"),
            LastingFault::Paused => format!("{servers} {verb} paused"),
            LastingFault::CutOff => format!("{servers} {verb} cut off from the other servers"),
            LastingFault::Deaf => format!("no message of another server reaches {servers}"),
            LastingFault::SlowDisk(sync) => format!("each sync of {servers} takes {sync}"),
            LastingFault::HungDisk => format!("each sync of {servers} hangs"),
            LastingFault::FullDisk => format!("other programs fill each disk of {servers}"),
        }
    }
}

impl PlanRunner {
    pub(crate) fn begin_lasting_fault(&mut self, fault: LastingFault, servers: NodeSet) {
        let others = self.all().minus(servers);
        let usual = DiskConditions::default();
        let slow = |sync| DiskConditions { sync: DurationRange::of(sync, sync), ..usual.clone() };
        if matches!(fault, LastingFault::CutOff | LastingFault::Deaf) {
            self.lab.execute(SimCommand::Cut { from: others, to: servers });
        }
        if fault == LastingFault::Down {
            // Otherwise they could be restarted, as if their disks had stopped them.
            self.lab.with_ledger(|ledger| ledger.disk_faults.forget_failures(servers));
        }
        for node in servers.iter() {
            self.lab.execute(match fault {
                LastingFault::Down => SimCommand::Crash { node, power: true },
                LastingFault::Paused => SimCommand::Pause { node },
                LastingFault::CutOff => SimCommand::Cut { from: node.into(), to: others },
                LastingFault::Deaf => continue,
                LastingFault::SlowDisk(sync) => SimCommand::Disk { node, conditions: slow(sync) },
                LastingFault::HungDisk => SimCommand::Disk { node, conditions: slow(FOREVER) },
                LastingFault::FullDisk => {
                    let conditions = DiskConditions { capacity: Some(0), ..usual.clone() };
                    SimCommand::Disk { node, conditions }
                }
            });
        }
    }

    pub(crate) fn end_lasting_fault(&mut self, fault: LastingFault, servers: NodeSet) {
        // Only a reset ends the syncs that hang.
        for node in servers.iter().filter(|_| fault == LastingFault::HungDisk) {
            self.lab.execute(SimCommand::Crash { node, power: true });
        }
        self.heal();
        self.restore_servers(servers);
    }
}
