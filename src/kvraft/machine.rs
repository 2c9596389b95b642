//! The key/value map, as a deterministic state machine.
//!
//! Start at `Kv::apply`, which executes a committed command, and at `Kv::query`, which
//! answers a read. There is no duplicate detection in this file, because `Replica::apply_once` in
//! `rsm/replica.rs` filters out retries before they reach the map.

use super::operation::{Expect, KvAnswer, KvCommand, KvQuery, KvReply, MAX_VALUE};
use super::store::change_log::{ChangeLog, KindRef};
use super::store::edits::Totals;
use super::store::expiry::Deadlines;
use super::store::slot::Slot;
use crate::engine::table::{AnyTable, Table};
use crate::engine::types::TableId;
use crate::replicated_debug::replicated_debug;
use crate::rsm::bugs::bug;
use crate::rsm::config::ServiceConfig;
use crate::rsm::digest;
use crate::rsm::machine::{CommandInfo, Malformed, StateMachine, Tables, TooLarge};
use bytes::Bytes;
use kvapi::Ttl;
use labrpc::{Index, Tuning};
use std::ops::Bound;

/// A key/value store. It holds all keys in kvraft, and the keys of one shard in shardkv.
#[derive(Clone)]
pub struct Kv {
    pub(crate) config: ServiceConfig,
    pub(super) tuning: Tuning,
    pub(super) map: Table<Slot>,
    pub(super) totals: Totals,
    /// The time by which keys expire, in microseconds. Only ticks in the log advance it.
    pub(super) clock: u64,
    /// An index of the keys in `map` that have a deadline.
    pub(super) deadlines: Deadlines,
    pub(super) changes: ChangeLog,
    /// No key was removed after this revision. Servers may have different values.
    pub(super) last_removal: u64,
}

replicated_debug!(Kv: map, totals, clock, deadlines, changes);

impl Default for Kv {
    fn default() -> Kv {
        Kv::numbered(0, 0)
    }
}

impl Kv {
    /// An empty store. The two numbers distinguish its tables from those of other stores in the
    /// same engine.
    pub(crate) fn numbered(first: u32, second: u64) -> Kv {
        let table = |part| TableId(2 * u64::from(first) + part, second);
        Kv {
            config: ServiceConfig::default(),
            tuning: Tuning::default(),
            map: Table::new(table(0)),
            totals: Totals::default(),
            clock: 0,
            deadlines: Deadlines::new(table(1)),
            changes: ChangeLog::default(),
            last_removal: 0,
        }
    }

    /// Replaces the settings. A group calls this when it starts to serve a shard.
    pub(crate) fn configure(&mut self, config: ServiceConfig) {
        self.config = config;
    }

    /// Returns the value and version of a key, or `(None, 0)` if the key is absent.
    pub fn get(&self, key: &[u8]) -> (Option<Bytes>, u64) {
        self.slot(key).map_or((None, 0), |slot| (Some(slot.value().to_vec().into()), slot.version))
    }

    pub fn len(&self) -> usize {
        self.totals.keys as usize
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All keys with their values and versions, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (Bytes, Bytes, u64)> {
        let slots = self.map.range(Bound::Unbounded);
        slots.map(|(key, slot)| (key, Bytes::copy_from_slice(slot.value()), slot.version))
    }

    fn put(&mut self, key: &Bytes, value: &Bytes) -> KvReply {
        KvReply::Written { version: self.set(key, value, 0, Ttl::Never) }
    }

    pub(super) fn append(&mut self, key: &Bytes, more: &Bytes) -> u64 {
        let version = self.change(key, KindRef::Append(more), |slot| slot.append(more));
        bug!(self, AppendDropsFlags => self.edit(key, |slot| slot.flags = 0));
        version
    }

    fn cas(&mut self, key: &Bytes, expect: &Expect, new: &Bytes) -> KvReply {
        let (value, version) = self.get(key);
        let matches = match expect {
            Expect::Value(expected) => value == *expected,
            Expect::Version(expected) => version == *expected,
            Expect::Present => value.is_some() || bug!(self, UpdateCreatesKey),
        };
        if matches { self.put(key, new) } else { KvReply::CasFailed { value, version } }
    }
}

impl StateMachine for Kv {
    const TAG: u8 = b'k';
    const HAS_EQUAL_SNAPSHOTS: bool = true;

