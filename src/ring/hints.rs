//! Brings objects to their homes: hinted handoff (§4.6), and the move of ranges (§4.9).
//!
//! A *hint* is an object on a node that is not one of its homes, because the node was a fallback or
//! has given up the range. The node sends the hint to all homes, and forgets it when all of them
//! have a durable copy. So a handoff never leaves fewer than N copies.
//!
//! For a move, each member sends its objects to the homes that the move adds. When all members have
//! done so, each write is on as many new homes as old ones, and the mover ends the move.
//!
//! A move does not wait for hints: no strict quorum counts them, and their homes may be full until
//! the move has ended. Only a removal waits, because a hint may then be the last copy of a write.

use super::bugs::bug;
use super::core::{RingEvent, RingNode};
use super::membership::{MAX_VIRTUAL_NODES, Member, MoveTarget};
use super::message::{RingError, RingMessage, StoreReason};
use super::placement::RANGES;
use bytes::Bytes;
use labrpc::NodeId;

impl RingNode {
    pub(super) fn send_handoffs(&mut self) {
        let confirmed = self.handoffs.waiting.iter().filter(|(_, homes)| homes.is_empty());
        let confirmed = confirmed.map(|(key, _)| key).filter(|key| !self.is_pinned(key));
        Vec::from_iter(confirmed.cloned()).iter().for_each(|key| self.end_handoff(key));
        let before = self.handoffs.waiting.len();
        self.find_handoffs();
        let is_repetition = self.handoffs.waiting.len() < 2 * before;
        let keys = self.handoffs.waiting.keys().filter(|key| !self.is_pinned(key));
        let mut keys = Vec::from_iter(keys.cloned());
        // Keys whose homes are silent must not use up the budget of each round.
        self.rng.shuffle(&mut keys);
        // Most keys of a full window are still in the queue of such a transfer.
        let busy = self.transfers.keys().copied().filter(|home| self.is_transferring(*home));
        let busy = Vec::from_iter(busy.filter(|_| self.handoffs.is_full() && is_repetition));
        for key in keys {
            if self.handoffs.sent >= self.config.round_bytes {
                break;
            }
            if crate::gauge::are_checked(&self.tuning) {
                let what = "bytes of handoffs in a round, before its last key";
                crate::gauge::check(
                    "round_bytes",
                    what,
                    self.handoffs.sent,
                    self.config.round_bytes,
                );
            }
            for home in self.handoffs.waiting[&key].clone() {
                if !self.is_dead(home) && !busy.contains(&home) {
                    self.handoffs.sent += self.deliver(home, &key, StoreReason::Handoff);
                }
            }
            if bug!(self, HintDroppedAfterOneTry)
                || (bug!(in self.tuning, HintSkipsDeadHomes)
                    && self.handoffs.waiting[&key].iter().all(|home| self.is_dead(*home)))
            {
                self.end_handoff(&key);
            }
        }
    }

    pub(super) fn on_handed_off(&mut self, from: NodeId, key: &Bytes, digest: u64) {
        // A home sends only the writes from before the move. A hint must arrive as it is now.
        if (self.view.homes(key).contains(self.config.me)
            || self.store.digest(key) == Some(digest)
            || bug!(in self.tuning, LateAckEndsHandoff))
            && let Some(waiting) = self.handoffs.waiting.get_mut(key)
        {
            let is_last = waiting[..] == [from];
            waiting.retain(|home| *home != from);
            if is_last && self.handoffs.count_confirmation() {
                self.send_handoffs();
                self.advance_transfers();
            }
        }
    }

    fn end_handoff(&mut self, key: &Bytes) {
        if self.view.homes(key).contains(self.config.me) {
            self.handoffs.remove(key);
        } else if self.forget(key) {
            self.emit(RingEvent::HandedOff { key: key.clone() });
        }
    }

