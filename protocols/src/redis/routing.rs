//! Decides whether this node executes a request with certain keys.

use super::RedisOptions;
use super::reply::ErrorLine;
use crate::Backend;
use kvapi::{MAX_BATCH_OPS, MAX_KEY, shard_of_slot, slot_of};

/// Checks that the keys fit into one transaction, and that the client has asked the right node.
///
/// Redis Cluster demands one slot. One shard suffices here, because a shard moves as a whole.
pub fn check_keys<'a>(
    mut keys: impl Iterator<Item = &'a [u8]> + Clone,
    backend: &dyn Backend,
    options: RedisOptions,
) -> Result<(), ErrorLine> {
    if keys.clone().any(|key| key.len() > MAX_KEY) {
        return Err(ErrorLine::too_large("key", MAX_KEY, "bytes"));
    }
    if keys.clone().count() > MAX_BATCH_OPS {
        return Err(ErrorLine::too_large("request", MAX_BATCH_OPS, "keys"));
    }
    let Some(first) = keys.next() else { return Ok(()) };
    let mut others = keys.peekable();
    // Most requests have one key, and need no hash.
    if others.peek().is_none() && !options.redirects {
        return Ok(());
    }
    let (slot, shards) = (slot_of(first), backend.shards());
    let shard = shard_of_slot(slot, shards);
    if others.any(|key| shard_of_slot(slot_of(key), shards) != shard) {
        return Err("CROSSSLOT Keys in request don't hash to the same slot".into());
    }
    match options.redirects.then(|| backend.redirection(shard)).flatten() {
        Some(owner) => Err(format!("MOVED {slot} {}:{}", owner.host, owner.port).into()),
        None => Ok(()),
    }
}
