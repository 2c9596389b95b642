//! What an observer of the simulation sees, and the commands with which it can respond.
//!
//! The world shows every event to one [`Observer`], synchronously and in order. The observer may
//! respond with [`SimCommand`]s. The world executes these commands before the operation that caused
//! the event returns. An observer can therefore, for example, crash the leader during its third
//! sync.

use super::any_report::AnyReport;
use super::conditions::{DiskConditions, NetConditions};
use super::duration::SimDuration;
use super::rule::{NodeSet, Rule};
use super::view::View;
use crate::event::{Event, SourceLine};
use crate::id::NodeId;
use crate::message::{Direction, Kind};
use crate::time::Time;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::fmt;
use std::hash::{Hash, Hasher};

/// The time and number of an event.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct EventTime {
    /// Virtual time since the start of the run, independent of the nodes' clocks.
    pub at: Time,
    /// The number of the event, starting at 1. This number defines the order of events.
    pub nth: u64,
}

/// A message in the simulated network.
#[derive(Clone, Debug)]
pub struct Packet {
    /// Number of the message. Duplicates have the same number.
    pub number: u64,
    /// Sender.
    pub from: NodeId,
    /// Receiver.
    pub to: NodeId,
    /// Kind of message.
    pub kind: Kind,
    /// One-way, request or reply.
    pub direction: Direction,
    /// The call that a request or reply belongs to; 0 for one-way messages.
    pub call: u64,
    /// The payload.
    pub body: Bytes,
    /// Hash of the payload at the time of sending.
    pub hash: u64,
    /// When the message was sent.
    pub sent: Time,
    /// Whether this is the duplicate of a message.
    pub copy: bool,
}

impl Hash for Packet {
    #[inline(always)]
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.number);
        state.write_u64(u64::from(self.from.0) << 32 | u64::from(self.to.0));
        state.write_u64(self.kind.hash() ^ self.direction as u64);
        state.write_u64(self.hash);
    }
}

/// Why a message was dropped.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum DropReason {
    /// Random loss under the network conditions.
    Random,
    /// A rule dropped the message.
    Rule,
    /// The link is cut.
    Cut,
    /// The receiver is down or does not exist.
    Down,
    /// The queue of the link or of the receiver is full.
    Overflow,
    /// The call has ended, or its caller was restarted.
    Late,
    /// The sender or the receiver refuses the other node, because the disk of that node is
    /// outdated: see [`crate::Env::refuse_outdated_peers`].
    Refused,
}

/// The outcome of sending a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum SendOutcome {
    /// The message is in transit.
    OnItsWay {
        /// When it will arrive.
        arrives: Time,
        /// When its duplicate will arrive, if there is one.
        copy: Option<Time>,
    },
    /// A rule holds the message.
    Held,
    /// The message was dropped.
    Lost(DropReason),
}

/// A completed disk operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum DiskAct {
    /// Bytes were written. They are pending until a sync.
    Write,
    /// The file was truncated or extended. Pending until a sync.
    Truncate,
    /// The file was renamed. Pending until the directory is synced.
    Rename,
    /// The file was removed. Pending until the directory is synced.
    Remove,
    /// Everything written before this sync was issued is durable.
    Sync,
    /// All names are durable.
    SyncDir,
    /// The operation failed.
    Fail,
}

