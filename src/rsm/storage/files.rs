//! The files of a server's checkpoints. Everything here blocks, and runs one job at a time.
//!
//! ```text
//! snap-0000002a-00000007   a checkpoint of the memory engine, as a stream
//! state-0000002a           the disk engine, named after the checkpoint with which it began
//! state-0000002a.damaged   says that this engine must be repaired; contains the reason
//! state.incoming           a disk engine that is receiving a snapshot
//! ```

use super::room::Room;
use super::stored::{Retry, Stored, UnsavedChanges};
use crate::engine::stream::{self, Encoder, Loader};
use crate::engine::{
    Batch, Checkpoint, DiskEngine, DiskOptions, Engine, EngineError, Label, Malformed, MemoryEngine,
};
use crate::raft::{EntryId, Incoming, Index, ReceivedChunk, storage};
use crate::rsm::bugs::bug;
use crate::rsm::config::{EngineConfig, EngineKind, ServiceConfig};
use labrpc::persister::{SnapshotId, Snapshots};
use labrpc::{BlockingDisk, DiskError, Env, Tuning};
use std::sync::Arc;

/// The file of a disk engine that is not complete yet.
pub const INCOMING: &str = "state.incoming";
/// The suffix of the note about a corrupt engine.
pub const DAMAGED: &str = ".damaged";
/// The changes that the disk engine has no room for may be this many times its write buffer.
const UNSAVED_BUFFERS: u64 = 2;

fn engine_name(first: Index) -> String {
    format!("state-{:08x}", first.0)
}

/// The index of the first checkpoint in the engine with this name; `None` for other files.
fn parse_engine_name(name: &str) -> Option<Index> {
    u64::from_str_radix(name.strip_prefix("state-")?, 16).ok().map(Index)
}

/// The file of the disk engine that belongs to a log which begins after `base`. An engine that
/// began later has received a snapshot, but the log has not recorded that.
pub fn engine_file(names: &[String], base: Index) -> Option<&String> {
    let engines = names.iter().filter_map(|name| Some((parse_engine_name(name)?, name)));
    engines.filter(|(first, _)| *first <= base).max().map(|(_, name)| name)
}

/// A snapshot that is being received.
struct Receiving {
    last: EntryId,
    engine: Arc<dyn Engine>,
    loader: Loader,
    /// The engine has the stream up to this offset.
    committed: u64,
    /// The rest of the loaded stream, while it is being saved.
    unsaved: Option<Batch>,
    /// Whether the disk had no room for that, and the engine is as it was.
    lacks_room: bool,
}

impl Receiving {
    fn new(last: EntryId, engine: Arc<dyn Engine>, loader: Loader) -> Receiving {
        let committed = loader.loaded();
        Receiving { last, engine, loader, committed, unsaved: None, lacks_room: false }
    }
}

pub(crate) struct Files {
    pub disk: BlockingDisk,
    snapshots: Snapshots,
    pub owner: String,
    pub config: ServiceConfig,
    pub tuning: Tuning,
    pub room: Room,
    receiving: Option<Receiving>,
    /// A job that runs after a pause, before all others: the chunks of a snapshot must stay in
    /// order. A commit cannot wait here, because only a later job makes room for it.
    pub(super) postponed: Option<super::Job>,
}

impl Files {
    pub fn new(env: &Env, owner: &str, config: ServiceConfig) -> Self {
        let disk = env.blocking_disk();
        let snapshots = Snapshots::new(env.disk(), owner);
        Files {
            disk,
            snapshots,
            owner: owner.into(),
            config,
            tuning: env.tuning(),
            room: Room::new(env),
            receiving: None,
            postponed: None,
        }
    }

    pub fn options<'a>(&'a self, name: &'a str) -> DiskOptions<'a> {
        let EngineConfig { cache_bytes, buffer_bytes, .. } = self.config.engine;
        // A snapshot arrives in order, and the old engine still has its cache.
        let cache_bytes =
            if name == INCOMING { cache_bytes.min(buffer_bytes) } else { cache_bytes };
        DiskOptions { name, owner: &self.owner, cache_bytes }
    }

    /// Opens the file of a disk engine, unless an earlier boot has found damage in it.
    pub fn open(&self, name: &str) -> Result<Stored, EngineError> {
        self.check_note(name)?;
        self.open_despite_damage(name)
    }

    /// Fails if [`Files::mark_damage`] has left a note about this file.
    pub fn check_note(&self, name: &str) -> Result<(), EngineError> {
        match self.disk.read(&format!("{name}{DAMAGED}")) {
            Err(DiskError::NotFound(_)) => Ok(()),
            detail => {
                let detail = String::from_utf8_lossy(&detail?).into();
                Err(EngineError::Damaged { file: name.into(), detail })
            }
        }
    }

