//! A shard that moves: the old owner keeps a [`Frozen`] copy, and the new owner has it as
//! [`Incoming`].
//!
//! Neither has the encoded shard in memory. The old owner leaves the rows in its engine, and
//! encodes each piece on request. The new owner decodes each piece at once, into tables of its own.

use super::digest_table::Digested;
use crate::engine::stream::{Decoder, Encoder, Item};
use crate::replicated_debug::replicated_debug;
use crate::rsm::digest;
use crate::rsm::machine::Malformed;
use crate::rsm::snapshot_codec as codec;
use crate::shardkv::operation::GroupAnswer;
use crate::shardkv::settings::MAX_PIECE;
use crate::shardkv::shard::{Shard, ShardSource};
use crate::shardmaster::types::{ConfigNum, GroupId, ShardId};
use labrpc::Tuning;
use labrpc::settings;
// tidy: allow(imports): a cache of positions. A piece is the same with it and without it.
use std::cell::RefCell;
use xxhash_rust::xxh3::xxh3_64;

/// The bytes of rows that one request may pass over. The group serves nothing meanwhile.
const MAX_SEARCH: u64 = 4 << 20;

/// A copy of a shard that a group has lost. It never changes.
#[derive(Clone)]
pub(crate) struct Frozen {
    /// The owner of the shard in the configuration in which this group lost it; `None` if that
    /// configuration gives the shard to no group. Later configurations do not change this field.
    pub to: Option<GroupId>,
    pub content: Shard,
    /// Remembers where earlier pieces ended; not replicated state.
    encoder: RefCell<Option<Encoder>>,
}

replicated_debug!(Frozen: to, content);

impl Frozen {
    pub fn new(to: Option<GroupId>, content: Shard) -> Frozen {
        Frozen { to, content, encoder: None.into() }
    }

    /// A piece of the encoded shard. `None`: ask again, because this server has not yet found the
    /// row at that offset. That happens if another server has sent the earlier pieces.
    pub fn piece(&self, offset: u64, max_bytes: u64, tuning: &Tuning) -> Option<GroupAnswer> {
        let mut encoder = self.encoder.borrow_mut();
        let encoder = encoder.get_or_insert_with(|| self.content.encoder()).tune(tuning);
        let known = encoder.known_before(offset);
        let reach = known.saturating_add(settings::SHARD_SEARCH_BYTES.limit(tuning, MAX_SEARCH));
        // A row that is larger than the limit must not stop the search forever.
        if reach < offset
            && reach < self.content.read(encoder, reach, 0).1
            && encoder.known_before(offset) > known
        {
            return None;
        }
        let (piece, total) = self.content.read(encoder, offset, max_bytes.clamp(1, MAX_PIECE));
        Some(GroupAnswer::Chunk { total, piece })
    }
}

impl Digested<(ShardId, ConfigNum)> for Frozen {
    fn digest(&self, key: &(ShardId, ConfigNum)) -> u64 {
        digest::of(&(key, self.to, Digested::digest(&self.content, &key.0)))
    }
}

/// A shard that a group is fetching.
#[derive(Clone)]
pub(crate) struct Incoming {
    pub source: ShardSource,
    /// The number of bytes of the encoded shard that have arrived.
    pub received: u64,
    /// What these bytes contain; `None` until the head of the shard is complete.
    pub content: Option<Shard>,
    /// `None` after bytes that do not decode.
    decoder: Option<Decoder>,
}

replicated_debug!(Incoming: source, received, content);

impl Incoming {
    pub fn new(source: ShardSource) -> Incoming {
        Incoming { source, received: 0, content: None, decoder: Some(Decoder::default()) }
    }

    /// Adds the next piece of the shard that the group gains in this configuration.
    /// Without `is_upgraded`, the group may have servers that cannot decode stamps. So no server
    /// does, and the group fetches the shard again until all are upgraded.
    pub fn add(&mut self, gained: (ShardId, ConfigNum), piece: &[u8], is_upgraded: bool) {
        self.received += piece.len() as u64;
        let Some(decoder) = &mut self.decoder else { return };
        let decoded = decoder.push(piece, |item| match item {
            Item::Head(head) => {
                let shard = self.content.insert(Shard::load_head(gained, head)?);
                shard.kv.forget_rows();
                if shard.needs_upgrade() && !is_upgraded { Err(Malformed) } else { Ok(()) }
            }
            Item::Row(_, key, row) => {
                self.content.as_mut().ok_or(Malformed)?.kv.insert_row(key, row)
            }
        });
        if decoded.is_err() {
            self.content = None;
            self.decoder = None;
        }
    }

    /// Takes the shard after its last piece.
    pub fn take_complete(&mut self) -> Result<Shard, Malformed> {
        self.decoder.as_ref().ok_or(Malformed)?.check_end()?;
        self.content.take().ok_or(Malformed)
    }

    /// Appends this to the head of its group's snapshot.
    pub fn put(&self, bytes: &mut Vec<u8>) {
        let has_head = self.decoder.as_ref().map(|decoder| decoder.has_head);
        codec::put(bytes, &(&self.source, self.received, has_head));
        self.decoder.iter().for_each(|decoder| codec::put_bytes(bytes, &decoder.pending));
        self.content.iter().for_each(|content| content.put(bytes));
    }

    /// Reads what [`Incoming::put`] has appended, and advances `bytes` past it.
    pub fn take(shard: ShardId, bytes: &mut &[u8]) -> Result<Incoming, Malformed> {
        let (source, received, has_head) = codec::take(bytes)?;
        let Some(has_head) = has_head else {
            return Ok(Incoming { source, received, content: None, decoder: None });
        };
        let decoder = Some(Decoder { has_head, pending: codec::take_bytes(bytes)?.to_vec() });
        let content = has_head.then(|| Shard::take(shard, bytes)).transpose()?;
        Ok(Incoming { source, received, content, decoder })
    }
}

impl Digested<ShardId> for Incoming {
    fn digest(&self, shard: &ShardId) -> u64 {
        let pending = self.decoder.as_ref().map(|decoder| xxh3_64(&decoder.pending));
        let content = self.content.as_ref().map(|content| Digested::digest(content, shard));
        digest::of(&(shard, &self.source, self.received, pending, content))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kvraft::operation::{KvCommand, MAX_VALUE};
    use crate::rsm::machine::StateMachine;
    use labrpc::Index;

    #[test]
    fn a_far_piece_is_found_in_several_bounded_steps() {
        let mut shard = Shard::empty();
        for nth in 0..14 {
            let key = vec![nth].into();
            let value = vec![nth; MAX_VALUE].into();
            shard.kv.apply(Index(1), &KvCommand::Put { key, value });
        }
        let whole = shard.save();
        let frozen = Frozen::new(None, shard);
        let offset = 13 << 20;
        let answers: Vec<_> =
            (0..6).map(|_| frozen.piece(offset as u64, 100, &Tuning::default())).collect();
        let total = whole.len() as u64;
        let piece = whole[offset..offset + 100].to_vec().into();
        assert_eq!(answers[..2], [None, None]);
        assert_eq!(answers[5], Some(GroupAnswer::Chunk { total, piece }));
    }
}
