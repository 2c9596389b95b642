//! How a group lists the keys of all its shards in one answer.
//!
//! The group merges the keys of its shards, and reads a value only for a key that it returns. So
//! the cost of a listing follows the size of the answer, whatever the number of shards.

use super::bugs::bug;
use super::machine::ShardKv;
use super::operation::GroupAnswer;
use crate::kvraft::machine::Kv;
use crate::kvraft::operation::{MAX_SCAN_BYTES, page_limits};
use crate::shardmaster::types::ShardId;
use bytes::Bytes;
use labrpc::Tuning;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

/// Asks for the first keys with a prefix.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListQuery {
    pub prefix: Bytes,
    /// Only keys after this one, which need not be present.
    pub after: Option<Bytes>,
    /// The most keys; [`MAX_SCAN`](crate::kvraft::MAX_SCAN) applies as well.
    pub limit: u64,
    /// The page ends with the entry that reaches this size; [`MAX_SCAN_BYTES`] applies as well.
    pub bytes: u64,
    /// If true, each value in the result is empty.
    pub keys_only: bool,
}

impl ListQuery {
    /// A query for keys with their values, up to the largest size of a page.
    pub fn new(prefix: impl Into<Bytes>, after: Option<Bytes>, limit: u64) -> ListQuery {
        let bytes = MAX_SCAN_BYTES as u64;
        ListQuery { prefix: prefix.into(), after, limit, bytes, keys_only: false }
    }

    /// The same query within the limits of a page. Unless `limit` is 0, one entry always fits.
    pub(super) fn bounded(self, tuning: &Tuning) -> ListQuery {
        let (max_items, max_bytes) = page_limits(tuning);
        let bytes = self.bytes.clamp(1, max_bytes as u64);
        ListQuery { limit: self.limit.min(max_items), bytes, ..self }
    }

    /// Whether a page ends after this many entries, which have this size together.
    pub(super) fn is_full(&self, entries: usize, bytes: u64) -> bool {
        entries as u64 >= self.limit || bytes >= self.bytes
    }
}

/// The first keys of some shards, at one instant.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListPage {
    /// Those of the wanted shards that the group serves.
    pub shards: BTreeSet<ShardId>,
    /// Keys and values, sorted by key.
    pub items: Vec<(Bytes, Bytes)>,
    /// If the shards have further keys, none of those comes before this one.
    pub next: Option<Bytes>,
}

/// What an entry counts for in [`ListQuery::bytes`].
pub(super) fn size_of_entry((key, value): &(Bytes, Bytes)) -> u64 {
    (key.len() + value.len()) as u64
}

impl ShardKv {
    /// Lists those of the wanted shards that the group serves. The clerk has chosen the group for
    /// the first of them, so the group refuses unless it serves that one.
    pub(super) fn list(&self, wanted: &BTreeSet<ShardId>, query: &ListQuery) -> GroupAnswer {
        let is_served = |shard: &ShardId| {
            let is_incoming = || self.incoming.rows().contains_key(shard);
            self.refusal(*shard).is_none() || bug!(self, ScanSkipsIncoming) && is_incoming()
        };
        if !wanted.first().is_some_and(is_served) {
            return self.refused_read(wanted.first().and_then(|shard| self.refusal(*shard)));
        }
        let shards = BTreeSet::from_iter(wanted.iter().copied().filter(is_served));
        let owned = shards.iter().filter_map(|shard| self.owned.rows().get(shard));
        let stores = Vec::from_iter(owned.map(|shard| &shard.kv));
        let (items, next) = self.merge_keys(&stores, &query.clone().bounded(&self.tuning));
        GroupAnswer::Listed(ListPage { shards, items, next })
    }

    /// The first entries of all these stores, and the key that follows them.
    fn merge_keys(
        &self,
        stores: &[&Kv],
        query: &ListQuery,
    ) -> (Vec<(Bytes, Bytes)>, Option<Bytes>) {
        let ListQuery { prefix, after, .. } = query;
        let mut keys = Vec::from_iter(stores.iter().map(|it| it.keys(prefix, after.as_ref())));
        let mut values = Vec::from_iter(stores.iter().map(|it| it.values(prefix, after.as_ref())));
        let mut next_of = |nth: usize| keys[nth].next().map(|key| Reverse((key, nth)));
        let mut heads = BinaryHeap::from_iter((0..stores.len()).filter_map(&mut next_of));
        let mut items = Vec::new();
        let mut size = 0;
        while let Some(Reverse((key, nth))) = heads.pop() {
            if query.is_full(items.len(), size) {
                return (items, Some(key));
            }
            // A value is missing only if the engine has failed, and then nobody gets this answer.
            let value = if query.keys_only { None } else { values[nth].next() };
            let entry = (key, value.unwrap_or_default());
            size += size_of_entry(&entry);
            items.push(entry);
            bug!(self, FullListingDropsShard => if query.is_full(items.len(), size) { continue });
            heads.extend(next_of(nth));
        }
        (items, None)
    }
}
