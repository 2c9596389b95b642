//! Writes what is left of a cluster with a lost majority to a backup.

use super::BackupError;
use super::file::{BackupWriter, through_draft};
use crate::client::Client;
use futures::future::BoxFuture;
use shardlab::internal::cluster::{BackupSink, RecoveryReport, SavedKey};
use std::path::{Path, PathBuf};

/// Saves all keys that the running servers have, or without a path only counts them. Returns the
/// report and the number of keys. `None` if no majority is lost: then there is no file.
///
/// # Errors
/// [`BackupError`].
#[inline(never)]
pub fn save_survivors<'a>(
    client: &'a Client,
    path: Option<&'a Path>,
) -> BoxFuture<'a, Result<Option<(RecoveryReport, u64)>, BackupError>> {
    Box::pin(async move {
        let Some(path) = path else {
            let mut keys = KeyCounter(0);
            return Ok(client
                .procedures()
                .recover(&mut keys)
                .await?
                .map(|report| (report, keys.0)));
        };
        // The error `None` discards the draft.
        let save = |draft: PathBuf| async move {
            let mut writer = BackupWriter::create(&draft)?;
            let report =
                client.procedures().recover(&mut writer).await.map_err(BackupError::from)?;
            let report = report.ok_or(None)?;
            let coverage =
                writer.finish(client.cluster_id(), report.shards, report.missing.clone())?;
            Ok::<_, Option<BackupError>>(Some((report, coverage.summary.keys)))
        };
        through_draft(path, save).await.or_else(|error| error.map_or(Ok(None), Err))
    })
}

struct KeyCounter(u64);

impl BackupSink for KeyCounter {
    type Position = u64;
    type Error = BackupError;

    fn position(&self) -> u64 {
        self.0
    }

    fn append(&mut self, keys: Vec<SavedKey>) -> Result<(), BackupError> {
        self.0 += keys.len() as u64;
        Ok(())
    }

    fn discard_after(&mut self, position: u64) -> Result<(), BackupError> {
        self.0 = position;
        Ok(())
    }
}
