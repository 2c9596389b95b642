//! The faults of the strict ending. Each lasts until the clients have been served in spite of it.

use crate::execution::PlanRunner;
use labrpc::settings::{DISK_ROOM_LEFT, ROOM_MARGIN_BYTES};
use labrpc::sim::{DiskConditions, DurationRange, NodeSet, SimCommand, SimDuration};

/// Longer than any run.
const FOREVER: SimDuration = SimDuration::secs(3_600);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LastingFault {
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
    pub(super) fn describe(self, servers: NodeSet) -> String {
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
    /// Draws a fault that a minority may have without stopping its group.
    pub(super) fn draw_lasting_fault(&mut self, has_clients: bool) -> LastingFault {
        use LastingFault::*;
        let knobs = &self.plan.knobs;
        let mut faults = vec![Down, Down, Paused, CutOff];
        // Without these extensions, Raft promises no progress under such faults.
        if knobs.check_quorum {
            faults.extend([HungDisk, HungDisk]);
            faults.extend(knobs.pre_vote.then_some(Deaf));
            // A leader need not hand over if its disk lags by less than two election timeouts.
            let timeout = knobs.election.max.0;
            let sync = SimDuration(self.rng.duration_between(2 * timeout, 4 * timeout));
            faults.extend(has_clients.then_some(SlowDisk(sync)));
        }
        if has_clients && self.free_space_on_full_disks().is_some() {
            faults.extend([FullDisk, FullDisk]);
        }
        *self.rng.pick(&faults)
    }

    /// What other programs leave free, if that is too little for new entries but enough for votes.
    /// With more, a store refuses writes by design. With less, it may have to stop.
    pub(super) fn free_space_on_full_disks(&self) -> Option<u64> {
        let settings = &self.shared.spec.settings;
        let margin = *settings.get(ROOM_MARGIN_BYTES.name)?;
        settings
            .get(DISK_ROOM_LEFT.name)
            .copied()
            .filter(|it| (margin / 12..margin / 4).contains(it))
    }

    pub(super) fn begin_lasting_fault(&mut self, fault: LastingFault, servers: NodeSet) {
        let others = self.all().minus(servers);
        let usual = DiskConditions::default();
        let slow = |sync| DiskConditions { sync: DurationRange::of(sync, sync), ..usual.clone() };
        if matches!(fault, LastingFault::CutOff | LastingFault::Deaf) {
            self.lab.execute(SimCommand::Cut { from: others, to: servers });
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

    pub(super) fn end_lasting_fault(&mut self, fault: LastingFault, servers: NodeSet) {
        // Only a reset ends the syncs that hang.
        for node in servers.iter().filter(|_| fault == LastingFault::HungDisk) {
            self.lab.execute(SimCommand::Crash { node, power: true });
        }
        self.heal();
        self.restore_servers(servers);
    }
}
