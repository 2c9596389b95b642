//! The contract between the pure core and its driver.
//!
//! [`Raft`] computes; it never waits, reads a clock, sends a message or touches a disk. Its driver
//! does all of that, in a loop of three steps:
//!
//! 1. **Step.** Call [`Raft::step`] for everything that happened: messages, calls from the service,
//!    the expired deadline, finished writes, applied entries. Each is an [`Input`].
//! 2. **Ready.** Take one [`Ready`] from [`Raft::ready`]. It lists the work that is due.
//! 3. **Carry out.** Do the work in this order, and report back:
//!    * emit `events`, and collect `chunks`;
//!    * send the messages in `send` at once, without waiting for `write`;
//!    * make `write` durable in the background, then step [`Input::Durable`] with the number of the
//!      write. The core returns no other write before that;
//!    * give `apply` to the service in order, and step [`Input::Applied`] when the service is done;
//!    * return the results in `proposals` and `reads` to their callers, by id.
//!
//! Then wait for the next input. If the clock reaches [`Raft::deadline`] first, step
//! [`Input::Timeout`].
//!
//! # Persist before send
//!
//! Figure 2 requires a server to update its persistent state *before* it responds. Here the core
//! ensures that, not the driver. Each message that promises something, such as a vote or an
//! acknowledgement, enters the `Outbox` together with its `Promise`: the state that must be durable
//! first. The outbox releases the message into [`Ready::send`] when the disk has that state. A
//! driver can therefore send everything in [`Ready::send`] at once.
//!
//! # Example
//!
//! The only server of a cluster elects itself, then commits and applies a command:
//!
//! ```
//! use labrpc::{NodeId, Rng, Time};
//! use shardlab::raft::{Apply, Config, Input, Payload, Raft, Saved};
//!
//! let me = NodeId(1);
//! let mut now = Time::ZERO;
//! let mut raft = Raft::new(Config::new(me, [me]), Saved::default(), now, Rng::new(0, "example"));
//! let mut applied = Vec::new();
//!
//! // The election timeout expires.
//! now = raft.deadline();
//! raft.step(now, Input::Timeout);
//!
//! let mut inputs = vec![Input::Propose { id: 7, command: "x := 1".into() }];
//! for _ in 0..10 {
//!     let ready = raft.ready();
//!     // A real driver sends `ready.send` here. This cluster has no other server.
//!     if let Some(write) = ready.write {
//!         // A real driver writes and syncs here, and reports back later.
//!         raft.step(now, Input::Durable { seq: write.seq });
//!     }
//!     for item in ready.apply {
//!         let index = item.index();
//!         if let Apply::Entry(entry) = item
//!             && let Payload::Command(command) = entry.payload
//!         {
//!             applied.push(command);
//!         }
//!         raft.step(now, Input::Applied { index });
//!     }
//!     if raft.view().role == shardlab::raft::Role::Leader {
//!         inputs.drain(..).for_each(|input| raft.step(now, input));
//!     }
//! }
//! assert_eq!(applied, ["x := 1"]);
//! ```
//!
//! [`Raft`]: super::Raft
//! [`Raft::step`]: super::Raft::step
//! [`Raft::ready`]: super::Raft::ready
//! [`Raft::deadline`]: super::Raft::deadline
//! [`Input`]: super::Input
//! [`Input::Durable`]: super::Input::Durable
//! [`Input::Applied`]: super::Input::Applied
//! [`Input::Timeout`]: super::Input::Timeout

use super::config::MAX_COMMAND;
use super::extensions::membership::ChangeError;
use super::log::LogWrite;
use super::message::{AppendEntriesReply, Message};
use super::types::{Entry, EntryId, HardState, Index, SnapshotMeta, Term};
use bytes::Bytes;
use labrpc::{Event, NodeId, SourceLine};

/// The work that a driver must do now. See the [module](self) for the contract.
#[derive(Debug, Default)]
pub struct Ready {
    /// What happened, in order, for observers. Emit these events before any other work.
    pub events: Vec<Event>,
    /// For each event, the line of code that caused it.
    pub sources: Vec<SourceLine>,
    /// The next write. Report [`Input::Durable`](super::Input::Durable) when it is durable.
    pub write: Option<Write>,
    /// Messages to send at once. They do not wait for `write`.
    pub send: Vec<Outgoing>,
    /// Entries and snapshots for the service, in order.
    pub apply: Vec<Apply>,
    /// The results of reads, by id. `Ok` contains the index of the read: the service has applied
    /// all entries up to this index.
    pub reads: Vec<(u64, Result<Index, ProposeError>)>,
    /// The results of proposals and membership changes, by id. `Ok` contains the id of the entry.
    pub proposals: Vec<(u64, Result<EntryId, ProposeError>)>,
    /// Chunks of a snapshot that this server receives. The driver collects them.
    pub chunks: Vec<ReceivedChunk>,
}

