//! Turns a recording into a timeline. Each event keeps its number, and each node its id as lane.

use super::code::{self, CodeLines};
use super::faults::LastingFaults;
use super::text::{self, node_name, set_on};
use super::{Insight, MessageContent, Occurrence, RecordedEvent, Recording, SentMessage};
use crate::reports::{ClientReport, OperatorReport, OperatorStep, ServiceReport};
use bytes::Bytes;
use history::escaped;
use labrpc::sim::{DiskAct, DropReason};
use labrpc::{Direction, Event, Index, Kind, NodeId, Term};
use sim_model::UserProgram;
use sim_model::plan::Plan;
use sim_model::system::System;
use sim_model::system::kv::LogPosition;
use sim_model::system::ring::RingStep;
use sim_model::system::{DurableChange, MessageClass, Wording};
use sim_oracle::Violation;
use sim_oracle::ring::{RingClientStep, describe};
use std::collections::BTreeMap;
use std::sync::Arc;
use timeline::protocol::{ShardStates, Translator, vote_text};
use timeline::{
    DeliveryOutcome, EventKind, LogCopy, NodeLane, StateChange, Timeline, TimelineEvent,
};
use timeline::{IN_REPLY_TO, MALFORMED};

impl Recording {
    /// The events, without a title and a verdict.
    pub(crate) fn to_timeline(&self) -> Timeline {
        let plan = &*self.plan;
        let mut timeline =
            Timeline { skipped: self.skipped, is_checked: true, ..Timeline::new("") };
        let last = self.events().map(|event| event.node.0).max().unwrap_or(0);
        timeline.lanes.extend((1..=last.max(plan.spare_node().0 - 1)).map(|id| lane(plan, id)));
        let handlers = self.system.handlers().into_iter();
        let mut builder = TimelineBuilder {
            recording: self,
            plan,
            servers: vec![Translator::default(); timeline.lanes.len()],
            handlers: handlers.filter_map(|(kind, at)| Some((kind, at?.into()))).collect(),
            timeline,
            faults: LastingFaults::default(),
            has_commits: (self.events())
                .any(|it| matches!(it.what, Occurrence::Emitted(Event::Committed { .. }))),
            sent: BTreeMap::new(),
            requests: BTreeMap::new(),
            invoked: BTreeMap::new(),
            first_applied: BTreeMap::new(),
            shards: BTreeMap::new(),
        };
        let (mut insights, mut lines) = (self.insights.iter().peekable(), CodeLines::default());
        for (recorded, number) in self.events().zip(self.skipped + 1..) {
            let mut event = TimelineEvent { time: recorded.at.nanos(), ..builder.event(recorded) };
            // The lines of a module are unknown, and those of its host would mislead.
            let source = recorded.source.filter(|_| self.system.module().is_none());
            let source = source.map(|at| format!("{}:{}", at.file(), at.line()).into());
            event.source = lines.line_of(recorded, source.as_ref()).or(event.source).or(source);
            builder.faults.end_stalls(plan, recorded.at, &mut event.changes);
            while let Some((_, insight)) = insights.next_if(|(of, _)| *of <= number) {
                add_insight(plan, &mut event, &mut lines, insight);
            }
            if let Some(wording) = self.system.wording() {
                reword(wording, &recorded.what, &mut event);
            }
            if let Some(program) = self.system.program() {
                demote_message(program, &mut event);
            }
            builder.timeline.events.push(event);
        }
        builder.timeline.derive_outcomes();
        builder.timeline.add_threads(self.inspection.iter().flat_map(|it| &it.threads));
        builder.timeline.difference = self.difference.clone();
        builder.timeline.last_call = self.last_call.clone();
        builder.timeline
    }

    /// The lessons that the system has for a violation.
    pub(crate) fn lessons(&self, violation: &Violation) -> Option<Vec<String>> {
        self.system.wording().map(|it| it.lessons(violation))
    }

    /// Whether the history of the clients must be linearizable.
    pub(crate) fn promises_linearizability(&self) -> bool {
        self.narrator.promises_linearizability(&self.system)
    }
}

