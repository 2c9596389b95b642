//! A shard consists of keys and client sessions, which always move between groups together.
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

use super::store::digest_table::Digested;
use super::store::forgotten::Forgotten;
use super::store::receipts::{Receipts, fingerprint};
use super::transaction::locks::Locks;
use crate::bugs::bug;
use crate::engine::stream::Encoder;
use crate::engine::types::TableId;
use crate::kvraft::machine::Kv;
use crate::kvraft::operation::{KvCommand, KvReply};
use crate::kvraft::store::expiry::ClockStatus;
use crate::rsm::config::ServiceConfig;
use crate::rsm::digest;
use crate::rsm::machine::{Malformed, StateMachine};
use crate::rsm::sessions::{ApplyOutcome, DedupResult, SessionId, Sessions};
use crate::rsm::snapshot_codec as codec;
use crate::shardmaster::types::{ConfigNum, GroupId, ShardId};
use bytes::Bytes;
use kvapi::{ClockTick, TICK_INTERVAL};
use labrpc::{Event, Index, NodeId, Tuning};
use serde::{Deserialize, Serialize};
use std::hash::Hash;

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
    pub(super) forgotten: Forgotten,
    pub(super) locks: Locks,
    /// The stamp of the last tick, while some key has a TTL: see `migration/clocks.rs`.
    stamp: Option<u64>,
    /// The stamp of the last write that has set a TTL, until the next tick.
    write_stamp: Option<u64>,
    /// The configuration in which the group gained the shard. It names the tables of the shard: a
    /// group can gain a shard again while it still has a frozen copy.
    since: ConfigNum,
}

impl Shard {
    /// A shard without keys or sessions, which a group gains in this configuration.
    pub fn new(shard: ShardId, since: ConfigNum) -> Shard {
        let kv = Kv::numbered(shard.0, since.0);
        let sessions = Sessions::new(Default::default());
        Shard {
            kv,
            sessions,
            receipts: Receipts::default(),
            forgotten: Forgotten::default(),
            locks: Locks::default(),
            stamp: None,
            write_stamp: None,
            since,
        }
    }

    /// A shard without keys or sessions that belongs to no group.
    pub fn empty() -> Shard {
        Shard::new(ShardId(0), ConfigNum(0))
    }

    /// The configuration in which the group gained the shard.
    pub(crate) fn since(&self) -> ConfigNum {
        self.since
    }

    pub(super) fn tune(&mut self, tuning: &Tuning) {
        self.kv.tune(tuning);
        self.receipts.tuning = tuning.clone();
    }

    /// Executes a command unless its session has already executed this command or a later one, or
    /// counts as evicted. A command with a token is not executed either if another session has
    /// executed it. `max_sessions` limits the sessions of this shard. A retry whose receipt is
    /// evicted counts as expired, if the shard `keeps_fingerprints`.
    pub fn apply_once(
        &mut self,
        (group, index): (GroupId, Index),
        (id, seq): (SessionId, u64),
        (max_sessions, keeps_fingerprints): (u64, bool),
        command: &KvCommand,
        token: Option<&Bytes>,
    ) -> ApplyOutcome<Executed> {
        if let Err(outcome) = self.begin_once(index, (id, seq), max_sessions) {
            return outcome;
        }
        if let Some((at, executed)) = token.and_then(|token| self.receipts.find(token, command)) {
            self.sessions.record(at, id, seq, executed.clone());
            return ApplyOutcome::Repeated(at, executed);
        }
        if token.is_some_and(|token| self.forgotten.contains(fingerprint(token, command))) {
            return ApplyOutcome::Expired;
        }
        let executed = Executed { group, reply: self.kv.apply(index, command) };
        if let Some(token) = token {
            let evicted = self.receipts.record(token, command, index, &executed);
            evicted
                .into_iter()
                .filter(|_| keeps_fingerprints)
                .for_each(|it| self.forgotten.insert(it));
        }
        self.sessions.record(index, id, seq, executed.clone());
        ApplyOutcome::Executed(index, executed)
    }

    /// Fails with the outcome of a command unless its sequence number is new. Adds a new session.
    pub(super) fn begin_once(
        &mut self,
        index: Index,
        (id, seq): (SessionId, u64),
        max_sessions: u64,
    ) -> Result<(), ApplyOutcome<Executed>> {
        match self.sessions.check(index, id, seq) {
            DedupResult::Unregistered => self.sessions.insert(id, max_sessions),
            DedupResult::Fresh => {}
            DedupResult::Duplicate(at, reply) => return Err(ApplyOutcome::Repeated(at, reply)),
            DedupResult::Stale => return Err(ApplyOutcome::Stale),
            DedupResult::Expired => return Err(ApplyOutcome::Expired),
        }
        Ok(())
    }

    /// Updates the stamps after a write. `stamp` is its time, if that is known.
    pub(super) fn note_write(&mut self, may_start_ttl: bool, stamp: Option<u64>) {
        if self.kv.clock_status().is_none() {
            self.stamp = None;
            self.write_stamp = None;
        } else if may_start_ttl {
            self.write_stamp = stamp;
        }
    }

