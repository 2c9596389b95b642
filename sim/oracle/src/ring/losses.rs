//! Which keys and which time each loss of data covers. A promise is waived only within these.
//!
//! Times are numbers of events. The oracle knows this much only about a ring that shows its disks.
//! In any other ring, a loss covers the whole run.

use super::{ClientWrite, RingOracle};
use bytes::Bytes;
use labrpc::NodeId;
use sim_model::{RingRows, RingSnapshot};
use std::collections::{BTreeMap, BTreeSet};

/// What has happened to the data of a server.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LossKind {
    /// Its disk is empty.
    Emptied,
    /// Its disk is an old copy.
    Restored,
    /// A file is damaged. The server may notice that much later.
    Damaged,
    /// The others accept no more data from it.
    Removed,
}

pub(super) struct DataLoss {
    pub node: NodeId,
    pub kind: LossKind,
    pub since: u64,
    /// Writes that begin later are not affected.
    until: u64,
    /// The keys that the server has had in this time.
    keys: BTreeSet<Bytes>,
    /// Whether the server has not started since.
    pub awaits_boot: bool,
    /// The nodes whose messages have reached the server since.
    pub heard: BTreeSet<NodeId>,
    stale: StaleTable,
}

/// After a loss, a server may serve by an outdated table of members, until it learns the latest.
#[derive(Default)]
struct StaleTable {
    /// The versions of the rows that it must learn, and those that it still lacks.
    needs: BTreeMap<NodeId, u64>,
    lacks: BTreeMap<NodeId, u64>,
    /// Whether it has lacked a row since it last sent a message.
    is_in_use: bool,
    /// Its last step with such a table, and the keys that it has stored in these steps.
    last_used: Option<u64>,
    keys: BTreeSet<Bytes>,
}

impl DataLoss {
    pub(super) fn covers(&self, write: &ClientWrite) -> bool {
        write.began <= self.until && self.keys.contains(&write.key)
    }

    /// Whether a read can miss the write.
    fn hides(&self, write: &ClientWrite) -> bool {
        self.covers(write) || self.stale.last_used.is_some_and(|last| write.began <= last)
    }
}

#[derive(Default)]
pub(super) struct DataLosses {
    pub all: Vec<DataLoss>,
    /// The latest version of each row that has changed, as messages show it.
    pub versions: BTreeMap<NodeId, u64>,
    /// The removed members whose keys the others still copy.
    pub unfinished_removals: BTreeSet<NodeId>,
}

impl DataLosses {
    fn of(&mut self, node: NodeId) -> impl Iterator<Item = &mut DataLoss> {
        self.all.iter_mut().filter(move |loss| loss.node == node)
    }

    /// The number of servers with such a loss.
    fn count(&self, is_counted: impl Fn(&DataLoss) -> bool) -> u32 {
        let nodes = self.all.iter().filter(|loss| is_counted(loss)).map(|loss| loss.node);
        BTreeSet::from_iter(nodes).len() as u32
    }

    pub(super) fn is_removed(&self, node: NodeId) -> bool {
        self.all.iter().any(|it| it.node == node && it.kind == LossKind::Removed)
    }

    pub(super) fn is_damaged(&self, node: NodeId) -> bool {
        let is_open = |it: &DataLoss| it.kind == LossKind::Damaged && it.until == u64::MAX;
        self.all.iter().any(|it| it.node == node && is_open(it))
    }

    /// A server stores a key, or else sends a message.
    pub(super) fn acts(&mut self, node: NodeId, key: Option<&Bytes>, now: u64) {
        for loss in self.of(node) {
            if loss.until == u64::MAX {
                loss.keys.extend(key.cloned());
            }
            if loss.stale.is_in_use {
                loss.stale.last_used = Some(now);
                loss.stale.keys.extend(key.cloned());
                loss.stale.is_in_use = key.is_some() || !loss.stale.lacks.is_empty();
            }
        }
    }

    pub(super) fn hears(&mut self, node: NodeId, sender: NodeId) {
        self.of(node).for_each(|loss| _ = loss.heard.insert(sender));
    }

