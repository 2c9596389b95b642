//! Decides whether this node executes a request with certain keys.

use super::RedisOptions;
use super::reply::ErrorLine;
use crate::Backend;
use kvapi::{MAX_BATCH_OPS, MAX_KEY, Txn, shard_of_slot, slot_of};
use std::collections::BTreeMap;

/// Begins with the error of Redis Cluster, which clients know.
const CROSSSLOT: &str = "CROSSSLOT Keys in request don't hash to the same slot: only one shard \
                         executes atomically; use hash tags, as in `{user7}.name` and \
                         `{user7}.mail`, or create the cluster with `--shards 1`";

pub fn shard_of(key: &[u8], backend: &dyn Backend) -> u32 {
    shard_of_slot(slot_of(key), backend.shards())
}

pub fn spans_shards(txn: &Txn, backend: &dyn Backend) -> bool {
    let mut shards = txn.keys().map(|key| shard_of(key, backend));
    txn.op_count() > 1 && shards.next().is_some_and(|first| shards.any(|shard| shard != first))
}

/// Checks the number of the keys, and the size of each.
pub fn check_sizes<'a>(keys: impl Iterator<Item = &'a [u8]> + Clone) -> Result<(), ErrorLine> {
    if keys.clone().any(|key| key.len() > MAX_KEY) {
        return Err(ErrorLine::too_large("key", MAX_KEY, "bytes"));
    }
    if keys.count() > MAX_BATCH_OPS {
        return Err(ErrorLine::too_large("request", MAX_BATCH_OPS, "keys"));
    }
    Ok(())
}

/// Applies [`check_sizes`] to the keys of each shard.
pub fn check_sizes_by_shard<'a>(
    keys: impl Iterator<Item = &'a [u8]> + Clone,
    backend: &dyn Backend,
) -> Result<(), ErrorLine> {
    if keys.clone().count() <= MAX_BATCH_OPS {
        return check_sizes(keys);
    }
    let mut parts: BTreeMap<u32, Vec<&[u8]>> = BTreeMap::new();
    for key in keys {
        parts.entry(shard_of(key, backend)).or_default().push(key);
    }
    parts.values().try_for_each(|part| check_sizes(part.iter().copied()))
}

/// Checks that the keys fit into one transaction, and that the client has asked the right node.
///
/// Redis Cluster demands one slot. One shard suffices here, because a shard moves as a whole.
pub fn check_keys<'a>(
    mut keys: impl Iterator<Item = &'a [u8]> + Clone,
    backend: &dyn Backend,
    options: RedisOptions,
) -> Result<(), ErrorLine> {
    check_sizes(keys.clone())?;
    let Some(first) = keys.next() else { return Ok(()) };
    let mut others = keys.peekable();
    // Most requests have one key, and need no hash.
    if others.peek().is_none() && !options.redirects {
        return Ok(());
    }
    let slot = slot_of(first);
    let shard = shard_of_slot(slot, backend.shards());
    if others.any(|key| shard_of(key, backend) != shard) {
        return Err(CROSSSLOT.into());
    }
    match options.redirects.then(|| backend.redirection(shard)).flatten() {
        _ if options.redirects && backend.is_down(shard) => {
            Err("CLUSTERDOWN The cluster is down: the group of this key has no majority".into())
        }
        Some(owner) if !backend.is_moving(shard) => {
            Err(format!("MOVED {slot} {}:{}", owner.host, owner.port).into())
        }
        _ => Ok(()),
    }
}
