//! The files of a node: a log, and the checkpoints of a state engine, as in
//! [`crate::rsm::storage`].
//!
//! The node takes a batch together with a write to its log, and commits it in the background when
//! that write is durable. So a checkpoint is never ahead of the log, and replaying the whole log on
//! it gives the right state. After the commit, a log with only the later records replaces the old
//! one. If the disk has no space for the new log, the old one stays until the next checkpoint.

mod boot;
mod log;
mod room;

pub(super) use boot::RingStart;
pub use log::RingLog;
pub(super) use room::{Doorkeeper, room_for_data};

use super::message::encode;
use super::{RingNode, StoreRecord};
use crate::bugs::bug;
use crate::engine::{Batch, EngineError, Label};
use crate::raft::SnapshotStore;
use crate::rsm::storage::{Files, Storage, Stored};
use futures::FutureExt;
use futures::future::BoxFuture;
use labrpc::persister::Persister;
use labrpc::{DiskError, Env, Sleep};
use log::RingLogRecord;
use room::LogSpace;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

/// The pause between two steps in which an idle engine reclaims space, and between two checks.
const RECLAIM_PAUSE: Duration = Duration::from_millis(20);
const UPKEEP_PAUSE: Duration = Duration::from_secs(1);

/// How often a node checks whether a checkpoint would return room.
const ROOM_CHECK_PAUSE: Duration = Duration::from_millis(500);

/// How far the next checkpoint is.
enum CheckpointPhase {
    Idle,
    /// The running write has the last changes of this batch.
    Taken(Arc<Batch>),
    Committing(BoxFuture<'static, Arc<Stored>>),
    /// The next write replaces the log.
    Committed,
    /// The running write does so.
    Recording,
}

/// Encoded records, and where each of them ends.
#[derive(Default)]
struct EncodedRecords(Vec<u8>, Vec<usize>);

impl EncodedRecords {
    fn push(&mut self, record: &impl serde::Serialize) {
        labgob::encode_into(&mut self.0, record).expect("objects have a limited size");
        self.1.push(self.0.len());
    }

    fn iter(&self) -> impl Iterator<Item = &[u8]> + Clone {
        let start = |nth: usize| nth.checked_sub(1).map_or(0, |before| self.1[before]);
        (0..self.1.len()).map(move |nth| &self.0[start(nth)..self.1[nth]])
    }
}

pub(super) struct RingStorage {
    env: Env,
    pub checkpoints: Storage,
    /// Runs the jobs of `checkpoints`. `None` after one of them has failed.
    jobs: Option<BoxFuture<'static, EngineError>>,
    latest: Arc<Stored>,
    phase: CheckpointPhase,
    upkeep: Option<BoxFuture<'static, bool>>,
    /// `writing` has the persister during a write.
    persister: Option<Persister>,
    writing: Option<BoxFuture<'static, Result<Persister, DiskError>>>,
    /// The records since the batch was taken.
    later: EncodedRecords,
    rewrite_after: u64,
    /// The size of the log after the last write.
    log_size: u64,
    /// The size of the log after the last rewrite, or when a checkpoint found no room.
    rewritten: u64,
    /// The size of the write buffer. The memory engine has no limit.
    buffer_bytes: u64,
    cache_bytes: u64,
    is_requested: bool,
    /// When the node next checks whether a checkpoint would return room.
    room_check: Option<Sleep>,
}

impl RingStorage {
    fn new(start: &RingStart, files: Arc<Mutex<Files>>, log: Persister, latest: Stored) -> Self {
        let latest = Arc::new(latest);
        let (checkpoints, jobs) = Storage::without_raft(&start.env, files, &latest);
        RingStorage {
            env: start.env.clone(),
            upkeep: checkpoints.reclaim_space(&latest, UPKEEP_PAUSE),
            buffer_bytes: if latest.file.is_some() { start.engine.buffer_bytes } else { u64::MAX },
            cache_bytes: start.engine.cache_bytes,
            checkpoints,
            jobs: Some(jobs),
            latest,
            phase: CheckpointPhase::Idle,
            persister: Some(log),
            writing: None,
            later: EncodedRecords::default(),
            rewrite_after: start.config.rewrite_after,
            log_size: 0,
            rewritten: 0,
            is_requested: false,
            room_check: None,
        }
    }

