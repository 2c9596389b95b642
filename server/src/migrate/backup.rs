//! The parts of backups in formats 1 to 3. Their keys do not say when their TTLs were measured. The
//! ends of formats 1 and 2 record neither how new a shard is nor where it came from.

use crate::backup::Summary;
use crate::backup::file::Part;
use shardlab::operations::{Inventory, SavedCopy, SavedKey};
use shardlab::shardmaster::{MAX_SHARDS, ShardId};
use std::collections::BTreeSet;

/// The kind of the parts with keys.
const KEYS: u32 = 1;
/// The kind of the end in format 1, which has all shards.
const END: u32 = 2;
/// The kind of the end in format 2, which lists the missing shards.
const PARTIAL_END: u32 = 3;

/// Decodes such a part, with its number. `None` for any other part.
pub(crate) fn upgrade(payload: &[u8]) -> Option<(u64, Part)> {
    if let Ok((number, KEYS, keys)) = labgob::decode::<(u64, u32, Vec<_>)>(payload) {
        let key = |(key, value, flags, ttl_millis)| SavedKey {
            key,
            value,
            flags,
            ttl_millis,
            as_of: None,
        };
        return Some((number, Part::Keys(keys.into_iter().map(key).collect())));
    }
    let (number, summary, missing): (u64, Summary, BTreeSet<ShardId>) =
        match (labgob::decode(payload), labgob::decode(payload)) {
            (Ok((number, END, summary)), _) => (number, summary, BTreeSet::new()),
            (_, Ok((number, PARTIAL_END, summary, missing))) => (number, summary, missing),
            _ => return None,
        };
    // The caller has not checked the summary yet.
    let saved = (0..summary.shards.min(MAX_SHARDS)).map(ShardId).filter(|it| !missing.contains(it));
    let copies = saved.map(|shard| (shard, SavedCopy::default())).collect();
    Some((number, Part::End(summary, Inventory { shards: summary.shards, copies })))
}
