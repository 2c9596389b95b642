//! The duplicate detection of format 1. A log can contain a command twice, and the second one must
//! have no effect. No client waits for the replies, so they are not kept.

use shardlab::rsm::{Malformed, snapshot_codec as codec};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default)]
pub(super) struct OldSessions {
    /// The serial number of the last command of each session.
    last: BTreeMap<u64, u64>,
    /// The highest evicted id.
    watermark: u64,
}

impl OldSessions {
    /// Reads the sessions at the front of a snapshot, and advances `bytes` past them.
    pub fn take(bytes: &mut &[u8]) -> Result<OldSessions, Malformed> {
        let (watermark, count): (u64, u64) = codec::take(bytes)?;
        let mut last = BTreeMap::new();
        for _ in 0..count {
            let (length, rest) = bytes.split_first_chunk().ok_or(Malformed)?;
            let length = u32::from_le_bytes(*length) as usize;
            let session;
            (session, *bytes) = rest.split_at_checked(length).ok_or(Malformed)?;
            // The reply follows.
            let (id, seq) = labgob::decode_prefix(session).map_err(|_| Malformed)?;
            last.insert(id, seq);
        }
        Ok(OldSessions { last, watermark })
    }

    /// Adds a session. Beyond the capacity, evicts the other sessions with the lowest ids.
    pub fn insert(&mut self, id: u64, capacity: u64) {
        self.last.insert(id, 0);
        while self.last.len() as u64 > capacity.max(1)
            && let Some(oldest) = self.last.keys().copied().find(|other| *other != id)
        {
            self.last.remove(&oldest);
            self.watermark = self.watermark.max(oldest);
        }
    }

    /// Whether the session is neither known nor evicted.
    pub fn is_new(&self, id: u64) -> bool {
        id > self.watermark && !self.last.contains_key(&id)
    }

    /// Records a command. Returns whether it takes effect.
    pub fn admit(&mut self, id: u64, seq: u64) -> bool {
        self.last.get_mut(&id).filter(|last| seq > **last).map(|last| *last = seq).is_some()
    }
}