    /// False while the disk is so far behind that the node must take no input.
    pub fn has_room(&self, node: &RingNode) -> bool {
        node.store.changed_bytes / 2 <= self.buffer_bytes
    }

    /// For a simulation, before the node takes a message or a request.
    pub fn check_gauges(&self, node: &RingNode) {
        let changed = node.store.changed_bytes / 2;
        crate::gauge::check(
            "buffer_bytes",
            "bytes in each of its buffers",
            changed,
            self.buffer_bytes,
        );
        let cached = self.checkpoints.cache_stats().bytes;
        crate::gauge::check("cache_bytes", "bytes in its cache", cached, self.cache_bytes);
    }

    fn is_due(&self, node: &RingNode, log: &Persister) -> bool {
        let longest = self.rewrite_after.max(self.latest.worthwhile_log());
        log.log_size() - self.rewritten > longest
            || node.store.changed_bytes > self.buffer_bytes
            || self.is_requested
            || self.checkpoints.room.is_checkpoint_urgent(&self.latest, node.store.changed_bytes)
    }

    /// Whether a checkpoint is about to return room, or to show that the changes need less.
    pub fn may_grow(&self, node: &RingNode) -> bool {
        let room = &self.checkpoints.room;
        match self.phase {
            CheckpointPhase::Idle => {
                room.has_claim() || room.is_checkpoint_useful(node.store.changed_bytes)
            }
            _ => !room.is_blocked(),
        }
    }

    pub fn copies_of_records(&self) -> u64 {
        if matches!(self.phase, CheckpointPhase::Idle | CheckpointPhase::Recording) { 1 } else { 2 }
    }

    /// Requests a checkpoint if room is short, and anything has changed or can now be saved.
    fn poll_room(&mut self, context: &mut Context<'_>, node: &Mutex<RingNode>) -> bool {
        let room = &self.checkpoints.room;
        while room.is_known()
            && let timer = self.room_check.get_or_insert_with(|| self.env.sleep(ROOM_CHECK_PAUSE))
            && timer.poll_unpin(context).is_ready()
        {
            self.room_check = None;
            let changes = labrpc::lock(node).store.changed_bytes;
            let short = 2 * room.margin;
            room.set_changes(changes);
            room.settle();
            if changes > 0 && room.spare(short) < short
                || self.latest.is_worth_retrying(|| room.for_files(), self.env.now())
            {
                self.is_requested |= matches!(self.phase, CheckpointPhase::Idle);
                return true;
            }
        }
        false
    }

    /// Lets the node cause a write, if the checkpoint needs one. A new log needs the members.
    pub fn prepare(&self, node: &mut RingNode) {
        match (&self.phase, &self.persister) {
            (CheckpointPhase::Idle, Some(log)) if self.is_due(node, log) => node.record_members(),
            (CheckpointPhase::Committed, Some(_)) => node.record_members(),
            _ => {}
        }
    }

    /// Begins to write all records that the node has produced so far.
    pub fn write(&mut self, node: &mut RingNode, records: &[StoreRecord]) {
        let mut log = self.persister.take().expect("the core begins one write at a time");
        let encode_into = |encoded: &mut EncodedRecords| {
            // A torn write may keep a stamp without objects, but no object without its stamp.
            if records.iter().any(|record| matches!(record, StoreRecord::Members(_))) {
                encoded.push(&RingLogRecord::Stamps(node.stamps.table.clone()));
            }
            records.iter().for_each(|record| encoded.push(record));
        };
        let mut encoded = EncodedRecords::default();
        // If the write replaces the log: how many of its records the old log has too.
        let mut repeated = None;
        match self.phase {
            CheckpointPhase::Committing(_) if bug!(in node.tuning, RecordsLostAtCheckpoint) => {}
            CheckpointPhase::Committing(_) => encode_into(&mut self.later),
            CheckpointPhase::Committed => {
                encoded = std::mem::take(&mut self.later);
                repeated = Some(encoded.1.len());
                encoded.push(&RingLogRecord::Checkpoint(self.latest.last().index));
                self.phase = CheckpointPhase::Recording;
            }
            _ => {}
        }
        encoded.0.reserve(256 * records.len());
        encode_into(&mut encoded);
        if matches!(self.phase, CheckpointPhase::Idle) && self.is_due(node, &log) {
            let label = Label { index: self.latest.last().index.next(), ..Label::default() };
            self.checkpoints.room.set_changes(node.store.changed_bytes);
            self.checkpoints.room.begin_checkpoint();
            self.phase = CheckpointPhase::Taken(node.store.take_batch(label));
            self.is_requested = false;
        }
        let space = LogSpace::new(&self.env, &self.checkpoints.room);
        self.writing = Some(Box::pin(async move {
            if repeated.is_some() && space.fits(encoded.iter()) {
                return log.rewrite(encoded.iter()).await.map(|()| log);
            }
            let new = encoded.iter().skip(repeated.unwrap_or(0));
            while !space.fits(new.clone()) {
                space.env.sleep(ROOM_CHECK_PAUSE).await;
            }
            log.append_and_sync(new).await.map(|()| log)
        }));
    }