/// An event of the simulation.
#[derive(Debug)]
#[allow(missing_docs)] // the field names are self-explanatory
// A plain tag, so that a match needs no arithmetic.
#[repr(u8)]
pub enum Observed<'a> {
    /// A node sent a message.
    Sent { packet: &'a Packet, sending: SendOutcome },
    /// A message reached the receive queue of its node.
    Delivered { packet: &'a Packet },
    /// A message was dropped on arrival. [`Observed::Sent`] reports messages that are lost earlier.
    Lost { packet: &'a Packet, why: DropReason },
    /// A node has handled all the messages that it received, and waits for more. Reported once
    /// after each [`SimCommand::ReportWhenIdle`].
    NodeIdle { node: NodeId },
    /// A protocol reported an event.
    Emitted { node: NodeId, event: &'a Event },
    /// One or more timers of a node fired.
    Timer { node: NodeId },
    /// A disk operation completed. `bytes` is the number of bytes written, or the new length after
    /// a truncation.
    Disk { node: NodeId, act: DiskAct, file: &'a str, bytes: u64 },
    /// A node starts. Its disk has the content that the node will recover from.
    Booting { node: NodeId, boot: u32 },
    /// A node crashed and lost its memory. Its disk already has the content that remains after the
    /// crash. `pending`: there were writes that were not durable; a power failure may have lost
    /// some of them.
    Crashed { node: NodeId, power: bool, pending: bool },
    /// A node was paused.
    Paused { node: NodeId },
    /// A paused node resumed.
    Resumed { node: NodeId },
    /// A command was executed that causes no event of its own.
    Executed { command: &'a SimCommand },
    /// The service on a node, or a client (no node), reported a step to the observer.
    Reported { node: Option<NodeId>, report: AnyReport<'a> },
    /// A note for the trace.
    Note { node: Option<NodeId>, text: LazyText<'a> },
}

/// As a derived hash, but always inlined, so that a caller compiles only its own variant.
impl Hash for Observed<'_> {
    #[inline(always)]
    fn hash<H: Hasher>(&self, state: &mut H) {
        std::mem::discriminant(self).hash(state);
        match *self {
            Observed::Sent { packet, sending } => {
                packet.hash(state);
                sending.hash(state);
            }
            Observed::Delivered { packet } => packet.hash(state),
            Observed::Lost { packet, why } => (packet, why).hash(state),
            Observed::NodeIdle { node } => node.hash(state),
            Observed::Emitted { node, event } => (node, event).hash(state),
            Observed::Timer { node } => node.hash(state),
            Observed::Disk { node, act, file, bytes } => (node, act, file, bytes).hash(state),
            Observed::Booting { node, boot } => (node, boot).hash(state),
            Observed::Crashed { node, power, pending } => (node, power, pending).hash(state),
            Observed::Paused { node } => node.hash(state),
            Observed::Resumed { node } => node.hash(state),
            Observed::Executed { command } => command.hash(state),
            Observed::Reported { node, report } => (node, report).hash(state),
            Observed::Note { node, text } => (node, text).hash(state),
        }
    }
}

/// Text that is formatted only if a trace is written. The digest contains only the hash of the
/// text.
#[derive(Clone, Copy)]
pub struct LazyText<'a> {
    /// The same text always has the same hash.
    pub hash: u64,
    /// The text.
    pub text: &'a dyn fmt::Display,
}

impl Hash for LazyText<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}

impl fmt::Debug for LazyText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.text)
    }
}

/// An effect of a node on the world. Crash points select effects by this label.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// A node sends a one-way message.
    Send,
    /// A node sends a request.
    Call,
    /// A node replies to a request.
    Reply,
    /// A protocol reports an event.
    Emit,
    /// A node writes to a file.
    Write,
    /// A node truncates a file.
    Truncate,
    /// A node renames a file.
    Rename,
    /// A node removes a file.
    Remove,
    /// A node syncs a file.
    Sync,
    /// A node syncs its directory.
    SyncDir,
}

impl Effect {
    /// All effects.
    pub const ALL: [Effect; 10] = [
        Effect::Send,
        Effect::Call,
        Effect::Reply,
        Effect::Emit,
        Effect::Write,
        Effect::Truncate,
        Effect::Rename,
        Effect::Remove,
        Effect::Sync,
        Effect::SyncDir,
    ];
}

/// Whether a crash happens before or after an effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CrashTiming {
    /// The effect does not take place.
    Before,
    /// The effect takes place, but the node crashes before the operation returns.
    After,
}

/// A crash that happens when a node reaches a given effect.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CrashPoint {
    /// The node to crash.
    pub node: NodeId,
    /// The effect.
    pub effect: Effect,
    /// Match only effects whose subject starts with this text: a kind of message, an event name or
    /// a file name.
    #[serde(default)]
    pub on: String,
    /// Crash at the nth matching effect, counted from 1 since the crash point was set.
    #[serde(default = "one")]
    pub nth: u32,
    /// Whether to crash before or after the effect.
    pub edge: CrashTiming,
    /// Whether the power fails too.
    #[serde(default)]
    pub power: bool,
    /// Restart the node after this time, unless it has started meanwhile. If `None`, it stays down
    /// until another command starts it.
    #[serde(default)]
    pub back_after: Option<SimDuration>,
}

fn one() -> u32 {
    1
}