    pub fn open_despite_damage(&self, name: &str) -> Result<Stored, EngineError> {
        let engine =
            DiskEngine::open_tuned(self.disk.open(name)?, self.options(name), &self.tuning)?;
        Stored::latest(engine, Some(name.into()))
    }

    /// If this error is damage to a file, leaves a note for the next boot: a start reads few pages,
    /// and would not notice. The file itself stays, because it may be the last copy of the state.
    pub fn mark_damage(&self, error: &EngineError) -> Result<(), DiskError> {
        let EngineError::Damaged { file, detail } = error else { return Ok(()) };
        let note = self.disk.create(&format!("{file}{DAMAGED}"))?;
        note.write_at(0, detail.as_bytes())?;
        note.sync()?;
        self.disk.sync_dir()
    }

    /// Commits a batch to the engine of `previous`, and makes the result durable if there is room.
    /// Otherwise `retry` says when the next attempt is due. `None`: the disk engine has no room,
    /// and the memory has none for further changes.
    pub(super) fn commit(
        &self,
        previous: &Stored,
        batch: &Arc<Batch>,
        retry: Retry,
    ) -> Result<Option<Stored>, EngineError> {
        let Stored { engine, file, unsaved, .. } = previous;
        let merged = unsaved.as_ref().map(|earlier| Arc::new(earlier.batch.followed_by(batch)));
        let batch = merged.as_ref().unwrap_or(batch);
        if bug!(self, AppliedIndexOutsideBatch) {
            engine.commit(&Batch { label: previous.label, ..Batch::clone(batch) })?;
        } else if bug!(self, SessionsOutsideBatch) {
            let head = Some(previous.checkpoint().head);
            engine.commit(&Batch { head, ..Batch::clone(batch) })?;
        }
        let index = batch.label.index;
        let room = self.room.for_files();
        if file.is_some() {
            self.room.claim_for_changes(index);
        }
        let Some(checkpoint) = engine.commit_within(batch, room)? else {
            let bytes = batch.row_bytes();
            if bytes > UNSAVED_BUFFERS * self.config.engine.buffer_bytes {
                self.room.block();
                return Ok(None);
            }
            self.room.drop_claim();
            let base = unsaved.as_ref().map_or(&previous.view, |it| &it.base).clone();
            let batch = batch.clone();
            let changes = UnsavedChanges { base, batch, bytes, room: self.room.for_files(), retry };
            return Ok(Some(previous.with_unsaved(changes)));
        };
        let mut stored = Stored::new(checkpoint, engine.clone(), file.clone());
        stored.is_saved = file.is_some() || stored.snapshot_bytes() <= self.room.for_files();
        if file.is_none() && stored.is_saved {
            self.room.claim(index, stored.snapshot_bytes());
            match self.write_snapshot(&stored) {
                // Another program has taken the room meanwhile. The draft is removed.
                Err(DiskError::Full(_)) if self.room.is_known() => {
                    stored.is_saved = false;
                    self.room.drop_claim();
                }
                written => written?,
            }
        }
        Ok(Some(stored))
    }

    fn write_snapshot(&self, stored: &Stored) -> Result<(), DiskError> {
        let snapshot = (storage::snapshot_id(stored.last()), stored.fixed_cost);
        let Checkpoint { head, view, .. } = stored.checkpoint();
        let mut encoder = Encoder::new(head);
        let written = self.snapshots.write_blocking(&self.disk, snapshot, |offset, length| {
            encoder.read((offset, length), |table, key| view.rows(table, key)).0
        });
        if self.room.is_known() && matches!(written, Err(DiskError::Full(_))) {
            // If this fails too, the next start removes the draft.
            _ = self.remove(|name| name.starts_with("snap-") && name.ends_with(".tmp"));
        }
        written
    }

    // --- snapshots of other servers

    /// Continues the snapshot that an earlier boot was receiving, if it is newer than `base`.
    pub fn resume(&mut self, base: Index) -> Result<Option<Incoming>, DiskError> {
        if !self.disk.list()?.iter().any(|name| name == INCOMING) {
            return Ok(None);
        }
        let is_useful = |draft: &Stored| self.is_as_configured(draft) && draft.last().index > base;
        // A crash can leave a file without a commit. Whatever is wrong, the leader can start again.
        let draft = self.open(INCOMING).ok().filter(is_useful);
        let received = draft.as_ref().and_then(|draft| draft.label.received);
        let Some((draft, received)) = draft.zip(received) else {
            return self.remove(|name| name.starts_with(INCOMING)).map(|()| None);
        };
        let last = draft.last();
        let loader = Loader::resume(received);
        self.room.set_received(received);
        self.receiving =
            Some(Receiving { committed: received, ..Receiving::new(last, draft.engine, loader) });
        Ok(Some(Incoming { last, received }))
    }

