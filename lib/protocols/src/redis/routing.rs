//! Decides whether this node executes a request with certain keys.

use super::RedisOptions;
use super::reply::ErrorLine;
use crate::Backend;
use kvapi::{MAX_BATCH_OPS, MAX_KEY, shard_of_slot, slot_of};

/// Begins with the error of Redis Cluster, which clients know.
const CROSSSLOT: &str = "CROSSSLOT Keys in request don't hash to the same slot: use hash tags, as \
                         in `{user7}.name` and `{user7}.mail`, or turn off redirects";

/// Checks the size of each key.
pub(super) fn check_key_sizes<'a>(
    mut keys: impl Iterator<Item = &'a [u8]>,
) -> Result<(), ErrorLine> {
    match keys.any(|key| key.len() > MAX_KEY) {
        true => Err(ErrorLine::too_large("key", MAX_KEY, "bytes")),
        false => Ok(()),
    }
}

/// Checks that the keys fit into one transaction. With redirects, also checks that the client has
/// asked the right node.
///
/// Redis Cluster demands one slot. One shard suffices here, because a shard moves as a whole.
pub(super) fn check_keys<'a>(
    mut keys: impl Iterator<Item = &'a [u8]> + Clone,
    backend: &dyn Backend,
    options: RedisOptions,
) -> Result<(), ErrorLine> {
    check_key_sizes(keys.clone())?;
    if keys.clone().count() > MAX_BATCH_OPS {
        return Err(ErrorLine::too_large("request", MAX_BATCH_OPS, "keys"));
    }
    let Some(first) = keys.next().filter(|_| options.redirects) else { return Ok(()) };
    let slot = slot_of(first);
    let shard = shard_of_slot(slot, backend.shards());
    if keys.any(|key| shard_of_slot(slot_of(key), backend.shards()) != shard) {
        return Err(CROSSSLOT.into());
    }
    match backend.redirection(shard) {
        _ if backend.is_down(shard) => {
            Err("CLUSTERDOWN The cluster is down: the group of this key has no majority".into())
        }
        Some(owner) if !backend.is_moving(shard) => {
            Err(format!("MOVED {slot} {}:{}", owner.host, owner.port).into())
        }
        _ => Ok(()),
    }
}
