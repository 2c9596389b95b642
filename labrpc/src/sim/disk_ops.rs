//! Operations of a simulated disk: their latency, their failures and the tasks that wait for them.

use super::conditions::DiskConditions;
use super::disk::{SimDisk, SyncPoint};
use super::hash_rng::HashRng;
use super::inspection::{completes_step, waits_for};
use super::node::{Node, store_waker};
use super::observe::{DiskAct, Effect, Observed};
use super::paths::is_directory;
use super::probe::IS_TRACED;
use super::world::{BootId, Scheduled, World};
use crate::disk_op::{DiskError, DiskOp};
use crate::inspection::Blockage;
use crate::{NodeId, Tuning, settings};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// The size of a file system without a capacity, in bytes.
const LARGE_DISK: u64 = 1 << 40;

/// The bytes that stay free when a fault lowers the capacity. `None` if the capacity is a plain
/// limit on writes, which nodes cannot see.
fn room_left(disk: &SimDisk, tuning: &Tuning) -> Option<u64> {
    settings::DISK_ROOM_LEFT.get(tuning).or(disk.has_directories().then_some(0))
}

/// Whether a write of `len` bytes does not fit on a disk of this capacity.
fn exceeds(capacity: u64, disk: &SimDisk, op: &DiskOp<'_>, len: usize, tuning: &Tuning) -> bool {
    let growth = match op {
        // A hole before the offset counts as allocated.
        DiskOp::WriteAt { file, offset, .. } if room_left(disk, tuning).is_some() => {
            (offset + len as u64).saturating_sub(disk.size(file).unwrap_or(0))
        }
        _ => len as u64,
    };
    // A truncation can grow the files beyond the capacity, and overwrites must still succeed.
    growth > 0 && disk.used_bytes() + growth > capacity
}

/// The effect label of an operation, by which crash points select it.
fn effect(op: &DiskOp<'_>) -> Effect {
    match op {
        DiskOp::Append { .. } | DiskOp::WriteAt { .. } => Effect::Write,
        DiskOp::Truncate { .. } => Effect::Truncate,
        DiskOp::Rename { .. } => Effect::Rename,
        DiskOp::Remove { .. } => Effect::Remove,
        DiskOp::Sync { file } if is_directory(file) => Effect::SyncDir,
        DiskOp::Sync { .. } => Effect::Sync,
        DiskOp::SyncDir => Effect::SyncDir,
    }
}