    /// Adds a chunk to a new engine. After the last chunk, returns its durable checkpoint.
    pub fn receive(&mut self, chunk: &ReceivedChunk) -> Result<Option<Stored>, EngineError> {
        if chunk.offset == 0 {
            let previous = self.receiving.take();
            let engine = match previous {
                Some(previous) if bug!(self, PartialSnapshotKept) => previous.engine,
                _ => {
                    // The old engine must close its file first.
                    drop(previous);
                    self.new_engine()?
                }
            };
            self.receiving = Some(Receiving::new(chunk.snapshot, engine, Loader::default()));
        }
        let receiving = self.receiving.as_mut().ok_or(Malformed)?;
        receiving.loader.push(&chunk.data)?;
        let EntryId { term, index } = receiving.last;
        let loaded = receiving.loader.loaded();
        if chunk.done {
            receiving.loader.check_end()?;
        } else if loaded - receiving.committed < self.config.engine.snapshot_batch_bytes() {
            return Ok(None);
        }
        let label = Label { index, term, received: (!chunk.done).then_some(loaded) };
        receiving.unsaved = Some(receiving.loader.take_batch(label));
        self.save_received()
    }

    /// Whether [`Files::save_received`] has failed only for lack of room, and can be repeated.
    pub(super) fn can_save_later(&self) -> bool {
        self.room.is_known() && self.receiving.as_ref().is_some_and(|it| it.lacks_room)
    }

    /// Repeats [`Files::save_received`] if the disk shows room. A vain attempt would fill the disk.
    pub(super) fn save_received_again(&mut self) -> Result<Option<Stored>, EngineError> {
        let Receiving { loader, committed, .. } = self.receiving.as_ref().ok_or(Malformed)?;
        let written = if self.config.engine.kind == EngineKind::Disk { *committed } else { 0 };
        if !self.room.fits_above_floor(loader.loaded() - written) {
            return Err(DiskError::Full(INCOMING.into()).into());
        }
        self.save_received()
    }

    /// Commits the loaded chunks. After the last one, returns the durable checkpoint.
    fn save_received(&mut self) -> Result<Option<Stored>, EngineError> {
        let receiving = self.receiving.as_mut().ok_or(Malformed)?;
        let batch = receiving.unsaved.as_ref().ok_or(Malformed)?;
        let engine = &receiving.engine;
        receiving.lacks_room = false;
        let checkpoint = match self.room.is_known() {
            true => engine.commit_unless_full(batch)?,
            false => Some(engine.commit(batch)?),
        };
        receiving.lacks_room = checkpoint.is_none();
        let checkpoint = checkpoint.ok_or_else(|| DiskError::Full(INCOMING.into()))?;
        let is_on_disk = self.config.engine.kind == EngineKind::Disk;
        if let Some(loaded) = batch.label.received {
            receiving.committed = loaded;
            receiving.unsaved = None;
            if is_on_disk {
                self.room.set_received(loaded);
            }
            return Ok(None);
        }
        // The disk engine must close its file, which then needs no more room.
        let engine = engine.clone();
        let receiving = self.receiving.take().filter(|_| !is_on_disk);
        let complete = self.finish(checkpoint, engine);
        if matches!(complete, Err(EngineError::Disk(DiskError::Full(_)))) {
            self.receiving = receiving.map(|it| Receiving { lacks_room: true, ..it });
        } else {
            self.room.set_received(0);
        }
        complete.map(Some)
    }

    /// Gives up the snapshot that is being received, if it has filled the disk. Otherwise the node
    /// might have no room to start again.
    pub fn make_room(&mut self, error: &EngineError) {
        if matches!(error, EngineError::Disk(DiskError::Full(_))) {
            self.receiving = None;
            // The node stops in any case.
            _ = self.remove(|name| name == INCOMING);
        }
    }

    pub fn new_engine(&self) -> Result<Arc<dyn Engine>, EngineError> {
        Ok(match self.config.engine.kind {
            EngineKind::Memory => Arc::new(MemoryEngine::default()),
            EngineKind::Disk => {
                let file = self.disk.create(INCOMING)?;
                // Otherwise a power failure could take the name, and with it all that is received.
                self.disk.sync_dir()?;
                Arc::new(DiskEngine::create_tuned(file, self.options(INCOMING), &self.tuning)?)
            }
        })
    }