impl Ready {
    /// Adds an event. Helpers with `#[track_caller]` attribute their events to the rule that calls
    /// them.
    #[track_caller]
    #[inline]
    pub(super) fn emit(&mut self, event: Event) {
        self.events.push(event);
        self.sources.push(std::panic::Location::caller());
    }

    /// Empties all lists and keeps their memory for the next use.
    #[inline]
    pub(super) fn clear(&mut self) {
        let Ready { events, sources, write, send, apply, reads, proposals, chunks } = self;
        if write.is_some() {
            *write = None;
        }
        clear(events);
        sources.clear();
        clear(send);
        clear(apply);
        reads.clear();
        proposals.clear();
        clear(chunks);
    }
}

/// Clears a list. Most lists are already empty, and checking for that first is cheaper.
#[inline]
fn clear<T>(list: &mut Vec<T>) {
    if !list.is_empty() {
        list.clear();
    }
}

/// Changes to the persistent state. Their records are written in this order: hard state, snapshot,
/// log. The term comes first, so that a torn write never leaves a log whose last term is later than
/// the term of the server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Write {
    /// The number of the write. Numbers are consecutive.
    pub seq: u64,
    /// The new snapshot. It replaces the log up to the last entry that it covers.
    pub snapshot: Option<SnapshotWrite>,
    /// The new term and vote.
    pub hard_state: Option<HardState>,
    /// The change to the log.
    pub log: Option<LogWrite>,
}

/// A snapshot that must become durable.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SnapshotWrite {
    /// The last entry that the snapshot covers, and the membership there.
    pub meta: SnapshotMeta,
    /// Where the driver finds the bytes.
    pub source: SnapshotSource,
}

/// Where the driver finds the bytes of a snapshot. The core does not store them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SnapshotSource {
    /// The service provided the bytes, with its snapshot at this index.
    Service(Index),
    /// A leader sent the bytes in chunks. The snapshot ends with this entry.
    Leader(EntryId),
}

/// Something to send.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outgoing {
    /// A complete message.
    Message {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: Message,
    },
    /// An InstallSnapshot into which the driver puts the bytes.
    Chunk {
        /// The receiver.
        to: NodeId,
        /// The leader's term.
        term: Term,
        /// The snapshot to read from.
        snapshot: SnapshotMeta,
        /// The offset of the chunk in the snapshot, in bytes.
        offset: u64,
        /// The maximum length of the chunk, in bytes.
        length: u64,
    },
}

/// Something for the service to apply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Apply {
    /// Apply one entry.
    Entry(Entry),
    /// Replace the whole state with the state in this snapshot.
    Snapshot(SnapshotMeta),
}

impl Apply {
    /// The index that the service reaches with this item.
    pub fn index(&self) -> Index {
        match self {
            Apply::Entry(entry) => entry.id.index,
            Apply::Snapshot(meta) => meta.last.index,
        }
    }
}

/// A snapshot chunk that arrived in the right order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReceivedChunk {
    /// The last entry that the snapshot covers. It identifies the snapshot.
    pub snapshot: EntryId,
    /// The position in the snapshot, in bytes. A chunk at offset 0 restarts the transfer.
    pub offset: u64,
    /// Whether this is the last chunk.
    pub done: bool,
    /// The bytes of the chunk.
    pub data: Bytes,
}

/// Why a server did not accept a proposal, a membership change or a read. The call has changed
/// nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ProposeError {
    /// This server does not lead, or lost its leadership before it confirmed the read. Contains the
    /// leader, if this server knows it.
    #[error(
        "this server does not lead: ask {}",
        .0.map_or_else(|| "another server".to_string(), |leader| leader.to_string())
    )]
    NotLeader(Option<NodeId>),
    /// Too many entries are uncommitted, or leadership is being transferred.
    #[error("too many commands are uncommitted, or leadership is being transferred: retry later")]
    Busy,
    /// The command is larger than [`crate::raft::MAX_COMMAND`]. A retry cannot succeed.
    #[error("command of {0} bytes exceeds the limit of {max} bytes", max = MAX_COMMAND)]
    TooLarge(usize),
    /// The leader refuses this membership change.
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// The leader has not committed an entry of its term, so it cannot confirm reads. The next
    /// command changes that. Occurs only without no-ops
    /// ([`Config::noop_on_election`](super::Config::noop_on_election)).
    #[error("no entry of this term is committed yet: read through the log")]
    NoEntryOfTerm,
}

