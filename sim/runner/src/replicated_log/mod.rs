//! Checks that hold for any replicated log. They know neither leaders nor ballots.
//!
//! Servers report what they apply ([`LogStep`]). They do not report what is durable: the checker
//! reads that from the bytes that would survive a power failure.

mod checks;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use checks::{AGREEMENT, DURABILITY, ORDER};
use history::quoted;
use labrpc::persister::Directory;
use labrpc::sim::{DiskAct, DiskVersion, NodeSet, Observed, View};
use labrpc::{Index, NodeId, Time};
use sim_model::checks::CheckInfo;
use sim_model::plan::Plan;
use sim_model::system::{CheckFailures, LogStep, RunChecker};
use std::collections::BTreeMap;

/// What the checks must know about a protocol: the format of its disks, and its quorums.
pub trait ReplicatedLog: Send {
    /// The values that a server would recover from this disk, without any planted bug.
    ///
    /// # Errors
    /// Why the server could not start from the disk. The disk then counts as empty.
    fn stored(&self, node: NodeId, disk: &dyn Directory) -> Result<StoredSlots, String>;

    /// Whether copies on `holders` make the value of a slot durable. `voters` are the initial
    /// voters of the group. The default demands a majority of them.
    fn is_quorum(&self, slot: Index, holders: NodeSet, voters: NodeSet) -> bool {
        let _ = slot;
        2 * holders.and(voters).len() > voters.len()
    }
}

/// The content of one disk.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StoredSlots {
    /// The last slot that a snapshot covers, or 0. The checks do not look into the snapshot.
    pub compacted: Index,
    /// The value that the server has accepted last for each later slot, encoded as in
    /// [`LogStep::Applied`]. There may be gaps.
    pub values: BTreeMap<Index, Bytes>,
}

impl StoredSlots {
    fn holds(&self, slot: Index, value: &Bytes) -> bool {
        slot <= self.compacted || self.values.get(&slot) == Some(value)
    }
}

struct LogServer {
    /// The last slot that this boot has applied.
    applied: Index,
    disk: Result<StoredSlots, String>,
    /// The copies that the plan has destroyed. They still count, because the server has kept its
    /// promise.
    lost: Vec<StoredSlots>,
}

impl LogServer {
    /// Takes the content of the disk after the plan has damaged it.
    fn damaged(&mut self, disk: Result<StoredSlots, String>) {
        let Ok(mut lost) = std::mem::replace(&mut self.disk, disk) else { return };
        if let Ok(left) = &self.disk {
            lost.values.retain(|slot, value| !left.holds(*slot, value));
            if left.compacted >= lost.compacted {
                lost.compacted = Index(0);
            }
        }
        self.lost.push(lost);
    }
}

/// The servers that share a log.
struct LogGroup {
    voters: NodeSet,
    servers: BTreeMap<NodeId, LogServer>,
    /// For each slot: the first server that applied it, and the value.
    chosen: BTreeMap<Index, (NodeId, Bytes)>,
}

/// Makes the checks `slot-agreement`, `slot-order` and `slot-durability`. Each group of the plan
/// has its own log.
pub struct LogChecker {
    log: Box<dyn ReplicatedLog>,
    groups: Vec<LogGroup>,
}

impl LogChecker {
    /// The checker for one run.
    pub fn new(plan: &Plan, log: impl ReplicatedLog + 'static) -> LogChecker {
        let groups = (1..=plan.groups).map(|group| LogGroup::new(plan, group)).collect();
        LogChecker { log: Box::new(log), groups }
    }
}

impl RunChecker for LogChecker {
    fn checks(&self) -> Vec<&'static CheckInfo> {
        vec![&AGREEMENT, &ORDER, &DURABILITY]
    }

    fn observe(
        &mut self,
        _: Time,
        seen: &Observed<'_>,
        world: &View<'_>,
        failures: &mut CheckFailures,
    ) {
        let Some(node) = affected_node(seen) else { return };
        let group = self.groups.iter_mut().find(|group| group.servers.contains_key(&node));
        let (Some(group), log) = (group, &*self.log) else { return };
        let read = || log.stored(node, &world.disk(node, DiskVersion::Durable));
        match seen {
            Observed::Reported { report, .. } => {
                if let Some(step) = report.downcast_ref() {
                    group.check_order(node, step, failures);
                    group.check_value(log, node, step, failures);
                }
            }
            Observed::Booting { .. } => group.server(node).applied = Index(0),
            Observed::Executed { .. } => group.server(node).damaged(read()),
            _ => group.disk_changed(log, node, read(), failures),
        }
    }

    fn not_checked(&self) -> Vec<&'static CheckInfo> {
        let is_silent = self.groups.iter().all(|group| group.chosen.is_empty());
        if is_silent { self.checks() } else { Vec::new() }
    }
}

