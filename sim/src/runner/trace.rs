//! The trace of a run: one line of text for each event.

use super::operation_display::{
    ControllerResult, OperationResult, describe_call, describe_exchange, describe_page,
};
use super::reports::{ClientReport, ServiceReport};
use crate::plan::Plan;
use crate::system::{DurableChange, MessageSummary, SystemUnderTest};
use labrpc::sim::{DiskAct, DropReason, EventTime, Observed, Packet, SendOutcome, SimCommand};
use labrpc::{Direction, Event, NodeId};
use std::collections::VecDeque;
use std::sync::Arc;

/// A longer trace loses its first lines.
const MAX_LINES: usize = 400_000;

/// How detailed a trace is. Each level also shows the lines of the levels above it in this list.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum TraceLevel {
    /// Elections, log changes, faults and client operations.
    Milestones,
    /// Messages between nodes.
    Message,
    /// Timers, disk operations and applied entries.
    All,
}

/// One event of the trace.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TraceLine {
    /// The number of the event in the run, from 1.
    pub nth: u64,
    /// Virtual time since the start of the run, in nanoseconds.
    pub at: u64,
    /// The node in whose column the line appears. `None`: the line spans all columns.
    pub node: Option<NodeId>,
    /// The least detailed trace that shows the line.
    pub level: TraceLevel,
    /// What happened.
    pub text: String,
}

pub(super) struct TraceRecorder {
    system: Arc<dyn SystemUnderTest>,
    /// The number of servers. Nodes with a higher id are clients.
    servers: u32,
    /// The node that runs the second process of [`Action::Clone`](crate::plan::Action::Clone).
    second_process: NodeId,
    servers_per_group: u32,
    lines: VecDeque<TraceLine>,
}

impl TraceRecorder {
    pub fn new(system: Arc<dyn SystemUnderTest>, plan: &Plan) -> TraceRecorder {
        let lines = VecDeque::new();
        TraceRecorder {
            system,
            servers: plan.server_count(),
            second_process: plan.spare_node(),
            servers_per_group: plan.servers,
            lines,
        }
    }

    fn name(&self, node: NodeId) -> String {
        match node.0.checked_sub(self.servers) {
            _ if node == self.second_process => "second process".into(),
            Some(client) if client > 0 => format!("C{client}"),
            _ => node.to_string(),
        }
    }

    /// Describes a command in the log of a server. The text begins with a space, or is empty.
    fn command(&self, node: NodeId, command: &[u8]) -> String {
        let group = (node.0.max(1) - 1) / self.servers_per_group + 1;
        match self.system.as_kv() {
            Some(kv) => {
                let entry = kv.decode_command(group, command);
                entry.map_or(String::new(), |entry| format!(" {}", describe_call(&entry.call)))
            }
            None => super::digest_service::describe(command),
        }
    }

    pub fn into_lines(self) -> Vec<TraceLine> {
        self.lines.into()
    }

    pub fn write(
        &mut self,
        stamp: EventTime,
        node: Option<NodeId>,
        level: TraceLevel,
        text: String,
    ) {
        if self.lines.len() == MAX_LINES {
            self.lines.pop_front();
        }
        // All clients share a column, so their lines begin with a name.
        let text = match node.filter(|node| node.0 > self.servers) {
            Some(client) => format!("{}: {text}", self.name(client)),
            None => text,
        };
        self.lines.push_back(TraceLine { nth: stamp.nth, at: stamp.at.nanos(), node, level, text });
    }

    pub fn sent(
        &mut self,
        stamp: EventTime,
        packet: &Packet,
        wire: Option<&MessageSummary>,
        sending: SendOutcome,
    ) {
        let outcome = match sending {
            SendOutcome::OnItsWay { copy: Some(_), .. } => "  (duplicated)",
            SendOutcome::OnItsWay { .. } => "",
            SendOutcome::Held => "  (held back)",
            SendOutcome::Lost(why) => loss(why),
        };
        let text = format!("-> {} {}{outcome}", self.name(packet.to), message(packet, wire));
        self.write(stamp, Some(packet.from), TraceLevel::Message, text);
    }

    pub fn delivered(&mut self, stamp: EventTime, packet: &Packet, wire: Option<&MessageSummary>) {
        let copy = if packet.copy { "  (duplicate)" } else { "" };
        let text = format!("<- {} {}{copy}", self.name(packet.from), message(packet, wire));
        self.write(stamp, Some(packet.to), TraceLevel::Message, text);
    }

    /// Writes an event without the decoded content of its message.
    pub fn write_undecoded(&mut self, stamp: EventTime, seen: &Observed<'_>) {
        match *seen {
            Observed::Sent { packet, sending } => self.sent(stamp, packet, None, sending),
            Observed::Delivered { packet } => self.delivered(stamp, packet, None),
            _ => self.write_event(stamp, seen),
        }
    }

