//! The latest changes of a store, for watchers.
//!
//! The changes are replicated state. So every server gives a watcher the same changes, also after
//! it has installed a snapshot or received the shard from another group.

use super::operation::page_limits;
use crate::rsm::bugs::bug;
use crate::rsm::digest;
use crate::rsm::machine::Malformed;
use crate::rsm::snapshot_codec as codec;
use bytes::Bytes;
use kvapi::{ChangeKind, ChangePage, KeyChange};
use labrpc::Tuning;
use std::collections::VecDeque;

/// The bytes that a change counts for, besides its key and its value.
pub const CHANGE_OVERHEAD: u64 = 48;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct ChangeLog {
    /// The number of all changes so far.
    revision: u64,
    /// Consecutive changes, with their digests. The last one has the current revision.
    kept: VecDeque<(KeyChange, u64)>,
    /// The size of `kept`.
    bytes: u64,
    /// The sum of the digests of `kept`.
    sum: u64,
}

impl ChangeLog {
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Counts a change, and keeps the latest changes that fit into `limit` bytes. Unless the limit
    /// is 0, the last change stays even if it is larger, so that a prompt watcher sees it.
    pub fn record(&mut self, key: &Bytes, version: u64, kind: ChangeKind, limit: u64) {
        self.revision += 1;
        if limit > 0 {
            self.push(KeyChange { revision: self.revision, key: key.clone(), version, kind });
        }
        while self.bytes > limit
            && self.kept.len() > usize::from(limit > 0)
            && let Some((oldest, digest)) = self.kept.pop_front()
        {
            self.bytes -= size(&oldest);
            self.sum = self.sum.wrapping_sub(digest);
        }
    }

    /// Counts changes without keeping them. A watcher then learns that it has missed some.
    pub fn skip(&mut self, changes: u64) {
        *self = ChangeLog { revision: self.revision + changes, ..ChangeLog::default() };
    }

    fn push(&mut self, change: KeyChange) {
        let digest = digest::of(&change);
        self.bytes += size(&change);
        self.sum = self.sum.wrapping_add(digest);
        self.kept.push_back((change, digest));
    }

    /// The changes after the revision `after` to keys with this prefix. A page has the same limits
    /// as a scan.
    pub fn page(&self, prefix: &[u8], after: u64, tuning: &Tuning) -> ChangePage {
        let (max_items, max_bytes) = page_limits(tuning);
        let (latest, oldest) = (self.revision, self.revision - self.kept.len() as u64);
        let Some(skipped) = after.min(latest).checked_sub(oldest) else {
            return ChangePage::Compacted { oldest };
        };
        let (mut changes, mut bytes) = (Vec::new(), 0);
        let later = self.kept.range(skipped as usize..).map(|(change, _)| change);
        for change in later.filter(|change| change.key.starts_with(prefix)) {
            if changes.len() as u64 >= max_items || bytes >= max_bytes as u64 {
                let until = if bug!(tuning, limits::FULL_PAGE_SKIPS_CHANGE) {
                    change.revision
                } else {
                    change.revision - 1
                };
                return ChangePage::Changes { changes, until, latest };
            }
            bytes += size(change);
            changes.push(change.clone());
        }
        ChangePage::Changes { changes, until: latest, latest }
    }

    /// A digest that is equal for equal logs.
    pub fn digest(&self) -> u64 {
        digest::mix(self.revision, self.sum)
    }

    /// Appends the changes to a snapshot.
    pub fn save(&self, bytes: &mut Vec<u8>) {
        codec::put(bytes, &(self.revision, self.kept.len() as u64));
        self.kept.iter().for_each(|(change, _)| codec::put(bytes, change));
    }

    /// Reads the changes that [`ChangeLog::save`] wrote, and advances `bytes` past them.
    pub fn load(bytes: &mut &[u8]) -> Result<ChangeLog, Malformed> {
        let (revision, count): (u64, u64) = codec::take(bytes)?;
        let mut log = ChangeLog { revision, ..ChangeLog::default() };
        for previous in revision.checked_sub(count).ok_or(Malformed)?..revision {
            let change: KeyChange = codec::take(bytes)?;
            if change.revision != previous + 1 {
                return Err(Malformed);
            }
            log.push(change);
        }
        Ok(log)
    }
}

fn size(change: &KeyChange) -> u64 {
    let value = match &change.kind {
        ChangeKind::Put(value) | ChangeKind::Append(value) | ChangeKind::Prepend(value) => {
            value.len()
        }
        ChangeKind::Touch | ChangeKind::Delete | ChangeKind::Expire => 0,
    };
    CHANGE_OVERHEAD + (change.key.len() + value) as u64
}
