//! Which writes a node of a ring takes when its disk is nearly full.
//!
//! A node that is asked to coordinate a write refuses it before any replica has it. A replica that
//! has no room drops the copy, as the network might. So replicas keep a smaller reserve than
//! coordinators: among equal disks, writes are refused before their outcome becomes unknown.

use crate::bugs::bug;
use crate::ring::RingNode;
use crate::ring::message::{Envelope, RingMessage, RingReply, RingRequest, StoreReason};
use crate::ring::packet::{ClerkAnswer, ClerkRequest};
use crate::ring::proxy::Requester;
use crate::ring::stamps::DiskStamp;
use crate::ring::{CausalContext, Object, RingError, WriteRequest};
use crate::rsm::storage::{Room, cost, data_bytes};
use labrpc::{Env, NodeId};

/// The log adds at most this many bytes to a record.
const FRAME_BYTES: u64 = 40;
/// About what the log needs for the row and the stamp of one member.
const MEMBER_BYTES: u64 = 40;

/// What a node does with a write.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RoomVerdict {
    Fits,
    /// A checkpoint is about to return room.
    Later,
    Full,
}

/// The spare room that a coordinator leaves to the copies from other coordinators.
fn coordinator_reserve(room: &Room) -> u64 {
    room.margin / 2
}

pub(in crate::ring) fn room_for_data(room: &Room) -> Option<u64> {
    Some(data_bytes(room.report()?.saturating_sub(coordinator_reserve(room))))
}

/// Looks at the disk right before a write to the log. The node had space for each record when it
/// accepted it, but another program may have taken that space since.
pub(super) struct LogSpace {
    pub(super) env: Env,
    room: Room,
}

impl LogSpace {
    pub(super) fn new(env: &Env, room: &Room) -> LogSpace {
        LogSpace { env: env.clone(), room: room.clone() }
    }

    /// A large write must leave some space for the small ones. Those are checked only when space is
    /// scarce.
    pub(super) fn fits<'a>(&self, records: impl Iterator<Item = &'a [u8]>) -> bool {
        let bytes: u64 = records.map(|record| record.len() as u64 + FRAME_BYTES).sum();
        let is_small = bytes <= self.room.step();
        let needed = if is_small { bytes } else { bytes + self.room.margin / 8 };
        is_small && !self.room.is_scarce()
            || self.env.blocking_disk().free_bytes().is_none_or(|free| free >= needed)
            || bug!(in self.env.tuning(), LogWriteIgnoresFreeSpace)
    }
}

/// Judges the inputs of one batch.
pub(in crate::ring) struct Doorkeeper<'a> {
    pub(in crate::ring) room: &'a Room,
    pub(in crate::ring) may_grow: bool,
    /// How often a record is written: during a checkpoint, the next log gets it too.
    pub(in crate::ring) copies: u64,
}