fn reword(wording: &dyn Wording, what: &Occurrence, event: &mut TimelineEvent) {
    event.marks.retain(|mark| wording.is_familiar(mark));
    event.changes.retain(|change| match change {
        StateChange::Set { field, .. } => wording.is_familiar(field),
        _ => true,
    });
    let is_printed =
        event.text.starts_with(timeline::PRINTS) || matches!(what, Occurrence::Remark(_));
    if is_printed || event.peer.is_some() || event.kind == EventKind::Timer {
        return;
    }
    event.text = wording.sentence(std::mem::take(&mut event.text));
    let is_routine = matches!(what, Occurrence::Disk { .. } | Occurrence::Executed(_))
        && event.kind != EventKind::Fault;
    // The event stays, because its position is its number.
    if is_routine && !wording.is_familiar(&event.text) {
        (event.kind, event.text, event.source) = (EventKind::Detail, "bookkeeping".into(), None);
    }
}

fn demote_message(program: &dyn UserProgram, event: &mut TimelineEvent) {
    let Some(peer) = event.peer.take_if(|_| program.is_detail(&event.text)) else { return };
    let verb = match event.kind {
        EventKind::Send => "sends to",
        EventKind::Receive => "receives from",
        _ => "misses from",
    };
    event.text = format!("{verb} {peer}: {}", event.text);
    (event.kind, event.outcome) = (EventKind::Detail, None);
}

fn lane(plan: &Plan, id: u32) -> NodeLane {
    let group = plan.group_of(NodeId(id));
    NodeLane {
        name: node_name(plan, NodeId(id)).into(),
        group: group.filter(|_| plan.groups > 1).map_or(String::new(), |it| format!("group {it}")),
        client: group.is_none(),
        ..NodeLane::default()
    }
}

struct TimelineBuilder<'a> {
    recording: &'a Recording,
    plan: &'a Plan,
    timeline: Timeline,
    handlers: Vec<(Kind, Arc<str>)>,
    /// By lane.
    servers: Vec<Translator>,
    faults: LastingFaults,
    /// Whether servers report their commits. Otherwise only what they apply shows their progress.
    has_commits: bool,
    /// By number: the event that sent each message, and the message.
    sent: BTreeMap<u64, (usize, &'a SentMessage)>,
    /// By caller and call: the arguments of each call of a student's service.
    requests: BTreeMap<(NodeId, u64), String>,
    /// By lane and process: the invocation of the open operation.
    invoked: BTreeMap<(usize, u32), usize>,
    /// The event at which the first server applied each entry.
    first_applied: BTreeMap<LogPosition, usize>,
    /// The shards of a group after each entry that changed them.
    shards: BTreeMap<LogPosition, ShardStates>,
}

impl<'a> TimelineBuilder<'a> {
    fn event(&mut self, recorded: &'a RecordedEvent) -> TimelineEvent {
        use EventKind::*;
        let (node, lane) = (recorded.node, recorded.node.slot());
        let event = |kind, text: &str, changes| TimelineEvent {
            changes,
            ..TimelineEvent::new(lane, kind, text)
        };
        let status = |value| StateChange::set("status", value);
        match recorded.what {
            Occurrence::Sent(ref message) => self.sent(lane, message),
            Occurrence::Arrived { number, from, dropped, is_copy } => {
                let peer = Some(node_name(self.plan, from).into());
                TimelineEvent { lane, peer, ..self.arrived(number, dropped, is_copy) }
            }
            Occurrence::Emitted(ref event) => {
                let Recording { narrator, system, .. } = self.recording;
                let group = self.plan.group_of(node).unwrap_or(1);
                let describe = |it: &[u8]| narrator.command_text(system, group, it);
                self.servers[lane].translate(lane, event, describe)
            }
            Occurrence::Timer => event(Timer, "timer", vec![]),
            Occurrence::Idle => event(Detail, "idle", vec![]),
            Occurrence::Disk { act, file, bytes } => {
                // A write is a part of the step that issues it. The node waits for the sync.
                let is_input = matches!(act, DiskAct::Sync | DiskAct::SyncDir | DiskAct::Fail);
                let text = text::disk(act, &self.recording.files[file], bytes);
                event(if is_input { Disk } else { Detail }, &text, vec![])
            }
            Occurrence::Booting(boot) => {
                self.servers[lane] = Translator::default();
                let changes = vec![status(""), StateChange::set("boot", boot)];
                event(Recover, &format!("BOOT no. {boot}"), changes)
            }
            Occurrence::Crashed { power, pending } => {
                let how = if power { "CRASH by power failure" } else { "CRASH" };
                let unsynced = if pending { " with unsynced writes" } else { "" };
                event(Fault, &format!("{how}{unsynced}"), vec![StateChange::Forget, status("down")])
            }
            Occurrence::Paused => event(Fault, "PAUSED", vec![status("paused")]),
            Occurrence::Resumed => event(Recover, "RESUMED", vec![status("")]),
            Occurrence::Executed(ref command) => {
                self.faults.executed(self.plan, recorded.at, command)
            }
            Occurrence::Applied(index) => {
                let kind = if self.has_commits { Detail } else { Step };
                event(kind, &format!("applies {index}"), self.applied(node, index))
            }
            Occurrence::Service(ref report) => match **report {
                ServiceReport::Restored { index, .. } => {
                    event(Step, &text::service(report), self.restored(node, index))
                }
                _ => event(Detail, &text::service(report), vec![]),
            },
            Occurrence::Client(ref report) => self.client(report),
            Occurrence::Ring(ref step) => event(Step, &text::ring_server(step), ring_changes(step)),
            Occurrence::RingClient(ref report) => self.ring_client(report.0, &report.1),
            Occurrence::Log(ref step) => {
                event(Step, &step.to_string(), vec![StateChange::set("applied", step.slot())])
            }
            Occurrence::Operator(ref report) => self.operator(report),
            Occurrence::Note(ref text) => event(Note, text, vec![]),
            Occurrence::Remark(ref remark) => code::event(lane, remark),
        }
    }

