//! When a server takes a checkpoint, and how it restores and exports one.
//!
//! The driver only moves the changes into a batch, and continues to apply entries. The
//! [`Storage`] commits the batch in the background. Then the driver lets Raft compact its log.

use super::Driver;
use crate::engine::EngineError;
use crate::raft::{EntryId, Index, Payload, SnapshotMeta};
use crate::rsm::bugs::bug;
use crate::rsm::config::EngineKind;
use crate::rsm::machine::StateMachine;
use crate::rsm::message::{ExportedChunk, Response};
use crate::rsm::observation::Observation;
use crate::rsm::replica::Replica;
use crate::rsm::storage::{Storage, Stored};
use bytes::Bytes;
use futures::future::BoxFuture;
use labrpc::inspection::{StateMark, StateOrigin};
use labrpc::settings;
use labrpc::{Env, Time};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

/// Approximate size of a log entry without its command, in bytes.
const ENTRY_OVERHEAD: u64 = 24;
/// The maximum number of checkpoints that are being exported.
const MAX_EXPORTS: usize = 4;
/// An export does not adapt its chunks to the link, so they stay small.
const MAX_EXPORT_CHUNK: u64 = 256 << 10;
/// How long an exported checkpoint stays after the last request for it.
const EXPORT_LEASE_MILLIS: u64 = 30_000;
/// The same, while the disk is nearly full, or while another download waits for its place.
const SHORT_EXPORT_LEASE: Duration = Duration::from_secs(5);
/// The pause between two steps in which an idle engine reclaims space, and between two checks.
const RECLAIM_PAUSE: Duration = Duration::from_millis(20);
const UPKEEP_PAUSE: Duration = Duration::from_secs(1);
/// If the changes since the last checkpoint may have freed this many bytes, they wait only for
/// [`PATIENT_UPKEEPS`] checks. Without further writes, no checkpoint would return their space.
const FREED_BYTES: u64 = 256 << 10;
const PATIENT_UPKEEPS: u32 = 3;

pub(super) struct Checkpoints {
    pub storage: Storage,
    /// The latest committed or restored checkpoint.
    latest: Arc<Stored>,
    committing: Option<BoxFuture<'static, Arc<Stored>>>,
    /// The next attempt of the disk engine to reclaim space. Returns whether it had work.
    upkeep: Option<BoxFuture<'static, bool>>,
    /// The attempts without work since the last checkpoint began.
    upkeeps: u32,
    /// The calls of [`Driver::checkpoint_if_idle`] since the last entry.
    idle_checks: u32,
    /// The last applied entry.
    pub(super) applied: EntryId,
    /// The approximate size of the log since the last checkpoint began, in bytes.
    log_bytes: u64,
    /// The approximate memory of the changes since then, in bytes.
    buffered_bytes: u64,
    /// A snapshot must name the members of the group. A new server does not know them at first.
    knows_members: bool,
    /// An export or a follower waits for the next checkpoint.
    pub is_requested: bool,
    /// The checkpoints that are being exported, with the time of the last request.
    pub exports: BTreeMap<Index, (SnapshotMeta, Arc<Stored>, Time)>,
    /// The size of an exported chunk, in bytes.
    chunk: u64,
}

impl Checkpoints {
    pub fn new(storage: Storage, latest: &Arc<Stored>, knows_members: bool, chunk: u64) -> Self {
        storage.room.set_state(latest);
        storage.room.set_changes(0);
        Checkpoints {
            upkeep: storage.reclaim_space(latest, UPKEEP_PAUSE),
            upkeeps: 0,
            idle_checks: 0,
            storage,
            latest: latest.clone(),
            committing: None,
            applied: EntryId::ZERO,
            log_bytes: 0,
            buffered_bytes: 0,
            knows_members,
            is_requested: false,
            exports: BTreeMap::new(),
            chunk: chunk.min(MAX_EXPORT_CHUNK),
        }
    }

