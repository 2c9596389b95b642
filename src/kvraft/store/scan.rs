//! Lists the keys with a given prefix, one page at a time.

use crate::kvraft::bugs;
use crate::kvraft::machine::Kv;
use crate::kvraft::operation::{KvAnswer, page_limits};
use crate::rsm::bugs::bug;
use bytes::Bytes;
use std::ops::Bound;

impl Kv {
    /// The first entries whose keys have this prefix and, if `after` is given, come after that key.
    pub(crate) fn scan(&self, prefix: &Bytes, after: Option<&Bytes>, limit: u64) -> KvAnswer {
        let (max_items, max_bytes) = page_limits(&self.tuning);
        let limit = limit.min(max_items) as usize;
        bug!(self, ScanExceedsLimit => let limit = limit + 1);

        let after = after.filter(|after| *after >= prefix);
        let start = start_of(prefix, after);
        bug!(self, ScanRepeatsLastKey => let start = Bound::Included(after.unwrap_or(prefix)));
        bug!(self, ScanSkipsPrefixKey => let start = Bound::Excluded(after.unwrap_or(prefix)));

        let mut items = Vec::new();
        let mut size = 0;
        for (key, slot) in self.map.range(start.cloned()) {
            let has_prefix = key.starts_with(prefix);
            bug!(self, ScanEndOverflows => let has_prefix = bugs::is_before_end(&key, prefix));
            if !has_prefix {
                break;
            }
            if items.len() >= limit || size >= max_bytes {
                return KvAnswer::Entries { items, more: true };
            }
            size += key.len() + slot.value().len();
            items.push((key, Bytes::copy_from_slice(slot.value())));
        }
        let more = false;
        bug!(self, FullScanSaysMore => let more = items.len() >= limit);
        KvAnswer::Entries { items, more }
    }

    /// The keys that have this prefix and, if `after` is given, come after that key.
    pub(crate) fn keys(
        &self,
        prefix: &Bytes,
        after: Option<&Bytes>,
    ) -> impl Iterator<Item = Bytes> {
        let keys = self.map.keys(start_of(prefix, after).cloned());
        keys.take_while(move |key| key.starts_with(prefix))
    }

    /// The values of [`Kv::keys`], followed by those of all later keys. Reads each on demand.
    pub(crate) fn values(
        &self,
        prefix: &Bytes,
        after: Option<&Bytes>,
    ) -> impl Iterator<Item = Bytes> {
        let rows = self.map.range(start_of(prefix, after).cloned());
        rows.map(|(_, slot)| Bytes::copy_from_slice(slot.value()))
    }
}

fn start_of<'a>(prefix: &'a Bytes, after: Option<&'a Bytes>) -> Bound<&'a Bytes> {
    after.filter(|after| *after >= prefix).map_or(Bound::Included(prefix), Bound::Excluded)
}
