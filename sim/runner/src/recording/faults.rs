//! Turns the commands of the laboratory into events of a timeline, and follows the lasting faults.

use super::text::{node_name, set_on};
use labrpc::sim::{DiskConditions, DurationRange, MessageAction, NodeSet, SimCommand, TRUE_RATE};
use labrpc::{NodeId, Time};
use sim_model::plan::Plan;
use std::collections::BTreeMap;
use timeline::{EventKind, StateChange, TimelineEvent};

/// The cut links and the stalled disks.
#[derive(Default)]
pub(super) struct LastingFaults {
    /// For each sender, the receivers that it cannot reach.
    cut: BTreeMap<NodeId, NodeSet>,
    stalled_until: BTreeMap<NodeId, Time>,
}

impl LastingFaults {
    pub fn executed(&mut self, plan: &Plan, now: Time, command: &SimCommand) -> TimelineEvent {
        use EventKind::{Fault, Note, Recover};
        use SimCommand::*;
        let lab = NodeId(0);
        // A command that restores the normal state has an empty value.
        let condition = |node, field, value: String| {
            let kind = if value.is_empty() { Recover } else { Fault };
            (node, kind, vec![StateChange::set(field, value)])
        };
        let (node, kind, changes) = match *command {
            Cut { from, to } if from.is_empty() || to.is_empty() => {
                (lab, EventKind::Detail, vec![])
            }
            Cut { from, to } => (lab, Fault, self.relink(plan, from, |cut| cut.or(to))),
            Heal { from, to } => (lab, Recover, self.relink(plan, from, |cut| cut.minus(to))),
            AddRule(_) => (lab, Fault, vec![]),
            Net(ref net) if *net != plan.net && *net != Default::default() => (lab, Fault, vec![]),
            Net(_) | RemoveRule(_) | RemoveAllRules | Release { .. } => (lab, Recover, vec![]),
            ClockRate { node, ppm: TRUE_RATE } => condition(node, "clock rate", String::new()),
            ClockRate { node, ppm } => condition(node, "clock rate", percent(ppm)),
            Disk { node, ref conditions } => {
                condition(node, "disk", disk_fault(plan, conditions).into())
            }
            StallDisk { node, span } => {
                let until = self.stalled_until.entry(node).or_insert(now);
                *until = (now + span.0).max(*until);
                condition(node, "disk stall", span.to_string())
            }
            ServiceTime { node, span, .. } if span.0.is_zero() => (node, Recover, vec![]),
            ClockJump { node, .. } | ServiceTime { node, .. } => (node, Fault, vec![]),
            _ => command.node_losing_data().map_or((lab, Note, vec![]), |it| (it, Fault, vec![])),
        };
        TimelineEvent { changes, ..TimelineEvent::new(node.slot(), kind, text(plan, command)) }
    }

    fn relink(
        &mut self,
        plan: &Plan,
        senders: NodeSet,
        change: impl Fn(NodeSet) -> NodeSet,
    ) -> Vec<StateChange> {
        let nodes = NodeSet::up_to(plan.spare_node().0.min(NodeSet::CAPACITY) - 1);
        let mut changes = Vec::new();
        for sender in senders.and(nodes).iter() {
            let cut = self.cut.entry(sender).or_default();
            let new = change(*cut).and(nodes).minus(sender.into());
            if std::mem::replace(cut, new) != new {
                let names = Vec::from_iter(new.iter().map(|node| node_name(plan, node)));
                changes.push(set_on(plan, sender, "cut from".into(), names.join(" ")));
            }
        }
        changes
    }

    /// A stall ends without an event of its own, so the next event of the run carries the change.
    pub fn end_stalls(&mut self, plan: &Plan, now: Time, changes: &mut Vec<StateChange>) {
        self.stalled_until.retain(|node, until| {
            if *until <= now {
                changes.push(set_on(plan, *node, "disk stall".into(), String::new()));
            }
            *until > now
        });
    }
}

fn text(plan: &Plan, command: &SimCommand) -> String {
    let names = |nodes: NodeSet| match nodes {
        NodeSet::ALL => "all nodes".into(),
        NodeSet::NONE => "no node".into(),
        _ => Vec::from_iter(nodes.iter().map(|node| node_name(plan, node))).join(" "),
    };
    let (verb, from, to) = match *command {
        SimCommand::Cut { from, to } => ("cut", from, to),
        SimCommand::Heal { from, to } => ("heal", from, to),
        SimCommand::AddRule(ref rule) => {
            let kinds =
                if rule.kinds.is_empty() { "messages".into() } else { rule.kinds.join(", ") };
            let (name, from, to) = (&rule.name, names(rule.from), names(rule.to));
            return format!(
                "rule `{name}` for {kinds} from {from} to {to}: {}",
                action_text(&rule.verdict)
            );
        }
        SimCommand::ClockRate { ppm, .. } => {
            return format!("clock runs at {} speed", percent(ppm));
        }
        SimCommand::Net(ref net) => {
            let [lost, twice] = [net.drop, net.duplicate].map(percent);
            let rest = if net.tails.is_empty() && net.reply_tails.is_empty() {
                ""
            } else {
                ", sometimes longer"
            };
            return format!(
                "the network loses {lost}, duplicates {twice}, takes {}{rest}",
                range_text(net.delay)
            );
        }
        SimCommand::Disk { conditions: ref disk, .. } => {
            let [writes, syncs] = [disk.write_error, disk.sync_error].map(percent);
            let reads = match disk.read_error {
                0 => String::new(),
                ppm => format!("{} of reads, ", percent(ppm)),
            };
            let size = disk
                .capacity
                .map_or(String::new(), |bytes| format!(", is nearly full from {bytes} bytes on"));
            return format!(
                "disk: syncs in {}, fails {reads}{writes} of writes and {syncs} of syncs{size}",
                range_text(disk.sync)
            );
        }
        _ => return command.to_string(),
    };
    // A node always reaches itself.
    let without = |nodes: NodeSet, other: NodeSet| {
        if other.len() == 1 && nodes != NodeSet::ALL { nodes.minus(other) } else { nodes }
    };
    format!("{verb} the links from {} to {}", names(without(from, to)), names(without(to, from)))
}

fn percent(ppm: u32) -> String {
    format!("{} %", f64::from(ppm) / 1e4)
}

fn range_text(DurationRange { min, max }: DurationRange) -> String {
    if min == max { min.to_string() } else { format!("{min} to {max}") }
}

fn action_text(action: &MessageAction) -> String {
    match *action {
        MessageAction::Pass => "let pass".into(),
        MessageAction::Drop => "drop".into(),
        MessageAction::Hold => "hold back".into(),
        MessageAction::Delay(range) => format!("delay by {}", range_text(range)),
        MessageAction::Duplicate(range) => format!("deliver again after {}", range_text(range)),
    }
}

/// How a disk is worse than at the start of the run. Empty if it is not.
fn disk_fault(plan: &Plan, disk: &DiskConditions) -> &'static str {
    if disk.has_errors() {
        "failing"
    } else if disk.capacity.is_some() {
        "small"
    } else if *disk != DiskConditions::default()
        && (disk.sync.max > plan.disk.sync.max || disk.write.max > plan.disk.write.max)
    {
        "slow"
    } else {
        ""
    }
}