    /// Counts an applied entry, which has read or generated this many bytes of rows.
    pub fn count(&mut self, id: EntryId, payload: &Payload, bytes_read: u64) {
        let size = payload.size() as u64 + ENTRY_OVERHEAD;
        self.applied = id;
        self.idle_checks = 0;
        self.log_bytes += size;
        // A changed row has the size of its command after a put, and of the old row after a small
        // append. At worst, this is too low by half.
        self.buffered_bytes += size.max(bytes_read);
        self.storage.room.set_changes(self.buffered_bytes);
        self.knows_members |= matches!(payload, Payload::Membership(_));
    }

    /// No checkpoint is possible before the server knows the members.
    pub fn bytes_that_could_be_saved(&self) -> u64 {
        if self.knows_members { self.buffered_bytes } else { 0 }
    }

    pub fn is_saved(&self) -> bool {
        self.latest.is_saved
    }

    pub fn expire_exports(&mut self, env: &Env) {
        let lease = settings::EXPORT_LEASE_MILLIS.limit(&env.tuning(), EXPORT_LEASE_MILLIS);
        let now = env.now();
        let lease = Duration::from_millis(lease);
        self.exports.retain(|_, (_, _, used)| now.since(*used) < lease);
    }

    /// Each repair or backup that is interrupted leaves an export behind.
    fn drop_abandoned_export(&mut self, now: Time) {
        let oldest = self.exports.iter().map(|(index, (.., used))| (*used, *index)).min();
        if let Some((used, index)) = oldest
            && now.since(used) >= SHORT_EXPORT_LEASE
        {
            self.exports.remove(&index);
        }
    }
}

impl<M: StateMachine> Driver<M> {
    fn is_buffer_full(&self) -> bool {
        let engine = &self.config.engine;
        engine.kind == EngineKind::Disk && self.checkpoints.buffered_bytes > engine.buffer_bytes
    }

    /// False while the write buffers are full and the engine is still busy with the last batch.
    pub(super) fn has_room_for_changes(&self) -> bool {
        self.checkpoints.committing.is_none() || !self.is_buffer_full()
    }

    pub(super) fn checkpoint_if_due(&mut self) {
        let Checkpoints { latest, committing, log_bytes, is_requested, .. } = &self.checkpoints;
        let is_long = |after: u64| *log_bytes > after.max(latest.worthwhile_log());
        let is_due = self.config.snapshot_after.is_some_and(is_long)
            || self.is_buffer_full()
            || self.admission.room.is_checkpoint_urgent(latest, self.checkpoints.buffered_bytes);
        if !(is_due || *is_requested) || committing.is_some() || !self.checkpoints.knows_members {
            return;
        }
        let EntryId { term, index } = self.checkpoints.applied;
        self.observe(|replica| Observation::Snapshot { index, digest: replica.digest() });
        let checkpoints = &mut self.checkpoints;
        let spare =
            checkpoints.storage.swap_spare_head(Bytes::new()).try_into_mut().unwrap_or_default();
        let batch = self.env.run_long(|| self.replica.take_batch_reusing(term, spare.into()));
        self.mark_snapshot(&batch);
        let checkpoints = &mut self.checkpoints;
        checkpoints.storage.room.begin_checkpoint();
        checkpoints.committing = Some(checkpoints.storage.commit(&checkpoints.latest, batch));
        checkpoints.log_bytes = 0;
        checkpoints.buffered_bytes = 0;
        checkpoints.is_requested = false;
        checkpoints.upkeeps = 0;
        if bug!(self, CompactionBeforeCommit) {
            self.node.snapshot(index, Bytes::new());
        }
    }

    /// Lets the report of a failed simulation compare a new checkpoint with the state.
    fn mark_snapshot(&self, batch: &crate::engine::types::Batch) {
        let node = self.env.id();
        let index = batch.label.index.0;
        let origin = StateOrigin::NewSnapshot;
        if self.env.mark_state(|| Some(StateMark { node, index, origin, digest: None })) {
            match self.replica.reopened(batch) {
                Ok(reopened) => self.show_state(&reopened.tuned(&self.env.tuning())),
                Err(error) => self
                    .replica
                    .parts()
                    .iter()
                    .for_each(|(name, _)| self.env.show_state(name, &error)),
            }
        }
    }

