//! Merges the keys of all groups in order, and fetches few that the result does not need.
//!
//! A scan has one budget of keys and bytes. Each group gets a share of it that follows its number
//! of shards, and answers for all of them at once.

use super::{Clerk, GroupResponse, LogPosition, Target};
use crate::kvraft::KvAnswer;
use crate::pacing::LARGE_MESSAGE;
use crate::rsm::{Failure, Request, Response};
use crate::shardkv::bugs::bug;
use crate::shardkv::listing::{ListPage, ListQuery, size_of_entry};
use crate::shardkv::operation::{GroupAnswer, GroupQuery};
use crate::shardmaster::{GroupId, ShardId};
use bytes::Bytes;
use labrpc::{Time, settings};
use std::collections::{BTreeMap, BTreeSet};

/// Asking a group for fewer keys than this saves less than a second request costs.
const FEW_KEYS: u64 = 4;

/// The result of a scan.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Scanned {
    /// Keys and values, sorted by key.
    pub items: Vec<(Bytes, Bytes)>,
    /// True if there may be more keys with the prefix.
    pub more: bool,
    /// For each shard, the last log entry that the server had applied when it read the shard.
    pub positions: BTreeMap<ShardId, LogPosition>,
}

/// A scan of many pages, for [`Clerk::scan_next`]. It keeps the keys that it has fetched and not
/// yet returned, so each key travels once.
#[derive(Debug)]
pub struct ScanCursor {
    /// The query for the next page.
    query: ListQuery,
    /// No shard is in two of them.
    parts: Vec<ScanPart>,
}

/// The answer of one group.
#[derive(Debug)]
struct ScanPart {
    page: ListPage,
    asked: ListQuery,
    position: LogPosition,
}

impl ScanPart {
    fn of(group: GroupId, response: GroupResponse, asked: ListQuery) -> Option<ScanPart> {
        let Response::Read { index, answer: GroupAnswer::Listed(page) } = response else {
            return None;
        };
        Some(ScanPart { page, asked, position: LogPosition { group, index } })
    }

    fn size(&self) -> u64 {
        self.page.items.iter().map(size_of_entry).sum()
    }
}

impl ScanCursor {
    /// A scan of the keys with this prefix after `after`.
    pub fn new(prefix: impl Into<Bytes>, after: Option<Bytes>) -> ScanCursor {
        ScanCursor::from(ListQuery::new(prefix, after, 0))
    }

    /// Of the parts with more keys, the one that ends first, and the key at which it ends. The
    /// parts are complete only before this key.
    fn shortest(&self) -> Option<(&Bytes, usize)> {
        let ends = self.parts.iter().map(|part| part.page.next.as_ref());
        ends.zip(0..).filter_map(|(end, nth)| Some((end?, nth))).min()
    }

    /// The fetched entries before this key, in no order.
    fn before(&self, end: Option<&Bytes>) -> impl Iterator<Item = &(Bytes, Bytes)> {
        let all = self.parts.iter().flat_map(|part| &part.page.items);
        all.filter(move |(key, _)| end.is_none_or(|end| key < end))
    }

    /// If the shortest part keeps the page from being full, that part and a larger query for it.
    fn enlargement(&self) -> Option<(usize, ListQuery)> {
        let (end, nth) = self.shortest()?;
        let complete = self.before(Some(end)).count();
        if self.query.is_full(complete, self.before(Some(end)).map(size_of_entry).sum()) {
            return None;
        }
        let part = &self.parts[nth];
        let others = self.parts.iter().map(ScanPart::size).sum::<u64>() - part.size();
        let bytes = self.query.bytes.saturating_sub(others);
        let missing = self.query.limit - complete as u64;
        let missing = (missing * part.asked.limit).div_ceil(complete.max(1) as u64);
        let limit = self.query.limit.min(part.asked.limit + 2 * missing + 2);
        let is_worthwhile = if part.page.items.len() as u64 == part.asked.limit {
            bytes > part.size()
        } else {
            // The part travels again, which a few more bytes are not worth.
            part.size() >= part.asked.bytes && bytes > 2 * part.size()
        };
        is_worthwhile.then(|| (nth, ListQuery { limit, bytes, ..self.query.clone() }))
    }