    // --- messages

    fn content(&self, message: &SentMessage) -> String {
        let SentMessage { kind, direction, .. } = *message;
        // A reply has the kind of its request.
        let name = format!("{kind}{}", if direction == Direction::Reply { " reply" } else { "" });
        let content = match &message.content {
            MessageContent::Decoded(wire) => {
                let own = self.recording.system.wording().and_then(|it| it.message(wire));
                own.unwrap_or_else(|| text::message(&name, wire))
            }
            MessageContent::Encoded(body) => {
                match self.recording.system.describe(kind, direction, body) {
                    Some(content) => format!("{name}, {content}"),
                    None => format!("{name}, {} bytes", body.len()),
                }
            }
            MessageContent::Size(bytes) => format!("{name}, {bytes} bytes"),
            MessageContent::Announced(content) => format!("{name}, {content}"),
        };
        let content = match self.requests.get(&(message.to, message.call)) {
            Some(request) if direction == Direction::Reply => {
                format!("{content}{IN_REPLY_TO}{request})")
            }
            _ => content,
        };
        match self.recording.flaws.get(&message.number) {
            Some(flaw) => format!("{content}  ({MALFORMED}{flaw})"),
            None => content,
        }
    }

    fn is_of_service(&self, kind: Kind) -> bool {
        use MessageClass::{Append, Install, VoteRequest};
        let system = &self.recording.system;
        let is_of_raft = [Append, Install, VoteRequest].map(|it| system.kinds(it).contains(&kind));
        system.wording().is_some()
            && matches!(system, System::BlackBox(_))
            && is_of_raft == [false; 3]
    }

    fn sent(&mut self, lane: usize, message: &'a SentMessage) -> TimelineEvent {
        self.sent.insert(message.number, (self.timeline.events.len(), message));
        let held = if message.is_held { "  (held back)" } else { "" };
        let content = self.content(message);
        if message.direction == Direction::Request && self.is_of_service(message.kind) {
            let arguments = content.split_once(", ").map_or("", |(_, arguments)| arguments);
            let arguments = text::shortened(arguments);
            self.requests.insert((NodeId(lane as u32), message.call), arguments);
        }
        let text = content + message.dropped.map_or(held, text::loss);
        TimelineEvent {
            peer: Some(node_name(self.plan, message.to).into()),
            outcome: message.dropped.map(outcome),
            ..TimelineEvent::new(lane, EventKind::Send, text)
        }
    }

