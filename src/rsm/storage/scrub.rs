//! Scrubbing: a running server reads all its files and verifies their checksums.
//!
//! A server reads its log only when it starts, and some records of its engine never. Damage there
//! stays unnoticed until it is needed, and by then other copies may be damaged too.

use super::files::Files;
use super::stored::Stored;
use super::{Storage, transfer_time};
use crate::engine::{DiskEngine, DiskOptions, EngineError, ReadOnly, TableId};
use bytes::Bytes;
use labrpc::persister;
use labrpc::settings;
use labrpc::{BlockingDisk, DiskError};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// The running node may be the only one that can still provide the data.
pub(crate) const REPAIR_ADVICE: &str = "restart the node to repair it from its group; but if the \
                                        group has no majority without this node, first take a backup";
/// The bytes of rows that are verified between two pauses.
const STEP: u64 = 1 << 20;
/// After this time, a scrub continues in a newer checkpoint. The file grows while it keeps one.
const MAX_PIN: Duration = Duration::from_secs(2);
/// How often a file that seems damaged is read again.
const READ_ATTEMPTS: u32 = 4;

/// A key of a table.
type RowKey = (TableId, Bytes);

/// What a scrub has found so far.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ScrubReport {
    /// The files that were verified.
    pub files: Vec<String>,
    /// Their bytes. Of a disk engine, only the bytes of the state count.
    pub bytes: u64,
    /// One line for each damaged file, with what to do.
    pub problems: Vec<String>,
}

impl Storage {
    /// Verifies every record of the log, of the snapshots and of the state, at about
    /// `rate` bytes per second. Calls `progress` from time to time.
    ///
    /// The server continues even if a file is damaged. It repairs its files when it next starts.
    pub async fn scrub(&self, rate: u64, mut progress: impl FnMut(&ScrubReport)) -> ScrubReport {
        let mut report = ScrubReport::default();
        let listed = self.run(|files| Ok((files.disk.list()?, files.owner.clone())));
        let (names, owner) = listed.await;
        for name in names {
            let disk = self.env.blocking_disk();
            let file = name.clone();
            let owner = owner.clone();
            match self.env.run_blocking(move || verify_live_file(&disk, &file, &owner)).await {
                Ok(None) => continue,
                Ok(Some(bytes)) => {
                    report.bytes += bytes;
                    self.env.sleep(transfer_time(bytes, rate)).await;
                }
                Err(problem) => report.problems.push(problem),
            }
            report.files.push(name);
            progress(&report);
        }
        let Some(file) = self.newest().file.clone() else { return report };
        report.files.push(file);
        if let Err(error) = self.scrub_engine(rate, &mut report, &mut progress).await {
            let advice = match error {
                EngineError::Damaged { .. } => REPAIR_ADVICE,
                _ => "scrub again",
            };
            report.problems.push(format!("{error}; {advice}"));
            self.run(move |files| Ok(files.mark_damage(&error)?)).await;
        }
        report
    }

    async fn scrub_engine(
        &self,
        rate: u64,
        report: &mut ScrubReport,
        progress: &mut impl FnMut(&ScrubReport),
    ) -> Result<(), EngineError> {
        let step = settings::SCRUB_STEP_BYTES.limit(&self.env.tuning(), STEP);
        let mut next = Some(RowKey::default());
        while next.is_some() {
            let pinned = self.newest();
            let since = self.env.now();
            let Some(file) = pinned.file.clone() else { break };
            // In one job, so that both concern the same commit.
            let engine = pinned.engine.clone();
            let (_pin, stored) =
                self.run(move |files| Ok((engine.pin(), open_again(files, &file)))).await;
            let stored = Arc::new(stored?);
            while self.env.now().since(since) < MAX_PIN
                && let Some(from) = next.take()
            {
                let stored = stored.clone();
                let start = self.env.now();
                let read = self.env.run_blocking(move || read_rows(&stored, from, step)).await;
                // A snapshot has replaced the engine, and the old file may be gone.
                if self.newest().file != pinned.file {
                    next = Some(RowKey::default());
                    break;
                }
                let bytes;
                (bytes, next) = read?;
                report.bytes += bytes;
                progress(report);
                self.env.sleep_until(start + transfer_time(bytes, rate)).await;
            }
        }
        Ok(())
    }
}

/// Reads about `step` bytes of rows. Returns their size, and the next row if there is one.
fn read_rows(
    stored: &Stored,
    (table, key): RowKey,
    step: u64,
) -> Result<(u64, Option<RowKey>), EngineError> {
    let view = &stored.view;
    let mut bytes = 0;
    let next = view.rows(table, key).find_map(|(table, key, value)| {
        let is_full = bytes >= step;
        bytes += if is_full { 0 } else { (key.len() + value.len()) as u64 };
        is_full.then_some((table, key))
    });
    view.check().map(|()| (bytes, next))
}

/// Opens a running engine a second time. Its own cache would hide damage in the file.
fn open_again(files: &Files, name: &str) -> Result<Stored, EngineError> {
    let file = files.disk.open(name)?;
    let file = ReadOnly(move |offset: u64, buffer: &mut [u8]| file.read_at(offset, buffer));
    let options = DiskOptions { cache_bytes: STEP, ..files.options(name) };
    Stored::latest(DiskEngine::open(Box::new(file), options)?, Some(name.into()))
}

/// A read of a preallocated log can miss a write and see later ones. Real damage stays.
fn verify_live_file(disk: &BlockingDisk, name: &str, owner: &str) -> Result<Option<u64>, String> {
    let verify = || verify_file(disk, name, owner);
    (0..READ_ATTEMPTS).find_map(|_| verify().ok()).map_or_else(verify, Ok)
}

/// Verifies a file of the persister, and returns its size. `None` for other files, and for one that
/// the server has just removed.
fn verify_file(disk: &BlockingDisk, name: &str, owner: &str) -> Result<Option<u64>, String> {
    if name.starts_with("state") || name.ends_with(".tmp") {
        return Ok(None);
    }
    let content = match disk.read(name) {
        Err(DiskError::NotFound(_)) => return Ok(None),
        Err(DiskError::Failed(_)) => {
            return Err(format!("the device cannot read `{name}`; {REPAIR_ADVICE}"));
        }
        content => content.map_err(|error| error.to_string())?,
    };
    persister::verify_file(name, &content, owner).map_err(|error| match error.is_repairable() {
        true => format!("{}; {REPAIR_ADVICE}", error.problem()),
        false => error.to_string(),
    })
}