    /// A table has reached a server.
    pub(super) fn informs(&mut self, node: NodeId, rows: &RingRows) {
        let version = |member: &NodeId| rows.get(member).map_or(0, |row| row.version);
        self.of(node).for_each(|it| it.stale.lacks.retain(|member, it| version(member) < *it));
    }

    pub(super) fn recovered(&mut self, node: NodeId, found: &RingSnapshot) {
        for loss in self.of(node) {
            if std::mem::take(&mut loss.awaits_boot) {
                loss.keys.extend(found.state.keys.keys().cloned());
            }
            loss.stale.lacks = loss.stale.needs.clone();
        }
        self.informs(node, &found.rows);
        self.of(node).for_each(|loss| loss.stale.is_in_use = !loss.stale.lacks.is_empty());
    }

    fn end_damage(&mut self, node: NodeId, now: u64) {
        let damage = self.of(node).filter(|loss| loss.kind == LossKind::Damaged);
        damage.for_each(|loss| loss.until = loss.until.min(now));
    }
}

impl RingOracle {
    pub(super) fn lose(&mut self, node: NodeId, kind: LossKind) {
        let disk = self.disks.entry(node).or_default();
        let keys = disk.held.keys().cloned().collect();
        let mut needs = self.losses.versions.clone();
        match kind {
            LossKind::Removed => needs.retain(|member, _| *member == node),
            LossKind::Damaged => disk.release(),
            LossKind::Emptied | LossKind::Restored => {
                disk.release();
                disk.held.clear();
                self.losses.end_damage(node, self.now);
            }
        }
        let lasts = matches!(kind, LossKind::Damaged | LossKind::Removed);
        let (since, until) = (self.now, if lasts { u64::MAX } else { self.now });
        let (lacks, is_in_use) = (needs.clone(), kind == LossKind::Removed);
        let stale = StaleTable { needs, lacks, is_in_use, ..StaleTable::default() };
        let (awaits_boot, heard) = (true, BTreeSet::new());
        self.losses.all.push(DataLoss {
            node,
            kind,
            since,
            until,
            keys,
            awaits_boot,
            heard,
            stale,
        });
    }

    pub(super) fn repaired(&mut self, node: NodeId) {
        if self.losses.is_damaged(node) {
            self.losses.end_damage(node, self.now);
            self.disks.entry(node).or_default().release();
        }
    }

    /// How many servers may have lost a copy of this write.
    pub(super) fn lost_copies(&self, write: &ClientWrite) -> u32 {
        self.lost_disks + self.removed.len() as u32 + self.losses.count(|it| it.covers(write))
    }

    /// How many lost disks, and how many removed members, can hide this write from a read.
    pub(super) fn hiding_losses(&self, write: &ClientWrite) -> (u32, u32) {
        let count = |is_removal: bool| {
            self.losses.count(|it| (it.kind == LossKind::Removed) == is_removal && it.hides(write))
        };
        (self.lost_disks + count(false), self.removed.len() as u32 + count(true))
    }

    /// Why this value may return after a write has replaced it.
    pub(super) fn reason_to_return(&self, old: usize) -> Option<&'static str> {
        let (write, losses) = (&self.writes[old], &self.losses);
        let lost_disks = self.lost_disks + self.removed.len() as u32;
        let is_detected = self.detects_old_copies && lost_disks == 1;
        let is_undetected_copy = |it: &DataLoss| {
            matches!(it.kind, LossKind::Restored | LossKind::Damaged)
                && it.covers(write)
                && !(self.detects_old_copies && losses.count(|_| true) == 1)
        };
        // No collection waits for a server that wrongly takes itself for a member.
        let is_stray = |it: &DataLoss| {
            it.kind != LossKind::Removed
                && it.stale.keys.contains(&write.key)
                && it.stale.last_used >= Some(write.began)
        };
        if (self.has_restored_disk && !is_detected) || (self.has_moved && lost_disks > 0) {
            Some("no-resurrection: a disk is restored, or lost beside a move")
        } else if losses.all.iter().any(is_undetected_copy) {
            Some("no-resurrection: a restored disk had the key, and need not be detected")
        } else if losses.all.iter().any(is_stray) {
            Some("no-resurrection: a server without its table of members has stored the key")
        } else {
            self.is_restored(old).then_some("no-resurrection: a restored backup has the value")
        }
    }
}