    /// Removes the next page, which ends before this key at the latest.
    fn take(&mut self, end: Option<Bytes>) -> Scanned {
        let mut entries = Vec::from_iter(self.before(end.as_ref()));
        entries.sort_unstable_by_key(|(key, _)| key);
        let mut items = Vec::new();
        let mut size = 0;
        for entry in entries {
            if self.query.is_full(items.len(), size) {
                break;
            }
            size += size_of_entry(entry);
            items.push(entry.clone());
        }
        if let Some((last, _)) = items.last() {
            self.parts.iter_mut().for_each(|part| part.page.items.retain(|(key, _)| key > last));
            self.query.after = Some(last.clone());
        }
        let more = self.shortest().is_some() || self.before(None).next().is_some();
        let positions = self
            .parts
            .iter()
            .flat_map(|part| part.page.shards.iter().map(|shard| (*shard, part.position)));
        Scanned { items, more, positions: positions.collect() }
    }
}

/// The `limit` of the query has no effect, because each call of [`Clerk::scan_next`] has its own.
impl From<ListQuery> for ScanCursor {
    fn from(query: ListQuery) -> ScanCursor {
        ScanCursor { query, parts: Vec::new() }
    }
}

impl Clerk {
    /// The first keys with this prefix in all shards, and their values: at most `limit` keys, and
    /// never more than [`crate::kvraft::MAX_SCAN`].
    ///
    /// The scan is not atomic: it reads each shard at one instant, but different groups at
    /// different times. So it may see a write in one shard and miss an earlier write in another.
    ///
    /// The deadline does not cut off a large page that is arriving, and begins again after it.
    pub async fn scan(&mut self, prefix: impl Into<Bytes>, limit: u64) -> Result<Scanned, Failure> {
        self.list(ListQuery::new(prefix, None, limit)).await
    }

    /// Like [`Clerk::scan`], with all options. To continue, pass the last key as `after`.
    ///
    /// The clerk holds at most the bytes of the query, and one more entry for each group.
    pub async fn list(&mut self, query: ListQuery) -> Result<Scanned, Failure> {
        let mut deadline = self.env.now() + self.retry_policy.deadline;
        let tuning = self.env.tuning();
        let mut cursor = ScanCursor::from(query.bounded(&tuning));
        let shards = self.all_shards(deadline).await?;
        let query = cursor.query.clone();
        let least = settings::SCAN_SHARE_KEYS.limit(&tuning, FEW_KEYS);
        let count = shards.len();
        let share = |shards| {
            let mean = share_of(&query, shards, count);
            // Hashing spreads the keys. A group seldom has two standard deviations above the mean.
            let limit = (mean.limit + 2 * mean.limit.isqrt()).max(least).min(query.limit);
            ListQuery { limit, ..mean }
        };
        self.fetch_parts(&mut cursor, shards, share, &mut deadline).await?;
        while let Some((nth, larger)) = cursor.enlargement() {
            // From the start, so that the page shows each shard at one instant.
            let shards = cursor.parts.swap_remove(nth).page.shards;
            let count = shards.len();
            let share =
                |shards| ListQuery { limit: larger.limit, ..share_of(&larger, shards, count) };
            let parts = cursor.parts.len();
            self.fetch_parts(&mut cursor, shards, share, &mut deadline).await?;
            // The shards have moved apart. A short page is better than chasing them.
            if cursor.parts.len() > parts + 1 {
                break;
            }
        }
        let end = cursor.shortest().map(|(end, _)| end.clone());
        bug!(in tuning, ShortPageMerged => let end = None);
        Ok(cursor.take(end))
    }

    /// The next keys of a scan: at most `limit`, and often fewer. Each value was current at some
    /// time since the first call with this cursor. After a failure, the cursor is still valid.
    pub async fn scan_next(
        &mut self,
        cursor: &mut ScanCursor,
        limit: u64,
    ) -> Result<Scanned, Failure> {
        let mut deadline = self.env.now() + self.retry_policy.deadline;
        cursor.query = ListQuery { limit, ..cursor.query.clone() }.bounded(&self.env.tuning());
        let mut shards = self.all_shards(deadline).await?;
        let mut open = shards.len();
        cursor.parts.retain(|part| !part.page.items.is_empty() || part.page.next.is_none());
        for ScanPart { page, .. } in &cursor.parts {
            shards.retain(|shard| !page.shards.contains(shard));
            // Only shards that have more keys share the budget.
            if page.items.is_empty() {
                open -= page.shards.len();
            }
        }
        let query = cursor.query.clone();
        let share = |shards| share_of(&query, shards, open);
        self.fetch_parts(cursor, shards, share, &mut deadline).await?;
        let end = cursor.shortest().map(|(end, _)| end.clone());
        Ok(cursor.take(end))
    }