/// A command that changes the world.
#[derive(Clone, Debug, Hash)]
pub enum SimCommand {
    /// Cut all links from one set of nodes to another. On its own this is a one-way partition.
    Cut {
        /// Senders.
        from: NodeSet,
        /// Receivers.
        to: NodeSet,
    },
    /// Restore all links from one set of nodes to another.
    Heal {
        /// Senders.
        from: NodeSet,
        /// Receivers.
        to: NodeSet,
    },
    /// Add a rule.
    AddRule(Rule),
    /// Remove the rules with this name. Messages that they hold stay held.
    RemoveRule(String),
    /// Remove all rules.
    RemoveAllRules,
    /// Release the messages held by the rules with this name.
    Release {
        /// The name of the rules.
        rule: String,
        /// Whether to deliver the messages now. Otherwise they are dropped.
        deliver: bool,
    },
    /// Change the network conditions.
    Net(NetConditions),
    /// Crash a node, which loses its memory. With `power`, its disk may also lose or tear pending
    /// writes.
    Crash {
        /// The node.
        node: NodeId,
        /// Whether this is a power failure and not just a process crash.
        power: bool,
    },
    /// Set a crash point.
    CrashAt(CrashPoint),
    /// Remove all crash points.
    DisarmCrashes,
    /// Start a node if it is down.
    Boot {
        /// The node.
        node: NodeId,
    },
    /// Pause a node. Its messages and timers queue up.
    Pause {
        /// The node.
        node: NodeId,
    },
    /// Resume a paused node.
    Resume {
        /// The node.
        node: NodeId,
    },
    /// Change the rate of a node's clock. The rate must not be zero.
    ClockRate {
        /// The node.
        node: NodeId,
        /// Local microseconds per second of virtual time. A correct clock has 1,000,000.
        ppm: u32,
    },
    /// Move a node's clock forward.
    ClockJump {
        /// The node.
        node: NodeId,
        /// The size of the jump.
        by: SimDuration,
    },
    /// Change the conditions of a node's disk.
    Disk {
        /// The node.
        node: NodeId,
        /// The new conditions.
        conditions: DiskConditions,
    },
    /// Stall a node's disk: no operation completes for this time.
    StallDisk {
        /// The node.
        node: NodeId,
        /// The duration.
        span: SimDuration,
    },
    /// Make all pending changes to a disk durable, and then flip a bit in a file. In a log, a flip
    /// after the last mark looks like a torn tail (see [`crate::wal`]), except in the sealed part.
    /// Use this only while the node is down.
    Corrupt {
        /// The node.
        node: NodeId,
        /// The prefix of the file name. The first match is corrupted.
        file: String,
        /// The offset of the byte.
        offset: u64,
    },
    /// Set the time that a node needs for each message. The node handles messages sequentially.
    ServiceTime {
        /// The node.
        node: NodeId,
        /// The time for each message.
        span: SimDuration,
        /// The affected kinds of messages. If empty, all kinds.
        kinds: Vec<String>,
    },
    /// Report [`Observed::NodeIdle`] once the node has handled all the messages that it received.
    ReportWhenIdle {
        /// The node.
        node: NodeId,
    },
    /// Execute a command after a delay.
    After(SimDuration, Box<SimCommand>),
    /// End the run. The observer knows the reason.
    End,
    /// Make all pending changes to a disk durable, and then remove the end of a file. Use this only
    /// while the node is down.
    Truncate {
        /// The node.
        node: NodeId,
        /// The name of the file. If there is no such file, nothing changes.
        file: String,
        /// The length that is left, in bytes.
        len: u64,
    },
    /// Copy what is durable on a node's disk.
    TakeImage {
        /// The node.
        node: NodeId,
        /// The name of the copy. It replaces an earlier copy of this disk with the same name.
        name: String,
    },
    /// Replace the disk of a node with an earlier copy. Use this only while the node is down.
    RollBack {
        /// The node.
        node: NodeId,
        /// The name of the copy. If the node has no such copy, nothing changes.
        image: String,
    },
    /// Replace the disk of a node with an empty one. Use this only while the node is down.
    Wipe {
        /// The node.
        node: NodeId,
    },
    /// Start a second process under the id of a node, on a copy of its disk. To end the process,
    /// crash `place`. Use this only while no other second process runs.
    StartSecond {
        /// The node.
        node: NodeId,
        /// The name of the copy. If the node has no such copy, nothing happens.
        image: String,
        /// The id of the process for commands and observers. No node may have this id.
        place: NodeId,
        /// The nodes that exchange messages with the second process. Their messages to `node` reach
        /// the second process and not the first.
        near: NodeSet,
    },
    /// Crash a node if it still runs this boot, or cancel the boot if it has not begun yet. In
    /// contrast to a delayed [`SimCommand::Crash`], this command cannot hit a later boot.
    CrashBoot {
        /// The node.
        node: NodeId,
        /// The number of the boot.
        boot: u32,
    },
}

/// Observes every event of a run, and can respond with commands.
///
/// An observer runs inside the operations of the nodes and must not call these operations.
pub trait Observer: Any + Send {
    /// Handles an event. The world then executes `commands` in order, and shows the events that
    /// they cause.
    fn observe(
        &mut self,
        stamp: EventTime,
        seen: &Observed<'_>,
        world: &View<'_>,
        commands: &mut Vec<SimCommand>,
    );

    /// Handles a line that a node [prints](super::print()). `node` is 0 unless the run
    /// [traces its activity](super::SimHandle::trace_activity).
    fn printed(&mut self, _stamp: EventTime, _node: NodeId, _line: &str, _source: SourceLine) {}

    /// Handles a [remark](super::SimHandle::remark_from) of a node.
    fn remarked(&mut self, _stamp: EventTime, _node: NodeId, _remark: &dyn std::any::Any) {}

    /// Handles a [mark](crate::Env::mark_state) that follows the event with this number, and
    /// returns whether the run ends there.
    fn stops_at_mark(&mut self, _event: u64, _mark: crate::inspection::StateMark) -> bool {
        false
    }

    /// The run ends. Returns whether its nodes are to be [inspected](Observer::inspected).
    fn wants_inspection(&mut self, _ending: &super::Ending) -> Option<super::InspectedThreads> {
        None
    }

    /// Handles what the nodes have shown after the end of the run.
    fn inspected(&mut self, _inspection: super::Inspection) {}
}

/// An observer that ignores all events.
pub struct NoObserver;

impl Observer for NoObserver {
    fn observe(&mut self, _: EventTime, _: &Observed<'_>, _: &View<'_>, _: &mut Vec<SimCommand>) {}
}
