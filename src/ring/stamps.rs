//! Detects a node that runs on an old copy of its files. Such a copy may have values whose
//! tombstones are collected, and they would return.
//!
//! A node counts on its disk how often it has pinned tombstones, or has joined again. That is its
//! *stamp*. The messages of a collection carry all stamps, so each member has stored them before
//! any member forgets a tombstone. Each later message tells its receiver the stamp that the sender
//! knows of it. If the disk of the receiver has a lower one, the receiver stops before it handles
//! the message. It cannot send an object earlier, because it needs a generation or a request from
//! the peer for that.

use super::bugs::bug;
use super::core::RingNode;
use super::message::kind;
use labrpc::{Kind, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An empty disk continues this far after the stamp of the lost one. Another member may know a
/// slightly later stamp.
const NEW_DISK_LEAD: u64 = 1 << 20;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct DiskStamp {
    pins: u64,
    /// The first id of the boot that has reached this count.
    boot: u64,
}

/// The latest known stamp of each node.
pub type StampTable = BTreeMap<NodeId, DiskStamp>;

#[derive(Default)]
pub(super) struct StampKeeper {
    pub table: StampTable,
    /// The own stamp in the running write, and in the durable log. Only the latter may be sent.
    pub writing: Option<DiskStamp>,
    pub durable: Option<DiskStamp>,
    pins_at_boot: u64,
    /// A node that has started without objects can bring none back.
    pub was_empty: bool,
    is_old_copy: bool,
}

impl StampKeeper {
    pub fn new(me: NodeId, table: StampTable, was_empty: bool) -> StampKeeper {
        let durable = table.get(&me).copied();
        let pins_at_boot = durable.unwrap_or_default().pins;
        StampKeeper { table, durable, pins_at_boot, was_empty, ..StampKeeper::default() }
    }
}

impl RingNode {
    /// Counts a pin, or returns false: an old copy must not catch up with its stamp before each
    /// member could object.
    pub(super) fn count_pin(&mut self) -> bool {
        let has_heard_all = self.view.members().all(|node| self.generations.contains_key(&node));
        if has_heard_all {
            self.advance_stamp(0);
        }
        has_heard_all
    }

    /// This node joins again. The collections in its absence have not counted a pin here, but each
    /// copy of its files from before them is old.
    pub(super) fn count_return(&mut self) {
        if !bug!(in self.tuning, RejoinKeepsStamp) {
            self.advance_stamp(0);
        }
    }

    fn advance_stamp(&mut self, beyond: u64) {
        let own = self.stamps.table.entry(self.config.me).or_default();
        *own = DiskStamp { pins: own.pins.max(beyond).saturating_add(1), boot: self.first_id };
        self.record_members();
    }

    /// The stamps for a message.
    pub(super) fn stamps_for(&self, to: NodeId, kind: Kind) -> Vec<(NodeId, DiskStamp)> {
        let StampKeeper { table, durable, .. } = &self.stamps;
        if table.is_empty()
            || ![kind::COLLECT, kind::MEMBERS, kind::PING, kind::PING_ACK].contains(&kind)
        {
            return Vec::from_iter(table.get(&to).map(|stamp| (to, *stamp)));
        }
        let me = self.config.me;
        let sendable = |node, stamp| Some((node, if node == me { (*durable)? } else { stamp }));
        table.iter().filter_map(|(node, stamp)| sendable(*node, *stamp)).collect()
    }

    pub(super) fn learn_stamp(&mut self, node: NodeId, stamp: DiskStamp) {
        if node != self.config.me {
            if self.stamps.table.get(&node) < Some(&stamp) {
                self.stamps.table.insert(node, stamp);
                self.record_members();
            }
        } else if stamp.boot != self.first_id && stamp.pins > self.stamps.pins_at_boot {
            if self.stamps.was_empty || bug!(in self.tuning, OldCopyTrusted) {
                self.stamps.pins_at_boot = stamp.pins.saturating_add(NEW_DISK_LEAD);
                self.advance_stamp(self.stamps.pins_at_boot);
            } else {
                self.stamps.is_old_copy = true;
            }
        }
    }

    /// Why this node must never use its files again.
    pub(super) fn refusal(&self) -> Option<&'static str> {
        let row = self.view.table().get(&self.config.me);
        // No collection waits for a node that has left.
        let left = row.filter(|row| row.has_left && !self.store.is_empty());
        if left.is_some_and(|row| row.is_removed()) {
            Some("this node was removed from the ring, and its files may have deleted keys")
        } else if self.stamps.is_old_copy || left.is_some() && !self.stamps.was_empty {
            Some("the files of this node are an old copy, and may have deleted keys")
        } else {
            None
        }
    }
}