    fn arrived(&self, number: u64, dropped: Option<DropReason>, is_copy: bool) -> TimelineEvent {
        let (cause, message) = self.sent.get(&number).copied().unzip();
        let content = message.map_or("an earlier message".into(), |it| self.content(it));
        let text = content + dropped.map_or(if is_copy { "  (duplicate)" } else { "" }, text::loss);
        let kind = if dropped.is_some() { EventKind::Drop } else { EventKind::Receive };
        let handled = message.filter(|it| dropped.is_none() && it.direction != Direction::Reply);
        let handler = handled.and_then(|it| self.handlers.iter().find(|(of, _)| *of == it.kind));
        let (outcome, source) = (dropped.map(outcome), handler.map(|(_, at)| at.clone()));
        TimelineEvent { cause, outcome, source, ..TimelineEvent::new(0, kind, text) }
    }

    // --- services

    fn position(&self, node: NodeId, index: Index) -> LogPosition {
        LogPosition { group: self.plan.group_of(node).unwrap_or(0), index }
    }

    fn shards_at(&self, position: LogPosition) -> Option<&ShardStates> {
        let first = LogPosition { index: Index(0), ..position };
        self.shards.range(first..=position).next_back().map(|(_, shards)| shards)
    }

    fn applied(&mut self, node: NodeId, index: Index) -> Vec<StateChange> {
        let position = self.position(node, index);
        self.first_applied.entry(position).or_insert(self.timeline.events.len());
        let shards = &self.servers[node.slot()].shards;
        if shards != self.shards_at(position).unwrap_or(&ShardStates::default()) {
            self.shards.entry(position).or_insert_with(|| shards.clone());
        }
        vec![StateChange::set("applied", index)]
    }

    /// The server has the shards that its group had after this entry.
    fn restored(&mut self, node: NodeId, index: Index) -> Vec<StateChange> {
        let shards = self.shards_at(self.position(node, index)).cloned();
        let fields = shards.iter().flat_map(ShardStates::fields);
        let changes = fields.chain([StateChange::set("applied", index)]).collect();
        self.servers[node.slot()].shards = shards.unwrap_or_default();
        changes
    }

    // --- clients

    fn client(&mut self, report: &ClientReport) -> TimelineEvent {
        use ClientReport::*;
        let text = text::client(report);
        let (process, kind) = match *report {
            Invoked { process, .. } | ControllerInvoked { process, .. } => {
                (process, EventKind::Invoke)
            }
            Returned { process, .. } | ControllerReturned { process, .. } => {
                (process, EventKind::Return)
            }
            Began { client, .. } => (client, EventKind::Invoke),
            Ended { client, .. } => (client, EventKind::Return),
            ChangesRequested { process, .. } | ChangesReceived { process, .. } => {
                (process, EventKind::Step)
            }
            Batched { process, .. } => (process, EventKind::Step),
            StaleRead { client, .. } | Conversed { client, .. } => (client, EventKind::Step),
            // Such a client calls its server directly.
            Acknowledged { node, .. } | ReadIndex { node, .. } => {
                return TimelineEvent::new(node.slot(), EventKind::Detail, text);
            }
            GaveUp { .. } | LimitExceeded { .. } => {
                return TimelineEvent::new(0, EventKind::Note, text);
            }
        };
        let mut event = self.of_client(process, kind, text);
        if let Returned { result: Some(Ok(reply)), .. } = report
            && let ([position], Some(invoked)) = (&*reply.positions, event.cause)
        {
            event.point = self.linearization_point(*position, invoked);
        }
        event
    }

    fn ring_client(&mut self, client: u32, step: &RingClientStep) -> TimelineEvent {
        let begins = matches!(step, RingClientStep::Get { .. } | RingClientStep::Write { .. });
        let kind = if begins { EventKind::Invoke } else { EventKind::Return };
        self.of_client(client, kind, text::ring_client(step))
    }

    fn operator(&mut self, OperatorReport { operator, step }: &OperatorReport) -> TimelineEvent {
        let kind = match step {
            OperatorStep::Began(_) => EventKind::Invoke,
            OperatorStep::Changes(..) | OperatorStep::Cluster(_) => EventKind::Step,
            OperatorStep::Ended(_) => EventKind::Return,
        };
        self.of_caller((operator.slot(), 0), kind, step.to_string())
    }

    fn of_client(&mut self, process: u32, kind: EventKind, text: String) -> TimelineEvent {
        let client = self.recording.narrator.client_of(self.plan, process);
        let lane = (self.plan.server_count() + client) as usize;
        let mut event = self.of_caller((lane, process), kind, text);
        if event.cause.is_none() && client != process {
            event.text += &format!(" (as client {process})");
        }
        event
    }

