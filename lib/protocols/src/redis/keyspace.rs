//! `SCAN`, `KEYS` and `DBSIZE`, which read the keys of all shards in order.
//!
//! A scan continues after its last key. Clients expect a number as the cursor, so the node
//! remembers which key each cursor stands for.

use super::RedisNode;
use super::glob::Glob;
use super::reply::{ErrorLine, ReplyWriter};
use super::request::{SYNTAX_ERROR, c_string, integer_argument, is_option};
use crate::Backend;
use crate::bugs::bug;
use bytes::Bytes;
use kvapi::{MAX_BATCH_BYTES, MAX_KEY, shard_of_slot, slot_of};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

/// One request to the store reads at most this many keys.
const MAX_PAGE: u64 = 1 << 10;
/// Matching a page takes at most this many steps. It blocks a thread of the node meanwhile.
const MAX_PAGE_STEPS: usize = 16 << 20;
/// A node remembers at least this many cursors, and at most twice as many.
const CURSORS: usize = 1 << 13;

/// The last key of each recent page of a scan.
#[derive(Debug, Default)]
pub struct ScanCursors {
    /// When the first map is full, it replaces the second.
    generations: Mutex<[BTreeMap<u64, Bytes>; 2]>,
}

impl ScanCursors {
    /// The cursor is a hash of the key. With a counter, the cursor of another node or of an earlier
    /// process would silently continue at the wrong key. It has 53 bits and is never 0, so that
    /// clients can keep it in a floating-point number.
    fn remember(&self, key: &[u8], incarnation: u64) -> u64 {
        let cursor = (xxhash_rust::xxh3::xxh3_64_with_seed(key, incarnation) >> 11).max(1);
        let [young, old] = &mut *self.generations.lock().unwrap_or_else(PoisonError::into_inner);
        if young.len() == CURSORS {
            *old = std::mem::take(young);
        }
        // A copy, because the key may share its buffer with a whole page.
        young.insert(cursor, Bytes::copy_from_slice(key));
        cursor
    }

    fn key(&self, cursor: u64) -> Option<Bytes> {
        let generations = self.generations.lock().unwrap_or_else(PoisonError::into_inner);
        generations.iter().find_map(|keys| keys.get(&cursor)).cloned()
    }
}

pub enum KeyspaceQuery {
    Scan { cursor: u64, glob: Glob, count: u64, wants_strings: bool },
    Keys(Glob),
    Size,
}

pub fn scan(words: &[&[u8]]) -> Result<KeyspaceQuery, ErrorLine> {
    let cursor = str::from_utf8(c_string(words[1])).ok().and_then(|text| text.parse().ok());
    let cursor = cursor.ok_or("ERR invalid cursor")?;
    let (mut pattern, mut count, mut wants_strings) = (&b"*"[..], 10, true);
    for option in words[2..].chunks(2) {
        match option {
            [name, value] if is_option(name, "match") => pattern = value,
            [name, value] if is_option(name, "type") => wants_strings = is_option(value, "string"),
            [name, value] if is_option(name, "count") => match integer_argument(value)? {
                wanted @ 1.. => count = MAX_PAGE.min(wanted as u64),
                _ => return Err(SYNTAX_ERROR.into()),
            },
            _ => return Err(SYNTAX_ERROR.into()),
        }
    }
    Ok(KeyspaceQuery::Scan { cursor, glob: Glob::new(pattern)?, count, wants_strings })
}

pub fn keys(words: &[&[u8]]) -> Result<KeyspaceQuery, ErrorLine> {
    Glob::new(words[1]).map(KeyspaceQuery::Keys)
}

pub fn dbsize(_: &[&[u8]]) -> Result<KeyspaceQuery, ErrorLine> {
    Ok(KeyspaceQuery::Size)
}

impl KeyspaceQuery {
    /// Writes the reply, or nothing if it fails.
    pub async fn execute(
        self,
        node: &RedisNode,
        backend: &dyn Backend,
        out: &mut ReplyWriter<'_>,
    ) -> Result<(), ErrorLine> {
        let mut walk = KeyWalk { node, backend, after: None, has_more: true };
        match self {
            KeyspaceQuery::Scan { cursor, glob, count, wants_strings } => {
                if cursor != 0 {
                    walk.after = Some(node.cursors.key(cursor).ok_or(
                        "ERR invalid cursor: it is too old or from another node; start again at 0",
                    )?);
                }
                let keys = if wants_strings { walk.page(&glob, count).await? } else { Vec::new() };
                let last = walk.after.filter(|_| wants_strings && walk.has_more);
                out.array(2);
                let next = last.map_or(0, |key| node.cursors.remember(&key, backend.incarnation()));
                out.bulk(next.to_string());
                out.array(keys.len());
                keys.iter().for_each(|key| out.bulk(key));
            }
            KeyspaceQuery::Keys(glob) => {
                let (mut count, mut elements) = (0, Vec::new());
                while walk.has_more {
                    let keys = walk.page(&glob, MAX_PAGE).await?;
                    count += keys.len();
                    let mut writer = ReplyWriter { output: &mut elements, is_resp3: out.is_resp3 };
                    keys.iter().for_each(|key| writer.bulk(key));
                    if elements.len() > MAX_BATCH_BYTES {
                        return Err(ErrorLine::too_large(
                            "reply",
                            MAX_BATCH_BYTES,
                            "bytes (use SCAN)",
                        ));
                    }
                }
                out.array(count);
                out.output.extend(elements);
            }
            KeyspaceQuery::Size if node.options.redirects => {
                let (mut count, all) = (0, Glob::new(b"*")?);
                while walk.has_more {
                    count += walk.page(&all, MAX_PAGE).await?.len();
                }
                out.integer(count as i64);
            }
            KeyspaceQuery::Size => out.integer(backend.count().await? as i64),
        }
        Ok(())
    }
}

/// A position in the ordered keys.
struct KeyWalk<'a> {
    node: &'a RedisNode,
    backend: &'a dyn Backend,
    after: Option<Bytes>,
    has_more: bool,
}

impl KeyWalk<'_> {
    /// Reads up to `count` keys with the prefix of the pattern, and returns those that match.
    async fn page(&mut self, glob: &Glob, count: u64) -> Result<Vec<Bytes>, ErrorLine> {
        let count = count.min((MAX_PAGE_STEPS / (MAX_KEY * glob.steps_per_byte())) as u64);
        let page = self.backend.keys(glob.prefix(), self.after.take(), count);
        let (mut keys, has_more) = page.await?;
        self.after = keys.last().cloned();
        self.has_more = has_more && self.after.is_some();
        keys.retain(|key| glob.matches(key) && self.is_visible(key));
        if bug!(self.backend, "scan-ends-without-match") {
            self.has_more &= !keys.is_empty();
        }
        Ok(keys)
    }

    /// A cluster client asks each group and joins the replies. So a group lists only its own keys.
    fn is_visible(&self, key: &[u8]) -> bool {
        let shard = || shard_of_slot(slot_of(key), self.backend.shards());
        !self.node.options.redirects || self.backend.redirection(shard()).is_none()
    }
}