/// The node whose applied slots or durable bytes an event may change.
fn affected_node(seen: &Observed<'_>) -> Option<NodeId> {
    match *seen {
        Observed::Reported { node, .. } => node,
        Observed::Booting { node, .. }
        | Observed::Crashed { node, power: true, .. }
        | Observed::Disk { node, act: DiskAct::Sync | DiskAct::SyncDir, .. } => Some(node),
        Observed::Executed { command } => command.node_losing_data(),
        _ => None,
    }
}

impl LogGroup {
    fn new(plan: &Plan, group: u32) -> LogGroup {
        let fresh =
            || LogServer { applied: Index(0), disk: Ok(StoredSlots::default()), lost: Vec::new() };
        let servers = plan.group_servers(group).into_iter().map(|node| (node, fresh())).collect();
        let voters = plan.voter_ids(group).into_iter().collect();
        LogGroup { voters, servers, chosen: BTreeMap::new() }
    }

    fn server(&mut self, node: NodeId) -> &mut LogServer {
        self.servers.get_mut(&node).expect("the server belongs to the group")
    }

    fn check_order(&mut self, node: NodeId, step: &LogStep, failures: &mut CheckFailures) {
        let slot = step.slot();
        let last = std::mem::replace(&mut self.server(node).applied, slot);
        let why = match step {
            LogStep::Applied { .. } if slot.0.checked_sub(1) == Some(last.0) => return,
            LogStep::Restored { .. } if slot == last => return,
            LogStep::Restored { .. } if slot > last && self.chosen.contains_key(&slot) => return,
            LogStep::Restored { .. } if slot > last => "no server has applied that slot".into(),
            _ => format!("its last slot was {last}"),
        };
        failures.push((&ORDER, format!("{node} {step}, but {why}")));
    }

    fn check_value(
        &mut self,
        log: &dyn ReplicatedLog,
        node: NodeId,
        step: &LogStep,
        failures: &mut CheckFailures,
    ) {
        let LogStep::Applied { slot, value } = step else { return };
        match self.chosen.get(slot) {
            Some((_, chosen)) if chosen == value => {}
            Some((first, chosen)) => {
                let detail = format!("{node} {step}, but {first} has applied {}", quoted(chosen));
                failures.push((&AGREEMENT, detail));
            }
            None => {
                self.chosen.insert(*slot, (node, value.clone()));
                if let Some(why) = self.missing_quorum(log, *slot, value) {
                    failures.push((&DURABILITY, format!("{node} {step}, but {why}")));
                }
            }
        }
    }

    fn disk_changed(
        &mut self,
        log: &dyn ReplicatedLog,
        node: NodeId,
        disk: Result<StoredSlots, String>,
        failures: &mut CheckFailures,
    ) {
        let Ok(before) = std::mem::replace(&mut self.server(node).disk, disk) else { return };
        let after = &self.servers[&node].disk;
        for (slot, (first, value)) in &self.chosen {
            if !after.as_ref().is_ok_and(|after| after.holds(*slot, value))
                && before.holds(*slot, value)
                && let Some(why) = self.missing_quorum(log, *slot, value)
            {
                let loss = format!("the disk of {node} loses {slot} = {}", quoted(value));
                let detail = format!("{loss}, which {first} has applied; now {why}");
                return failures.push((&DURABILITY, detail));
            }
        }
    }

    /// Describes the copies of a value, unless they are a quorum.
    fn missing_quorum(
        &self,
        log: &dyn ReplicatedLog,
        slot: Index,
        value: &Bytes,
    ) -> Option<String> {
        let holds = |it: &LogServer| it.disk.iter().chain(&it.lost).any(|it| it.holds(slot, value));
        let holders = self.servers.iter().filter_map(|(node, it)| holds(it).then_some(*node));
        let holders: NodeSet = holders.collect();
        if log.is_quorum(slot, holders, self.voters) {
            return None;
        }
        let mut text = format!("the value is durable on {holders}, which is no quorum");
        for (node, server) in &self.servers {
            if let Err(why) = &server.disk {
                text += &format!("; the disk of {node} is unreadable: {why}");
            }
        }
        Some(text)
    }
}