    /// Begins a checkpoint if one would return room. Returns whether one is under way.
    pub(super) fn begin_to_make_room(&mut self) -> bool {
        let it = &mut self.checkpoints;
        let room = &self.admission.room;
        // An export keeps old rows in the file, also after its backup has ended.
        it.exports.retain(|_, (_, _, used)| self.env.now().since(*used) < SHORT_EXPORT_LEASE);
        if it.committing.is_none() && !room.has_claim() {
            it.is_requested |= room.is_checkpoint_useful(it.buffered_bytes)
                || it.log_bytes > 0 && !self.replica.dropped_tables().is_empty()
                || it.latest.is_worth_retrying(|| room.for_files(), self.env.now());
            self.checkpoint_if_due();
        }
        let room = &self.admission.room;
        self.checkpoints.committing.is_some() && !room.is_blocked() || room.has_claim()
    }

    /// Without further writes, deleted data would stay in the last snapshot and in the log. So an
    /// idle server takes a checkpoint if a good part of its state has changed. Call this regularly.
    pub(super) fn checkpoint_if_idle(&mut self) {
        let it = &mut self.checkpoints;
        it.idle_checks = it.idle_checks.saturating_add(1);
        let worthwhile = (it.latest.snapshot_bytes() / 4).max(self.admission.room.margin / 4);
        if it.idle_checks > PATIENT_UPKEEPS && it.committing.is_none() {
            it.is_requested |= it.buffered_bytes > worthwhile
                || it.log_bytes > 0 && !self.replica.dropped_tables().is_empty();
            self.checkpoint_if_due();
        }
    }

    /// Lets the file of the disk engine shrink, even if no further entry arrives.
    pub(super) fn poll_upkeep(&mut self, context: &mut Context<'_>) -> bool {
        let it = &mut self.checkpoints;
        let Some(upkeep) = &mut it.upkeep else { return false };
        let Poll::Ready(had_work) = upkeep.as_mut().poll(context) else { return false };
        let pause = if had_work { RECLAIM_PAUSE } else { UPKEEP_PAUSE };
        it.upkeep = it.storage.reclaim_space(&it.latest, pause);
        // A snapshot will replace the file, and its head takes the memory of a checkpoint's.
        it.upkeeps =
            if it.storage.take_has_received() { 0 } else { it.upkeeps + u32::from(!had_work) };
        if it.upkeeps > 1 {
            it.storage.swap_spare_head(Bytes::new());
        }
        it.expire_exports(&self.env);
        if it.upkeeps >= PATIENT_UPKEEPS && it.log_bytes > 0 && it.committing.is_none() {
            it.is_requested |= it.buffered_bytes - it.log_bytes > FREED_BYTES
                || !self.replica.dropped_tables().is_empty();
            self.checkpoint_if_due();
        }
        true
    }

    /// Compacts the log when the engine has committed a batch.
    pub(super) fn poll_checkpoint(&mut self, context: &mut Context<'_>) -> bool {
        if self.node.take_snapshot_request() && self.checkpoints.log_bytes > 0 {
            self.checkpoints.is_requested = true;
            self.checkpoint_if_due();
        }
        let Some(committing) = &mut self.checkpoints.committing else { return false };
        let Poll::Ready(stored) = committing.as_mut().poll(context) else { return false };
        // This frees the rows of the batch.
        self.env.run_long(|| self.replica.attach(&stored.view));
        self.admission.room.set_state(&stored);
        if stored.is_saved {
            // Raft gets the content from the storage.
            self.node.snapshot(stored.last().index, Bytes::new());
        }
        if let Some(head) = self.checkpoints.latest.release_head(&self.env.tuning()) {
            self.checkpoints.storage.swap_spare_head(head);
        }
        self.checkpoints.committing = None;
        self.checkpoints.latest = stored;
        if !self.checkpoints.exports.is_empty() {
            self.checkpoints.expire_exports(&self.env);
        }
        self.checkpoint_if_due();
        true
    }

