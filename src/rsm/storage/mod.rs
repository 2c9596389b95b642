//! The checkpoints of a server. They are Raft's snapshots: with the disk engine, a compaction of
//! the log writes nothing but a record, and a follower receives a snapshot straight from a view.
//!
//! One background task runs all jobs that write, in order. Neither Raft nor the service waits for
//! it while it writes. If a job fails, the node halts.
//!
//! * this file: [`Storage`], what the service and Raft call;
//! * `files`: the jobs;
//! * `boot`: how a server finds its log and its state when it starts;
//! * `readers`: how long a replaced engine keeps its file;
//! * `room`: how much of its disk it may still use;
//! * `repair`: how it replaces them if they are damaged;
//! * `scrub`: how a running server verifies its files.

mod boot;
mod files;
mod readers;
mod repair;
pub(crate) mod room;
mod scrub;
mod stored;

pub(crate) use files::Files;
pub use files::{DAMAGED, INCOMING, engine_file};
pub(crate) use room::{Room, cost, data_bytes};
pub(crate) use scrub::REPAIR_ADVICE;
pub use scrub::ScrubReport;
pub(crate) use stored::Stored;

use super::bugs::bug;
use super::config::ServiceConfig;
use crate::engine::{Batch, CacheStats, EngineError};
use crate::raft::{
    self, BootError, EntryId, Index, Node, PersistSteps, ReceivedChunk, SnapshotMeta,
    SnapshotSource, SnapshotStore, SnapshotWrite,
};
use boot::Booted;
use bytes::Bytes;
use futures::channel::{mpsc, oneshot};
use futures::future::{self, BoxFuture};
use futures::{FutureExt, StreamExt};
use labrpc::{Env, Time, lock};
use readers::Readers;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use stored::Retry;

/// After a chunk of this size, the link is so fast that it would wait for the next read.
const READ_AHEAD_FROM: u64 = 1 << 20;

/// The pause between two looks at a disk that had no room for a commit.
const ROOM_PAUSE: Duration = Duration::from_millis(500);
/// After this many pauses without room for a leader's snapshot, a server gives it up and stops.
const RECEIVER_PAUSES: u32 = 60;

/// A snapshot, an offset and a length.
type ChunkPlace = (EntryId, u64, u64);
type Job = Box<dyn FnOnce(&mut Files) -> Result<(), EngineError> + Send>;

/// The checkpoints of a running server. Clones are handles to the same storage.
#[derive(Clone)]
pub struct Storage {
    env: Env,
    config: ServiceConfig,
    jobs: mpsc::UnboundedSender<Job>,
    shared: Arc<Mutex<KeptCheckpoints>>,
    pub(crate) room: Room,
}

#[derive(Default)]
struct KeptCheckpoints {
    /// The checkpoints that Raft needs, and newer ones.
    stored: BTreeMap<EntryId, Arc<Stored>>,
    /// Raft needs no checkpoint before this index any more.
    released_before: Index,
    /// The checkpoint at which the durable log begins.
    recorded: Option<(SnapshotMeta, Arc<Stored>)>,
    /// The checkpoints that Raft has delivered, until the service restores them.
    delivered: VecDeque<Arc<Stored>>,
    /// The reads of chunks that have begun since the service last restored a checkpoint.
    readers: Arc<Readers>,
    /// The head before the latest one. A busy disk engine reuses its memory, to avoid page faults.
    spare_head: Bytes,
    /// See [`Storage::take_has_received`].
    has_received: bool,
    /// The rate limit allows the next chunk at this time.
    next_chunk_at: Time,
    /// The chunk after the one that was sent last.
    next_chunk: Option<(ChunkPlace, oneshot::Receiver<(Bytes, bool)>)>,
    /// The jobs of the latest chunks from a leader.
    arriving: Window<BoxFuture<'static, ()>>,
}

/// The latest jobs, each with the size of its data in bytes. Raft does not wait for them.
struct Window<T>(VecDeque<(T, u64)>);

impl<T> Default for Window<T> {
    fn default() -> Window<T> {
        Window(VecDeque::new())
    }
}

impl<T> Window<T> {
    /// Adds a job, and removes the oldest ones until the rest have at most `limit` bytes. Jobs run
    /// in order, so it is enough to wait for the last removed one, which is returned.
    fn push(&mut self, job: T, bytes: u64, limit: u64) -> Option<T> {
        self.0.push_back((job, bytes.max(1)));
        let mut total = 0;
        let kept = self.0.iter().rev().take_while(|(_, bytes)| {
            total += bytes;
            total <= limit
        });
        let removed = self.0.len() - kept.count();
        self.0.drain(..removed).next_back().map(|(job, _)| job)
    }
}

