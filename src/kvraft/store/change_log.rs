//! The latest changes of a store, for watchers.
//!
//! The changes are replicated state. So every server gives a watcher the same changes, also after
//! it has installed a snapshot or received the shard from another group.

use crate::kvraft::operation::page_limits;
use crate::replicated_debug::replicated_debug;
use crate::rsm::bugs::bug;
use crate::rsm::digest;
use crate::rsm::machine::Malformed;
use crate::rsm::snapshot_codec as codec;
use bytes::Bytes;
use kvapi::{ChangeKind, ChangePage, KeyChange};
use labrpc::Tuning;
use serde::Serialize;
use std::collections::VecDeque;

/// The bytes that a change counts for, besides its key and its value.
pub const CHANGE_OVERHEAD: u64 = 48;
/// The most memory that stays reserved for encoding a change.
const SCRATCH_BYTES: usize = 4 << 10;

#[derive(Clone, PartialEq, Eq, Default)]
pub(crate) struct ChangeLog {
    /// The number of all changes so far.
    revision: u64,
    /// Consecutive changes. The last one has the current revision.
    kept: VecDeque<KeptChange>,
    /// The same changes, as in a snapshot. So a change needs no allocation, and a checkpoint only
    /// copies these bytes.
    encoded: VecDeque<u8>,
    /// Empty between two changes.
    scratch: Vec<u8>,
    /// The size of `kept`.
    bytes: u64,
    /// The sum of the digests of `kept`.
    sum: u64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct KeptChange {
    digest: u64,
    /// The bytes that it counts for, and those of its encoding.
    size: u32,
    length: u32,
}

/// A [`ChangeKind`] that borrows its bytes. Both have the same encoding and the same digest.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize)]
pub(crate) enum KindRef<'a> {
    Put(&'a Bytes),
    Append(&'a Bytes),
    Prepend(&'a Bytes),
    Touch,
    Delete,
    Expire,
}

/// The fields of a [`KeyChange`].
type ChangeRef<'a> = (u64, &'a Bytes, u64, KindRef<'a>);

fn borrowed(change: &KeyChange) -> ChangeRef<'_> {
    let kind = match &change.kind {
        ChangeKind::Put(value) => KindRef::Put(value),
        ChangeKind::Append(value) => KindRef::Append(value),
        ChangeKind::Prepend(value) => KindRef::Prepend(value),
        ChangeKind::Touch => KindRef::Touch,
        ChangeKind::Delete => KindRef::Delete,
        ChangeKind::Expire => KindRef::Expire,
    };
    (change.revision, &change.key, change.version, kind)
}

replicated_debug!(ChangeLog: revision, bytes);

impl ChangeLog {
    pub fn revision(&self) -> u64 {
        self.revision
    }

    pub fn size(&self) -> u64 {
        self.bytes
    }

    /// Counts a change, and keeps the latest changes that fit into `limit` bytes. Unless the limit
    /// is 0, the last change stays even if it is larger, so that a prompt watcher sees it.
    pub fn record(&mut self, key: &Bytes, version: u64, kind: KindRef<'_>, limit: u64) {
        self.revision += 1;
        if limit == 0 {
            return self.skip(0);
        }
        let change = (self.revision, key, version, kind);
        while self.bytes + size(&change) > limit
            && let Some(oldest) = self.kept.pop_front()
        {
            self.bytes -= u64::from(oldest.size);
            self.sum = self.sum.wrapping_sub(oldest.digest);
            self.encoded.drain(..oldest.length as usize);
        }
        self.push(&change);
    }

    /// Counts changes without keeping them. A watcher then learns that it has missed some.
    pub fn skip(&mut self, changes: u64) {
        *self = ChangeLog { revision: self.revision + changes, ..ChangeLog::default() };
    }

    fn push(&mut self, change: &ChangeRef<'_>) {
        codec::put(&mut self.scratch, change);
        let digest = digest::of(change);
        let length = self.scratch.len();
        if self.encoded.len() + length > self.encoded.capacity() {
            // The changes cycle through the whole capacity, so doubling would waste memory.
            self.encoded.reserve_exact(length + self.encoded.len() / 8);
        }
        self.encoded.extend(&self.scratch);
        self.scratch.clear();
        self.scratch.shrink_to(SCRATCH_BYTES);
        self.bytes += size(change);
        self.sum = self.sum.wrapping_add(digest);
        self.kept.push_back(KeptChange {
            digest,
            size: size(change) as u32,
            length: length as u32,
        });
    }

    /// The changes after the first `skipped` ones, to keys with this prefix.
    fn after(&self, skipped: usize, prefix: &[u8]) -> impl Iterator<Item = KeyChange> {
        let lengths = self.kept.range(skipped..).map(|change| change.length as usize);
        let mut end = self.encoded.len() - lengths.clone().sum::<usize>();
        let (first, second) = self.encoded.as_slices();
        lengths.filter_map(move |length| {
            end += length;
            let mut bytes = match first.get(end - length..) {
                Some(whole) if whole.len() >= length => &whole[..length],
                Some(part) => &[part, &second[..length - part.len()]].concat(),
                None => &second[end - length - first.len()..][..length],
            };
            let (_length, _revision, key): ([u8; 4], u64, &[u8]) =
                labgob::decode_prefix(bytes).expect("`push` has encoded it");
            key.starts_with(prefix).then(|| codec::take(&mut bytes).expect("`push` has encoded it"))
        })
    }

    /// About the bytes that [`ChangeLog::save`] appends.
    pub fn saved_size(&self) -> usize {
        self.encoded.len()
    }

    /// The changes after the revision `after` to keys with this prefix. A page has the same limits
    /// as a scan.
    pub fn page(&self, prefix: &[u8], after: u64, tuning: &Tuning) -> ChangePage {
        let (max_items, max_bytes) = page_limits(tuning);
        let latest = self.revision;
        let oldest = self.revision - self.kept.len() as u64;
        let Some(skipped) = after.min(latest).checked_sub(oldest) else {
            return ChangePage::Compacted { oldest };
        };
        let mut changes = Vec::new();
        let mut bytes = 0;
        for change in self.after(skipped as usize, prefix) {
            if changes.len() as u64 >= max_items || bytes >= max_bytes as u64 {
                let until = change.revision - 1;
                bug!(in tuning, FullPageSkipsChange => let until = change.revision);
                return ChangePage::Changes { changes, until, latest };
            }
            bytes += size(&borrowed(&change));
            changes.push(change);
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
        let (first, second) = self.encoded.as_slices();
        bytes.extend_from_slice(first);
        bytes.extend_from_slice(second);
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
            log.push(&borrowed(&change));
        }
        Ok(log)
    }
}

fn size((_, key, _, kind): &ChangeRef<'_>) -> u64 {
    let value = match kind {
        KindRef::Put(value) | KindRef::Append(value) | KindRef::Prepend(value) => value.len(),
        KindRef::Touch | KindRef::Delete | KindRef::Expire => 0,
    };
    CHANGE_OVERHEAD + (key.len() + value) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_change_keeps_its_content_and_its_digest_while_the_ring_wraps() {
        use ChangeKind::*;
        let mut log = ChangeLog::default();
        let mut all = Vec::new();
        for revision in 1..500 {
            let value = || Bytes::from(vec![revision as u8; revision as usize * 7 % 90]);
            let kinds = [Put(value()), Append(value()), Prepend(value()), Touch, Delete, Expire];
            let kind = kinds[revision as usize % 6].clone();
            let change = KeyChange { revision, key: "k".into(), version: 3, kind };
            log.record(&change.key, 3, borrowed(&change).3, 1_000);
            assert_eq!(log.kept.back().unwrap().digest, digest::of(&change));
            all.push(change);
            assert_eq!(Vec::from_iter(log.after(1, b"k")), all[all.len() + 1 - log.kept.len()..]);
        }
    }
}