impl Doorkeeper<'_> {
    /// `reserve` is the part of the spare room that the write must leave.
    fn judge(&self, node: &RingNode, bytes: u64, reserve: Option<u64>) -> RoomVerdict {
        self.room.set_changes(node.store.changed_bytes);
        let fits = |reserve| {
            let wanted = cost(bytes as usize) + reserve;
            self.room.spare(wanted) >= wanted
        };
        match reserve.is_none_or(fits) && self.room.take(self.copies * bytes) {
            true => RoomVerdict::Fits,
            false if self.may_grow => RoomVerdict::Later,
            false => RoomVerdict::Full,
        }
    }

    /// A record has the whole object, so even a small change logs the siblings that stay.
    fn sibling_bytes(&self, node: &RingNode, key: &[u8], context: &CausalContext) -> u64 {
        let is_large = node.store.summary(key).is_some_and(|it| it.size > self.room.step());
        match is_large && !node.config.is_lww(key) {
            true => node.store.object(key).bytes_unseen_by(context),
            false => 0,
        }
    }

    fn judge_write(&self, node: &RingNode, write: &WriteRequest) -> RoomVerdict {
        let bytes = (write.key.len() + write.value.as_ref().map_or(0, |it| it.len())) as u64;
        let reserve = write.value.as_ref().map(|_| coordinator_reserve(self.room));
        let siblings = self.sibling_bytes(node, &write.key, &write.context);
        self.judge(node, bytes + write.context.size() + siblings, reserve)
    }

    /// A copy without news takes no space, and its sender needs the confirmation to free its own.
    fn judge_copy(&self, node: &RingNode, key: &[u8], object: &Object) -> RoomVerdict {
        let bytes =
            key.len() as u64 + object.size() + self.sibling_bytes(node, key, &object.context);
        let stored = node.store.summary(key);
        let grows = !object.is_tombstone() && stored.is_none_or(|it| it.size <= bytes);
        let verdict = self.judge(node, bytes, grows.then_some(0));
        bug!(in node.tuning, FullNodeDropsKnownCopy => return verdict);
        let is_known = |own: &Object| own.context.includes(&object.context);
        let fits = verdict == RoomVerdict::Fits
            || node.store.get(key).is_some_and(|stored| is_known(&stored.object));
        if fits { RoomVerdict::Fits } else { verdict }
    }

    /// Whether the log can take these stamps. A collection that cannot end begins again and again,
    /// each time with new stamps, and each new stamp logs the whole table.
    pub(in crate::ring) fn fits(&self, node: &RingNode, stamps: &[(NodeId, DiskStamp)]) -> bool {
        let table = &node.stamps.table;
        !stamps.iter().any(|(of, stamp)| table.get(of) < Some(stamp))
            || self.room.take(self.copies * MEMBER_BYTES * node.view.table().len() as u64)
    }

    /// The answer to a request for which the node has no room. `Some(None)`: the request is a
    /// repetition, and its first copy gets the reply.
    pub(in crate::ring) fn turn_away(
        &self,
        node: &mut RingNode,
        request: &ClerkRequest,
    ) -> Option<Option<ClerkAnswer>> {
        let (ticket, verdict) = match request {
            ClerkRequest::Plain(RingRequest::Write(ticket, write))
            | ClerkRequest::AndTicket(RingRequest::Write(ticket, write)) => {
                (*ticket, self.judge_write(node, write))
            }
            ClerkRequest::Restore(ticket, key, object) => {
                let bytes = key.len() as u64
                    + object.size()
                    + self.sibling_bytes(node, key, &object.context);
                (*ticket, self.judge(node, bytes, Some(coordinator_reserve(self.room))))
            }
            _ => return None,
        };
        let answer = match verdict {
            RoomVerdict::Fits => return None,
            // A plain request gets a plain reply.
            RoomVerdict::Full if !matches!(request, ClerkRequest::Plain(_)) => ClerkAnswer::NoRoom,
            _ => ClerkAnswer::Plain(RingReply::Failed(RingError::Unavailable)),
        };
        Some(node.use_ticket(ticket).then_some(answer))
    }

    /// Whether the node takes a message. If not, it has answered the message or dropped it.
    pub(in crate::ring) fn admits(
        &self,
        node: &mut RingNode,
        from: NodeId,
        envelope: &Envelope,
    ) -> bool {
        let verdict = match &envelope.message {
            RingMessage::Forward { id, ticket, write } => {
                let verdict = self.judge_write(node, write);
                if verdict != RoomVerdict::Fits && node.use_ticket(*ticket) {
                    let refusal = RingReply::Failed(RingError::Unavailable);
                    node.reply(Requester::Proxy(from, *id), refusal);
                }
                verdict
            }
            RingMessage::Store { reason, key, object, .. } => {
                let verdict = self.judge_copy(node, key, object);
                if verdict == RoomVerdict::Full && *reason == StoreReason::Handoff {
                    node.send(from, RingMessage::HandoffRefused { key: key.clone() });
                }
                verdict
            }
            RingMessage::Pin { tombstones, .. } => {
                let size =
                    |(key, object): &(bytes::Bytes, Object)| key.len() as u64 + object.size();
                self.judge(node, tombstones.iter().map(size).sum(), None)
            }
            _ => RoomVerdict::Fits,
        };
        verdict == RoomVerdict::Fits
    }
}
