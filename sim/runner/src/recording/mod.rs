//! The recording of a run. During the run, it only copies events. They become text afterwards.

mod code;
mod faults;
mod narrator;
mod text;
mod translate;

pub(super) use narrator::Narrator;
pub(super) use text::describe_fault;

use super::reports::{ClientReport, OperatorReport, ServiceReport};
use bytes::Bytes;
use labrpc::inspection::{StateMark, Thread};
use labrpc::sim::{AnyReport, DiskAct, DropReason, Observed, Packet, SendOutcome, SimCommand};
use labrpc::sim::{FileLoss, Inspection};
use labrpc::{Direction, DiskError, Event, Index, Kind, NodeId, SourceLine, Time};
use sim_model::plan::Plan;
use sim_model::system::ring::{RingState, RingStep};
use sim_model::system::{DurableChange, LogStep, MessageSummary, System};
use sim_model::{CodeAct, CodeRemark};
use sim_oracle::ring::RingClientStep;
use sim_oracle::{Configuration, GhostServer, MarkSet};
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::mem::ManuallyDrop;
use std::sync::Arc;
use timeline::replicas::StateDifference;

/// A recording grows by this many events at a time, so that it never moves them.
const CHUNK: usize = 500;
/// A longer run loses its first events.
const MAX_EVENTS: usize = 2_000_000;
/// Of a larger message that the checks do not decode, only the size is kept. In bytes.
const MAX_BODY: usize = 4_096;
/// More nodes than this share the slots of [`Recording::last_files`].
const LAST_FILES: usize = 16;

/// What a run keeps besides its verdict.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Record {
    /// No events, and no faults in the history.
    Nothing,
    /// The events, and the faults in the history. Recording does not change the run.
    Everything,
    /// Everything, and [the state of all servers](Recording::samples) at one in this many events.
    /// Tests compare these states with those that a page derives from the events.
    WithSamples(u64),
    /// Everything up to the event with this number, or to the end of a shorter run. The run stops
    /// there, and its nodes are [inspected](Recording::inspection).
    Inspected(u64),
    /// The same, but the run stops at the [mark of a replica](labrpc::Env::mark_state) with this
    /// position among all marks.
    AtMark(usize),
}

/// All events of a run: see [`RunReport::timeline`](super::RunReport::timeline).
#[derive(Clone)]
pub struct Recording {
    system: System,
    plan: Arc<Plan>,
    pub(super) narrator: &'static dyn Narrator,
    /// The full chunks.
    chunks: VecDeque<Vec<RecordedEvent>>,
    latest: Vec<RecordedEvent>,
    skipped: u64,
    has_output: bool,
    /// With the numbers of their events, in order.
    insights: VecDeque<(u64, Insight)>,
    /// What is wrong with each malformed message, by its number.
    flaws: BTreeMap<u64, String>,
    /// The content of the next message of this node.
    pub(super) announced: Option<(NodeId, String)>,
    files: Vec<String>,
    /// By node: the position in `files` of the name that it used last.
    last_files: [usize; LAST_FILES],
    /// The reasons of waivers, each with what it has covered.
    pub(super) waiver_scopes: Vec<(String, String)>,
    /// See [`Record::WithSamples`]. By event number and server.
    pub samples: Vec<(u64, NodeId, StateSample)>,
    /// The nodes after the last event. See [`Record::Inspected`]; a timeout has this too.
    pub inspection: Option<Arc<Inspection>>,
    /// See [`Record::AtMark`]. Each with the number of the event before it.
    pub marks: Vec<(u64, StateMark)>,
    pub(super) difference: Option<StateDifference>,
    pub(super) last_call: Option<(u64, Thread)>,
}

/// The state of a server after an event, from another source than the recorded events.
#[derive(Clone, Debug)]
pub enum StateSample {
    /// What the oracle knows about a server of Raft, and the configuration that the server uses.
    Raft(Box<GhostServer>, Configuration),
    /// What a server of a ring stores.
    Ring(RingState),
}

#[derive(Clone)]
struct RecordedEvent {
    at: Time,
    /// Node 0 is the laboratory.
    node: NodeId,
    source: Option<SourceLine>,
    what: Occurrence,
}

/// An [`Observed`] that owns its data.
#[derive(Clone)]
// A plain tag, so that a match needs no arithmetic.
#[repr(u8)]
enum Occurrence {
    Sent(SentMessage),
    Arrived { number: u64, from: NodeId, dropped: Option<DropReason>, is_copy: bool },
    Emitted(Event),
    Timer,
    Idle,
    Disk { act: DiskAct, file: usize, bytes: u64 },
    Booting(u32),
    Crashed { power: bool, pending: bool },
    Paused,
    Resumed,
    Executed(Box<SimCommand>),
    Applied(Index),
    Service(Box<ServiceReport>),
    Client(Box<ClientReport>),
    Ring(Box<RingStep>),
    RingClient(Box<(u32, RingClientStep)>),
    Log(Box<LogStep>),
    Operator(Box<OperatorReport>),
    Note(String),
    Remark(Box<CodeRemark>),
}

