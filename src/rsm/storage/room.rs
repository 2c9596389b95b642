//! How much of its disk a node may still use, and for what.
//!
//! ```text
//! free room:  | spare | next checkpoint | deletes | last deletes | floor |
//!                                        <------------ margin ----------->
//! ```
//!
//! New data may take only the *spare* room. A checkpoint or a sweep leaves half of the margin, so
//! that deletes can still be logged. The *floor*, a quarter of the margin, is for votes, for the
//! next start, and for the entries that a new leader must commit before it can answer reads.

use super::stored::Stored;
use crate::bugs::bug;
use crate::engine::HEADERS_END;
use labrpc::{BlockingDisk, Env, Index, Tuning, lock, settings};
use std::sync::{Arc, Mutex};

/// In bytes.
const MARGIN: u64 = 4 << 20;
/// A node looks at its disk again when it has logged this fraction of the margin.
const LOOKS_PER_MARGIN: u64 = 64;
/// A checkpoint that only returns room needs changes of this fraction of the margin.
const CHECKPOINTS_PER_MARGIN: u64 = 16;
/// With less spare room than this many margins, a node works to get room back.
const SCARCE_MARGINS: u64 = 4;
/// A small change can rewrite a node of the disk engine's index that is this many times as large.
const INDEX_FACTOR: u64 = 256;
/// What a command takes in the log and in a row besides its own bytes.
const COMMAND_OVERHEAD: u64 = 64;
/// A value becomes a row and a change for watchers. Both take room in the files, and again in the
/// next checkpoint. Until the first checkpoint, one of these copies is in the log instead.
const COPIES: u64 = 4;

/// The most room that a command of this size takes.
pub(crate) fn cost(bytes: usize) -> u64 {
    COPIES * bytes as u64 + COMMAND_OVERHEAD
}

/// The bytes of data that fill this spare room in the end: once in the files, and once in the room
/// for the next checkpoint.
pub(crate) fn data_bytes(spare: u64) -> u64 {
    spare / 2
}

/// The room that a node may not get back, because so few changes are not worth a checkpoint.
pub(crate) fn unreturned_room(tuning: &Tuning) -> u64 {
    COPIES * settings::ROOM_MARGIN_BYTES.limit(tuning, MARGIN) / CHECKPOINTS_PER_MARGIN
}

/// The account of a node. Clones share it. If the disk tells no size, everything fits.
#[derive(Clone)]
pub(crate) struct Room {
    gauge: Option<Arc<Mutex<RoomGauge>>>,
    pub margin: u64,
}

struct RoomGauge {
    disk: BlockingDisk,
    tuning: Tuning,
    margin: u64,
    /// The free bytes at the last look, and the bytes that were logged since.
    free: u64,
    spent: u64,
    /// What the next checkpoint needs for the state of the last one, and for the changes since.
    for_state: u64,
    for_changes: u64,
    claim: Option<CheckpointClaim>,
    /// The latest checkpoint that the log has recorded.
    recorded: Index,
    /// What is accepted of a snapshot from another node, but not written yet.
    incoming: u64,
    /// The offset up to which that snapshot is written.
    received: u64,
    /// The size of the last entries or snapshot, if they did not fit. Otherwise 0.
    refused: u64,
    is_blocked: bool,
}

/// A checkpoint is being written, or its predecessor is not removed yet. The disk then shows less
/// room than the node has.
struct CheckpointClaim {
    index: Index,
    bytes: u64,
    /// The free bytes without this checkpoint.
    free: u64,
}

impl RoomGauge {
    fn look(&mut self) {
        let spent = std::mem::take(&mut self.spent);
        self.claim.iter_mut().for_each(|claim| claim.free = claim.free.saturating_sub(spent));
        self.free = self.disk.free_bytes().unwrap_or(self.free.saturating_sub(spent));
    }

    /// An amount of room. The last look counts if it is recent and shows the `wanted` bytes.
    fn measure(&mut self, wanted: u64, amount: fn(&RoomGauge) -> u64) -> u64 {
        if self.spent > self.margin / LOOKS_PER_MARGIN || amount(self) < wanted {
            self.look();
        }
        amount(self)
    }

    fn for_log(&self) -> u64 {
        let unclaimed = self.claim.as_ref().map(|claim| claim.free.saturating_sub(claim.bytes));
        let free = unclaimed.map_or(self.free, |unclaimed| unclaimed.min(self.free));
        free.saturating_sub(self.spent + self.incoming + self.margin / 4)
    }

    fn for_files(&self) -> u64 {
        self.free.saturating_sub(self.spent + self.incoming + self.margin / 2)
    }

