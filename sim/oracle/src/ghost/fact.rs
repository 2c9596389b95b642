//! Facts: what the oracle of a group learns about a run, in the order of the events.

use labrpc::sim::Packet;
use labrpc::{Event, Index, NodeId, Term};
use sim_model::checks::FactKind;
use sim_model::system::{DiskSummary, DurableChange, MessageSummary};

/// Something that happened in the run.
#[derive(Debug)]
pub enum Fact<'a> {
    /// A server emitted an event.
    Emitted {
        /// The server.
        node: NodeId,
        /// The event.
        event: &'a Event,
    },
    /// The durable state on a server's disk changed.
    Durable {
        /// The server.
        node: NodeId,
        /// The change.
        change: &'a DurableChange,
    },
    /// A message was sent.
    Sent {
        /// The message.
        packet: &'a Packet,
        /// Its decoded content, if the implementation decodes messages.
        wire: Option<&'a MessageSummary>,
    },
    /// A message arrived.
    Delivered {
        /// The message.
        packet: &'a Packet,
        /// Its decoded content, if the implementation decodes messages.
        wire: Option<&'a MessageSummary>,
    },
    /// A server has handled all messages in its queue.
    Idle {
        /// The server.
        node: NodeId,
    },
    /// The service of a server applied an entry.
    Applied {
        /// The server.
        node: NodeId,
        /// The index of the entry.
        index: Index,
        /// The term of the entry, if the server reports it.
        term: Option<Term>,
        /// The hash of the entry's content.
        hash: u64,
    },
    /// The service of a server replaced its state with a snapshot.
    Restored {
        /// The server.
        node: NodeId,
        /// The last entry that the snapshot covers.
        index: Index,
        /// The digest of the new state of the runner's service. A server with its own state machine
        /// reports its digest as [`Fact::StateDigest`] instead.
        digest: u64,
    },
    /// A server with its own state machine reports its state.
    StateDigest {
        /// The server.
        node: NodeId,
        /// The last applied entry.
        index: Index,
        /// The digest of the state.
        digest: u64,
    },
    /// A client learned that its command is committed.
    Acked {
        /// The hash of the command.
        hash: u64,
        /// The index that the client received.
        index: Index,
    },
    /// A client received an index at which it may read.
    ReadIndexReceived {
        /// The index.
        index: Index,
        /// The highest index that any service had applied when the read began.
        floor: Index,
        /// The highest index that the service on the answering server has applied.
        applied: Index,
    },
    /// A server starts.
    Booting {
        /// The server.
        node: NodeId,
        /// The state that a correct implementation recovers from the disk, or why it refuses the
        /// disk.
        expected: &'a Result<DiskSummary, String>,
        /// Whether the server had unsynced writes when it crashed. Any of these may have survived.
        was_pending: bool,
        /// Whether the plan has damaged the disk, and the server can detect that. Then the server
        /// must refuse the disk.
        is_damaged: bool,
    },
    /// A server told the runner that it is the leader.
    AnsweredAsLeader {
        /// The server.
        node: NodeId,
        /// Its term.
        term: Term,
    },
    /// A server crashed.
    Crashed {
        /// The server.
        node: NodeId,
    },
    /// The plan removed or damaged durable data of a server that is down, and the server cannot
    /// detect the loss. This is not the server's fault, so the ghost state replaces the server's
    /// durable state with the data that is left.
    DataLost {
        /// The server.
        node: NodeId,
        /// The changes that lead from an empty disk to the data that is left.
        left: &'a [DurableChange],
    },
    /// The timers of a server did not run evenly: the server was paused until now, or its clock
    /// jumps or changes its rate.
    TimersDisturbed {
        /// The server.
        node: NodeId,
        /// The new rate of its clock, in parts per million. `None`: the rate stays the same.
        rate: Option<u32>,
    },
}

impl Fact<'_> {
    /// The kind of this fact.
    #[inline(always)]
    pub fn kind(&self) -> FactKind {
        match self {
            Fact::Emitted { event, .. } => match event {
                Event::Recovered { .. } => FactKind::RecoveredEvent,
                Event::Term { .. } => FactKind::TermEvent,
                Event::Role { .. } => FactKind::RoleEvent,
                Event::Appended { .. } => FactKind::AppendedEvent,
                Event::Truncated { .. } => FactKind::TruncatedEvent,
                Event::Progress { .. } => FactKind::ProgressEvent,
                Event::Committed { .. } => FactKind::CommittedEvent,
                Event::Compacted { .. } | Event::Installed { .. } => FactKind::SnapshotEvent,
                Event::Ignored { .. } => FactKind::IgnoredEvent,
                _ => FactKind::OtherEvent,
            },
            Fact::Durable { change, .. } => match change {
                DurableChange::HardState { .. } => FactKind::DurableHardState,
                DurableChange::Entry { .. } => FactKind::DurableEntry,
                DurableChange::Truncated { .. } => FactKind::DurableTruncation,
                DurableChange::Snapshot { .. } => FactKind::DurableSnapshot,
            },
            Fact::Sent { wire, .. } => match wire {
                Some(MessageSummary::VoteRequest { .. } | MessageSummary::VoteReply { .. }) => {
                    FactKind::VoteMessage
                }
                Some(MessageSummary::Append { .. } | MessageSummary::Install { .. }) => {
                    FactKind::LeaderMessage
                }
                Some(_) => FactKind::OtherMessage,
                None => FactKind::OpaqueMessage,
            },
            Fact::Delivered { .. } => FactKind::Delivered,
            Fact::Idle { .. } => FactKind::Idle,
            Fact::Applied { .. } => FactKind::Applied,
            Fact::Restored { .. } => FactKind::Restored,
            Fact::StateDigest { .. } => FactKind::State,
            Fact::Acked { .. } => FactKind::Acked,
            Fact::ReadIndexReceived { .. } => FactKind::Read,
            Fact::Booting { .. } => FactKind::Booting,
            Fact::AnsweredAsLeader { .. } => FactKind::AnsweredAsLeader,
            Fact::Crashed { .. } => FactKind::Crashed,
            Fact::DataLost { .. } => FactKind::DataLost,
            Fact::TimersDisturbed { .. } => FactKind::TimersDisturbed,
        }
    }
}
