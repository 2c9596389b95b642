//! Writes the keys that the procedure of a backup delivers to a file.

use super::file::{BackupReader, BackupWriter, Position, file_error, through_draft};
use super::{BackupError, Coverage, Summary};
use crate::client::Client;
use futures::future::BoxFuture;
use shardlab::operations::{BackupSink, SaveError, SavedKey};
use shardlab::rsm::download::Unavailable;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Writes a backup of a running cluster. The file appears, durably, only when it is complete.
/// `patience` limits each wait for a group.
///
/// # Errors
/// [`BackupError`].
pub async fn save(
    client: &Client,
    path: &Path,
    patience: Duration,
) -> Result<Summary, BackupError> {
    Ok(BackupJob { client, patience, may_be_partial: false }.run(path).await?.summary)
}

/// Like [`save`], but leaves out the shards that no group serves in time, and then marks the backup
/// as partial. It also works without the controller.
///
/// # Errors
/// [`BackupError`], also if no shard is available, or if a partial backup would replace a complete
/// one.
pub async fn save_available(
    client: &Client,
    path: &Path,
    patience: Duration,
) -> Result<Coverage, BackupError> {
    BackupJob { client, patience, may_be_partial: true }.run(path).await
}

#[derive(Clone, Copy)]
struct BackupJob<'a> {
    client: &'a Client,
    patience: Duration,
    may_be_partial: bool,
}

impl<'a> BackupJob<'a> {
    #[inline(never)]
    fn run(self, path: &'a Path) -> BoxFuture<'a, Result<Coverage, BackupError>> {
        Box::pin(async move {
            let save = |draft: PathBuf| async move {
                let writer = BackupWriter::create(self.client, &draft, path).await?;
                let coverage = self.save_shards(writer).await?;
                let replaces_complete = || BackupReader::finds_complete(path);
                if !coverage.missing.is_empty() && replaces_complete() {
                    let problem =
                        "a partial backup does not replace a complete one; use another file";
                    return Err(file_error(path)(io::Error::other(problem)));
                }
                Ok(coverage)
            };
            through_draft(path, save).await
        })
    }

    async fn save_shards(self, mut writer: BackupWriter) -> Result<Coverage, BackupError> {
        let BackupJob { client, patience, may_be_partial } = self;
        let inventory = client.procedures().back_up(&mut writer, patience, may_be_partial).await?;
        writer.finish(client.cluster_id(), inventory)
    }
}

impl BackupSink for BackupWriter {
    type Position = Position;
    type Error = BackupError;

    fn position(&self) -> Position {
        self.position
    }

    fn append(&mut self, keys: Vec<SavedKey>) -> Result<(), BackupError> {
        self.write_keys(keys)
    }

    fn discard_after(&mut self, position: Position) -> Result<(), BackupError> {
        self.rewind(position)
    }
}

impl From<SaveError<BackupError>> for BackupError {
    fn from(error: SaveError<BackupError>) -> BackupError {
        match error {
            SaveError::Sink(error) => error,
            SaveError::Cluster(error) => BackupError::Client(error.into()),
            SaveError::Unavailable(group) => BackupError::Unavailable(group, Unavailable),
            SaveError::Unreadable(group) => BackupError::Unreadable(group),
            SaveError::NotUpgraded(_) | SaveError::Unsettled => {
                BackupError::Client(crate::client::ClientError::NotReady(error.to_string()))
            }
            SaveError::NotServed(shard) => BackupError::NotServed(shard),
        }
    }
}