    fn spare(&self) -> u64 {
        let free = self.claim.as_ref().map_or(self.free, |claim| claim.free);
        let for_state = if bug!(in self.tuning, NoRoomForCheckpoint) { 0 } else { self.for_state };
        free.saturating_sub(self.spent + for_state + self.for_changes + self.margin)
    }
}

impl Room {
    pub(super) fn new(env: &Env) -> Room {
        let disk = env.blocking_disk();
        let tuning = env.tuning();
        let margin = settings::ROOM_MARGIN_BYTES.limit(&tuning, MARGIN);
        let free = if bug!(in tuning, FreeRoomIgnored) { None } else { disk.free_bytes() };
        let gauge = free.map(|free| RoomGauge {
            disk,
            tuning,
            margin,
            free,
            spent: 0,
            for_state: 0,
            for_changes: 0,
            claim: None,
            recorded: Index(0),
            incoming: 0,
            received: 0,
            refused: 0,
            is_blocked: false,
        });
        Room { gauge: gauge.map(|gauge| Arc::new(Mutex::new(gauge))), margin }
    }

    pub(crate) fn is_known(&self) -> bool {
        self.gauge.is_some()
    }

    fn with<T>(&self, unknown: T, use_gauge: impl FnOnce(&mut RoomGauge) -> T) -> T {
        self.gauge.as_ref().map_or(unknown, |gauge| use_gauge(&mut lock(gauge)))
    }

    /// The bytes of new data between two looks at the disk.
    pub(crate) fn step(&self) -> u64 {
        self.margin / LOOKS_PER_MARGIN
    }

    /// Looks at the disk if the node has written since the last look.
    pub(crate) fn settle(&self) {
        self.with((), |it| {
            if it.spent > 0 {
                it.look()
            }
        });
    }

    /// The room for new data, in the unit of [`cost`]. It is exact if it is below `wanted`.
    pub(crate) fn spare(&self, wanted: u64) -> u64 {
        self.with(u64::MAX, |it| it.measure(wanted, RoomGauge::spare))
    }

    /// Whether new data may soon be refused.
    pub(crate) fn is_scarce(&self) -> bool {
        let enough = SCARCE_MARGINS * self.margin;
        self.spare(enough) < enough
    }

    /// The spare room now, for a report.
    pub(crate) fn report(&self) -> Option<u64> {
        self.with(None, |it| {
            let free = it.disk.free_bytes()?;
            let free = it.claim.as_ref().map_or(free, |claim| claim.free.saturating_sub(it.spent));
            Some(free.saturating_sub(it.for_state + it.for_changes + it.margin))
        })
    }

    // --- the log

    /// Counts entries of this size, unless they would take the floor.
    pub(crate) fn take(&self, bytes: u64) -> bool {
        self.take_after(0, bytes)
    }

    /// Like [`Room::take`], behind bytes that a look at the disk does not show yet.
    pub(super) fn take_after(&self, unwritten: u64, bytes: u64) -> bool {
        self.with(true, |it| {
            let bytes = bytes + COMMAND_OVERHEAD;
            let wanted = unwritten + bytes;
            // Another program may have taken the room since the last look.
            if it.spent + bytes > self.step() {
                it.look();
            }
            let fits = it.measure(wanted, RoomGauge::for_log) >= wanted;
            it.refused = if fits { 0 } else { wanted };
            it.spent += if fits { bytes } else { 0 };
            fits
        })
    }

    /// Whether these bytes fit if they may take three quarters of the floor.
    pub(super) fn fits_in_floor(&self, bytes: u64) -> bool {
        self.with(true, |it| {
            bug!(in it.tuning, FullFollowerRefusesNoop => return false);
            it.look();
            it.free >= bytes + COMMAND_OVERHEAD + it.margin / 16
        })
    }

    /// Whether small entries still fit, and their changes too.
    pub(crate) fn can_log(&self) -> bool {
        self.with(true, |it| {
            !it.is_blocked && it.measure(self.step(), RoomGauge::for_log) >= self.step()
        })
    }

