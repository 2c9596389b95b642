//! How a node finds its log and its checkpoint, and what it does if the checkpoint is damaged.
//!
//! The node may have one of only two copies of a write. So it keeps every object that it can still
//! read. Anti-entropy brings the others back, because the digests then differ. A snapshot of the
//! memory engine is readable only as a whole.

use super::RingStorage;
use super::log::{RingLog, RingLogRecord};
use crate::engine::{Checkpoint, EngineError, Label, MemoryEngine};
use crate::raft::{EntryId, storage::snapshot_id};
use crate::ring::message::encode;
use crate::ring::store::{ObjectStore, readable_objects};
use crate::ring::{RingConfig, RingNode, RingView};
use crate::rsm::storage::{Files, Stored, engine_file, run_job};
use crate::rsm::{EngineConfig, ServiceConfig};
use labrpc::persister::{Persister, SnapshotId};
use labrpc::{Env, Event, Index};
use std::sync::{Arc, Mutex};

/// The name under which a checkpoint stays if the node cannot open it at all.
const UNREADABLE: &str = "state.unreadable";

/// All that a node needs to start.
pub(in crate::ring) struct RingStart {
    pub env: Env,
    pub owner: String,
    pub config: Arc<RingConfig>,
    pub engine: EngineConfig,
    pub has_mirror: bool,
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

impl RingStart {
    pub async fn recover(&self) -> Result<(RingNode, RingStorage), String> {
        let service = ServiceConfig { engine: self.engine, ..ServiceConfig::default() };
        let files = Arc::new(Mutex::new(Files::new(&self.env, &self.owner, service)));
        // The first attempt can meet damage in any read. It leaves a note for the second one.
        match self.attempt(files.clone()).await? {
            Err(error @ EngineError::Damaged { .. }) => {
                let note = move |files: &mut Files| Ok(files.mark_damage(&error)?);
                run_job(&self.env, &files, note).await.map_err(text)?;
                self.attempt(files).await?.map_err(text)
            }
            result => result.map_err(text),
        }
    }

    async fn attempt(
        &self,
        files: Arc<Mutex<Files>>,
    ) -> Result<Result<(RingNode, RingStorage), EngineError>, String> {
        let RingStart { env, owner, config, .. } = self;
        let (mut persister, records) =
            Persister::open(env.disk(), owner, None).await.map_err(text)?;
        let RingLog { checkpoint, changes, members, refusal, stamps } = RingLog::read(&records)?;
        drop(records);
        if let Some(why) = refusal {
            return Err(why);
        }
        let view = RingView::new(config, members.unwrap_or_else(|| config.seeds.clone()));
        let stored = match self.find(&files, &persister, checkpoint).await? {
            Ok(stored) => stored,
            Err(why) => self.repair(&files, checkpoint, why).await?,
        };
        if stored.last().index != checkpoint {
            let record = encode(&RingLogRecord::Checkpoint(stored.last().index));
            persister.append_and_sync([&record[..]].into_iter()).await.map_err(text)?;
        }
        let prepare = move |files: &mut Files| {
            files.resume(Index(u64::MAX))?;
            let stored = files.convert(stored)?;
            files.remove_others(&stored)?;
            Ok(stored)
        };
        Ok(run_job(env, &files, prepare).await.and_then(|stored| {
            let mut store = ObjectStore::open(&stored.checkpoint(), &view, self.has_mirror)?;
            changes.into_iter().for_each(|record| store.replay(&view, record));
            // A node that repairs itself starts twice in one boot.
            let rng = env.rng(&format!("ring {}", env.next_id_in_boot()));
            let settings = (config.clone(), env.tuning());
            let state = (view, store, stamps);
            let node = RingNode::recovered(settings, state, env.now(), rng);
            node.store.check()?;
            Ok((node, RingStorage::new(self, files, persister, stored)))
        }))
    }

    /// The checkpoint with this number, or a later one. The inner error says what is damaged.
    async fn find(
        &self,
        files: &Arc<Mutex<Files>>,
        persister: &Persister,
        index: Index,
    ) -> Result<Result<Stored, String>, String> {
        let names = self.env.disk().list().await.map_err(text)?;
        if let Some(name) = engine_file(&names, index).cloned() {
            match run_job(&self.env, files, move |files| files.open(&name)).await {
                Ok(stored) if stored.last().index >= index => return Ok(Ok(stored)),
                Ok(_) => {}
                Err(error @ EngineError::Damaged { .. }) => return Ok(Err(text(error))),
                Err(error) => return Err(text(error)),
            }
        }
        let engine = if index == Index(0) {
            MemoryEngine::default()
        } else {
            let stream = match persister.snapshots().read(snapshot_of(index)).await {
                Err(error) if error.is_repairable() => return Ok(Err(error.problem())),
                stream => stream.map_err(text)?,
            };
            let label = Label { index, ..Label::default() };
            MemoryEngine::load_tuned(label, &stream, &self.env.tuning()).map_err(text)?
        };
        Stored::latest(engine, None).map(Ok).map_err(text)
    }

    async fn repair(
        &self,
        files: &Arc<Mutex<Files>>,
        index: Index,
        why: String,
    ) -> Result<Stored, String> {
        if self.config.n == 1 {
            return Err(format!("{why}, and with N = 1 no node has a copy: restore a backup"));
        }
        self.env.emit(&Event::RepairStarted { why });
        let view = RingView::new(&self.config, self.config.seeds.clone());
        let copy = run_job(&self.env, files, move |files| copy_readable(files, index, &view));
        let stored = copy.await.map_err(text)?;
        self.env.emit(&Event::Repaired { index });
        Ok(stored)
    }
}

fn snapshot_of(index: Index) -> SnapshotId {
    snapshot_id(EntryId { index, ..EntryId::ZERO })
}

/// Builds the checkpoint with this number again. The damaged one stays until the copy is durable.
fn copy_readable(files: &mut Files, index: Index, view: &RingView) -> Result<Stored, EngineError> {
    let names = files.disk.list()?;
    let mut damaged = Checkpoint::default();
    let snapshot = names.iter().find(|name| SnapshotId::parse(name) == Some(snapshot_of(index)));
    if let Some(name) = engine_file(&names, index) {
        match files.open_despite_damage(name) {
            Err(EngineError::Damaged { .. }) => files.disk.rename(name, UNREADABLE)?,
            // An old copy of this file alone may have deleted keys, and no stamp would show that.
            Ok(old) if old.last().index < index => files.disk.rename(name, UNREADABLE)?,
            opened => damaged = opened?.checkpoint(),
        }
    } else if let Some(name) = snapshot {
        files.disk.rename(name, UNREADABLE)?;
    }
    let label = Label { index, ..Label::default() };
    let mut store = ObjectStore::new(false);
    let engine = files.new_engine()?;
    let commit = |store: &mut ObjectStore| {
        let batch = store.take_batch(label);
        engine.commit(&batch).inspect(|checkpoint| store.attach(&checkpoint.view))
    };
    for (key, object) in readable_objects(&damaged.view) {
        store.put(view, &key, object, None);
        if store.changed_bytes > 2 * files.config.engine.buffer_bytes {
            commit(&mut store).inspect_err(|error| files.make_room(error))?;
        }
    }
    damaged.view.check()?;
    let checkpoint = commit(&mut store).inspect_err(|error| files.make_room(error))?;
    drop((store, damaged));
    files.finish(checkpoint, engine)
}
