//! Packets of several messages, and the requests of clients that a [`RingRequest`] cannot express.
//!
//! Such a body begins with [`MARK`]. Any other body is a single message, request or reply.

use super::core::RingNode;
use super::membership::MemberTable;
use super::message::{Envelope, RingMessage, RingReply, RingRequest};
use super::stamps::{DiskStamp, StampTable};
use super::version::Object;
use crate::pacing::limits::LARGE_MESSAGE;
use bytes::Bytes;
use labrpc::{Kind, NodeId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// No encoded number begins with this byte.
const MARK: u8 = 0xff;
/// About the size of a message without its key and its object, in bytes.
const MESSAGE_OVERHEAD: u64 = 32;

#[derive(Serialize, Deserialize)]
pub enum ClerkRequest {
    /// This request travels without the mark.
    Plain(RingRequest),
    /// If this request succeeds, its reply brings a ticket for the next one.
    AndTicket(RingRequest),
    /// List the objects of this node whose keys have a prefix.
    Scan { prefix: Bytes, after: Option<Bytes> },
    /// Merge an object of a backup into a key, with a ticket.
    Restore(u64, Bytes, Object),
    /// Remove these members, with a ticket.
    Remove(u64, Vec<NodeId>),
    /// Describe the current boot of this node.
    Boot,
}

#[derive(Serialize, Deserialize)]
pub enum ClerkAnswer {
    Plain(RingReply),
    AndTicket(RingReply, u64),
    Page(LocalPage),
    /// The node has no room for the write, and has used up its ticket.
    NoRoom,
    Boot(BootReport),
}

/// What an operator must know about a node before it relies on the copies of that node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BootReport {
    /// Differs for each boot.
    pub id: u64,
    /// If the node has started without keys: the members that it has not heard since. It may have
    /// lost writes that it shared with them.
    pub unheard: Vec<NodeId>,
}

/// The objects of one node in the order of their keys, including hints and tombstones.
#[derive(Serialize, Deserialize)]
pub struct LocalPage {
    pub members: MemberTable,
    /// The node may be an old copy that has heard no other node yet.
    pub stamps: StampTable,
    pub objects: Vec<(Bytes, Object)>,
    pub has_more: bool,
}

fn encode_marked(value: &impl Serialize, capacity: u64) -> Option<Vec<u8>> {
    let mut body = Vec::with_capacity(capacity as usize + 96);
    body.push(MARK);
    labgob::encode_into(&mut body, value).ok().map(|()| body)
}

/// Decodes a marked body, or an unmarked one of the type that `plain` takes.
pub fn decode<T: DeserializeOwned, P: DeserializeOwned>(
    body: &[u8],
    plain: fn(P) -> T,
) -> Option<T> {
    match body.split_first()? {
        (&MARK, rest) => labgob::decode(rest).ok(),
        _ => labgob::decode(body).ok().map(plain),
    }
}

impl ClerkRequest {
    /// `None` if the request exceeds the limit of the codec.
    pub fn encode(&self) -> Option<Vec<u8>> {
        match self {
            ClerkRequest::Plain(request) => labgob::encode(request).ok(),
            _ => encode_marked(self, 160),
        }
    }
}

impl ClerkAnswer {
    pub fn into_reply(self) -> Option<RingReply> {
        match self {
            ClerkAnswer::Plain(reply) | ClerkAnswer::AndTicket(reply, _) => Some(reply),
            ClerkAnswer::Page(_) | ClerkAnswer::NoRoom | ClerkAnswer::Boot(_) => None,
        }
    }

    pub fn encode(&self) -> Option<Vec<u8>> {
        match self {
            ClerkAnswer::Plain(reply) => labgob::encode(reply).ok(),
            _ => encode_marked(self, 0),
        }
    }
}

/// Messages of one kind from one state of their sender.
#[derive(Serialize, Deserialize)]
pub struct RingPacket {
    pub stamps: Vec<(NodeId, DiskStamp)>,
    first: Envelope,
    others: Vec<RingMessage>,
}

impl RingPacket {
    pub fn of(first: Envelope) -> RingPacket {
        RingPacket { stamps: Vec::new(), first, others: Vec::new() }
    }

    pub fn is_patient_offer(&self) -> bool {
        self.first.is_patient_offer()
    }

    pub fn into_envelopes(self) -> impl Iterator<Item = Envelope> {
        let Envelope { view, generation, message } = self.first;
        let messages = [message].into_iter().chain(self.others);
        messages.map(move |message| Envelope { view, generation, message })
    }
}

pub struct OutgoingPacket {
    pub to: NodeId,
    pub kind: Kind,
    size: u64,
    packet: RingPacket,
}

impl OutgoingPacket {
    /// Keys with colliding hashes can make a list too large. It counts as lost.
    pub fn encode(&self) -> Option<Vec<u8>> {
        if self.packet.stamps.is_empty() && self.packet.others.is_empty() {
            labgob::encode(&self.packet.first).ok()
        } else {
            encode_marked(&self.packet, self.size + self.size / 2)
        }
    }
}

/// About the size of a message about one key. Only such messages share a packet: a probe, for
/// example, must not overtake anything.
fn shared_size(message: &RingMessage) -> Option<u64> {
    let content = match message {
        RingMessage::Store { key, object, .. } => key.len() as u64 + object.size(),
        RingMessage::Read { key, .. } | RingMessage::HandedOff { key, .. } => key.len() as u64,
        RingMessage::ReadReply { object, .. } => object.size(),
        RingMessage::Stored { .. } => 0,
        _ => return None,
    };
    Some(MESSAGE_OVERHEAD + content)
}

impl RingNode {
    pub(super) fn boot_report(&self) -> BootReport {
        let unheard = self.view.members().filter(|node| !self.generations.contains_key(node));
        let unheard = unheard.filter(|_| self.stamps.was_empty).collect();
        BootReport { id: self.first_id, unheard }
    }

    /// Adds a message to the latest packet of its kind for this peer, unless that becomes large.
    pub(super) fn pack(&self, packets: &mut Vec<OutgoingPacket>, to: NodeId, new: Envelope) {
        let kind = new.kind();
        let size = shared_size(&new.message);
        if let Some(size) = size
            && let Some(open) = packets.iter_mut().rfind(|it| it.to == to && it.kind == kind)
            && open.size > 0
            && open.size + size < LARGE_MESSAGE
            && (open.packet.first.view, open.packet.first.generation) == (new.view, new.generation)
        {
            open.size += size;
            return open.packet.others.push(new.message);
        }
        let packet = RingPacket { stamps: self.stamps_for(to, kind), ..RingPacket::of(new) };
        packets.push(OutgoingPacket { to, kind, size: size.unwrap_or(0), packet });
    }
}