    /// Whether the node has turned away the last entries, or the last chunk of a snapshot, and
    /// would do so again.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.with(false, |it| {
            bug!(in it.tuning, FullDiskRemembered => return it.refused > 0);
            it.refused > 0 && it.measure(it.refused, RoomGauge::for_log) < it.refused
        })
    }

    // --- checkpoints

    /// The node has committed, restored or found this checkpoint.
    pub(crate) fn set_state(&self, stored: &Stored) {
        self.with((), |it| {
            // A sweep copies a quarter of the records, and a commit can rewrite the whole index.
            // The records include the head, which is the fixed cost.
            let live = stored.engine.live_bytes();
            let rows = live.saturating_sub(stored.fixed_cost);
            let copies = (live / 4).max(rows.min(INDEX_FACTOR * it.margin / 4));
            let unsaved = stored.unsaved.as_ref().map_or(0, |changes| 2 * changes.bytes);
            it.for_state = stored.fixed_cost + stored.fixed_cost / 16 + copies + unsaved;
        });
    }

    /// The changes since the last checkpoint began take about this many bytes.
    pub(crate) fn set_changes(&self, bytes: u64) {
        self.with((), |it| it.for_changes = (COPIES - 1) * bytes);
    }

    /// The changes become part of the state.
    pub(crate) fn begin_checkpoint(&self) {
        self.with((), |it| it.for_state += std::mem::take(&mut it.for_changes));
    }

    /// Whether a checkpoint of these changes would return enough room to be worth it.
    pub(crate) fn is_checkpoint_useful(&self, changes: u64) -> bool {
        changes > self.margin / CHECKPOINTS_PER_MARGIN
    }

    /// Whether a checkpoint of these changes must begin now, because a later one might not fit.
    pub(crate) fn is_checkpoint_urgent(&self, latest: &Stored, changes: u64) -> bool {
        changes > self.margin / 4
            && self.with(false, |it| {
                let index = latest.engine.live_bytes().min(INDEX_FACTOR * changes);
                changes > it.measure(0, RoomGauge::spare) || index > it.for_files()
            })
    }

    /// The bytes that a checkpoint or a sweep may write now.
    pub(crate) fn for_files(&self) -> u64 {
        self.with(u64::MAX, |it| it.measure(u64::MAX, RoomGauge::for_files))
    }

    /// Keeps room for the checkpoint with this index, until the log has recorded it.
    pub(super) fn claim(&self, index: Index, bytes: u64) {
        self.with((), |it| {
            let bytes = bytes.min(it.for_files());
            let free = it.free;
            it.claim = (index > it.recorded).then_some(CheckpointClaim { index, bytes, free });
            it.is_blocked = false;
        });
    }

    /// Like [`Room::claim`], for the most that the disk engine may write in one commit.
    pub(super) fn claim_for_changes(&self, index: Index) {
        self.claim(index, self.with(0, |it| it.for_state));
    }

    pub(super) fn drop_claim(&self) {
        self.with((), |it| {
            it.claim = None;
            it.look();
        });
    }

    /// The changes do not fit into the file of the disk engine.
    pub(super) fn block(&self) {
        self.with((), |it| (it.claim, it.is_blocked) = (None, true));
    }

    pub(crate) fn is_blocked(&self) -> bool {
        self.with(false, |it| it.is_blocked)
    }

    /// Whether a checkpoint is about to return room.
    pub(crate) fn has_claim(&self) -> bool {
        self.with(false, |it| it.claim.is_some())
    }

    /// The log has recorded a checkpoint, and the older ones are removed.
    pub(super) fn release(&self, recorded: Index) {
        self.with((), |it| {
            it.recorded = recorded.max(it.recorded);
            it.claim.take_if(|claim| claim.index <= recorded);
            it.look();
        });
    }

    // --- snapshots of other nodes

    /// Keeps room for a snapshot up to this offset, if it has that room. The first chunk replaces
    /// an earlier snapshot, which may be what has filled the disk.
    pub(super) fn take_snapshot(&self, (start, end): (u64, u64), is_last: bool) -> bool {
        self.with(true, |it| {
            let before = std::mem::take(&mut it.incoming);
            it.received = if start == 0 { 0 } else { it.received };
            let unwritten = end.saturating_sub(it.received);
            // Rows take more room in a file than in a stream.
            let bytes = unwritten + unwritten / 4 + 2 * HEADERS_END as u64;
            let fits = it.measure(u64::MAX, RoomGauge::for_log) >= bytes || start == 0 && !is_last;
            it.refused = if fits { 0 } else { bytes };
            it.incoming = if fits { bytes } else { before };
            fits
        })
    }

    /// Whether these bytes of an accepted snapshot fit now, without the floor.
    pub(super) fn fits_above_floor(&self, bytes: u64) -> bool {
        self.with(true, |it| {
            it.look();
            it.free >= bytes + it.margin / 4
        })
    }

    /// The leader sends entries, so no chunk follows.
    pub(super) fn forget_snapshot(&self) {
        self.with((), |it| it.incoming = 0);
    }

    /// The snapshot is written up to this offset; 0 if none is being received.
    pub(super) fn set_received(&self, offset: u64) {
        self.with((), |it| {
            let written = if offset == 0 { u64::MAX } else { offset.saturating_sub(it.received) };
            it.incoming = it.incoming.saturating_sub(written);
            it.received = offset;
        });
    }
}