    /// Gives a completely received snapshot its final name.
    pub fn finish(
        &self,
        checkpoint: Checkpoint,
        engine: Arc<dyn Engine>,
    ) -> Result<Stored, EngineError> {
        if self.config.engine.kind == EngineKind::Memory {
            let stored = Stored::new(checkpoint, engine, None);
            self.write_snapshot(&stored)?;
            return Ok(stored);
        }
        let first = checkpoint.label.index;
        let name = engine_name(first);
        drop((checkpoint, engine));
        self.disk.rename(INCOMING, &name)?;
        if !(bug!(self, SwitchBeforeSync) && first != Index(0)) {
            self.disk.sync_dir()?;
        }
        // The file may have replaced a damaged one.
        self.remove(|other| other.strip_suffix(DAMAGED) == Some(&name))?;
        self.open(&name)
    }

    fn is_as_configured(&self, stored: &Stored) -> bool {
        stored.file.is_some() == (self.config.engine.kind == EngineKind::Disk)
    }

    /// Copies a checkpoint into the configured engine, if it is in the other one. The original
    /// stays in force until the whole copy is durable.
    pub fn convert(&mut self, stored: Stored) -> Result<Stored, EngineError> {
        if self.is_as_configured(&stored) {
            return Ok(stored);
        }
        let mut offset = 0;
        let length = stream::copy_chunk_size(&self.tuning) as u64;
        loop {
            let (data, done) = stored.read(offset, length, &self.tuning)?;
            let chunk = ReceivedChunk { snapshot: stored.last(), offset, done, data };
            offset += chunk.data.len() as u64;
            if let Some(copy) = self.receive(&chunk).inspect_err(|error| self.make_room(error))? {
                return Ok(copy);
            }
        }
    }

    /// Like [`Files::convert`], for a snapshot file that may not fit into memory. `None` unless the
    /// disk engine is configured and the file is intact.
    pub fn convert_file(&mut self, snapshot: EntryId) -> Result<Option<Stored>, EngineError> {
        if self.config.engine.kind != EngineKind::Disk {
            return Ok(None);
        }
        let mut offset = 0;
        for (data, done) in
            self.snapshots.chunks_blocking(&self.disk, storage::snapshot_id(snapshot))
        {
            let chunk = ReceivedChunk { snapshot, offset, done, data: data.into() };
            offset += chunk.data.len() as u64;
            if let Some(copy) = self.receive(&chunk).inspect_err(|error| self.make_room(error))? {
                return Ok(Some(copy));
            }
        }
        self.remove_incoming_up_to(snapshot)?;
        Ok(None)
    }

    // --- files that are no longer needed

    fn remove(&self, is_obsolete: impl Fn(&str) -> bool) -> Result<(), DiskError> {
        let names = self.disk.list()?;
        names.iter().filter(|name| is_obsolete(name)).try_for_each(|name| self.disk.remove(name))
    }

    /// Removes the snapshot that is being received, unless it reaches beyond this entry.
    pub(super) fn remove_incoming_up_to(&mut self, last: EntryId) -> Result<(), DiskError> {
        if self.receiving.take_if(|it| it.last.index <= last.index).is_some() {
            self.remove(|name| name == INCOMING)?;
            self.room.set_received(0);
        }
        Ok(())
    }

    /// The log has recorded a checkpoint: removes older snapshots, whole or partial.
    pub fn remove_snapshots_before(&mut self, last: EntryId) -> Result<(), DiskError> {
        self.remove_incoming_up_to(last)?;
        self.remove(|name| {
            SnapshotId::parse(name).is_some_and(|SnapshotId(index, _)| index < last.index.0)
        })?;
        self.room.release(last.index);
        // Raft may just have removed an old log. With the disk engine, nothing else would make that
        // durable.
        if self.config.engine.kind == EngineKind::Disk { self.disk.sync_dir() } else { Ok(()) }
    }

    /// The service has switched to the engine in this file: removes older engines.
    pub fn remove_engines_before(&self, file: &str) -> Result<(), DiskError> {
        let first = parse_engine_name(file);
        self.remove(|name| parse_engine_name(name).is_some_and(|other| Some(other) < first))
    }

    /// Durably removes all checkpoints except this one.
    pub fn remove_others(&self, kept: &Stored) -> Result<(), DiskError> {
        let snapshot = storage::snapshot_id(kept.last());
        let is_kept = |name: &str| match &kept.file {
            Some(file) => name == file,
            None => SnapshotId::parse(name) == Some(snapshot) && kept.last() != EntryId::ZERO,
        };
        let is_obsolete = |name: &str| {
            (name.starts_with("state-") || SnapshotId::parse(name).is_some()) && !is_kept(name)
        };
        if self.disk.list()?.iter().any(|name| is_obsolete(name)) {
            self.remove(is_obsolete)?;
            self.disk.sync_dir()?;
        }
        Ok(())
    }
}