    /// Completes when the running write is durable.
    pub fn poll_write(&mut self, context: &mut Context<'_>) -> Poll<Result<(), DiskError>> {
        let Some(writing) = &mut self.writing else { return Poll::Pending };
        let written = std::task::ready!(writing.poll_unpin(context));
        self.writing = None;
        let size = self.persister.insert(written?).log_size();
        self.log_size = size;
        self.phase = match std::mem::replace(&mut self.phase, CheckpointPhase::Idle) {
            CheckpointPhase::Taken(batch) => {
                CheckpointPhase::Committing(self.checkpoints.commit(&self.latest, batch))
            }
            CheckpointPhase::Recording => {
                let last = self.latest.last();
                self.checkpoints.spawn(move |files| Ok(files.remove_snapshots_before(last)?));
                self.rewritten = size;
                CheckpointPhase::Idle
            }
            other => other,
        };
        Poll::Ready(Ok(()))
    }

    /// Runs the work in the background. Completes when a part of it has ended.
    pub fn poll_checkpoint(
        &mut self,
        context: &mut Context<'_>,
        node: &Mutex<RingNode>,
    ) -> Poll<Result<(), EngineError>> {
        if let Some(Poll::Ready(error)) = self.jobs.as_mut().map(|it| it.poll_unpin(context)) {
            self.jobs = None;
            return Poll::Ready(Err(error));
        }
        if let Some(Poll::Ready(had_work)) = self.upkeep.as_mut().map(|it| it.poll_unpin(context)) {
            let pause = if had_work { RECLAIM_PAUSE } else { UPKEEP_PAUSE };
            self.upkeep = self.checkpoints.reclaim_space(&self.latest, pause);
            return Poll::Ready(Ok(()));
        }
        if self.poll_room(context, node) {
            return Poll::Ready(Ok(()));
        }
        let CheckpointPhase::Committing(commit) = &mut self.phase else { return Poll::Pending };
        self.latest = std::task::ready!(commit.poll_unpin(context));
        // This frees the rows of the batch.
        self.env.run_long(|| labrpc::lock(node).store.attach(&self.latest.view));
        self.checkpoints.room.set_state(&self.latest);
        if self.latest.is_saved {
            self.checkpoints.release_before(self.latest.last());
            self.phase = CheckpointPhase::Committed;
        } else {
            // The log keeps all its records, and counts as short again.
            self.phase = CheckpointPhase::Idle;
            self.later = EncodedRecords::default();
            self.rewritten = self.log_size;
        }
        Poll::Ready(Ok(()))
    }

    /// A scrub has found damage. A checkpoint replaces the log and a snapshot from memory. If the
    /// engine is damaged, a job fails instead.
    pub fn replace_damaged_files(&mut self) {
        self.is_requested = true;
        if let Some(name) = self.latest.file.clone() {
            self.checkpoints.spawn(move |files| files.check_note(&name));
        }
    }

    async fn idle_persister(&mut self) -> Result<Persister, DiskError> {
        match self.writing.take() {
            Some(writing) => writing.await,
            None => Ok(self.persister.take().expect("no write has failed")),
        }
    }

    /// Notes the damage, and waits until nothing uses the files.
    pub async fn close(mut self, damage: EngineError) -> Result<(), DiskError> {
        self.idle_persister().await?;
        self.checkpoints.fail(damage);
        let Some(jobs) = self.jobs else { return Ok(()) };
        match jobs.await {
            EngineError::Disk(error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Prevents all later starts from these files.
    pub async fn refuse(mut self, why: &str) -> Result<(), DiskError> {
        let record = encode(&RingLogRecord::Refusal(why.into()));
        self.idle_persister().await?.append_and_sync([&record[..]].into_iter()).await
    }
}