    /// Replaces the state with the snapshot that Raft has delivered.
    pub(super) fn restore(&mut self, last: EntryId) -> Result<(), EngineError> {
        let stored = self.checkpoints.storage.take_delivered();
        let open = |settings| {
            Replica::open(self.config, settings, &stored.checkpoint())
                .map(|replica| replica.tuned(&self.env.tuning()))
        };
        let settings = self.replica.settings().clone();
        self.replica =
            if bug!(self, CacheKeptOverInstall) && self.checkpoints.applied != EntryId::ZERO {
                let mut replica = open(settings)?;
                replica.attach(self.replica.view());
                replica
            } else {
                // The old state gives up its memory first.
                self.replica = Replica::new(self.config, settings.clone());
                open(settings)?
            };
        self.mark_state(StateOrigin::Snapshot);
        self.observe(|replica| Observation::Restored {
            index: last.index,
            digest: replica.digest(),
        });
        let Checkpoints { storage, chunk, .. } = &self.checkpoints;
        storage.remove_engines_before(&stored);
        let fresh = Checkpoints::new(storage.clone(), &stored, true, *chunk);
        self.checkpoints = Checkpoints { applied: last, ..fresh };
        Ok(())
    }

    pub(super) fn max_exports(&self) -> usize {
        settings::EXPORTS.limit(&self.env.tuning(), MAX_EXPORTS)
    }

    /// Answers a request for a chunk of a checkpoint.
    pub(super) fn export(&mut self, request: labrpc::Request, index: Index, offset: u64) {
        let max_exports = self.max_exports();
        let checkpoints = &mut self.checkpoints;
        let now = self.env.now();
        checkpoints.expire_exports(&self.env);
        if offset <= 2 * checkpoints.chunk && settings::EXPIRED_EXPORTS.happens(&self.env) {
            checkpoints.exports.clear();
        }
        let mut chosen = index;
        if offset == 0 {
            let latest = &checkpoints.latest;
            let (since, members) = &*self.node.membership();
            let recorded = if !latest.is_saved && *since <= latest.last().index {
                let meta = SnapshotMeta { last: latest.last(), membership: members.clone() };
                Some((meta, latest.clone()))
            } else {
                checkpoints.storage.recorded()
            };
            let Some((meta, stored)) = recorded.filter(|(meta, _)| meta.last.index >= index) else {
                let is_in_reach = latest.last().index < index || !latest.is_saved;
                checkpoints.is_requested |= is_in_reach && index <= checkpoints.applied.index;
                checkpoints.is_requested &= checkpoints.committing.is_none();
                self.checkpoint_if_due();
                return self.respond(&request, Response::Busy);
            };
            chosen = meta.last.index;
            if checkpoints.exports.len() >= max_exports
                && !checkpoints.exports.contains_key(&chosen)
            {
                checkpoints.drop_abandoned_export(now);
            }
            if checkpoints.exports.len() < max_exports {
                checkpoints.exports.insert(chosen, (meta, stored, now));
            }
        }
        let Some((snapshot, stored, used)) = checkpoints.exports.get_mut(&chosen) else {
            let response = if offset == 0 { Response::Busy } else { Response::Expired };
            return self.respond(&request, response);
        };
        *used = now;
        let read = checkpoints.storage.read_chunk(stored, offset, checkpoints.chunk);
        let env = self.env.clone();
        let snapshot = snapshot.clone();
        self.env.spawn(async move {
            let (data, done) = read.await;
            let chunk = Box::new(ExportedChunk { snapshot, offset, data, done });
            let body = labgob::encode(&Response::<(), ()>::Exported(chunk));
            env.reply(&request, body.expect("the settings limit a chunk"));
        });
    }
}
