//! Merges the keys of all shards in order, and fetches few that the result does not need.

use super::{Clerk, LogPosition, Target};
use crate::kvraft::{self, operation::page_limits};
use crate::pacing::LARGE_MESSAGE;
use crate::rsm::{Failure, Request, Response};
use crate::shardkv::bugs::bug;
use crate::shardkv::operation::{GroupAnswer, GroupQuery};
use crate::shardmaster::ShardId;
use bytes::Bytes;
use labrpc::{Time, settings};
use std::collections::BTreeMap;

/// Asking a shard for fewer keys than this saves less than a second request costs.
const FEW_KEYS: u64 = 16;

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
    prefix: Bytes,
    /// The last returned key.
    after: Option<Bytes>,
    /// One for each shard.
    pages: Vec<ShardPage>,
}

#[derive(Debug)]
struct ShardPage {
    items: Vec<(Bytes, Bytes)>,
    more: bool,
    /// The limit of the request.
    asked: u64,
    position: LogPosition,
}

impl ScanCursor {
    /// A scan of the keys with this prefix after `after`.
    pub fn new(prefix: impl Into<Bytes>, after: Option<Bytes>) -> ScanCursor {
        ScanCursor { prefix: prefix.into(), after, pages: Vec::new() }
    }

    /// Of the shards with more keys, the one whose page ends first, and its last key. The pages are
    /// complete only up to this key.
    fn shortest(&self) -> Option<(Option<&Bytes>, usize)> {
        let open = self.pages.iter().enumerate().filter(|(_, page)| page.more);
        open.map(|(shard, page)| (page.items.last().map(|(key, _)| key), shard)).min()
    }

    /// The number of fetched keys before which no key is missing.
    fn complete_keys(&self) -> u64 {
        let shortest = self.shortest();
        let all = self.pages.iter().flat_map(|page| &page.items);
        all.filter(|(key, _)| shortest.is_none_or(|(last, _)| Some(key) <= last)).count() as u64
    }

    fn take(&mut self, count: u64) -> Scanned {
        let mut items = Vec::from_iter(self.pages.iter().flat_map(|page| &page.items).cloned());
        items.sort();
        let more = items.len() as u64 > count || self.pages.iter().any(|page| page.more);
        items.truncate(count as usize);
        if let Some((last, _)) = items.last() {
            self.pages.iter_mut().for_each(|page| page.items.retain(|(key, _)| key > last));
            self.after = Some(last.clone());
        }
        let positions = self.pages.iter().zip(0..).map(|(page, nth)| (ShardId(nth), page.position));
        Scanned { items, more, positions: positions.collect() }
    }
}

impl Clerk {
    /// The first keys with this prefix in all shards, and their values: at most `limit` keys, and
    /// never more than [`kvraft::MAX_SCAN`].
    ///
    /// The scan is not atomic: it reads each shard at one instant, but one shard after another. So
    /// it may see a write in one shard and miss an earlier write in another.
    ///
    /// The deadline does not cut off a large page that is arriving, and begins again after it.
    pub async fn scan(&mut self, prefix: impl Into<Bytes>, limit: u64) -> Result<Scanned, Failure> {
        self.scan_after(prefix, None, limit).await
    }

    /// Like [`Clerk::scan`], but only for keys after `after`. To continue a scan, pass its last
    /// key.
    pub async fn scan_after(
        &mut self,
        prefix: impl Into<Bytes>,
        after: Option<Bytes>,
        limit: u64,
    ) -> Result<Scanned, Failure> {
        let mut deadline = self.env.now() + self.retry_policy.deadline;
        let shards = self.shard_count(deadline).await?;
        let mut cursor = ScanCursor::new(prefix, after);
        let limit = self.page_limit(limit);
        // Hashing spreads the keys. A shard seldom has two standard deviations above the mean.
        let mean = limit.div_ceil(shards as u64);
        let least = settings::SCAN_SHARE_KEYS.limit(&self.env.tuning(), FEW_KEYS);
        let share = (mean + 2 * mean.isqrt()).max(least).min(limit);
        for shard in 0..shards {
            cursor.pages.push(self.read_page(&cursor, shard, share, &mut deadline).await?);
        }
        while let Some((_, shard)) = cursor.shortest()
            && let page = &cursor.pages[shard]
            && let complete = cursor.complete_keys()
            && complete < limit
            && page.items.len() as u64 == page.asked
        {
            // From the start, so that the page shows the shard at one instant.
            let missing = ((limit - complete) * page.asked).div_ceil(complete.max(1));
            let asked = limit.min(page.asked + 2 * missing + 2);
            cursor.pages[shard] = self.read_page(&cursor, shard, asked, &mut deadline).await?;
        }
        let is_cut = cursor.shortest().is_some() && !bug!(in self.env.tuning(), ShortPageMerged);
        Ok(cursor.take(if is_cut { limit.min(cursor.complete_keys()) } else { limit }))
    }

    /// The next keys of a scan: at most `limit`, and often fewer. Each value was current at some
    /// time since the first call with this cursor. After a failure, the cursor is still valid.
    pub async fn scan_next(
        &mut self,
        cursor: &mut ScanCursor,
        limit: u64,
    ) -> Result<Scanned, Failure> {
        let mut deadline = self.env.now() + self.retry_policy.deadline;
        let shards = self.shard_count(deadline).await?;
        // Only shards that have more keys share the rest.
        let open = shards.saturating_sub(cursor.pages.iter().filter(|page| !page.more).count());
        let share = self.page_limit(limit).div_ceil(open.max(1) as u64);
        for shard in 0..shards {
            if cursor.pages.get(shard).is_none_or(|page| page.more && page.items.is_empty()) {
                let page = self.read_page(cursor, shard, share, &mut deadline).await?;
                match cursor.pages.get_mut(shard) {
                    Some(used) => *used = page,
                    None => cursor.pages.push(page),
                }
            }
        }
        Ok(cursor.take(limit.min(cursor.complete_keys())))
    }

    fn page_limit(&self, limit: u64) -> u64 {
        limit.min(page_limits(&self.env.tuning()).0)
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

    async fn read_page(
        &mut self,
        cursor: &ScanCursor,
        shard: usize,
        limit: u64,
        deadline: &mut Time,
    ) -> Result<ShardPage, Failure> {
        let shard = ShardId(shard as u32);
        let prefix = cursor.prefix.clone();
        let request = Request::Query(match cursor.after.clone() {
            None => GroupQuery::Scan { shard, prefix, limit },
            Some(after) => GroupQuery::ScanAfter { shard, prefix, after, limit },
        });
        let answer = self.request(Target::Shard(shard), &request, *deadline).await?;
        let (group, Response::Read { index, answer: GroupAnswer::Found(found) }) = answer else {
            return Err(Failure::Unknown);
        };
        let kvraft::KvAnswer::Entries { items, more } = found else { return Err(Failure::Unknown) };
        let size: usize = items.iter().map(|(key, value)| key.len() + value.len()).sum();
        if size as u64 >= LARGE_MESSAGE {
            *deadline = self.env.now() + self.retry_policy.deadline;
        }
        Ok(ShardPage { items, more, asked: limit, position: LogPosition { group, index } })
    }
}