/// The state that must be durable before a message may be sent.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Promise {
    /// The sender's term.
    pub term: Term,
    /// The sender's vote in that term.
    pub vote: Option<NodeId>,
    /// The sender's log up to this index.
    pub entries: Index,
}

impl Promise {
    /// Whether the disk holds what was promised.
    fn is_durable(&self, durable: HardState, log: Index) -> bool {
        let HardState { term, vote } = durable;
        // If the disk has a later term, a vote in an earlier term no longer matters.
        let has_vote = self.vote.is_none() || term > self.term || vote == self.vote;
        term >= self.term && has_vote && log >= self.entries
    }
}

/// Messages that wait until the state that they promise is durable.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    /// The term and vote on the disk.
    durable: HardState,
    /// Messages that may be sent now.
    released: Vec<Outgoing>,
    /// Messages that wait for the disk.
    waiting: Vec<(Promise, NodeId, Message)>,
}

impl Outbox {
    pub fn new(durable: HardState) -> Outbox {
        Outbox { durable, ..Outbox::default() }
    }

    /// Sends a message at once. Only for messages that promise nothing: the compiler does not check
    /// that, but the simulator does (`persist-before-send`).
    #[inline]
    pub fn send_now(&mut self, to: NodeId, message: Message) {
        self.released.push(Outgoing::Message { to, message });
    }

    /// Asks the driver to send a chunk of a snapshot.
    pub fn send_chunk(&mut self, chunk: Outgoing) {
        self.released.push(chunk);
    }

    /// Sends a message as soon as its promise is durable.
    pub fn send_after(&mut self, promise: Promise, to: NodeId, message: Message) {
        self.waiting.push((promise, to, message));
    }

    /// The disk holds this term and vote.
    pub fn mark_hard_state_durable(&mut self, hard_state: HardState) {
        self.durable = hard_state;
    }

    /// Whether the disk holds this term and vote.
    pub fn is_durable(&self, hard_state: HardState) -> bool {
        self.durable == hard_state
    }

    /// Drops all waiting messages, because their term is over.
    pub fn drop_waiting(&mut self) {
        self.waiting.clear();
    }

    /// Sends the reply to an AppendEntries as soon as its promise is durable. An acceptance
    /// replaces an earlier one that is still waiting, if the earlier one tells the leader nothing
    /// more. So acceptances do not pile up while the disk is slow.
    ///
    /// `in_flight_durable` is the last entry that will be durable after the current write. An
    /// acceptance that has to wait for the next write never replaces one that the current write
    /// releases. Otherwise a steady stream of entries would delay the reply forever.
    pub fn send_acceptance_after(
        &mut self,
        promise: Promise,
        to: NodeId,
        reply: AppendEntriesReply,
        in_flight_durable: Index,
    ) {
        let is_in_flight = |promise: &Promise| promise.entries <= in_flight_durable;
        let replaced = self.waiting.iter_mut().rev().find(|(earlier, receiver, message)| {
            let Message::AppendEntriesReply(earlier_reply) = message else { return false };
            *receiver == to
                && is_in_flight(earlier) == is_in_flight(&promise)
                && reply.supersedes(earlier_reply)
        });
        let acceptance = (promise, to, Message::AppendEntriesReply(reply));
        match replaced {
            Some(slot) => *slot = acceptance,
            None => self.waiting.push(acceptance),
        }
    }

    /// Whether [`Outbox::release`] would release a message.
    #[inline]
    pub fn can_release(&self, log: Index) -> bool {
        self.waiting.iter().any(|(promise, ..)| promise.is_durable(self.durable, log))
    }

    /// Releases the messages whose promises are durable. `log` is the last durable index of the
    /// log. Returns the messages from this server to itself, such as a candidate's own vote.
    pub fn release(&mut self, me: NodeId, log: Index) -> Vec<Message> {
        let mut to_self = Vec::new();
        let durable = self.durable;
        let is_durable =
            |(promise, _, _): &mut (Promise, NodeId, Message)| promise.is_durable(durable, log);
        let mut release = |(_, to, message): (Promise, NodeId, Message)| {
            if to == me {
                to_self.push(message);
            } else {
                self.released.push(Outgoing::Message { to, message });
            }
        };
        // Usually a single message waits.
        if self.waiting.len() == 1 {
            self.waiting.pop_if(is_durable).into_iter().for_each(&mut release);
        } else {
            self.waiting.extract_if(.., is_durable).for_each(release);
        }
        to_self
    }

    /// Moves the released messages into `send`, which must be empty.
    pub fn take(&mut self, send: &mut Vec<Outgoing>) {
        std::mem::swap(&mut self.released, send);
    }
}
