//! Counts the marks that every protocol has: which fault strikes during which activity, and whether
//! the run does any real work.

use crate::reports::ClientReport;
use labrpc::sim::{DiskAct, DropReason, NodeSet, Observed, Packet, SendOutcome, SimCommand};
use labrpc::{EntryPayload, Event, Kind, NodeId, Time};
use sim_model::plan::{MessageClass, Plan};
use sim_model::system::System;
use sim_oracle::pairs::{ACTIVITIES, Activity, IDLE_RUN, STRIKES, Strike, mark_of_pair};
use std::collections::BTreeMap;

/// An activity counts for this many nanoseconds after each sign of it: about two round trips.
const BRIEFLY: u64 = 10_000_000;
/// A message is late after this many nanoseconds. A membership change pauses as long.
const LONG: u64 = 100_000_000;
/// A run does real work if this many operations succeed, or a tenth of those in its plan.
const ENOUGH_WORK: usize = 10;

/// The messages that show an activity of their sender and their receiver.
const SIGNS: [(MessageClass, Activity); 10] = [
    (MessageClass::ClientRequest, Activity::ClientRequest),
    (MessageClass::VoteRequest, Activity::Election),
    (MessageClass::Install, Activity::SnapshotTransfer),
    (MessageClass::ReadIndex, Activity::FollowerRead),
    (MessageClass::ServiceRequest, Activity::ShardMove),
    (MessageClass::Replicate, Activity::RingWrite),
    (MessageClass::ReadRepair, Activity::ReadRepair),
    (MessageClass::Handoff, Activity::Handoff),
    (MessageClass::AntiEntropy, Activity::AntiEntropy),
    (MessageClass::Collection, Activity::Collection),
];

pub struct RunCoverage {
    signs: Vec<(Kind, Activity)>,
    /// One bit for each kind in `signs`, by its hash. Most messages show no activity.
    sign_bits: u64,
    /// For each server, when each activity ends, in nanoseconds.
    ends: Vec<[u64; ACTIVITIES.len()]>,
    /// For each server, the activities at its last crash. Damage strikes while it is down.
    interrupted: Vec<[bool; ACTIVITIES.len()]>,
    /// The count of each pair, and when it last grew. One fault may take several commands.
    counts: [[(u32, u64); STRIKES.len()]; ACTIVITIES.len()],
    /// How often each kind of fault has struck, and when and where it last did.
    faults: [(u64, Option<(u64, NodeId)>); STRIKES.len()],
    /// How many more operations must succeed.
    missing_work: usize,
    has_store: bool,
}

impl RunCoverage {
    pub fn new(plan: &Plan, system: &System) -> RunCoverage {
        let mut signs = Vec::new();
        for (class, activity) in SIGNS {
            signs.extend(system.kinds(class).iter().map(|kind| (*kind, activity)));
        }
        let planned: usize = plan.clients.iter().map(|client| client.ops.len()).sum();
        RunCoverage {
            sign_bits: signs.iter().fold(0, |bits, (kind, _)| bits | bit(*kind)),
            signs,
            ends: vec![[0; ACTIVITIES.len()]; plan.server_count() as usize + 1],
            interrupted: vec![Default::default(); plan.server_count() as usize + 1],
            counts: [[(0, 0); STRIKES.len()]; ACTIVITIES.len()],
            faults: [(0, None); STRIKES.len()],
            missing_work: ENOUGH_WORK.min(planned / 10),
            has_store: system.as_kv().is_some(),
        }
    }

    #[inline(always)]
    pub fn observe(&mut self, at: Time, seen: &Observed<'_>) {
        let now = at.nanos();
        match *seen {
            Observed::Sent { packet, sending } => self.sent(now, packet, sending),
            Observed::Emitted { node, event } => self.emitted(now, node, event),
            Observed::Reported { node: None, .. } if self.missing_work > 0 => self.reported(seen),
            Observed::Booting { node, boot } if boot > 1 => {
                self.begin(node, Activity::Restart, now + BRIEFLY);
            }
            Observed::Crashed { node, power, .. } => self.crashed(now, node, power),
            Observed::Paused { node } => {
                self.count(now, node, Strike::Pause);
                self.strike(now, node, Strike::Pause);
            }
            Observed::Disk { node, act: DiskAct::Fail, .. } => {
                self.strike(now, node, Strike::DiskErrors);
            }
            Observed::Executed { command } => self.executed(now, command),
            _ => {}
        }
    }

    /// An operation of a client has succeeded.
    pub fn count_work(&mut self) {
        self.missing_work = self.missing_work.saturating_sub(1);
    }

    /// The system knows better than the count, which includes failures and the final phase.
    pub fn declare_idle(&mut self) {
        self.missing_work = usize::MAX;
    }

    /// Completes the marks of a run. A run that ended early has had no time for its work.
    pub fn add_to(&self, mut marks: Vec<u32>, is_complete: bool) -> Vec<u32> {
        marks[IDLE_RUN] = (is_complete && self.missing_work > 0).into();
        let pairs = marks[mark_of_pair(0, 0)..].iter_mut();
        pairs.zip(self.counts.as_flattened()).for_each(|(mark, (count, _))| *mark = *count);
        marks
    }

    /// How many faults of each kind have struck.
    pub fn faults(&self) -> BTreeMap<String, u64> {
        let kinds = STRIKES.iter().zip(self.faults).filter(|(_, (count, _))| *count > 0);
        kinds.map(|(kind, (count, _))| (kind.to_string(), count)).collect()
    }

