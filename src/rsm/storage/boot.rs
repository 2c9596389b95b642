//! How a server finds its state when it starts, and how it replaces a damaged one.
//!
//! A checkpoint becomes durable before the log records it. So after a crash, the disk engine can be
//! ahead of the start of the log, but never behind it. The server then records that checkpoint
//! first, and applies only the entries after it.
//!
//! # Repair
//!
//! What a server has promised is in its log: its term, its vote and its entries. Its state is only
//! a result of committed entries, so any server of the group can replace it, with a checkpoint that
//! reaches the start of the log. Until then the server takes no part in Raft, as if it were down.
//! (Alagappan et al., *Protocol-Aware Recovery for Consensus-Based Storage*, 2018.)

use super::files::{Files, Stored, engine_file};
use crate::engine::{EngineError, Label, MemoryEngine};
use crate::raft::{BootError, EntryId, Incoming, ReceivedChunk, Recovery, SnapshotMeta, storage};
use crate::rsm::bugs::bug;
use crate::rsm::download::Download;
use labrpc::persister::RecoveryError;
use labrpc::{Env, Event, lock};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A repair fails if the group sends nothing for this long.
const REPAIR_PATIENCE: Duration = Duration::from_secs(30);

/// Why a state was not found.
enum Problem {
    /// The group can replace it.
    Damaged(String),
    Other(BootError),
}

impl From<EngineError> for Problem {
    fn from(error: EngineError) -> Problem {
        match error {
            EngineError::Damaged { .. } => Problem::Damaged(error.to_string()),
            error => Problem::Other(error.into()),
        }
    }
}

impl From<RecoveryError> for Problem {
    fn from(error: RecoveryError) -> Problem {
        match error {
            RecoveryError::Damaged { file, damage } => {
                Problem::Damaged(format!("`{file}` is {damage}"))
            }
            RecoveryError::Missing { missing, .. } => {
                Problem::Damaged(format!("the {missing} is missing, and no engine reaches it"))
            }
            error => Problem::Other(error.into()),
        }
    }
}

impl From<EngineError> for BootError {
    fn from(error: EngineError) -> BootError {
        match error {
            EngineError::Disk(error) => RecoveryError::Disk(error).into(),
            error => BootError::Service(format!("cannot use the state of the service: {error}")),
        }
    }
}

pub(super) struct Boot<'a> {
    pub env: &'a Env,
    pub files: &'a Arc<Mutex<Files>>,
    pub recovery: &'a mut Recovery,
}

impl Boot<'_> {
    /// Returns the checkpoint at which the log now begins, in the configured engine, and the
    /// snapshot that the server was receiving.
    pub async fn run(self) -> Result<(Stored, Option<Incoming>), BootError> {
        let found = match self.find().await {
            Ok(found) => Ok(found),
            Err(Problem::Damaged(why)) => Err(why),
            Err(Problem::Other(error)) => return Err(error),
        };
        let is_repair = found.is_err();
        let (stored, meta) = match found {
            Ok(found) => found,
            Err(why) => self.repair(why).await?,
        };
        let stored = if bug!(lock(self.files), ReplayTwice) {
            let mut checkpoint = stored.checkpoint;
            let EntryId { term, index } = self.recovery.saved().base();
            checkpoint.label = Label { index, term, received: None };
            Stored::new(checkpoint, stored.engine, stored.file)
        } else {
            self.recovery.record_snapshot(meta).await.map_err(RecoveryError::from)?;
            stored
        };
        let prepare = move |files: &mut Files| {
            let stored = files.convert(stored)?;
            files.remove_others(&stored)?;
            let incoming = files.resume(stored.last().index)?;
            Ok((stored, incoming))
        };
        let (stored, incoming) = self.with_files(prepare).await?;
        if is_repair {
            self.env.emit(&Event::Repaired { index: stored.last().index });
        }
        Ok((stored, incoming))
    }

    async fn with_files<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Files) -> Result<T, EngineError> + Send + 'static,
    ) -> Result<T, EngineError> {
        super::run_job(self.env, self.files, job).await
    }

    /// The newest checkpoint on the disk. It must lie between the start and the end of the log.
    async fn find(&self) -> Result<(Stored, SnapshotMeta), Problem> {
        let base = self.recovery.saved().base();
        let names = self.env.disk().list().await.map_err(RecoveryError::from)?;
        let in_engine = match engine_file(&names, base.index).cloned() {
            Some(name) => Some(self.with_files(move |files| files.open(&name)).await?),
            None => None,
        };
        let stored = match in_engine.filter(|stored| stored.last().index >= base.index) {
            Some(stored) => stored,
            None if base == EntryId::ZERO => Stored::latest(MemoryEngine::default(), None)?,
            None => {
                let stream = self.recovery.snapshots().read(storage::snapshot_id(base)).await?;
                let label = Label { index: base.index, term: base.term, received: None };
                Stored::latest(MemoryEngine::load(label, &stream)?, None)?
            }
        };
        let last = stored.last();
        // A server applies only durable entries. So the log has lost some, and perhaps a vote.
        let membership = self.recovery.membership_at(last).cloned().ok_or_else(|| {
            let missing = format!("entry {last} of the log");
            let present = "a state that includes it".into();
            Problem::Other(RecoveryError::Missing { missing, present }.into())
        })?;
        Ok((stored, SnapshotMeta { last, membership }))
    }

    /// Gets a checkpoint from another server of the group.
    async fn repair(&self, why: String) -> Result<(Stored, SnapshotMeta), BootError> {
        self.env.emit(&Event::RepairStarted { why: why.clone() });
        let (base, last) = (self.recovery.saved().base(), self.recovery.saved().last());
        if base == EntryId::ZERO {
            // The log still has every entry.
            return Ok((Stored::latest(MemoryEngine::default(), None)?, SnapshotMeta::default()));
        }
        let memberships = [last, base].map(|id| self.recovery.membership_at(id));
        let members = memberships.into_iter().flatten().flat_map(|it| it.members());
        let mut servers: Vec<_> = members.filter(|server| *server != self.env.id()).collect();
        servers.sort_unstable();
        servers.dedup();
        let mut download = Download::new(self.env.clone(), servers, base.index, REPAIR_PATIENCE);
        loop {
            let chunk = download.next_chunk().await.map_err(|error| {
                BootError::Service(format!(
                    "{why}, and {error}. Start another server of the group and then this one, or \
                     restore a backup"
                ))
            })?;
            let (meta, offset, done, data) = (chunk.snapshot, chunk.offset, chunk.done, chunk.data);
            let chunk = ReceivedChunk { snapshot: meta.last, offset, done, data };
            if let Some(stored) = self.with_files(move |files| files.receive(&chunk)).await? {
                return Ok((stored, meta));
            }
        }
    }
}