    /// The row of this node. A node that has never joined is like one that has left.
    fn own_row(&self) -> Member {
        let outsider = Member { has_left: true, ..Member::seed(self.config.zone, 0) };
        self.view.table().get(&self.config.me).cloned().unwrap_or(outsider)
    }

    fn announce(&mut self, row: Member) {
        let mut table = self.view.table().clone();
        table.insert(self.config.me, Member { version: row.version.saturating_add(1), ..row });
        self.set_members(table);
    }

    /// Whether fewer than N nodes would have keys if this node had this many virtual nodes.
    fn would_leave_too_few(&self, count: u32) -> bool {
        count == 0 && self.own_row().virtual_nodes > 0 && self.view.owner_count() <= self.config.n
    }

    pub(super) fn start_move(&mut self, to: MoveTarget) -> Result<(), RingError> {
        let MoveTarget { virtual_nodes: target, range } = to;
        if target > MAX_VIRTUAL_NODES || range >= Some(RANGES) || self.would_leave_too_few(target) {
            return Err(RingError::InvalidMove);
        }
        let mut row = self.own_row();
        if row.is_removed() {
            return Err(RingError::InvalidMove);
        } else if target != row.target {
            if self.view.table().get(&self.config.me).is_some_and(|row| row.has_left) {
                self.count_return();
            }
            // The virtual nodes so far keep their positions, because they have or get their keys.
            let placed = row.virtual_nodes.max(row.target);
            row.ranges.retain(|nth, _| *nth < placed);
            row.ranges.extend((placed..target).filter_map(|nth| Some((nth, range?))));
            self.announce(Member { target, has_left: false, ..row });
        }
        Ok(())
    }

    pub(super) fn start_removal(&mut self, lost: &[NodeId]) -> Result<(), RingError> {
        let mut table = self.view.table().clone();
        for node in lost.iter().filter(|node| !self.view.is_removed(**node)) {
            let row = table.get_mut(node).ok_or(RingError::InvalidMove)?;
            *row = row.removed();
        }
        let staying = table.values().filter(|row| row.virtual_nodes.min(row.target) > 0);
        if staying.count() < self.config.n {
            return Err(RingError::InvalidMove);
        } else if lost.contains(&self.config.me) {
            return Err(RingError::Unavailable);
        } else if table != *self.view.table() {
            self.set_members(table);
        }
        Ok(())
    }

    fn end_move(&mut self, mover: NodeId) {
        if mover == self.config.me {
            let row = self.own_row();
            self.emit(RingEvent::Moved { virtual_nodes: row.target });
            return self.announce(Member { virtual_nodes: row.target, ..row });
        }
        let mut table = self.view.table().clone();
        for row in table.values_mut().filter(|row| row.is_removed()) {
            row.version = u64::MAX;
            row.virtual_nodes = 0;
        }
        self.set_members(table);
    }

    pub(super) fn advance_move(&mut self) {
        let me = self.config.me;
        let own = self.own_row();
        let is_in_charge = |mover: &NodeId| match self.view.is_removed(*mover) {
            true => self.view.members().next() == Some(me),
            false => *mover == me,
        };
        if let Some(mover) = self.view.active_mover().filter(is_in_charge) {
            let row = self.view.table()[&mover].clone();
            let waiting = self.view.members().filter(|node| !self.drained.contains(node));
            let waiting: Vec<NodeId> = waiting.collect();
            if mover == me && self.would_leave_too_few(row.target) {
                // Another node has left since this move began.
                self.announce(Member { target: row.virtual_nodes, ..row });
            } else if waiting.is_empty()
                || bug!(self, ServesBeforeTransfer)
                || (bug!(in self.tuning, RemovalEndsBeforeCopies) && mover != me)
            {
                self.end_move(mover);
            } else {
                waiting.into_iter().for_each(|node| self.send(node, RingMessage::Drain));
            }
        } else if (own.virtual_nodes, own.target, own.has_left) == (0, 0, false)
            && self.store.is_empty()
        {
            self.announce(Member { has_left: true, ..own });
        }
    }
}