    /// Advances the clock, if the tick continues it.
    pub(super) fn tick(&mut self, tick: ClockTick, stamp: Option<u64>) {
        let is_locked =
            |key: &[u8]| self.locks.holds(key) && !bug!(in self.receipts.tuning, LockedKeyExpires);
        if self.kv.tick(tick, is_locked) {
            self.forgotten.tick(tick.to);
            self.write_stamp = None;
            self.stamp = stamp.filter(|_| self.kv.clock_status().is_some());
        }
    }

    /// `None` if the shard needs no ticks.
    pub(super) fn clock_status(&self) -> Option<ClockStatus> {
        let stamp = self.stamp.or(self.write_stamp);
        let of_keys = self.kv.clock_status().map(|it| {
            // A locked key may be overdue. It must not cause a stream of ticks.
            let is_spared = it.due == it.clock + 1 && !self.locks.records().is_empty();
            let due = if is_spared { it.clock + TICK_INTERVAL.as_micros() as u64 } else { it.due };
            ClockStatus { stamp, due, ..it }
        });
        of_keys.or_else(|| self.forgotten.clock_status(self.kv.clock()))
    }

    /// The latest wall-clock time that the last tick can have had, in microseconds since 1970.
    pub(crate) fn stamp(&self) -> Option<u64> {
        self.stamp
    }

    /// The latest wall-clock time at which a TTL that waits for its first tick can have been set.
    pub(crate) fn write_stamp(&self) -> Option<u64> {
        self.write_stamp
    }

    /// Whether only an upgraded group can have this shard.
    pub(super) fn needs_upgrade(&self) -> bool {
        let has_stamps = self.stamp.is_some() || self.write_stamp.is_some();
        has_stamps
            || !self.forgotten.is_empty()
            || !self.locks.records().is_empty()
            || self.sessions.replies().any(|it| it.reply == KvReply::NotServed)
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
        // Each of these is 0 if the shard has none.
        let optional = [
            self.receipts.digest(),
            self.forgotten.digest(),
            self.locks.digest(),
            self.stamp.unwrap_or(0),
            self.write_stamp.unwrap_or(0),
        ];
        let required = digest::mix(self.kv.digest(), self.sessions.digest());
        optional.into_iter().fold(required, u64::wrapping_add)
    }

    /// The whole [stream](crate::engine::stream) in which the shard moves.
    pub fn save(&self) -> Vec<u8> {
        self.read(&mut self.encoder(), 0, u64::MAX).0.into()
    }

    pub(super) fn encoder(&self) -> Encoder {
        let mut head = Vec::new();
        self.save_head(&mut head);
        Encoder::new(head.into())
    }

    /// A piece of the stream, and the size of the whole stream. The shard must not have changed
    /// since it returned the encoder.
    pub(super) fn read(&self, encoder: &mut Encoder, offset: u64, length: u64) -> (Bytes, u64) {
        let (piece, _) = encoder.read((offset, length), |table: TableId, from| {
            self.kv.rows(from).map(move |(key, row)| (table, key, row))
        });
        (piece, encoder.head_size() + self.kv.size_of_rows())
    }

    /// Appends the state of the shard, except for its rows.
    fn save_head(&self, bytes: &mut Vec<u8>) {
        codec::put_with(bytes, |bytes| {
            self.sessions.save(bytes);
            self.receipts.save(bytes);
        });
        self.kv.save(bytes);
        if self.needs_upgrade() {
            codec::put(bytes, &(self.stamp, self.write_stamp));
            self.forgotten.save(bytes);
            self.locks.save(bytes);
        }
    }

    /// Decodes the head of a stream.
    pub(super) fn load_head(
        (shard, since): (ShardId, ConfigNum),
        mut bytes: &[u8],
    ) -> Result<Shard, Malformed> {
        let mut saved = codec::take_bytes(&mut bytes)?;
        let sessions = Sessions::load(ServiceConfig::default(), &mut saved)?;
        let receipts = Receipts::load(saved)?;
        let kv = Kv::numbered(shard.0, since.0).take(&mut bytes)?;
        let ((stamp, write_stamp), forgotten) = match bytes {
            [] => Default::default(),
            _ => (codec::take(&mut bytes)?, Forgotten::load(&mut bytes)?),
        };
        let locks = Locks::load(bytes)?;
        Ok(Shard { kv, sessions, receipts, forgotten, locks, stamp, write_stamp, since })
    }

    /// Appends the shard to the head of its group's snapshot.
    pub(super) fn put(&self, bytes: &mut Vec<u8>) {
        codec::put(bytes, &self.since);
        codec::put_with(bytes, |bytes| self.save_head(bytes));
    }

    /// Reads what [`Shard::put`] has appended, and advances `bytes` past it.
    pub(super) fn take(shard: ShardId, bytes: &mut &[u8]) -> Result<Shard, Malformed> {
        let since = codec::take(bytes)?;
        Shard::load_head((shard, since), codec::take_bytes(bytes)?)
    }
}

impl Digested<ShardId> for Shard {
    fn digest(&self, shard: &ShardId) -> u64 {
        digest::mix(digest::mix(shard.0.into(), self.since.0), Shard::digest(self))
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