    pub fn write_durable_change(&mut self, stamp: EventTime, node: NodeId, change: &DurableChange) {
        let text = match change {
            DurableChange::HardState { term, vote } => {
                format!(
                    "durable: {term}, vote {}",
                    vote.map_or("none".into(), |vote| vote.to_string())
                )
            }
            DurableChange::Truncated { from } => format!("durable: log truncated from {from}"),
            DurableChange::Entry { index, term, .. } => format!("durable: {index}@{term}"),
            DurableChange::Snapshot { index, term, .. } => {
                format!("durable: snapshot of {index}@{term}")
            }
        };
        self.write(stamp, Some(node), TraceLevel::All, text);
    }

    /// Writes any event except a sent or delivered message.
    pub fn write_event(&mut self, stamp: EventTime, seen: &Observed<'_>) {
        let (node, level, text) = match seen {
            Observed::Sent { .. } | Observed::Delivered { .. } => return,
            Observed::Lost { packet, why } => {
                let text =
                    format!("x {} from {}{}", kind(packet), self.name(packet.from), loss(*why));
                (Some(packet.to), TraceLevel::Message, text)
            }
            Observed::NodeIdle { node } => (Some(*node), TraceLevel::All, "idle".into()),
            Observed::Emitted { node, event } => (
                Some(*node),
                importance(event),
                event.describe(|command| self.command(*node, command)),
            ),
            Observed::Timer { node } => (Some(*node), TraceLevel::All, "timer".into()),
            Observed::Disk { node, act, file, bytes } => {
                (Some(*node), TraceLevel::All, disk(*act, file, *bytes))
            }
            Observed::Booting { node, boot } => {
                (Some(*node), TraceLevel::Milestones, format!("BOOT no. {boot}"))
            }
            Observed::Crashed { node, power, pending } => {
                let how = if *power { "POWER FAILURE" } else { "CRASH" };
                let unsynced = if *pending { " with unsynced writes" } else { "" };
                (Some(*node), TraceLevel::Milestones, format!("{how}{unsynced}"))
            }
            Observed::Paused { node } => (Some(*node), TraceLevel::Milestones, "PAUSED".into()),
            Observed::Resumed { node } => (Some(*node), TraceLevel::Milestones, "RESUMED".into()),
            Observed::Executed { command: what } => {
                (None, TraceLevel::Milestones, what.to_string())
            }
            Observed::Reported { node: Some(node), report } => (
                Some(*node),
                TraceLevel::All,
                report.downcast_ref().map(service).unwrap_or_default(),
            ),
            Observed::Reported { node: None, .. } => {
                let (level, text) =
                    ClientReport::of(seen).map_or((TraceLevel::All, String::new()), client);
                (None, level, text)
            }
            Observed::Note { node, text } => (*node, TraceLevel::Milestones, text.text.to_string()),
        };
        self.write(stamp, node, level, text);
    }
}

/// Returns the name and the details of a fault, or of its end, for the history. `None` for other
/// events.
pub(super) fn describe_fault(seen: &Observed<'_>) -> Option<(String, String)> {
    Some(match seen {
        Observed::Crashed { node, power: true, .. } => ("power-failure".into(), node.to_string()),
        Observed::Crashed { node, power: false, .. } => ("crash".into(), node.to_string()),
        Observed::Booting { node, .. } => ("boot".into(), node.to_string()),
        Observed::Paused { node } => ("pause".into(), node.to_string()),
        Observed::Resumed { node } => ("resume".into(), node.to_string()),
        Observed::Executed { command } => match command {
            // These have separate events.
            SimCommand::Crash { .. }
            | SimCommand::Boot { .. }
            | SimCommand::Pause { .. }
            | SimCommand::Resume { .. } => {
                return None;
            }
            SimCommand::ReportWhenIdle { .. } | SimCommand::DisarmCrashes | SimCommand::End => {
                return None;
            }
            command => {
                let words = command.to_string();
                let (command, detail) = words.split_once(' ').unwrap_or((&words, ""));
                (command.into(), detail.into())
            }
        },
        _ => return None,
    })
}

fn loss(why: DropReason) -> &'static str {
    match why {
        DropReason::Random => "  (lost)",
        DropReason::Rule => "  (dropped by a rule)",
        DropReason::Cut => "  (lost: link cut)",
        DropReason::Down => "  (lost: receiver is down)",
        DropReason::Overflow => "  (lost: queue full)",
        DropReason::Late => "  (dropped: the call has ended)",
        DropReason::Refused => "  (lost: one node refuses the other)",
    }
}

fn disk(act: DiskAct, file: &str, bytes: u64) -> String {
    match act {
        DiskAct::Write => format!("disk: wrote {bytes} bytes to {file}"),
        DiskAct::Truncate => format!("disk: truncated {file} to {bytes} bytes"),
        DiskAct::Rename => format!("disk: renamed to {file}"),
        DiskAct::Remove => format!("disk: removed {file}"),
        DiskAct::Sync => format!("disk: synced {file}"),
        DiskAct::SyncDir => "disk: synced the directory".into(),
        DiskAct::Fail => format!("DISK ERROR on {file}"),
    }
}

