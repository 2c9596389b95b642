//! Writes the keys of a backup to a running cluster, which may have another number of shards.

use super::file::{BackupReader, Part, SavedKey};
use super::{BackupError, Coverage};
use crate::client::Client;
use futures::{StreamExt, TryStreamExt, stream};
use kvapi::{OpKind, Ttl, Txn, TxnOp};
use shardlab::shardmaster::{ShardId, shard_of};
use std::collections::BTreeMap;
use std::path::Path;

/// The number of parts that are restored at the same time.
const CONCURRENCY: usize = 4;

/// Writes all keys of a backup to a cluster. What was left of a time to live begins now.
///
/// # Errors
/// [`BackupError`]. The cluster then has a part of the keys.
pub async fn restore(client: &Client, path: &Path) -> Result<(), BackupError> {
    restore_keys(client, path, |_| true).await.map(drop)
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
    restore_keys(client, path, is_missing).await
}

async fn restore_keys(
    client: &Client,
    path: &Path,
    is_wanted: impl Fn(&[u8]) -> bool,
) -> Result<u64, BackupError> {
    let mut count = 0;
    let (mut reader, shards) =
        (BackupReader::open(path)?, client.configuration().await?.shards.len());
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
    let writes = stream::iter(parts).map(|keys| write_keys(client, shards as u32, keys));
    writes.buffer_unordered(CONCURRENCY).try_collect::<()>().await?;
    Ok(count)
}

async fn write_keys(
    client: &Client,
    shards: u32,
    keys: Result<Vec<SavedKey>, BackupError>,
) -> Result<(), BackupError> {
    let mut by_shard = BTreeMap::<ShardId, Vec<TxnOp>>::new();
    for SavedKey { key, value, flags, ttl_millis } in keys? {
        // A time to live of 0 would delete the key at once.
        let ttl = ttl_millis.map_or(Ttl::Never, |millis| Ttl::Millis(millis.max(1)));
        let ops = by_shard.entry(shard_of(&key, shards)).or_default();
        ops.push(TxnOp::new(key, OpKind::Set { value, flags, ttl }));
    }
    for ops in by_shard.into_values() {
        client.transact(Txn { guards: Vec::new(), ops }).await?;
    }
    Ok(())
}