impl Storage {
    /// Starts Raft with the files on the disk. Also returns the checkpoint at which the log begins.
    pub(super) async fn boot(
        env: &Env,
        (raft, options): (raft::Config, raft::DriverOptions),
        config: ServiceConfig,
    ) -> Result<(Node, Storage, Arc<Stored>), BootError> {
        let files = Arc::new(Mutex::new(Files::new(env, &options.identity, config)));
        let Booted { recovery, stored, incoming } =
            boot::boot(env, &files, (raft, options)).await?;
        let stored = Arc::new(stored);
        let shared = KeptCheckpoints {
            stored: BTreeMap::from([(stored.last(), stored.clone())]),
            recorded: recovery.saved().snapshot.clone().map(|meta| (meta, stored.clone())),
            ..KeptCheckpoints::default()
        };
        let (jobs, queue) = mpsc::unbounded();
        let shared = Mutex::new(shared).into();
        let room = lock(&files).room.clone();
        room.set_state(&stored);
        let storage = Storage { env: env.clone(), config, jobs, shared, room };
        env.spawn(work(env.clone(), files, queue));
        let node = Node::start_with(env.clone(), recovery, Box::new(storage.clone()), incoming);
        Ok((node, storage, stored))
    }

    /// A storage for a log that is not Raft's. Jobs run while the caller polls the future, which
    /// ends at the first failure.
    pub(crate) fn without_raft(
        env: &Env,
        files: Arc<Mutex<Files>>,
        stored: &Arc<Stored>,
    ) -> (Storage, BoxFuture<'static, EngineError>) {
        let room = lock(&files).room.clone();
        room.set_state(stored);
        let stored = BTreeMap::from([(stored.last(), stored.clone())]);
        let shared = Mutex::new(KeptCheckpoints { stored, ..KeptCheckpoints::default() }).into();
        let (jobs, queue) = mpsc::unbounded();
        let config = lock(&files).config;
        let storage = Storage { env: env.clone(), config, jobs, shared, room };
        (storage, first_failure(env.clone(), files, queue).boxed())
    }

    /// What the cache of the engine has counted.
    pub fn cache_stats(&self) -> CacheStats {
        self.newest().engine.cache_stats()
    }

    /// The bytes that the latest checkpoint needs in the file of the disk engine.
    pub fn live_bytes(&self) -> u64 {
        self.newest().engine.live_bytes()
    }

    /// About how many bytes of new keys and values still fit, beside the room that the node keeps
    /// for its own work. `None` if the disk tells no size.
    pub fn room_for_data(&self) -> Option<u64> {
        self.room.report().map(data_bytes)
    }

    /// The number of checkpoints that are kept besides the newest one.
    pub(crate) fn earlier_checkpoints(&self) -> usize {
        let shared = lock(&self.shared);
        shared.stored.len().saturating_sub(1) + shared.delivered.len()
    }

