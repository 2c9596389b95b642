//! What clients ask of a node, and what nodes send to each other.

use super::config::Quorums;
use super::gossip::Gossip;
use super::load::NodeLoad;
use super::membership::{MemberTable, MoveTarget};
use super::merkle::{KeyRange, RangeDigest};
use super::status::RingStatus;
use super::version::{CausalContext, Object};
use bytes::Bytes;
use labrpc::{Kind, NodeId};
use serde::{Deserialize, Serialize};

/// The kinds of messages, by which traces name them and faults select them.
pub mod kind {
    use labrpc::Kind;

    pub const CLIENT: Kind = Kind::new("ring request");
    /// A request for a ticket that a node answers only while a busy link delays another request of
    /// the same client.
    pub const PROGRESS: Kind = Kind::new("ring progress");
    pub const PING: Kind = Kind::new("ping");
    pub const PING_ACK: Kind = Kind::new("ping ack");
    pub const MEMBERS: Kind = Kind::new("members");
    pub const LOAD: Kind = Kind::new("load");
    pub const TICKET: Kind = Kind::new("ticket");
    pub const FORWARD: Kind = Kind::new("forward");
    pub const OUTCOME: Kind = Kind::new("outcome");
    pub const READ: Kind = Kind::new("read");
    pub const READ_REPLY: Kind = Kind::new("read reply");
    pub const REPLICATE: Kind = Kind::new("replicate");
    pub const REPLICATE_ACK: Kind = Kind::new("replicate ack");
    pub const OUTDATED: Kind = Kind::new("outdated");
    pub const READ_REPAIR: Kind = Kind::new("read repair");
    pub const HANDOFF: Kind = Kind::new("handoff");
    pub const HANDOFF_ACK: Kind = Kind::new("handoff ack");
    pub const MOVE: Kind = Kind::new("move");
    pub const ANTI_ENTROPY: Kind = Kind::new("anti-entropy");
    pub const COLLECT: Kind = Kind::new("collect");

    /// The kinds of all messages of a ring. A received message has only the hash of its kind.
    pub const MESSAGE_KINDS: &[Kind] = &[
        CLIENT,
        PROGRESS,
        PING,
        PING_ACK,
        MEMBERS,
        LOAD,
        TICKET,
        FORWARD,
        OUTCOME,
        READ,
        READ_REPLY,
        REPLICATE,
        REPLICATE_ACK,
        OUTDATED,
        READ_REPAIR,
        HANDOFF,
        HANDOFF_ACK,
        MOVE,
        ANTI_ENTROPY,
        COLLECT,
    ];
}

/// A request of a client.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RingRequest {
    /// Read a key, with these quorums or else those of the ring.
    Get(Bytes, Option<Quorums>),
    /// Ask what the node knows about the ring.
    Status,
    /// Get a ticket. It is good for one of the requests below, at this node.
    Ticket,
    /// Write a key, with a ticket.
    Write(u64, WriteRequest),
    /// Let this node join, leave or change its weight, with a ticket.
    Move(u64, MoveTarget),
}

/// A put or a delete.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WriteRequest {
    /// The key.
    pub key: Bytes,
    /// `None` deletes.
    pub value: Option<Bytes>,
    /// From a read of this key. The write replaces the values of that read, and no others.
    pub context: CausalContext,
    /// `None`: the quorums of the ring.
    pub quorums: Option<Quorums>,
}

/// The result of a read.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Versions {
    /// The siblings. There are none if the key is absent.
    pub values: Vec<Bytes>,
    /// Pass this to the write that replaces the values.
    pub context: CausalContext,
}

/// The reply to a client.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RingReply {
    /// The result of a read.
    Versions(Versions),
    /// What the node knows.
    Status(RingStatus),
    /// A ticket.
    Ticket(u64),
    /// The write is durable on W nodes, or the move has begun.
    Done,
    /// The request has failed.
    Failed(RingError),
}

/// Why a request has failed. Only after [`RingError::Unknown`] may it have had an effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
pub enum RingError {
    /// The write may be on fewer than W nodes. It can still spread.
    #[error("the outcome is unknown: read the key before you write it again")]
    Unknown,
    /// No node has executed the request.
    #[error("too few replicas are reachable: try again, or use a smaller or a sloppy quorum")]
    Unavailable,
    /// R or W is out of range.
    #[error("R and W must be at least 1 and at most N")]
    InvalidQuorum,
    /// The key would have too much data, including its siblings.
    #[error(
        "a key can have 4 KiB and its values 1 MiB: use less, or read and replace the siblings"
    )]
    TooLarge,
    /// Fewer than N nodes would remain, the node would have too many virtual nodes, or the range
    /// does not exist.
    #[error("the ring needs at least N nodes, each with at most 4,096 virtual nodes in 32 ranges")]
    InvalidMove,
}

