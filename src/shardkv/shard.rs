//! A shard: keys with their client sessions, which move between groups together.
//!
//! A client may lose the reply to a command while the shard moves, and then retries at the new
//! owner. Only sessions that moved with the keys can tell that the command was already executed.
//!
//! The shard controller assigns the session ids, and they increase. A shard remembers the highest
//! id that it has evicted: the watermark. So an unknown id above the watermark belongs to a session
//! that is new to this shard. [`Receipts`] detect commands that several clients have sent.
//!
//! A shard cannot verify that the controller assigned an id. If a client invents enough ids close
//! to the maximum, they evict all other sessions, and the watermark exceeds every valid id. Then
//! the shard rejects the writes of all valid sessions. The store must trust the clients that can
//! connect to it.
//!
//! While a shard moves, the old owner keeps a [`Frozen`] copy, and the new owner has it as
//! [`Incoming`].

use super::digest_table::Digested;
use super::receipts::Receipts;
use crate::kvraft::machine::Kv;
use crate::kvraft::operation::{KvCommand, KvReply};
use crate::rsm::config::ServiceConfig;
use crate::rsm::digest::{self, AppendableDigest};
use crate::rsm::machine::{Malformed, StateMachine};
use crate::rsm::sessions::{ApplyOutcome, DedupResult, SessionId, Sessions};
use crate::rsm::snapshot_codec as codec;
use crate::shardmaster::types::{ConfigNum, GroupId, ShardId};
use bytes::Bytes;
use labrpc::{Event, Index, NodeId};
use serde::{Deserialize, Serialize};
use std::hash::Hash;
use xxhash_rust::xxh3::xxh3_64;

/// The reply to a client's command, with the group that executed the command.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct Executed {
    /// The log index that comes with the reply refers to the log of this group.
    pub group: GroupId,
    pub reply: KvReply,
}

#[derive(Clone, Debug)]
pub struct Shard {
    pub kv: Kv,
    pub sessions: Sessions<Executed>,
    pub receipts: Receipts,
}

impl Shard {
    /// A shard without keys or sessions.
    pub fn empty() -> Shard {
        let sessions = Sessions::new(ServiceConfig::default());
        Shard { kv: Kv::default(), sessions, receipts: Receipts::default() }
    }

    /// Executes a command unless its session has already executed this command or a later one, or
    /// counts as evicted. A command with a token is not executed either if another session has
    /// executed it. `max_sessions` limits the sessions of this shard.
    pub fn apply_once(
        &mut self,
        (group, index): (GroupId, Index),
        (id, seq): (SessionId, u64),
        max_sessions: u64,
        command: &KvCommand,
        token: Option<&Bytes>,
    ) -> ApplyOutcome<Executed> {
        match self.sessions.check(index, id, seq) {
            DedupResult::Unregistered => self.sessions.insert(id, max_sessions),
            DedupResult::Fresh => {}
            DedupResult::Duplicate(at, executed) => return ApplyOutcome::Repeated(at, executed),
            DedupResult::Stale => return ApplyOutcome::Stale,
            DedupResult::Expired => return ApplyOutcome::Expired,
        }
        if let Some((at, executed)) = token.and_then(|token| self.receipts.find(token, command)) {
            self.sessions.record(at, id, seq, executed.clone());
            return ApplyOutcome::Repeated(at, executed);
        }
        let executed = Executed { group, reply: self.kv.apply(index, command) };
        if let Some(token) = token {
            self.receipts.record(token, command, index, &executed);
        }
        self.sessions.record(index, id, seq, executed.clone());
        ApplyOutcome::Executed(index, executed)
    }

    /// The outcome of a command if it is already decided; `None` if [`Shard::apply_once`] would
    /// execute the command.
    pub fn cached_reply(&self, id: SessionId, seq: u64) -> Option<ApplyOutcome<Executed>> {
        match self.sessions.check(Index(0), id, seq) {
            DedupResult::Unregistered | DedupResult::Fresh => None,
            DedupResult::Duplicate(at, executed) => Some(ApplyOutcome::Repeated(at, executed)),
            DedupResult::Stale => Some(ApplyOutcome::Stale),
            DedupResult::Expired => Some(ApplyOutcome::Expired),
        }
    }

    /// Drains the events since the last call. `shard` is the number of this shard.
    pub fn take_events(&mut self, shard: ShardId) -> impl Iterator<Item = Event> {
        let evicted = self.sessions.take_evicted().into_iter();
        evicted.map(move |id| Event::SessionEvicted { session: id.0, shard: Some(shard.0) })
    }

    /// A digest that is equal for equal shards.
    pub fn digest(&self) -> u64 {
        // The digest of no receipts is 0.
        digest::mix(self.kv.digest(), self.sessions.digest()).wrapping_add(self.receipts.digest())
    }

    pub fn save(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.save_into(&mut bytes);
        bytes
    }

    /// Appends what [`Shard::save`] returns.
    pub(super) fn save_into(&self, bytes: &mut Vec<u8>) {
        codec::put_with(bytes, |bytes| {
            self.sessions.save(bytes);
            self.receipts.save(bytes);
        });
        self.kv.save(bytes);
    }

    /// Decodes a shard that [`Shard::save`] encoded.
    ///
    /// # Errors
    /// [`Malformed`] if the bytes are not exactly one encoded shard.
    pub fn load(mut bytes: &[u8]) -> Result<Shard, Malformed> {
        let mut saved = codec::take_bytes(&mut bytes)?;
        let config = ServiceConfig::default();
        let sessions = Sessions::load(config, &mut saved)?;
        let receipts = Receipts::load(saved)?;
        Ok(Shard { kv: Kv::restore(&config, bytes)?, sessions, receipts })
    }
}

impl Digested<ShardId> for Shard {
    fn digest(&self, shard: &ShardId) -> u64 {
        digest::mix(shard.0.into(), Shard::digest(self))
    }
}

/// Where the frozen copy of a shard is.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
pub struct ShardSource {
    /// The previous owner.
    pub group: GroupId,
    /// The servers of that group when it lost the shard.
    pub servers: Vec<NodeId>,
    /// The configuration in which that group lost the shard.
    pub config: ConfigNum,
}

impl<K: Hash> Digested<K> for ShardSource {
    fn digest(&self, key: &K) -> u64 {
        digest::of(&(key, self))
    }
}

/// A shard that a group is fetching.
#[derive(Clone, Debug)]
pub(super) struct Incoming {
    pub source: ShardSource,
    /// The received prefix of the encoded shard.
    pub received: Vec<u8>,
    /// The digest of `received`.
    pub digest: AppendableDigest,
}

impl Digested<ShardId> for Incoming {
    fn digest(&self, shard: &ShardId) -> u64 {
        digest::mix(
            digest::of(&(shard, &self.source, self.received.len() as u64)),
            self.digest.value(),
        )
    }
}

/// A copy of a shard that a group has lost.
#[derive(Clone, Debug)]
pub(super) struct Frozen {
    /// The owner of the shard in the configuration in which this group lost it; `None` if that
    /// configuration gives the shard to no group. Later configurations do not change this field.
    pub to: Option<GroupId>,
    /// The digest of the shard.
    pub hash: u64,
    /// The shard, encoded by [`Shard::save`].
    pub content: Bytes,
}

impl Digested<(ShardId, ConfigNum)> for Frozen {
    fn digest(&self, key: &(ShardId, ConfigNum)) -> u64 {
        // `hash` alone would not notice copies that differ in their encoded bytes.
        digest::of(&(key, self.to, self.hash, xxh3_64(&self.content)))
    }
}
