//! Writes the keys of a backup to a running cluster, which may have another number of shards.

use super::file::{BackupReader, Part};
use super::{BackupError, Coverage};
use crate::client::Client;
use futures::future::BoxFuture;
use shardlab::shardmaster::shard_of;
use std::path::Path;

/// Writes all keys of a backup to a cluster. What was left of a time to live begins now.
///
/// # Errors
/// [`BackupError`]. The cluster then has a part of the keys.
pub async fn restore(client: &Client, path: &Path) -> Result<(), BackupError> {
    restore_keys(client, path, &|_| true).await.map(drop)
}

/// Like [`restore`], but only for the shards that another backup lacks. Returns the number of keys.
///
/// # Errors
/// As for [`restore`].
pub async fn restore_rest(
    client: &Client,
    path: &Path,
    partial: &Coverage,
) -> Result<u64, BackupError> {
    let is_missing = |key: &[u8]| partial.missing.contains(&shard_of(key, partial.summary.shards));
    restore_keys(client, path, &is_missing).await
}

#[inline(never)]
fn restore_keys<'a>(
    client: &'a Client,
    path: &'a Path,
    is_wanted: &'a (dyn Fn(&[u8]) -> bool + Sync),
) -> BoxFuture<'a, Result<u64, BackupError>> {
    Box::pin(async move {
        let mut count = 0;
        let mut reader = BackupReader::open(path)?;
        let parts = std::iter::from_fn(|| match reader.next_part() {
            Ok(Part::Keys(mut keys)) => {
                keys.retain(|saved| is_wanted(&saved.key));
                count += keys.len() as u64;
                Some(Ok(keys))
            }
            Ok(
                Part::Objects(_)
                | Part::RingEnd(_)
                | Part::Header(_)
                | Part::End(_)
                | Part::PartialEnd(..),
            ) => None,
            Err(error) => Some(Err(error)),
        });
        client.procedures().restore(parts, |error| BackupError::Client(error.into())).await?;
        Ok(count)
    })
}
