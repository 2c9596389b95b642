//! Writes the keys of a backup to a running cluster, which may have another number of shards.

use super::file::{BackupReader, Part, count};
use super::{BackupError, Coverage, Summary};
use crate::client::Client;
use futures::future::BoxFuture;
use shardlab::operations::Inventory;
use shardlab::shardmaster::{ShardId, shard_of};
use std::collections::BTreeSet;
use std::path::Path;

/// Writes all keys of a backup to a cluster. Returns how many it has left out, because they have
/// expired.
///
/// # Errors
/// [`BackupError`]. The cluster then has a part of the keys.
pub async fn restore(client: &Client, path: &Path) -> Result<u64, BackupError> {
    restore_keys(client, path, &|_| true).await.map(|(_, expired)| expired)
}

/// Like [`restore`], but only for the `wanted` ones of this many `shards`. Also counts their
/// keys and bytes.
///
/// # Errors
/// As for [`restore`].
pub async fn restore_shards(
    client: &Client,
    path: &Path,
    (wanted, shards): (&BTreeSet<ShardId>, u32),
) -> Result<(Summary, u64), BackupError> {
    restore_keys(client, path, &|key| wanted.contains(&shard_of(key, shards))).await
}

/// What a backup records about each shard.
pub fn inventory(coverage: &Coverage) -> &Inventory {
    &coverage.inventory
}

#[inline(never)]
fn restore_keys<'a>(
    client: &'a Client,
    path: &'a Path,
    is_wanted: &'a (dyn Fn(&[u8]) -> bool + Sync),
) -> BoxFuture<'a, Result<(Summary, u64), BackupError>> {
    Box::pin(async move {
        let mut counted = Summary::default();
        let mut reader = BackupReader::open(path)?;
        let parts = std::iter::from_fn(|| match reader.next_part() {
            Ok(Part::Keys(mut keys)) => {
                keys.retain(|saved| is_wanted(&saved.key));
                count(&mut counted, &keys);
                Some(Ok(keys))
            }
            Ok(
                Part::Objects(_)
                | Part::RingEnd(_)
                | Part::Header(_)
                | Part::End(..)
                | Part::Protection(_),
            ) => None,
            Err(error) => Some(Err(error)),
        });
        let expired =
            client.procedures().restore(parts, |error| BackupError::Client(error.into())).await?;
        Ok((counted, expired))
    })
}
