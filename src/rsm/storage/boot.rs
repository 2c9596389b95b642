//! How a server finds its log and its state when it starts.
//!
//! A checkpoint becomes durable before the log records it. So after a crash, the disk engine can be
//! ahead of the start of the log, but never behind it. The server then records that checkpoint
//! first, and applies only the entries after it.

use super::files::{Files, engine_file};
use super::repair::Repair;
use super::stored::Stored;
use crate::engine::{EngineError, Label, MemoryEngine};
use crate::raft::{self, BootError, EntryId, Incoming, Recovery, SnapshotMeta, storage};
use crate::rsm::bugs::bug;
use labrpc::persister::{MissingPart, RecoveryError};
use labrpc::{Env, Event, lock};
use std::sync::{Arc, Mutex};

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
        if error.is_repairable() {
            Problem::Damaged(error.problem())
        } else {
            Problem::Other(error.into())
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

/// What a server starts with.
pub(super) struct Booted {
    pub recovery: Recovery,
    /// The checkpoint at which the log begins, in the configured engine.
    pub stored: Stored,
    /// The snapshot that the server was receiving.
    pub incoming: Option<Incoming>,
}

/// Reads the files of a server, and repairs them if necessary.
pub(super) async fn boot(
    env: &Env,
    files: &Arc<Mutex<Files>>,
    (config, options): (raft::Config, raft::DriverOptions),
) -> Result<Booted, BootError> {
    let peers = config.membership.members().chain(options.peers.iter().copied()).collect();
    let repair = Repair { env, files, peers };
    let attempt = |has_new_log| {
        let read = Recovery::read(env, config.clone(), options.clone());
        let repair = &repair;
        async move { Boot { env, files, recovery: read.await? }.run(repair, has_new_log).await }
    };
    match attempt(false).await {
        Err(BootError::Refused(error)) if error.is_lost_log() => {
            repair.replace_log(&error.problem(), &options).await?;
            attempt(true).await
        }
        booted => booted,
    }
}

struct Boot<'a> {
    env: &'a Env,
    files: &'a Arc<Mutex<Files>>,
    recovery: Recovery,
}

impl Boot<'_> {
    async fn run(mut self, repair: &Repair<'_>, has_new_log: bool) -> Result<Booted, BootError> {
        let found = match self.find().await {
            Ok(found) => Ok(found),
            Err(Problem::Damaged(why)) => Err(why),
            Err(Problem::Other(error)) => return Err(error),
        };
        let is_repair = found.is_err() || has_new_log;
        let (stored, meta) = match found {
            Ok(found) => found,
            Err(why) => repair.replace_state(&why, &self.recovery).await?,
        };
        let stored = if bug!(lock(self.files), ReplayTwice) {
            let mut checkpoint = stored.checkpoint();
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
        Ok(Booted { recovery: self.recovery, stored, incoming })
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
            None if let Some(copy) =
                self.with_files(move |files| files.convert_file(base)).await? =>
            {
                copy
            }
            None => {
                let stream = self.recovery.snapshots().read(storage::snapshot_id(base)).await?;
                let label = Label { index: base.index, term: base.term, received: None };
                Stored::latest(MemoryEngine::load_tuned(label, &stream, &self.env.tuning())?, None)?
            }
        };
        let last = stored.last();
        // A server applies only durable entries. So the log has lost some, and perhaps a vote.
        let membership = self.recovery.membership_at(last).cloned().ok_or_else(|| {
            let missing = MissingPart::Entry(last.index);
            let present = "a state that includes it".into();
            Problem::Other(RecoveryError::Missing { missing, present }.into())
        })?;
        Ok((stored, SnapshotMeta { last, membership }))
    }
}
