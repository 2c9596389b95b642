//! Backups in formats 1 and 2, which record neither how new a shard is nor where it came from.

use crate::backup::Summary;
use shardlab::operations::{Inventory, SavedCopy};
use shardlab::shardmaster::{MAX_SHARDS, ShardId};
use std::collections::BTreeSet;

pub(crate) fn inventory_without(summary: Summary, missing: &BTreeSet<ShardId>) -> Inventory {
    // The caller has not checked the summary yet.
    let saved = (0..summary.shards.min(MAX_SHARDS)).map(ShardId).filter(|it| !missing.contains(it));
    let copies = saved.map(|shard| (shard, SavedCopy::default())).collect();
    Inventory { shards: summary.shards, copies }
}
