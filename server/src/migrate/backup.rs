//! Backups in formats 1 and 2, which record neither how new a shard is nor where it came from.
//! They differ from today's only in their last part.

use crate::backup::Summary;
use crate::backup::file::Part;
use shardlab::operations::{Inventory, SavedCopy};
use shardlab::shardmaster::{MAX_SHARDS, ShardId};
use std::collections::BTreeSet;

/// The kind of the end in format 1, which has all shards.
const END: u32 = 2;
/// The kind of the end in format 2, which lists the missing shards.
const PARTIAL_END: u32 = 3;

/// Decodes the end of such a backup, with its number. `None` for any other part.
pub(crate) fn upgrade(payload: &[u8]) -> Option<(u64, Part)> {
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