    /// After a pause, runs [`crate::engine::Engine::reclaim_space`]. `None` for the memory engine.
    pub(crate) fn reclaim_space(
        &self,
        stored: &Stored,
        pause: Duration,
    ) -> Option<BoxFuture<'static, bool>> {
        stored.file.as_ref()?;
        let storage = self.clone();
        let engine = stored.engine.clone();
        Some(Box::pin(async move {
            storage.env.sleep(pause).await;
            let job = move |Files { room, .. }: &mut Files| {
                engine.reclaim_within(room.for_files(), room.is_scarce())
            };
            storage.run(job).await
        }))
    }

    pub(super) fn swap_spare_head(&self, head: Bytes) -> Bytes {
        std::mem::replace(&mut lock(&self.shared).spare_head, head)
    }

    /// Whether a chunk of a snapshot has arrived since the last call.
    pub(super) fn take_has_received(&self) -> bool {
        std::mem::take(&mut lock(&self.shared).has_received)
    }

    fn newest(&self) -> Arc<Stored> {
        lock(&self.shared).stored.values().next_back().expect("the latest one stays").clone()
    }

    /// Queues a job. It runs even if the future is dropped. If it fails, the future never ends.
    fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Files) -> Result<T, EngineError> + Send + 'static,
    ) -> BoxFuture<'static, T> {
        let (sender, outcome) = oneshot::channel();
        let job: Job = Box::new(move |files| job(files).map(|outcome| drop(sender.send(outcome))));
        // The queue closes only when the boot is over.
        _ = self.jobs.unbounded_send(job);
        unless_cancelled(outcome)
    }

    /// Queues a job without waiting for its result.
    pub(crate) fn spawn(
        &self,
        job: impl FnOnce(&mut Files) -> Result<(), EngineError> + Send + 'static,
    ) {
        drop(self.run(job));
    }

    /// Halts the node because of this error.
    pub(crate) fn fail(&self, error: EngineError) {
        self.spawn(|_| Err(error));
    }

    /// Commits a batch to the engine of `previous`. Completes when the result is durable, unless
    /// there is no room to [save](Stored::is_saved) it. If the disk engine then has too many changes
    /// to keep them in memory, it waits for room.
    pub(crate) fn commit(
        &self,
        previous: &Arc<Stored>,
        batch: Arc<Batch>,
    ) -> BoxFuture<'static, Arc<Stored>> {
        let mut last = previous.unsaved.as_ref().map(|it| it.retry);
        let previous = previous.clone();
        let storage = self.clone();
        let mut attempt = move || {
            let previous = previous.clone();
            let batch = batch.clone();
            let shared = storage.shared.clone();
            let is_limited = storage.room.is_known();
            let retry =
                if is_limited { Retry::after(last, storage.env.now()) } else { Retry::NEVER };
            last = Some(retry);
            let job = storage.run(move |files| {
                let stored = files.commit(&previous, &batch, retry)?;
                Ok(stored.map(|it| if it.is_saved { keep(&shared, it) } else { Arc::new(it) }))
            });
            (job, retry)
        };
        let (mut job, mut retry) = attempt();
        let env = self.env.clone();
        let room = self.room.clone();
        Box::pin(async move {
            loop {
                if let Some(stored) = job.await {
                    return stored;
                }
                let before = room.for_files();
                loop {
                    env.sleep(ROOM_PAUSE).await;
                    if room.for_files() > before || env.now() >= retry.at {
                        break;
                    }
                }
                (job, retry) = attempt();
            }
        })
    }

    /// The checkpoint of the oldest [`raft::Delivery::Snapshot`] that the service has not restored.
    pub(super) fn take_delivered(&self) -> Arc<Stored> {
        lock(&self.shared).delivered.pop_front().expect("Raft has delivered a snapshot")
    }

    /// The service has restored this checkpoint, and no longer reads the engine of an older one.
    /// Chunks that have been requested may still need that engine, and delay its removal.
    pub(super) fn remove_engines_before(&self, stored: &Stored) {
        if let Some(file) = stored.file.clone() {
            let job: Job = Box::new(move |files| Ok(files.remove_engines_before(&file)?));
            Readers::queue_afterwards(&mut lock(&self.shared).readers, self.jobs.clone(), job);
        }
    }

    /// The checkpoint at which the durable log begins.
    pub(super) fn recorded(&self) -> Option<(SnapshotMeta, Arc<Stored>)> {
        lock(&self.shared).recorded.clone()
    }

    /// Reads a chunk of a checkpoint, within the rate limit.
    pub(super) fn read_chunk(
        &self,
        stored: &Arc<Stored>,
        offset: u64,
        length: u64,
    ) -> BoxFuture<'static, (Bytes, bool)> {
        let turn = self.config.engine.transfer_rate.map(|rate| {
            let next = &mut lock(&self.shared).next_chunk_at;
            let at = self.env.now().max(*next);
            let unused = transfer_time(length, rate);
            *next = at + unused;
            ChunkTurn { shared: self.shared.clone(), at, unused }
        });
        let storage = self.clone();
        let stored = stored.clone();
        let reader = lock(&self.shared).readers.clone();
        Box::pin(async move {
            if let Some(turn) = turn {
                turn.wait(&storage.env).await;
            }
            let tuning = storage.env.tuning();
            let chunk = match stored.file {
                Some(_) if bug!(in tuning, DamagedSnapshotSent) => {
                    Ok(stored.encode(offset, length, &tuning))
                }
                Some(_) => {
                    storage.env.run_blocking(move || stored.read(offset, length, &tuning)).await
                }
                None => stored.read(offset, length, &tuning),
            };
            drop(reader);
            match chunk {
                Ok(chunk) => chunk,
                Err(error) => storage.run(|_| Err(error)).await,
            }
        })
    }
}

/// Never ends if the sender is dropped.
fn unless_cancelled<T: Send + 'static>(outcome: oneshot::Receiver<T>) -> BoxFuture<'static, T> {
    Box::pin(async {
        match outcome.await {
            Ok(outcome) => outcome,
            Err(oneshot::Canceled) => future::pending().await,
        }
    })
}