/// What an operation does to its file.
fn verb(op: &DiskOp<'_>) -> &'static str {
    match op {
        DiskOp::Append { .. } | DiskOp::WriteAt { .. } => "write",
        DiskOp::Truncate { .. } => "truncate",
        DiskOp::Rename { .. } => "rename",
        DiskOp::Remove { .. } => "remove",
        DiskOp::Sync { .. } | DiskOp::SyncDir => "sync",
    }
}

/// An operation that has not completed, or whose result the node has not read yet.
pub(crate) struct InFlight {
    op: DiskOp<'static>,
    /// For a sync: the changes that it covers.
    point: Option<SyncPoint>,
    nth: u64,
    outcome: Option<Result<(), DiskError>>,
    waiter: Option<Waker>,
}

impl InFlight {
    /// The sequence number of the operation.
    pub fn nth(&self) -> u64 {
        self.nth
    }
}

/// The state of an operation after it was issued.
pub(crate) enum Issued {
    Done(Result<(), DiskError>),
    /// The operation is in flight: poll it by this number.
    Waiting(u64),
    /// The node has crashed: the operation never completes.
    Never,
}

impl World {
    /// The slot of the node that has the files of this one.
    #[inline(always)]
    pub fn disk_slot(&self, node: NodeId) -> usize {
        self.nodes[node.slot()].disk_owner.unwrap_or(node).slot()
    }

    /// Issues a disk operation, and executes it at once if it has no latency.
    pub fn disk_issue(&mut self, boot_id: BootId, op: DiskOp<'_>) -> Issued {
        if !self.before_effect(boot_id, effect(&op), op.file()) {
            return Issued::Never;
        }
        let node = &mut self.nodes[boot_id.node.slot()];
        node.disk_ops += 1;
        let nth = node.disk_ops;
        let owner = self.disk_slot(boot_id.node);
        let point = match &op {
            DiskOp::Sync { file } => match self.nodes[owner].disk.begin_sync(file) {
                Ok(point) => Some(point),
                Err(missing) => return Issued::Done(Err(missing)),
            },
            _ => None,
        };
        let node = &mut self.nodes[boot_id.node.slot()];
        let latency = latency(self.outcome_seed, boot_id, node, &op, nth);
        let done_at = (self.now + latency).max(node.disk_stalled_until);
        if done_at <= self.now {
            let outcome = self.perform(boot_id, &op, point, nth);
            return if self.after_effect(boot_id, effect(&op), op.file()) {
                Issued::Done(outcome)
            } else {
                Issued::Never
            };
        }
        let flight = InFlight { op: op.into_owned(), point, nth, outcome: None, waiter: None };
        node.disk_in_flight.push(flight);
        self.schedule(done_at, Scheduled::DiskDone(boot_id, nth));
        Issued::Waiting(nth)
    }

    /// Executes a blocking operation at once. It fails if the node crashes before it returns.
    pub fn disk_execute(&mut self, boot_id: BootId, op: &DiskOp<'_>) -> Result<(), DiskError> {
        let crashed = || Err(DiskError::Failed(op.file().into()));
        if !self.before_effect(boot_id, effect(op), op.file()) && !completes_step(self, boot_id) {
            return crashed();
        }
        let node = &mut self.nodes[boot_id.node.slot()];
        node.disk_ops += 1;
        let nth = node.disk_ops;
        let owner = self.disk_slot(boot_id.node);
        let point = match op {
            DiskOp::Sync { file } => Some(self.nodes[owner].disk.begin_sync(file)?),
            _ => None,
        };
        let outcome = self.perform(boot_id, op, point, nth);
        let is_running = self.after_effect(boot_id, effect(op), op.file());
        if is_running || completes_step(self, boot_id) { outcome } else { crashed() }
    }

    /// How long a blocking job waits for the disk: as long as a sync that is issued now.
    pub fn disk_delay(&mut self, boot_id: BootId) -> Duration {
        if !self.is_running(boot_id) {
            return Duration::ZERO;
        }
        let node = &mut self.nodes[boot_id.node.slot()];
        node.disk_ops += 1;
        let latency = latency(self.outcome_seed, boot_id, node, &DiskOp::SyncDir, node.disk_ops);
        Duration::from_nanos(latency.max(node.disk_stalled_until.saturating_sub(self.now)))
    }

    /// Completes an operation whose latency has elapsed.
    pub fn disk_done(&mut self, boot_id: BootId, nth: u64) {
        if !self.is_running(boot_id) {
            return;
        }
        let node = &mut self.nodes[boot_id.node.slot()];
        if node.disk_stalled_until > self.now {
            let until = node.disk_stalled_until;
            return self.schedule(until, Scheduled::DiskDone(boot_id, nth));
        }
        let Some(flight) = take_flight(&mut node.disk_in_flight, nth) else { return };
        let outcome = self.perform(boot_id, &flight.op, flight.point, flight.nth);
        if !self.after_effect(boot_id, effect(&flight.op), flight.op.file()) {
            return;
        }
        if let Some(waiter) = flight.waiter {
            waiter.wake();
            let flight = InFlight { outcome: Some(outcome), waiter: None, ..flight };
            self.nodes[boot_id.node.slot()].disk_in_flight.push(flight);
        }
    }

    /// Polls for the result of an operation.
    pub fn disk_poll(
        &mut self,
        boot_id: BootId,
        nth: u64,
        context: &Context<'_>,
    ) -> Poll<Result<(), DiskError>> {
        if !self.is_running(boot_id) {
            return waits_for(Blockage::Outside, || "the disk".into());
        }
        let flights = &mut self.nodes[boot_id.node.slot()].disk_in_flight;
        let Some(flight) = flights.iter_mut().find(|flight| flight.nth == nth) else {
            return Poll::Pending;
        };
        match flight.outcome.take() {
            Some(outcome) => {
                take_flight(flights, nth);
                Poll::Ready(outcome)
            }
            None => {
                store_waker(&mut flight.waiter, context);
                Poll::Pending
            }
        }
    }

    /// Handles the operations that were in flight when the node crashed. Each change takes effect
    /// or not, by chance. No sync completes, so its data stays pending.
    pub fn disk_abandon(&mut self, boot_id: BootId, flights: impl Iterator<Item = InFlight>) {
        for flight in flights.filter(|flight| flight.outcome.is_none()) {
            let unseen =
                HashRng::new(self.outcome_seed ^ 0xd15c, [boot_id.node.0.into(), flight.nth, 1])
                    .chance(500_000);
            if unseen && !matches!(flight.op, DiskOp::Sync { .. } | DiskOp::SyncDir) {
                let _ = self.perform(boot_id, &flight.op, None, flight.nth);
            }
        }
    }

    fn perform(
        &mut self,
        boot_id: BootId,
        op: &DiskOp<'_>,
        point: Option<SyncPoint>,
        nth: u64,
    ) -> Result<(), DiskError> {
        let mut rng = HashRng::new(self.outcome_seed ^ 0xd15c, [boot_id.node.0.into(), nth, 2]);
        let owner = self.disk_slot(boot_id.node);
        let node = &mut self.nodes[owner];
        let conditions = &node.disk_conditions;
        let disk = &mut node.disk;
        let outcome = match op {
            DiskOp::Append { file, bytes } | DiskOp::WriteAt { file, bytes, .. } => {
                let is_full = |capacity| exceeds(capacity, disk, op, bytes.len(), &self.tuning);
                let loses_race = |ppm| {
                    let is_checkpoint = file.starts_with("state-") || file.starts_with("snap-");
                    let grows = is_full(disk.used_bytes());
                    is_checkpoint && grows && rng.chance(ppm as u32)
                };
                if conditions.capacity.is_some_and(is_full)
                    || settings::ROOM_RACES.get(&self.tuning).is_some_and(loses_race)
                {
                    Err(DiskError::Full(file.to_string()))
                } else if rng.chance(conditions.write_error) {
                    Err(DiskError::Failed(file.to_string()))
                } else {
                    match op {
                        DiskOp::WriteAt { offset, .. } => {
                            disk.write_at(file, *offset, bytes.clone())
                        }
                        _ => disk.append(file, bytes.clone()),
                    }
                    Ok((DiskAct::Write, bytes.len() as u64))
                }
            }
            // A file system has to write its journal for these.
            DiskOp::Truncate { file, .. }
            | DiskOp::Rename { from: file, .. }
            | DiskOp::Remove { file }
                if disk.has_directories()
                    && disk.size(file).is_ok()
                    && rng.chance(conditions.write_error) =>
            {
                Err(DiskError::Failed(file.to_string()))
            }
            DiskOp::Truncate { file, len } => {
                disk.truncate(file, *len).map(|()| (DiskAct::Truncate, *len))
            }
            DiskOp::Rename { from, to } => disk.rename(from, to).map(|()| (DiskAct::Rename, 0)),
            DiskOp::Remove { file } => disk.remove(file).map(|()| (DiskAct::Remove, 0)),
            DiskOp::Sync { file } => {
                if rng.chance(conditions.sync_error) {
                    let keeps_cache =
                        settings::FAILED_SYNC_KEEPS_CACHE.get(&self.tuning) == Some(1);
                    point.into_iter().for_each(|point| disk.fail_sync(point, keeps_cache));
                    Err(DiskError::Failed(file.to_string()))
                } else {
                    point.into_iter().for_each(|point| disk.sync(point));
                    Ok((if is_directory(file) { DiskAct::SyncDir } else { DiskAct::Sync }, 0))
                }
            }
            DiskOp::SyncDir if rng.chance(conditions.sync_error) => {
                Err(DiskError::Failed("the directory".into()))
            }
            DiskOp::SyncDir => {
                disk.sync_dir();
                Ok((DiskAct::SyncDir, 0))
            }
        };
        if let Err(error) = &outcome {
            self.disk_failure = Some((verb(op), error.clone()));
        }
        let (act, bytes) = *outcome.as_ref().unwrap_or(&(DiskAct::Fail, 0));
        self.counters.disk_ops += 1;
        self.record_inline(&Observed::Disk { node: boot_id.node, act, file: op.file(), bytes });
        outcome.map(|_| ())
    }

    /// Whether reads of this node can fail by chance.
    #[inline(always)]
    pub fn has_read_errors(&self, node: NodeId) -> bool {
        self.nodes[self.disk_slot(node)].disk_conditions.read_error > 0
    }

    /// Decides whether a read of a file fails, and reports it if so.
    pub fn fails_read(&mut self, boot_id: BootId, file: &str) -> bool {
        let Node { disk, disk_conditions, .. } = &self.nodes[self.disk_slot(boot_id.node)];
        let chance = disk_conditions.read_error;
        if !self.is_running(boot_id) || disk.size(file).unwrap_or(0) == 0 {
            return false;
        }
        let node = boot_id.node;
        let nth = &mut self.nodes[node.slot()].disk_ops;
        *nth += 1;
        let fails =
            HashRng::new(self.outcome_seed ^ 0xd15c, [node.0.into(), *nth, 4]).chance(chance);
        if fails {
            self.disk_failure = Some(("read", DiskError::Failed(file.into())));
            self.record(&Observed::Disk { node, act: DiskAct::Fail, file, bytes: 0 });
        }
        fails
    }

    /// What a node learns if it asks for the free room on its disk.
    pub fn free_bytes(&self, node: NodeId) -> Option<u64> {
        let Node { disk, disk_conditions, .. } = &self.nodes[self.disk_slot(node)];
        room_left(disk, &self.tuning)?;
        Some(disk_conditions.capacity.unwrap_or(LARGE_DISK).saturating_sub(disk.used_bytes()))
    }

    /// A lower capacity of a file system means that other programs take room. They cannot take
    /// what the node has, and they leave some.
    pub fn set_disk_conditions(&mut self, node: NodeId, mut conditions: DiskConditions) {
        let left =
            room_left(&self.nodes[node.slot()].disk, &self.tuning).zip(self.free_bytes(node));
        let node = &mut self.nodes[node.slot()];
        if let Some(((left, free), capacity)) = left.zip(conditions.capacity.as_mut()) {
            *capacity = (node.disk.used_bytes() + left.min(free)).max(*capacity);
        }
        node.disk_conditions = conditions;
    }

    /// Simulates a power failure of a node's disk.
    pub fn fail_power(&mut self, boot_id: BootId) {
        let seed = self.outcome_seed;
        let node = &mut self.nodes[boot_id.node.slot()];
        let Node { disk, disk_conditions, disk_ops, .. } = node;
        disk.tears_early = settings::WRITES_TEAR_EARLY.get(&self.tuning) == Some(1);
        let before = if IS_TRACED.get() { disk.unsynced_files() } else { Vec::new() };
        disk.fail_power(disk_conditions.keep, disk_conditions.tear, || {
            *disk_ops += 1;
            HashRng::new(seed ^ 0xd15c, [boot_id.node.0.into(), *disk_ops, 3])
        });
        self.losses = disk.losses(before);
    }
}

/// Removes an operation. `swap_remove` changes the order of the list, so callers that need the
/// order must sort the list.
#[inline(always)]
fn take_flight(flights: &mut Vec<InFlight>, nth: u64) -> Option<InFlight> {
    let at = flights.iter().position(|flight| flight.nth == nth)?;
    if at + 1 == flights.len() { flights.pop() } else { Some(flights.swap_remove(at)) }
}

/// The duration of an operation in nanoseconds.
#[inline(always)]
fn latency(seed: u64, boot_id: BootId, node: &Node, op: &DiskOp<'_>, nth: u64) -> u64 {
    let conditions = &node.disk_conditions;
    let mut rng = HashRng::new(seed ^ 0xd15c, [boot_id.node.0.into(), nth, 0]);
    let base = match op {
        DiskOp::Sync { .. } | DiskOp::SyncDir => conditions.sync,
        _ => conditions.write,
    };
    let mut time = rng.duration_in(base);
    for tail in &conditions.tails {
        if rng.chance(tail.ppm) {
            time += rng.duration_in(tail.delay);
        }
    }
    time
}