    type Settings = ServiceConfig;
    type Command = KvCommand;
    type Reply = KvReply;
    type Query = KvQuery;
    type Answer = KvAnswer;

    fn new(config: &ServiceConfig) -> Kv {
        Kv { config: *config, ..Kv::default() }
    }

    fn tune(&mut self, tuning: &Tuning) {
        self.tuning = tuning.clone();
    }

    fn apply(&mut self, _: Index, command: &KvCommand) -> KvReply {
        match command {
            KvCommand::Put { key, value } => self.put(key, value),
            KvCommand::Append { key, value } => match self.size_after_adding(key, value) {
                ..=MAX_VALUE => KvReply::Written { version: self.append(key, value) },
                size => KvReply::TooLarge(TooLarge { size: size as u64, limit: MAX_VALUE as u64 }),
            },
            KvCommand::Delete { key } => {
                KvReply::Deleted { existed: self.remove(key, KindRef::Delete) }
            }
            KvCommand::Cas { key, expect, value } => self.cas(key, expect, value),
            KvCommand::Batch(batch) => KvReply::Batch(self.execute_batch(batch)),
            KvCommand::Tick(tick) => {
                self.tick(*tick, |_| false);
                KvReply::Ticked
            }
            KvCommand::Cancel { key } => self.cancel(key),
        }
    }

    fn query(&self, query: &KvQuery) -> KvAnswer {
        match query {
            KvQuery::Get { key } => {
                let (value, version) = self.get(key);
                KvAnswer::Value { value, version }
            }
            KvQuery::Scan { prefix, limit } => self.scan(prefix, None, *limit),
            KvQuery::ScanAfter { prefix, after, limit } => self.scan(prefix, Some(after), *limit),
            KvQuery::Batch(batch) => KvAnswer::Batch(self.read_batch(batch)),
            KvQuery::Changes { prefix, after } => {
                KvAnswer::Changes(self.changes.page(prefix, *after, &self.tuning))
            }
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.save(&mut bytes);
        bytes
    }

    fn restore(config: &ServiceConfig, bytes: &[u8]) -> Result<Kv, Malformed> {
        Kv::new(config).load(bytes)
    }

    fn tables(&mut self) -> Option<&mut dyn Tables> {
        Some(self)
    }

    fn digest(&self) -> u64 {
        digest::mix(self.totals.digest, digest::mix(self.clock, self.changes.digest()))
    }

    fn cancellation(command: &KvCommand) -> Option<KvCommand> {
        Some(KvCommand::Cancel { key: command.key().clone() })
    }

    fn is_cancelled(reply: &KvReply) -> bool {
        reply.is_cancelled()
    }

    fn admit(command: &KvCommand) -> Result<CommandInfo, TooLarge> {
        command.admit()
    }
}

impl Tables for Kv {
    fn visit_tables(&mut self, visit: &mut dyn FnMut(&mut dyn AnyTable)) {
        visit(&mut self.map);
        bug!(self, TtlNotInSnapshot => return);
        visit(self.deadlines.table());
    }

    fn verify_tables(&self) -> Result<(), Malformed> {
        let mut totals = Totals::default();
        let mut deadlines = Vec::new();
        for (key, slot) in self.map.range(Bound::Unbounded) {
            totals.count(1, &key, &slot);
            deadlines.extend(slot.deadline.map(|deadline| (deadline, key)));
        }
        if totals == self.totals { self.deadlines.verify(deadlines) } else { Err(Malformed) }
    }
}