/// The share of the rate limit that a chunk has reserved.
struct ChunkTurn {
    shared: Arc<Mutex<KeptCheckpoints>>,
    at: Time,
    unused: Duration,
}

impl ChunkTurn {
    async fn wait(mut self, env: &Env) {
        if self.at > env.now() {
            env.sleep_until(self.at).await;
        }
        self.unused = Duration::ZERO;
    }
}

impl Drop for ChunkTurn {
    /// Raft gives up a chunk that waits too long, and asks for one of a newer snapshot. If the old
    /// chunk kept its share, each new one would wait longer, and none would be sent.
    fn drop(&mut self) {
        let next = &mut lock(&self.shared).next_chunk_at;
        *next = Time::ZERO + next.since(Time::ZERO).saturating_sub(self.unused);
    }
}

/// The time for this many bytes, at a rate in bytes per second.
fn transfer_time(bytes: u64, rate: u64) -> Duration {
    Duration::from_nanos(bytes.saturating_mul(1_000_000_000) / rate.max(1))
}

/// Keeps a new checkpoint for Raft, unless a received snapshot has overtaken it meanwhile.
fn keep(shared: &Mutex<KeptCheckpoints>, stored: Stored) -> Arc<Stored> {
    let stored = Arc::new(stored);
    let mut shared = lock(shared);
    if stored.last().index >= shared.released_before {
        shared.stored.insert(stored.last(), stored.clone());
    }
    drop(shared);
    stored
}

/// Keeps a snapshot that is complete. Raft has accepted its chunks, so if another program has taken
/// their room, all jobs wait for up to this many pauses.
fn keep_received(
    files: &mut Files,
    outcome: Result<Option<Stored>, EngineError>,
    shared: Arc<Mutex<KeptCheckpoints>>,
    pauses: u32,
) -> Result<(), EngineError> {
    if outcome.is_err() && pauses > 0 && files.can_save_later() {
        files.postponed = Some(Box::new(move |files| {
            let outcome = files.save_received_again();
            keep_received(files, outcome, shared, pauses - 1)
        }));
    } else if let Some(stored) = outcome.inspect_err(|error| files.make_room(error))? {
        keep(&shared, stored);
    }
    Ok(())
}

impl SnapshotStore for Storage {
    /// The storage has kept the checkpoint when it committed it.
    fn offer(&mut self, _: Index, _: Bytes) {}

    fn takes_entries(&mut self, bytes: u64, unwritten: u64) -> bool {
        self.room.forget_snapshot();
        self.room.take_after(unwritten, bytes)
    }

    fn takes_opening_entries(&mut self, bytes: u64, unwritten: u64) -> bool {
        self.room.fits_in_floor(unwritten + bytes)
    }

    fn takes_chunk(&mut self, offset: u64, bytes: u64, is_last: bool) -> bool {
        self.room.take_snapshot((offset, offset + bytes), is_last)
    }

