//! Brings objects to their homes: hinted handoff (§4.6), and the move of ranges (§4.9).
//!
//! A *hint* is an object on a node that is not one of its homes, because the node was a fallback or
//! has given up the range. The node sends the hint to all homes, and forgets it when all of them
//! have a durable copy. So a handoff never leaves fewer than N copies.
//!
//! For a move, each member sends its objects to the homes that the move adds. When all members have
//! done so, each write is on as many new homes as old ones, and the mover ends the move.

use super::bugs::bug;
use super::core::{RingEvent, RingNode};
use super::membership::{MAX_VIRTUAL_NODES, Member, MoveTarget};
use super::message::{RingError, RingMessage, StoreReason};
use super::placement::RANGES;
use bytes::Bytes;
use labrpc::NodeId;

impl RingNode {
    pub(super) fn send_handoffs(&mut self) {
        let mut keys = Vec::from_iter(self.handoffs.keys().cloned());
        // Keys whose homes are silent must not use up the budget of each round.
        self.rng.shuffle(&mut keys);
        let mut sent = 0;
        for key in keys {
            if sent >= self.config.round_bytes {
                break;
            }
            let pin = self.store.get(&key).and_then(|stored| stored.pin);
            if pin.is_some_and(|pin| self.now < pin.until) {
                continue;
            }
            for home in self.handoffs[&key].clone() {
                if !self.is_dead(home) {
                    sent += self.deliver(home, &key, StoreReason::Handoff);
                }
            }
            if self.handoffs[&key].is_empty()
                || bug!(self, HintDroppedAfterOneTry)
                || (bug!(self.tuning, pairs::HINT_SKIPS_DEAD_HOMES)
                    && self.handoffs[&key].iter().all(|home| self.is_dead(*home)))
            {
                self.end_handoff(&key);
            }
        }
    }

    pub(super) fn on_handed_off(&mut self, from: NodeId, key: &Bytes, digest: u64) {
        // A home sends only the writes from before the move. A hint must arrive as it is now.
        if (self.view.homes(key).contains(self.config.me)
            || self.store.digest(key) == Some(digest)
            || bug!(self.tuning, stale::LATE_ACK_ENDS_HANDOFF))
            && let Some(waiting) = self.handoffs.get_mut(key)
        {
            waiting.remove(&from);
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
        if target != row.target {
            // The virtual nodes so far keep their positions, because they have or get their keys.
            let placed = row.virtual_nodes.max(row.target);
            row.ranges.retain(|nth, _| *nth < placed);
            row.ranges.extend((placed..target).filter_map(|nth| Some((nth, range?))));
            self.announce(Member { target, has_left: false, ..row });
        }
        Ok(())
    }

    pub(super) fn advance_move(&mut self) {
        let row = self.own_row();
        if self.view.active_mover() == Some(self.config.me) {
            let waiting = self.view.members().filter(|node| !self.drained.contains(node));
            let waiting: Vec<NodeId> = waiting.collect();
            if self.would_leave_too_few(row.target) {
                // Another node has left since this move began.
                self.announce(Member { target: row.virtual_nodes, ..row });
            } else if waiting.is_empty() || bug!(self, ServesBeforeTransfer) {
                self.emit(RingEvent::Moved { virtual_nodes: row.target });
                self.announce(Member { virtual_nodes: row.target, ..row });
            } else {
                waiting.into_iter().for_each(|node| self.send(node, RingMessage::Drain));
            }
        } else if (row.virtual_nodes, row.target, row.has_left) == (0, 0, false)
            && self.objects().next().is_none()
        {
            self.announce(Member { has_left: true, ..row });
        }
    }
}