fn service(report: &ServiceReport) -> String {
    match report {
        ServiceReport::Applied { index, .. } | ServiceReport::StateMachineApplied { index, .. } => {
            format!("applies {index}")
        }
        ServiceReport::Restored { index, .. } => format!("restores the snapshot of {index}"),
        ServiceReport::State { index, state } => format!("state {state:016x} after {index}"),
        ServiceReport::Refused { index, .. } => format!("refuses a request after {index}"),
    }
}

fn client(report: &ClientReport) -> (TraceLevel, String) {
    match report {
        ClientReport::Invoked { process, call } => {
            (TraceLevel::Milestones, format!("client {process} invokes: {}", describe_call(call)))
        }
        ClientReport::Returned { process, result } => {
            let result = OperationResult::of(result.as_ref());
            (TraceLevel::Milestones, format!("client {process} returns: {result}"))
        }
        ClientReport::ControllerInvoked { process, ask } => {
            (TraceLevel::Milestones, format!("client {process} invokes: {ask}"))
        }
        ClientReport::ControllerReturned { process, result } => (
            TraceLevel::Milestones,
            format!("client {process} returns: {}", ControllerResult(result.as_ref())),
        ),
        ClientReport::Acknowledged { index, .. } => {
            (TraceLevel::All, format!("a client learns that {index} is committed"))
        }
        ClientReport::ReadIndex { index, .. } => {
            (TraceLevel::All, format!("a client may read at {index}"))
        }
        ClientReport::GaveUp { failure, .. } => (TraceLevel::Milestones, failure.clone()),
        ClientReport::LimitExceeded { detail } => (TraceLevel::Milestones, detail.clone()),
        ClientReport::ChangesRequested { process, request } => {
            (TraceLevel::Milestones, format!("client {process} asks for {request}"))
        }
        ClientReport::ChangesReceived { process, reply, .. } => (
            TraceLevel::Milestones,
            format!("client {process} receives {}", describe_page(&reply.page)),
        ),
        ClientReport::Conversed { client, request, output, .. } => {
            (TraceLevel::Milestones, describe_exchange(*client, request, output))
        }
        ClientReport::StaleRead { client, call, reply } => {
            let result = Ok(reply.answer.clone());
            let (call, result) = (describe_call(call), OperationResult::of(Some(&result)));
            let text = format!("client {client} accepts a stale reply to {call}: {result}");
            (TraceLevel::Milestones, text)
        }
    }
}

/// The kind of a message. A reply has the kind of its request.
fn kind(packet: &Packet) -> String {
    let reply = if packet.direction == Direction::Reply { " reply" } else { "" };
    format!("{}{reply}", packet.kind)
}

/// The content of a message, or its size if the system under test does not decode it.
fn message(packet: &Packet, wire: Option<&MessageSummary>) -> String {
    let kind = kind(packet);
    let Some(wire) = wire else {
        return format!("{kind}, {} bytes", packet.body.len());
    };
    match wire {
        MessageSummary::VoteRequest { term, last: (index, last_term), .. } => {
            format!("{kind} {term}, log ends at {index}@{last_term}")
        }
        MessageSummary::VoteReply { term, granted, .. } => {
            format!("{kind} {term} {}", if *granted { "granted" } else { "refused" })
        }
        MessageSummary::Append { term, prev: (index, prev_term), entries: 0, commit } => {
            format!("{kind} {term} after {index}@{prev_term}, commit {commit}")
        }
        MessageSummary::Append { term, prev: (index, prev_term), entries, commit } => {
            format!("{kind} {term} after {index}@{prev_term} +{entries}, commit {commit}")
        }
        MessageSummary::AppendReply { term, match_index: Some(matched) } => {
            format!("{kind} {term} matches up to {matched}")
        }
        MessageSummary::AppendReply { term, match_index: None } => format!("{kind} {term} refused"),
        MessageSummary::Install { term, last: (index, last_term), chunk: (offset, bytes) } => {
            format!("{kind} {term} of {index}@{last_term}, bytes {offset}+{bytes}")
        }
        MessageSummary::InstallReply { term, match_index: Some(matched) } => {
            format!("{kind} {term} matches up to {matched}")
        }
        MessageSummary::InstallReply { term, match_index: None } => {
            format!("{kind} {term} incomplete")
        }
        MessageSummary::Other { term } => format!("{kind} {term}"),
    }
}

fn importance(event: &Event) -> TraceLevel {
    match event {
        Event::Progress { .. } | Event::Applied { .. } | Event::Ignored { .. } => TraceLevel::All,
        _ => TraceLevel::Milestones,
    }
}