#[derive(Clone)]
struct SentMessage {
    number: u64,
    call: u64,
    to: NodeId,
    kind: Kind,
    direction: Direction,
    dropped: Option<DropReason>,
    is_held: bool,
    content: MessageContent,
}

#[derive(Clone)]
enum MessageContent {
    Decoded(MessageSummary),
    Encoded(Bytes),
    Size(usize),
    Announced(String),
}

/// What the laboratory knows at an event, but the event does not say.
#[derive(Clone)]
pub enum Insight {
    /// The durable state of the event's server changed.
    Durable(Vec<DurableChange>),
    /// The server's disk lost data. The changes lead from an empty disk to the rest.
    DataLost(Vec<DurableChange>),
    /// The server uses this configuration now.
    Members(labrpc::Members),
    /// A server of a ring has recovered this state.
    RingRecovered(NodeId, RingState),
    Marks(MarkSet),
    /// The disk operation that has failed, as a verb, and its error.
    DiskFailure(Box<(&'static str, DiskError)>),
    /// What the power failure has lost.
    Losses(Vec<FileLoss>),
    /// This line causes the next event of this kind on this server.
    Line(NodeId, CodeAct, Arc<str>),
}

impl Recording {
    pub(super) fn new(
        system: System,
        plan: Arc<Plan>,
        narrator: &'static dyn Narrator,
    ) -> Recording {
        let (chunks, files, last_files, samples) = Default::default();
        let (latest, insights) = (Vec::with_capacity(CHUNK), VecDeque::with_capacity(8 * CHUNK));
        Recording {
            system,
            plan,
            narrator,
            chunks,
            latest,
            skipped: 0,
            has_output: false,
            insights,
            flaws: BTreeMap::new(),
            announced: None,
            files,
            last_files,
            waiver_scopes: Vec::new(),
            samples,
            inspection: None,
            marks: Vec::new(),
            difference: None,
            last_call: None,
        }
    }

    pub(super) fn add_insight(&mut self, event: u64, insight: Insight) {
        self.insights.push_back((event, insight));
    }

    /// Adds the next event. `wire` is the decoded content of a message that is sent.
    #[inline(always)]
    pub(super) fn add(
        &mut self,
        at: Time,
        seen: &Observed<'_>,
        source: Option<SourceLine>,
        wire: Option<&MessageSummary>,
    ) {
        match *seen {
            Observed::Sent { packet, sending } => {
                let message = |content| sent(packet, sending, content);
                if let Some(flaw) = self.system.flaw(packet.kind, packet.direction, &packet.body) {
                    self.flaws.insert(packet.number, flaw);
                }
                match wire {
                    Some(wire) => {
                        self.push(at, packet.from, source, message(MessageContent::Decoded(*wire)))
                    }
                    None => {
                        let content = self.undecoded(packet);
                        self.push(at, packet.from, source, message(content))
                    }
                }
            }
            Observed::Delivered { packet } => {
                self.push(at, packet.to, source, arrived(packet, None))
            }
            Observed::Emitted { node, event } => {
                self.push(at, node, source, Occurrence::Emitted(event.clone()))
            }
            Observed::Timer { node } => self.push(at, node, source, Occurrence::Timer),
            Observed::Disk { node, act, file, bytes } => {
                let file = self.file_number(node, file);
                self.push(at, node, source, Occurrence::Disk { act, file, bytes });
            }
            _ => self.add_other(at, seen, source),
        }
    }

    fn undecoded(&mut self, Packet { from, body, .. }: &Packet) -> MessageContent {
        match self.announced.take_if(|(node, _)| node == from) {
            Some((_, content)) => MessageContent::Announced(content),
            None if body.len() <= MAX_BODY => MessageContent::Encoded(body.clone()),
            None => MessageContent::Size(body.len()),
        }
    }

    /// Whether a node has printed a line.
    pub fn has_output(&self) -> bool {
        self.has_output
    }

    /// Adds a printed line as the next event.
    pub(super) fn add_output(&mut self, at: Time, node: NodeId, line: &str, source: SourceLine) {
        self.has_output = true;
        self.push(at, node, Some(source), Occurrence::Note([timeline::PRINTS, line].concat()));
    }

    pub(super) fn add_remark(&mut self, at: Time, node: NodeId, remark: &CodeRemark) {
        self.push(at, node, None, Occurrence::Remark(Box::new(remark.clone())));
    }

    pub(super) fn locate(&mut self, node: NodeId, act: CodeAct, line: Arc<str>) {
        let latest = self.skipped + (self.chunks.len() * CHUNK + self.latest.len()) as u64;
        self.add_insight(latest, Insight::Line(node, act, line));
    }

    fn add_other(&mut self, at: Time, seen: &Observed<'_>, source: Option<SourceLine>) {
        let lab = NodeId(0);
        let (node, what) = match *seen {
            Observed::Lost { packet, why } => (packet.to, arrived(packet, Some(why))),
            Observed::NodeIdle { node } => (node, Occurrence::Idle),
            Observed::Booting { node, boot } => (node, Occurrence::Booting(boot)),
            Observed::Crashed { node, power, pending } => {
                (node, Occurrence::Crashed { power, pending })
            }
            Observed::Paused { node } => (node, Occurrence::Paused),
            Observed::Resumed { node } => (node, Occurrence::Resumed),
            Observed::Executed { command } => {
                (lab, Occurrence::Executed(Box::new(command.clone())))
            }
            Observed::Reported { node, report } => (node.unwrap_or(lab), reported(report)),
            Observed::Note { node, text } => {
                (node.unwrap_or(lab), Occurrence::Note(text::line(text.text)))
            }
            Observed::Sent { .. }
            | Observed::Delivered { .. }
            | Observed::Emitted { .. }
            | Observed::Timer { .. }
            | Observed::Disk { .. } => unreachable!("`add` handles the frequent events"),
        };
        self.push(at, node, source, what);
    }

    /// Builds the event in its place. A finished event would be copied whole.
    #[inline(always)]
    fn push(&mut self, at: Time, node: NodeId, source: Option<SourceLine>, what: Occurrence) {
        // Without a drop on any path, and with room for certain, the compiler needs no copy.
        let event = ManuallyDrop::new(RecordedEvent { at, node, source, what });
        while self.latest.len() == self.latest.capacity() {
            self.add_chunk();
        }
        self.latest.push(ManuallyDrop::into_inner(event));
    }

    /// Searches only the node's last name and recent ones, because a long run has thousands.
    fn file_number(&mut self, node: NodeId, file: &str) -> usize {
        let (files, last) = (&mut self.files, &mut self.last_files[node.slot() % LAST_FILES]);
        if files.get(*last).is_none_or(|name| name != file) {
            let mut recent = (0..files.len()).rev().take(8);
            *last = recent.find(|at| files[*at] == file).unwrap_or_else(|| {
                files.push(file.into());
                files.len() - 1
            });
        }
        *last
    }

    #[cold]
    fn add_chunk(&mut self) {
        self.chunks.push_back(std::mem::replace(&mut self.latest, Vec::with_capacity(CHUNK)));
        if self.chunks.len() * CHUNK == MAX_EVENTS {
            self.chunks.pop_front();
            self.skipped += CHUNK as u64;
            self.insights.drain(..self.insights.partition_point(|it| it.0 <= self.skipped));
        }
    }

    fn events(&self) -> impl Iterator<Item = &RecordedEvent> {
        self.chunks.iter().flatten().chain(&self.latest)
    }
}

fn arrived(packet: &Packet, dropped: Option<DropReason>) -> Occurrence {
    let Packet { number, from, copy: is_copy, .. } = *packet;
    Occurrence::Arrived { number, from, dropped, is_copy }
}

#[inline(always)]
fn sent(packet: &Packet, sending: SendOutcome, content: MessageContent) -> Occurrence {
    let Packet { number, call, to, kind, direction, .. } = *packet;
    let dropped = if let SendOutcome::Lost(why) = sending { Some(why) } else { None };
    let is_held = sending == SendOutcome::Held;
    Occurrence::Sent(SentMessage { number, call, to, kind, direction, dropped, is_held, content })
}

fn reported(report: AnyReport<'_>) -> Occurrence {
    fn copy<T: Clone + 'static>(report: AnyReport<'_>) -> Option<Box<T>> {
        report.downcast_ref().cloned().map(Box::new)
    }
    match report.downcast_ref() {
        Some(
            ServiceReport::Applied { index, .. } | ServiceReport::StateMachineApplied { index, .. },
        ) => Occurrence::Applied(*index),
        Some(report) => Occurrence::Service(Box::new(report.clone())),
        None => (copy(report).map(Occurrence::Client))
            .or_else(|| copy(report).map(Occurrence::Ring))
            .or_else(|| copy(report).map(Occurrence::RingClient))
            .or_else(|| copy(report).map(Occurrence::Log))
            .or_else(|| copy(report).map(Occurrence::Operator))
            .expect("only the runner makes reports"),
    }
}

impl fmt::Debug for Recording {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recording").finish_non_exhaustive()
    }
}