    /// One fault of a server may take several commands.
    fn count(&mut self, now: u64, node: NodeId, strike: Strike) {
        let (count, last) = &mut self.faults[strike as usize];
        *count += u64::from(last.replace((now, node)) != Some((now, node)));
    }

    #[inline(always)]
    fn sent(&mut self, now: u64, packet: &Packet, sending: SendOutcome) {
        if self.sign_bits & bit(packet.kind) != 0
            && let Some(&(_, activity)) = self.signs.iter().find(|(kind, _)| *kind == packet.kind)
        {
            self.begin(packet.from, activity, now + BRIEFLY);
            self.begin(packet.to, activity, now + BRIEFLY);
        }
        let strike = match sending {
            SendOutcome::OnItsWay { arrives, .. } if arrives.nanos() < now + LONG => return,
            SendOutcome::OnItsWay { .. } | SendOutcome::Held => Strike::LateMessage,
            SendOutcome::Lost(DropReason::Random | DropReason::Rule) => Strike::LostMessage,
            SendOutcome::Lost(_) => return,
        };
        self.faults[strike as usize].0 += 1;
        self.strike(now, packet.from, strike);
        self.strike(now, packet.to, strike);
    }

    #[inline(always)]
    fn emitted(&mut self, now: u64, node: NodeId, event: &Event) {
        let (activity, lasts) = match event {
            Event::Appended { content: EntryPayload::Membership(_), .. } => {
                (Activity::MembershipChange, LONG)
            }
            Event::Appended { .. } => (Activity::Replication, BRIEFLY),
            Event::RepairStarted { .. } | Event::LogLost { .. } => {
                (Activity::Repair, u64::MAX - now)
            }
            Event::Repaired { .. } => (Activity::Repair, 0),
            Event::Compacted { .. } => (Activity::Compaction, BRIEFLY),
            Event::Transfer { to } => {
                self.begin(*to, Activity::LeadershipTransfer, now + BRIEFLY);
                (Activity::LeadershipTransfer, BRIEFLY)
            }
            _ => return,
        };
        self.begin(node, activity, now + lasts);
    }

    /// The result of a system's own operation is only text, so each one that ends counts.
    fn reported(&mut self, seen: &Observed<'_>) {
        if let Some(
            ClientReport::Returned { result: Some(Ok(_)), .. }
            | ClientReport::ControllerReturned { result: Some(Ok(_)), .. }
            | ClientReport::Acknowledged { .. }
            | ClientReport::ReadIndex { .. }
            | ClientReport::StaleRead { .. }
            | ClientReport::Ended { .. },
        ) = ClientReport::of(seen).filter(|report| self.is_work(report))
        {
            self.count_work();
        }
    }

    /// Beside a store, the requests to the controller only prepare the work.
    fn is_work(&self, report: &ClientReport) -> bool {
        !(self.has_store && matches!(report, ClientReport::ControllerReturned { .. }))
    }

    fn crashed(&mut self, now: u64, node: NodeId, power: bool) {
        let strike = if power { Strike::PowerFailure } else { Strike::Crash };
        self.count(now, node, strike);
        self.strike(now, node, strike);
        if let Some(ends) = self.ends.get_mut(node.slot()) {
            self.interrupted[node.slot()] = std::mem::take(ends).map(|end| now < end);
        }
    }

    fn executed(&mut self, now: u64, command: &SimCommand) {
        if let Some(node) = command.node_losing_data()
            && let Some(interrupted) = self.interrupted.get_mut(node.slot())
        {
            for (was_active, counts) in
                std::mem::take(interrupted).into_iter().zip(&mut self.counts)
            {
                counts[Strike::DiskDamage as usize].0 += u32::from(was_active);
            }
            self.count(now, node, Strike::DiskDamage);
        }
        let (nodes, strike): (NodeSet, _) = match command {
            SimCommand::Cut { from, to } => {
                (if from.len() < to.len() { *from } else { *to }, Strike::CutLink)
            }
            SimCommand::ClockJump { node, .. } => ((*node).into(), Strike::ClockJump),
            SimCommand::StallDisk { node, .. } => ((*node).into(), Strike::DiskStall),
            SimCommand::Disk { node, conditions } if conditions.has_errors() => {
                ((*node).into(), Strike::DiskErrors)
            }
            _ => return,
        };
        for node in nodes.iter() {
            self.strike(now, node, strike);
            // All links that are cut at once form one partition.
            self.count(now, if strike == Strike::CutLink { NodeId(0) } else { node }, strike);
        }
    }

    #[inline]
    fn begin(&mut self, node: NodeId, activity: Activity, until: u64) {
        if let Some(ends) = self.ends.get_mut(node.slot()) {
            ends[activity as usize] = until;
        }
    }

    #[inline(never)]
    fn strike(&mut self, now: u64, node: NodeId, strike: Strike) {
        let Some(ends) = self.ends.get(node.slot()) else { return };
        for (end, counts) in ends.iter().zip(&mut self.counts) {
            let (count, last) = &mut counts[strike as usize];
            if now < *end && now != *last {
                (*count, *last) = (*count + 1, now);
            }
        }
    }
}

fn bit(kind: Kind) -> u64 {
    1 << (kind.hash() % 64)
}