    /// The chunks for the next commit may queue up, so that the leader reads while this server
    /// writes.
    fn receive(&mut self, chunk: ReceivedChunk) -> Option<BoxFuture<'static, ()>> {
        // The snapshot brings another head.
        self.swap_spare_head(Bytes::new());
        lock(&self.shared).has_received = true;
        let shared = self.shared.clone();
        let bytes = chunk.data.len() as u64;
        let job = self.run(move |files| {
            let outcome = files.receive(&chunk);
            keep_received(files, outcome, shared, RECEIVER_PAUSES)
        });
        lock(&self.shared).arriving.push(job, bytes, self.config.engine.snapshot_batch_bytes())
    }

    fn persist(&mut self, write: &SnapshotWrite, needed: &[EntryId]) -> PersistSteps {
        let storage = self.clone();
        let meta = write.meta.clone();
        let is_needed = |last: &EntryId| needed.contains(last) || last.index > meta.last.index;
        lock(&self.shared).stored.retain(|last, _| is_needed(last));
        let before = match write.source {
            SnapshotSource::Service(_) => future::ok(()).boxed(),
            // Jobs run in order, and the one with the last chunk makes the snapshot durable.
            SnapshotSource::Leader(_) => self.run(|_| Ok(())).map(Ok).boxed(),
        };
        let is_installed = matches!(write.source, SnapshotSource::Leader(_));
        let after = async move {
            let last = meta.last;
            let mut shared = lock(&storage.shared);
            shared.recorded = shared.stored.get(&last).map(|stored| (meta, stored.clone()));
            // A follower sends no snapshots. Its old engine has a file and a cache to give up.
            shared.stored.retain(|other, _| !is_installed || other.index >= last.index);
            storage.spawn(move |files| Ok(files.remove_snapshots_before(last)?));
            Ok(())
        };
        PersistSteps { before, after: after.boxed() }
    }

    fn abandon_incoming(&mut self, last: EntryId) {
        self.spawn(move |files| Ok(files.remove_incoming_up_to(last)?));
    }

    fn release_before(&mut self, last: EntryId) {
        lock(&self.shared).released_before = last.index;
        let take = || {
            let stored = &mut lock(&self.shared).stored;
            stored.first_entry().filter(|it| it.key().index < last.index).map(|it| it.remove())
        };
        // Raft must not wait while many rows are freed.
        for stored in std::iter::from_fn(take).filter(|it| it.excess_in_memory() > 0) {
            self.spawn(move |_| {
                drop(stored);
                Ok(())
            });
        }
    }

    fn read(
        &mut self,
        last: EntryId,
        offset: u64,
        length: u64,
    ) -> BoxFuture<'static, (Bytes, bool)> {
        let stored = if bug!(self, ViewNotPinned) {
            self.newest()
        } else {
            lock(&self.shared).stored.get(&last).expect("the core needs this snapshot").clone()
        };
        if length < READ_AHEAD_FROM {
            return self.read_chunk(&stored, offset, length);
        }
        let known = lock(&self.shared).next_chunk.take();
        let is_alone = known.as_ref().is_none_or(|(place, _)| *place == (last, offset, length));
        let read = match known.filter(|_| is_alone) {
            Some((_, read)) => unless_cancelled(read),
            None => self.read_chunk(&stored, offset, length),
        };
        let storage = self.clone();
        Box::pin(read.inspect(move |(_, is_done)| {
            if is_alone && !is_done {
                let (sender, read) = oneshot::channel();
                let job = storage.read_chunk(&stored, offset + length, length);
                storage.env.spawn(job.map(|chunk| _ = sender.send(chunk)));
                lock(&storage.shared).next_chunk = Some(((last, offset + length, length), read));
            }
        }))
    }

    fn deliver(&mut self, last: EntryId) -> Bytes {
        let shared = &mut *lock(&self.shared);
        let stored = shared.stored.get(&last).expect("the core needs this snapshot");
        shared.delivered.push_back(stored.clone());
        Bytes::new()
    }
}

/// Runs a job beside the other tasks. Notes damage that the job has met, for the next boot.
pub(crate) async fn run_job<T: Send + 'static>(
    env: &Env,
    files: &Arc<Mutex<Files>>,
    job: impl FnOnce(&mut Files) -> Result<T, EngineError> + Send + 'static,
) -> Result<T, EngineError> {
    let files = files.clone();
    let job = move || {
        let files = &mut *lock(&files);
        // Without the note, a later boot meets the damage again.
        job(files).inspect_err(|error| _ = files.mark_damage(error))
    };
    env.run_blocking(job).await
}

async fn first_failure(
    env: Env,
    files: Arc<Mutex<Files>>,
    mut queue: mpsc::UnboundedReceiver<Job>,
) -> EngineError {
    while let Some(job) = queue.next().await {
        let mut next = Some(job);
        while let Some(job) = next {
            if let Err(error) = run_job(&env, &files, job).await {
                return error;
            }
            next = lock(&files).postponed.take();
            if next.is_some() {
                env.sleep(ROOM_PAUSE).await;
            }
        }
    }
    drop(files);
    future::pending().await
}

async fn work(env: Env, files: Arc<Mutex<Files>>, queue: mpsc::UnboundedReceiver<Job>) {
    let error = first_failure(env.clone(), files, queue).await;
    let advice = match error {
        EngineError::Disk(_) => "restart it when the disk works again",
        EngineError::Damaged { .. } => "restart it, and it gets a new copy from its group",
        EngineError::WrongOwner { .. } | EngineError::Malformed(_) => {
            "it cannot restore the snapshot, so check that all servers run the same version"
        }
    };
    env.halt(&format!("{error}: the server stops; {advice}")).await;
}

#[cfg(test)]
mod tests {
    use super::Window;

    #[test]
    fn a_receiver_waits_when_its_queued_chunks_exceed_the_limit() {
        let mut window = Window::default();
        let chunks = [('a', 40), ('b', 40), ('c', 40), ('d', 1), ('e', 90), ('f', 101)];
        let awaited = chunks.map(|(job, bytes)| window.push(job, bytes, 100));
        assert_eq!(awaited, [None, None, Some('a'), None, Some('c'), Some('f')]);
    }
}
