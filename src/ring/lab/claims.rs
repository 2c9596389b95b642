//! Shows the oracle what the messages and the memory of a node say about its data.

use crate::ring::merkle::KeyRange;
use crate::ring::message::{RingMessage, StoreReason, kind};
use crate::ring::packet::{self, RingPacket};
use crate::ring::{Member, MemberTable, Object, RingNode};
use labrpc::Kind;
use sim_model::{CopyRequest, RingClaim, RingRow, RingRows, RingSnapshot, RingVector};

const WITH_CLAIMS: [Kind; 6] = [
    kind::REPLICATE,
    kind::REPLICATE_ACK,
    kind::HANDOFF,
    kind::HANDOFF_ACK,
    kind::COLLECT,
    kind::MEMBERS,
];

fn vector(object: &Object) -> RingVector {
    object.context.vector.iter().map(|(actor, count)| ((actor.node, actor.epoch), *count)).collect()
}

fn rows(table: &MemberTable) -> RingRows {
    let row = |member: &Member| RingRow {
        version: member.version,
        virtual_nodes: member.virtual_nodes,
        target: member.target,
        ranges: member.ranges.values().copied().collect(),
        has_left: member.has_left,
        is_removed: member.is_removed(),
    };
    table.iter().map(|(node, member)| (*node, row(member))).collect()
}

pub(super) fn snapshot(node: &RingNode) -> RingSnapshot {
    let vectors = node.objects().map(|(key, object)| (key.clone(), vector(object))).collect();
    let queue_lengths = vec![
        ("calls", node.calls.len()),
        ("forwarded writes", node.forwarded.len()),
        ("tickets", node.tickets.len()),
        ("handoffs", node.handoffs.waiting.len()),
        ("pins", node.pins.len()),
        ("collections", node.collection.iter().len()),
        ("transfers", node.transfers.len()),
        ("expected transfers", node.expected.len()),
        ("tombstones", node.objects().filter(|(_, object)| object.is_tombstone()).count()),
    ];
    let state = super::state(node);
    let rows = rows(node.view().table());
    RingSnapshot { state, vectors, rows, queue_lengths }
}

pub(super) fn of_packet(kind: Kind, body: &[u8]) -> Vec<RingClaim> {
    let packet = WITH_CLAIMS.contains(&kind).then(|| packet::decode(body, RingPacket::of));
    let envelopes = packet.flatten().into_iter().flat_map(RingPacket::into_envelopes);
    envelopes.flat_map(|envelope| of_message(envelope.message)).collect()
}

fn of_message(message: RingMessage) -> Vec<RingClaim> {
    use CopyRequest::{Digest, Number};
    match message {
        RingMessage::Store { reason, key, object, .. } => {
            let request = match reason {
                StoreReason::Write(id) => Number(id),
                _ => Digest(object.digest(&key)),
            };
            vec![RingClaim::Copy(request, key, vector(&object))]
        }
        RingMessage::Pin { id, tombstones } => {
            let copy = |(key, object)| RingClaim::Copy(Number(id), key, vector(&object));
            tombstones.into_iter().map(copy).collect()
        }
        RingMessage::Stored { id } | RingMessage::Pinned { id, .. } => {
            vec![RingClaim::Acknowledged(Number(id))]
        }
        RingMessage::HandedOff { digest, .. } => vec![RingClaim::Acknowledged(Digest(digest))],
        RingMessage::Keys(KeyRange::CONFIRMATION, keys) => {
            keys.into_iter().map(|(_, digest)| RingClaim::Acknowledged(Digest(digest))).collect()
        }
        RingMessage::Members(table) => vec![RingClaim::Members(rows(&table))],
        _ => Vec::new(),
    }
}