/// A message between nodes, with the state of its sender.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Envelope {
    /// The digest of the sender's member table.
    pub(super) view: u64,
    /// The generation of the sender: see `tombstones`.
    pub(super) generation: u64,
    pub(super) message: RingMessage,
}

/// Why an object is sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum StoreReason {
    /// For the call with this id.
    Write(u64),
    ReadRepair,
    Handoff,
    AntiEntropy,
}

/// An `id` names the call, the forwarded write or the collection at the node that began it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum RingMessage {
    Gossip(Gossip),
    Members(MemberTable),
    Load(Vec<(NodeId, NodeLoad)>),

    // `proxy`
    NeedTicket {
        id: u64,
    },
    Ticket {
        id: u64,
        ticket: u64,
    },
    Forward {
        id: u64,
        ticket: u64,
        write: WriteRequest,
    },
    Outcome {
        id: u64,
        reply: RingReply,
    },

    // `coordinator`
    Read {
        id: u64,
        key: Bytes,
    },
    ReadReply {
        id: u64,
        object: Object,
    },
    /// `generation` is that of the receiver, as the sender knew it before it had the object.
    Store {
        reason: StoreReason,
        generation: Option<u64>,
        key: Bytes,
        object: Object,
    },
    Stored {
        id: u64,
    },
    /// The receiver of a `Store` has another generation.
    Outdated {
        reason: StoreReason,
    },

    // `hints`
    HandedOff {
        key: Bytes,
        digest: u64,
    },
    Drain,
    Drained,

    // `repair`
    Compare(Vec<(KeyRange, RangeDigest)>),
    Keys(KeyRange, Vec<(Bytes, u64)>),
    /// The keys, each with what the sender has seen of it.
    Fetch(Vec<(Bytes, CausalContext)>),

    // `tombstones`
    Pin {
        id: u64,
        tombstones: Vec<(Bytes, Object)>,
    },
    Pinned {
        id: u64,
        receipt: u64,
    },
    Confirm {
        id: u64,
        receipt: u64,
        keys: Vec<Bytes>,
    },
    Confirmed {
        id: u64,
    },
    Reap(Vec<(Bytes, u64)>),

    /// The receiver of a handoff is out of disk space.
    HandoffRefused {
        key: Bytes,
    },
}

impl Envelope {
    pub(super) fn is_patient_offer(&self) -> bool {
        matches!(self.message, RingMessage::Keys(KeyRange::PATIENT_OFFER, _))
    }

    /// The kind under which the message is sent.
    pub fn kind(&self) -> Kind {
        use RingMessage::*;
        match &self.message {
            Gossip(gossip) if gossip.is_answer => kind::PING_ACK,
            Gossip(_) => kind::PING,
            Members(_) => kind::MEMBERS,
            Load(_) => kind::LOAD,
            NeedTicket { .. } | Ticket { .. } => kind::TICKET,
            Forward { .. } => kind::FORWARD,
            Outcome { .. } => kind::OUTCOME,
            Read { .. } => kind::READ,
            ReadReply { .. } => kind::READ_REPLY,
            Store { reason: StoreReason::Write(_), .. } => kind::REPLICATE,
            Store { reason: StoreReason::ReadRepair, .. } => kind::READ_REPAIR,
            Store { reason: StoreReason::Handoff, .. } => kind::HANDOFF,
            Stored { .. } => kind::REPLICATE_ACK,
            Outdated { .. } => kind::OUTDATED,
            HandedOff { .. } | HandoffRefused { .. } | Keys(KeyRange::CONFIRMATION, _) => {
                kind::HANDOFF_ACK
            }
            Drain | Drained => kind::MOVE,
            Store { reason: StoreReason::AntiEntropy, .. } | Compare(_) | Keys(..) | Fetch(_) => {
                kind::ANTI_ENTROPY
            }
            Pin { .. } | Pinned { .. } | Confirm { .. } | Confirmed { .. } | Reap(_) => {
                kind::COLLECT
            }
        }
    }
}

pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    labgob::encode(value).expect("objects have a limited size")
}