    /// Links the end of a call to its beginning. The calls of a batch share a lane, but no process.
    fn of_caller(
        &mut self,
        caller @ (lane, _): (usize, u32),
        kind: EventKind,
        text: String,
    ) -> TimelineEvent {
        if kind == EventKind::Invoke {
            self.invoked.insert(caller, self.timeline.events.len());
        }
        let cause = if kind == EventKind::Return { self.invoked.remove(&caller) } else { None };
        let text = match cause.map(|invoked| &self.timeline.events[invoked].text) {
            Some(call) => format!("{} {text}", call.trim_start_matches("invokes ")),
            None => text,
        };
        TimelineEvent { cause, ..TimelineEvent::new(lane, kind, text) }
    }

    /// The first event of an operation at which `position` was the last entry that any server had
    /// applied. A stale read has no such event.
    fn linearization_point(&self, position: LogPosition, invoked: usize) -> Option<usize> {
        let point = invoked.max(*self.first_applied.get(&position)?);
        let next =
            self.first_applied.get(&LogPosition { index: position.index.next(), ..position });
        next.is_none_or(|next| *next > point).then_some(point)
    }
}

fn outcome(why: DropReason) -> DeliveryOutcome {
    match why {
        DropReason::Cut => DeliveryOutcome::Cut,
        DropReason::Late => DeliveryOutcome::Late,
        _ => DeliveryOutcome::Lost,
    }
}

fn key_field(key: &Bytes) -> String {
    format!("key {}", escaped(key))
}

fn siblings(values: &[Bytes], is_hint: bool) -> String {
    describe(values) + if is_hint { " (hint)" } else { "" }
}

fn ring_changes(step: &RingStep) -> Vec<StateChange> {
    vec![match step {
        RingStep::Changed { key, after, is_hint, .. }
        | RingStep::Rehomed { key, values: after, is_hint } => {
            StateChange::set(key_field(key), siblings(after, *is_hint))
        }
        RingStep::HandedOff { key } | RingStep::Collected { key } => {
            StateChange::set(key_field(key), "")
        }
        RingStep::Moved { virtual_nodes } => StateChange::set("virtual nodes", virtual_nodes),
        RingStep::Minted { .. } => return Vec::new(),
    }]
}

fn add_insight(plan: &Plan, event: &mut TimelineEvent, lines: &mut CodeLines, insight: &Insight) {
    match insight {
        Insight::Durable(changes) => {
            event.text += &text::durable(changes);
            event.changes.extend(changes.iter().flat_map(durable_changes));
        }
        Insight::DataLost(left) => {
            let log = LogCopy::Disk;
            let empty = [
                StateChange::Snapshot { log, index: 0, term: 0 },
                StateChange::Truncate { log, index: 1 },
            ];
            let initial = DurableChange::HardState { term: Term(0), vote: None };
            event.changes.extend(empty);
            event.changes.extend(std::iter::once(&initial).chain(left).flat_map(durable_changes));
        }
        Insight::Members(members) => event.changes.push(StateChange::set("members", members)),
        Insight::RingRecovered(node, state) => {
            event.changes.extend(state.keys.iter().map(|(key, it)| {
                set_on(plan, *node, key_field(key), siblings(&it.values, !it.homes.contains(node)))
            }));
        }
        Insight::Line(node, act, line) => lines.expect(*node, *act, line.clone()),
        Insight::DiskFailure(failure) => event.text = text::disk_failure(failure.0, &failure.1),
        Insight::Losses(losses) => event.text += &text::losses(losses),
        Insight::Marks(marks) => event.marks.extend(marks.labels().map(String::from)),
    }
}

fn durable_changes(change: &DurableChange) -> Vec<StateChange> {
    let log = LogCopy::Disk;
    match *change {
        DurableChange::HardState { term, vote } => {
            vec![
                StateChange::set("durable term", term),
                StateChange::set("durable vote", vote_text(vote)),
            ]
        }
        DurableChange::Truncated { from } => vec![StateChange::Truncate { log, index: from.0 }],
        DurableChange::Entry { index, term, .. } => {
            vec![StateChange::Append { log, index: index.0, term: term.0 }]
        }
        DurableChange::Snapshot { index, term, .. } => {
            vec![StateChange::Snapshot { log, index: index.0, term: term.0 }]
        }
    }
}
