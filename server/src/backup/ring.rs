//! The files of a ring's backups. The procedures of the ring read and write the keys.

use super::BackupError;
use super::file::{BackupReader, BackupWriter, Part, through_draft};
use crate::ring::connection::ring_access;
use crate::ring::{RingConnection, RingFile};
use bytes::Bytes;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use shardlab::ring::operations as procedures;
use shardlab::ring::{Object, RingError};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// A part ends after this many bytes.
const PART_BYTES: u64 = 1 << 20;

/// What the backup of a ring contains.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RingSummary {
    /// The id of the ring.
    pub ring: u64,
    /// A ring with other prefixes would drop siblings, or find new ones.
    pub lww_prefixes: BTreeSet<String>,
    pub keys: u64,
    /// The size of all keys and values.
    pub bytes: u64,
}

/// Why the backup of a ring was not written or restored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RingBackupError {
    #[error(transparent)]
    File(#[from] BackupError),
    #[error(transparent)]
    Ring(#[from] RingError),
}

impl RingSummary {
    fn count(&mut self, objects: &[(Bytes, Object)]) {
        for (key, object) in objects {
            self.keys += 1;
            self.bytes += object.values().iter().chain([key]).map(Bytes::len).sum::<usize>() as u64;
        }
    }
}

/// Writes a backup. The file appears, durably, only when it is complete.
///
/// # Errors
/// [`RingBackupError`].
pub async fn save(
    file: &RingFile,
    ring: &RingConnection,
    path: &Path,
) -> Result<RingSummary, RingBackupError> {
    save_boxed(file, ring, path).await
}

#[inline(never)]
fn save_boxed<'a>(
    file: &'a RingFile,
    ring: &'a RingConnection,
    path: &'a Path,
) -> BoxFuture<'a, Result<RingSummary, RingBackupError>> {
    Box::pin(async move {
        let lww_prefixes = file.lww_prefixes.iter().cloned().collect();
        let mut summary = RingSummary { ring: file.ring, lww_prefixes, keys: 0, bytes: 0 };
        let write = |draft: PathBuf| async move {
            let (mut writer, mut part, mut size) =
                (BackupWriter::for_ring(file, &draft, path)?, Vec::new(), 0);
            let save = |objects: Vec<(Bytes, Object)>| {
                summary.count(&objects);
                for (key, object) in objects {
                    size += key.len() as u64 + object.size();
                    part.push((key, object));
                    if size >= PART_BYTES {
                        writer.write(&Part::Objects(std::mem::take(&mut part)))?;
                        size = 0;
                    }
                }
                Ok::<(), RingBackupError>(())
            };
            procedures::back_up(ring_access(ring), save).await?;
            writer.write(&Part::Objects(part))?;
            writer.write(&Part::RingEnd(summary.clone()))?;
            writer.sync()?;
            Ok(summary)
        };
        through_draft(path, write).await
    })
}

/// Reads a whole backup, and verifies its checksums and totals.
///
/// # Errors
/// [`BackupError::File`], [`BackupError::Damaged`].
pub fn verify(path: &Path) -> Result<RingSummary, BackupError> {
    let (mut reader, mut counted) = (BackupReader::for_ring(path)?, RingSummary::default());
    loop {
        match reader.next_part()? {
            Part::Objects(objects) => counted.count(&objects),
            Part::RingEnd(end) if (end.keys, end.bytes) == (counted.keys, counted.bytes) => {
                return reader.check_end().map(|()| end);
            }
            _ => return Err(reader.damaged("its totals do not fit its keys")),
        }
    }
}

/// Merges a backup into a running ring. Call [`verify`] first, and compare the prefixes.
///
/// # Errors
/// [`RingBackupError`]. The ring may have a part of the keys.
pub async fn restore(ring: &RingConnection, path: &Path) -> Result<(), RingBackupError> {
    restore_boxed(ring, path).await
}

#[inline(never)]
fn restore_boxed<'a>(
    ring: &'a RingConnection,
    path: &'a Path,
) -> BoxFuture<'a, Result<(), RingBackupError>> {
    Box::pin(async move {
        let mut reader = BackupReader::for_ring(path)?;
        let next_part = || match reader.next_part()? {
            Part::Objects(objects) => Ok(Some(objects)),
            _ => Ok(None),
        };
        procedures::restore(ring_access(ring), next_part).await
    })
}
