//! The transactions that delete all keys: `FLUSHALL` of Redis, and `flush_all` of memcached.

use kvapi::{OpKind, Txn, TxnOp, shard_of_slot, slot_of, slots_of_shard};
use std::collections::BTreeMap;

/// Watchers receive the deletions of a flush if the shard has at most this many keys.
const LISTED_DELETIONS: u64 = 1 << 10;

/// One `Clear` for each wanted shard. As one batch, they take effect at one instant.
pub(crate) fn clears(shards: u32, is_wanted: impl Fn(u32) -> bool) -> Vec<Txn> {
    let clear = |key| TxnOp::new(key, OpKind::Clear { shards, listed: LISTED_DELETIONS }).into();
    let keys = key_of_each_shard(shards).into_iter();
    keys.filter(|(shard, _)| is_wanted(*shard)).map(|(_, key)| clear(key)).collect()
}

/// Only a key leads a transaction to its shard. The keys of two bytes reach every slot.
fn key_of_each_shard(shards: u32) -> BTreeMap<u32, Vec<u8>> {
    let wanted = (0..shards).filter(|shard| !slots_of_shard(*shard, shards).is_empty()).count();
    let (mut keys, mut candidates) = (BTreeMap::new(), (0..=u16::MAX).map(u16::to_be_bytes));
    while keys.len() < wanted
        && let Some(key) = candidates.next()
    {
        keys.entry(shard_of_slot(slot_of(&key), shards)).or_insert_with(|| key.to_vec());
    }
    keys
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_flush_reaches_every_shard() {
        for shards in [1, 10, kvapi::SLOTS] {
            assert!(super::key_of_each_shard(shards).into_keys().eq(0..shards));
        }
    }
}