    pub(in crate::shardkv) async fn shard_count(
        &mut self,
        deadline: Time,
    ) -> Result<usize, Failure> {
        loop {
            match &self.config {
                Some(config) => return Ok(config.shards.len()),
                None => self.refresh_config(deadline).await?,
            }
        }
    }

    async fn all_shards(&mut self, deadline: Time) -> Result<BTreeSet<ShardId>, Failure> {
        Ok((0..self.shard_count(deadline).await? as u32).map(ShardId).collect())
    }

    /// Adds parts for these shards to the cursor. `share` gives the query for a number of shards.
    async fn fetch_parts(
        &mut self,
        cursor: &mut ScanCursor,
        mut shards: BTreeSet<ShardId>,
        share: impl Fn(usize) -> ListQuery,
        deadline: &mut Time,
    ) -> Result<(), Failure> {
        let request = |shards: &[ShardId]| {
            let query = share(shards.len());
            Request::Query(GroupQuery::List { shards: shards.iter().copied().collect(), query })
        };
        if !self.config_is_doubtful {
            let groups = self.by_owner(&Vec::from_iter(shards.iter().copied()));
            for (group, response) in self.ask_groups(&groups, &request, *deadline).await {
                let asked = share(groups[&Some(group)].len());
                if let Some(part) = ScanPart::of(group, response, asked) {
                    self.add_part(cursor, part, &mut shards, deadline);
                }
            }
        }
        // The other shards are moving, or their groups are in trouble or not upgraded.
        while let Some(&first) = shards.first() {
            let groups = self.by_owner(&Vec::from_iter(shards.iter().copied()));
            let together = groups.into_values().find(|it| it[0] == first).expect("it is in a list");
            match self.request(Target::Shard(first), &request(&together), *deadline).await {
                Ok((group, response)) => {
                    let part = ScanPart::of(group, response, share(together.len()));
                    self.add_part(cursor, part.ok_or(Failure::Unknown)?, &mut shards, deadline);
                }
                Err(Failure::CrossShard) => {
                    for shard in together {
                        let part = self.read_shard(shard, share(1), *deadline).await?;
                        self.add_part(cursor, part, &mut shards, deadline);
                    }
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(())
    }

    fn add_part(
        &self,
        cursor: &mut ScanCursor,
        part: ScanPart,
        missing: &mut BTreeSet<ShardId>,
        deadline: &mut Time,
    ) {
        if part.size() >= LARGE_MESSAGE {
            *deadline = self.env.now() + self.retry_policy.deadline;
        }
        missing.retain(|shard| !part.page.shards.contains(shard));
        cursor.parts.push(part);
    }

    /// Lists one shard of a group that has a server of the previous release. Such a server always
    /// sends values, and up to a whole page of them.
    async fn read_shard(
        &mut self,
        shard: ShardId,
        asked: ListQuery,
        deadline: Time,
    ) -> Result<ScanPart, Failure> {
        let ListQuery { prefix, after, limit, keys_only, .. } = asked.clone();
        let request = Request::Query(match after {
            None => GroupQuery::Scan { shard, prefix, limit },
            Some(after) => GroupQuery::ScanAfter { shard, prefix, after, limit },
        });
        let answer = self.request(Target::Shard(shard), &request, deadline).await?;
        let (group, Response::Read { index, answer: GroupAnswer::Found(found) }) = answer else {
            return Err(Failure::Unknown);
        };
        let KvAnswer::Entries { mut items, more } = found else { return Err(Failure::Unknown) };
        if keys_only {
            items.iter_mut().for_each(|(_, value)| *value = Bytes::new());
        }
        let after_last = items.last().map(|(key, _)| [key, &[0][..]].concat().into());
        let next = more.then(|| after_last.unwrap_or_default());
        let page = ListPage { shards: [shard].into(), items, next };
        Ok(ScanPart { page, asked, position: LogPosition { group, index } })
    }
}

/// The part of a query's limits that falls to some of `all` shards.
fn share_of(query: &ListQuery, shards: usize, all: usize) -> ListQuery {
    let part = |whole: u64| (whole * shards as u64).div_ceil(all as u64);
    ListQuery { limit: part(query.limit), bytes: part(query.bytes), ..query.clone() }
}
