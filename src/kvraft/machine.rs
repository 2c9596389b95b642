//! The map of the key/value store, a pure state machine.
//!
//! This file has all that the course requires. `slot` is what the map stores for a key. `txn` adds
//! transactions and counters, `extended` further operations of transactions, and `expiry` adds time
//! to live.

mod expiry;
mod extended;
mod slot;
mod txn;

pub(crate) use expiry::ClockStatus;

use super::change_log::{ChangeLog, KindRef};
use super::growth;
use super::operation::{Expect, KvAnswer, KvCommand, KvQuery, KvReply, MAX_VALUE, page_limits};
use super::write::KvWrite;
use crate::compat::commands::of_query;
use crate::engine::stream;
use crate::engine::table::{AnyTable, RowValue, Table};
use crate::engine::types::TableId;
use crate::rsm::bugs::bug;
use crate::rsm::config::ServiceConfig;
use crate::rsm::digest;
use crate::rsm::machine::{Malformed, StateMachine, TooLarge};
use crate::rsm::snapshot_codec as codec;
use crate::rsm::writes::{AppliesWrites, LoggedWrite, WithWrites};
use bytes::Bytes;
use expiry::{Deadline, Deadlines};
use kvapi::Ttl;
use labrpc::{Index, Tuning};
use serde::{Deserialize, Serialize};
use slot::Slot;
use std::borrow::Cow;
use std::ops::Bound;

/// What a store knows about all its slots without reading them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
struct Totals {
    keys: u64,
    /// The size of [`Kv::rows`] in a stream.
    bytes: u64,
    /// The sum of the digests of all slots.
    digest: u64,
}

impl Totals {
    /// Adds a slot if `sign` is 1, or subtracts it if `sign` is -1.
    fn count(&mut self, sign: i64, key: &Bytes, slot: &Slot) {
        let add = |total: &mut u64, part: u64| {
            *total = total.wrapping_add(part.wrapping_mul(sign as u64));
        };
        add(&mut self.keys, 1);
        add(&mut self.bytes, stream::row_size(TableId::default(), key.len() as u64, slot.size()));
        add(&mut self.digest, slot.digest(key));
    }
}

/// A store: all keys of kvraft, or the keys of one shard.
#[derive(Clone, Debug)]
pub struct Kv {
    config: ServiceConfig,
    tuning: Tuning,
    map: Table<Slot>,
    totals: Totals,
    /// In microseconds. Only ticks in the log advance it.
    clock: u64,
    /// An index of the keys in `map` that have a deadline.
    deadlines: Deadlines,
    changes: ChangeLog,
}

impl Default for Kv {
    fn default() -> Kv {
        Kv::numbered(0, 0)
    }
}

/// A key with its value, as [`Kv::decode_row`] returns it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredKey {
    pub value: Bytes,
    pub flags: u32,
    /// The remaining time to live; `None` if the key never expires.
    pub ttl_millis: Option<u64>,
}

impl Kv {
    /// An empty store. The two numbers distinguish its tables from those of other stores in the
    /// same engine.
    pub(crate) fn numbered(first: u32, second: u64) -> Kv {
        let table = |part| TableId(2 * u64::from(first) + part, second);
        let (config, tuning, totals, changes) = Default::default();
        let (map, deadlines) = (Table::new(table(0)), Deadlines::new(table(1)));
        Kv { config, tuning, map, totals, clock: 0, deadlines, changes }
    }

    /// Replaces the settings, for a shard that arrives in a group.
    pub(crate) fn configure(&mut self, config: ServiceConfig) {
        self.config = config;
    }

    fn slot(&self, key: &[u8]) -> Option<Cow<'_, Slot>> {
        if bug!(self, ExpiredKeyResurrects) {
            return self.map.get(key).filter(|slot| slot.version > 0);
        }
        self.map.get(key)
    }

    /// The value and version of a key; `(None, 0)` if it is absent.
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

    /// Edits the slot of a key, which is empty if the key is absent. Keeps the totals and the index
    /// of deadlines current. Returns the version of the key.
    fn edit(&mut self, key: &Bytes, edit: impl FnOnce(&mut Slot)) -> u64 {
        let slot = self.map.entry(key).get_or_insert_default();
        if slot.version > 0 {
            slot.remember_digest();
            self.totals.count(-1, key, slot);
        }
        let before = slot.deadline;
        edit(slot);
        self.totals.count(1, key, slot);
        if slot.deadline != before {
            if let Some(deadline) = before
                && !(bug!(self, OverwriteKeepsDeadline) && matches!(deadline, Deadline::At(_)))
            {
                self.deadlines.remove(deadline, key);
            }
            slot.deadline.into_iter().for_each(|deadline| self.deadlines.insert(deadline, key));
        }
        slot.version
    }

    /// Edits a key as one change of the store. Returns the version of the key.
    fn change(&mut self, key: &Bytes, kind: KindRef<'_>, edit: impl FnOnce(&mut Slot)) -> u64 {
        let revision = self.changes.revision() + 1;
        let version = self.edit(key, |slot| {
            edit(slot);
            slot.revision = revision;
            if kind != KindRef::Touch {
                (slot.version, slot.value_revision) = (slot.version + 1, revision);
            }
        });
        self.changes.record(key, version, kind, self.config.change_log_bytes);
        version
    }

    fn set(&mut self, key: &Bytes, value: &Bytes, flags: u32, ttl: Ttl) -> u64 {
        let deadline = self.deadline(key, ttl);
        self.change(key, KindRef::Put(value), |slot| {
            slot.replace(value);
            (slot.flags, slot.deadline) = (flags, deadline);
        })
    }

    fn put(&mut self, key: &Bytes, value: &Bytes) -> KvReply {
        KvReply::Written { version: self.set(key, value, 0, Ttl::Never) }
    }

    fn size_after_adding(&self, key: &Bytes, more: &Bytes) -> usize {
        self.slot(key).map_or(0, |slot| slot.value().len()) + more.len()
    }

    fn append(&mut self, key: &Bytes, more: &Bytes) -> u64 {
        let version = self.change(key, KindRef::Append(more), |slot| slot.append(more));
        if bug!(self, AppendDropsFlags) {
            self.edit(key, |slot| slot.flags = 0);
        }
        version
    }

    fn prepend(&mut self, key: &Bytes, more: &Bytes) {
        self.change(key, KindRef::Prepend(more), |slot| {
            slot.replace(&[more, slot.value()].concat());
        });
    }

    fn touch(&mut self, key: &Bytes, ttl: Ttl) {
        let Some(slot) = self.slot(key) else { return };
        if ttl != Ttl::Keep && (ttl, slot.deadline) != (Ttl::Never, None) {
            let deadline = self.deadline(key, ttl);
            self.change(key, KindRef::Touch, |slot| slot.deadline = deadline);
        }
    }

    /// Removes a key. Returns whether the key existed.
    fn remove(&mut self, key: &Bytes, kind: KindRef<'_>) -> bool {
        let Some(slot) = self.map.remove(key) else { return false };
        self.totals.count(-1, key, &slot);
        if let Some(deadline) = slot.deadline {
            self.deadlines.remove(deadline, key);
        }
        if bug!(self, ExpiredKeyResurrects) && kind == KindRef::Expire {
            let mut slot = slot;
            (slot.version, slot.deadline) = (0, None);
            self.map.insert(key.clone(), slot);
        }
        self.changes.record(key, 0, kind, self.config.change_log_bytes);
        true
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

    /// The first entries whose keys have this prefix and, if `after` is given, come after that key.
    fn scan(&self, prefix: &Bytes, after: Option<&Bytes>, limit: u64) -> KvAnswer {
        let (max_items, max_bytes) = page_limits(&self.tuning);
        let limit = limit.min(max_items) as usize;
        let (mut items, mut size) = (Vec::new(), 0);
        let start = match after {
            Some(after) if after >= prefix && bug!(self, ScanRepeatsLastKey) => {
                Bound::Included(after.clone())
            }
            Some(after) if after >= prefix => Bound::Excluded(after.clone()),
            _ if bug!(self, ScanSkipsPrefixKey) => Bound::Excluded(prefix.clone()),
            _ => Bound::Included(prefix.clone()),
        };
        let matching = self.map.range(start).take_while(|(key, _)| {
            if bug!(self, ScanEndOverflows) {
                prefix.split_last().is_none_or(|(last, rest)| {
                    key[..] < [rest, &[last.wrapping_add(1)]].concat()[..]
                })
            } else {
                key.starts_with(prefix)
            }
        });
        for (key, slot) in matching {
            let room = if bug!(self, ScanExceedsLimit) { limit + 1 } else { limit };
            if items.len() >= room || size >= max_bytes {
                return KvAnswer::Entries { items, more: true };
            }
            size += key.len() + slot.value().len();
            items.push((key, Bytes::copy_from_slice(slot.value())));
        }
        KvAnswer::Entries {
            more: if bug!(self, FullScanSaysMore) { items.len() >= limit } else { false },
            items,
        }
    }
}

/// Snapshots, and the move of a store to another group.
impl Kv {
    /// Appends the state of the store, except for its rows.
    pub(crate) fn save(&self, bytes: &mut Vec<u8>) {
        codec::put(bytes, &(self.clock, self.totals, self.deadlines.first()));
        self.changes.save(bytes);
    }

    /// About the bytes that [`Kv::save`] appends.
    pub(crate) fn saved_size(&self) -> usize {
        self.changes.saved_size()
    }

    /// Reads into an empty store what [`Kv::save`] has appended.
    pub(crate) fn load(mut self, mut bytes: &[u8]) -> Result<Kv, Malformed> {
        let first;
        (self.clock, self.totals, first) = codec::take(&mut bytes)?;
        self.deadlines.restore_first(first);
        self.changes = ChangeLog::load(&mut bytes)?;
        if bytes.is_empty() { Ok(self) } else { Err(Malformed) }
    }

    /// The encoded slots from this key on.
    pub(crate) fn rows(&self, from: Bytes) -> impl Iterator<Item = (Bytes, Bytes)> {
        self.map.encoded(Bound::Included(from))
    }

    /// The size of all [`Kv::rows`] in a stream.
    pub(crate) fn size_of_rows(&self) -> u64 {
        self.totals.bytes
    }

    /// About the size of the changes that it keeps for watchers.
    pub(crate) fn size_of_changes(&self) -> u64 {
        self.changes.size()
    }

    /// Prepares a loaded store whose rows are not in this engine, for [`Kv::insert_row`].
    pub(crate) fn forget_rows(&mut self) {
        self.totals = Totals::default();
        self.deadlines.restore_first(None);
    }

    /// Adds one of the [`Kv::rows`] of another store.
    pub(crate) fn insert_row(&mut self, key: &[u8], row: &[u8]) -> Result<(), Malformed> {
        let (key, slot) = (Bytes::copy_from_slice(key), Slot::decode(row)?);
        if slot.version == 0 || self.map.get(&key).is_some() {
            return Err(Malformed);
        }
        self.edit(&key, |empty| *empty = slot);
        Ok(())
    }

    /// Adds a key that another store has written `version` times. Watchers see no change.
    pub(crate) fn import(&mut self, key: &Bytes, value: &[u8], version: u64) {
        self.changes.record(key, version, KindRef::Touch, 0);
        let revision = self.changes.revision();
        self.edit(key, |slot| {
            slot.replace(value);
            (slot.version, slot.revision, slot.value_revision) = (version, revision, revision);
        });
    }

    /// Decodes a row of a checkpoint of this store. `None` if the row is no key of this store.
    ///
    /// # Errors
    /// [`Malformed`].
    pub fn decode_row(&self, table: TableId, row: &[u8]) -> Result<Option<StoredKey>, Malformed> {
        if table != self.map.id() {
            return Ok(None);
        }
        let slot = Slot::decode(row)?;
        let ttl_millis = slot.deadline.map(|deadline| self.remaining_millis(deadline));
        let value = Bytes::copy_from_slice(slot.value());
        Ok(Some(StoredKey { value, flags: slot.flags, ttl_millis }))
    }
}

/// The machine of a server.
pub(crate) type KvMachine = WithWrites<Kv>;

impl AppliesWrites for Kv {
    type Write = KvWrite;

    fn apply_write(&mut self, command: &KvWrite) -> KvReply {
        match command {
            KvWrite::Put { key, value } => self.put(key, value),
            KvWrite::Append { key, value } => match self.size_after_adding(key, value) {
                ..=MAX_VALUE => KvReply::Written { version: self.append(key, value) },
                size => KvReply::TooLarge(TooLarge { size: size as u64, limit: MAX_VALUE as u64 }),
            },
            KvWrite::Delete { key } => {
                KvReply::Deleted { existed: self.remove(key, KindRef::Delete) }
            }
            KvWrite::Cas { key, expect, value } => self.cas(key, expect, value),
            KvWrite::Batch(batch) => KvReply::Batch(self.execute_batch(batch)),
            KvWrite::Tick(tick) => {
                self.tick(*tick);
                KvReply::Ticked
            }
        }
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
        self.apply_write(&command.clone().into())
    }

    fn is_internal(command: &KvCommand) -> bool {
        KvWrite::from(command.clone()).is_internal()
    }

    fn query(&self, query: &KvQuery) -> KvAnswer {
        match query {
            KvQuery::Get { key } => {
                let (value, version) = self.get(key);
                KvAnswer::Value { value, version }
            }
            KvQuery::Scan { prefix, limit } => self.scan(prefix, None, *limit),
            KvQuery::ScanAfter { prefix, after, limit } => self.scan(prefix, Some(after), *limit),
            KvQuery::Batch(batch) => KvAnswer::Batch(self.read_batch(&of_query(batch))),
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

    fn visit_tables(&mut self, visit: &mut dyn FnMut(&mut dyn AnyTable)) {
        visit(&mut self.map);
        if !bug!(self, TtlNotInSnapshot) {
            visit(self.deadlines.table());
        }
    }

    fn verify_tables(&self) -> Result<(), Malformed> {
        let (mut totals, mut deadlines) = (Totals::default(), Vec::new());
        for (key, slot) in self.map.range(Bound::Unbounded) {
            totals.count(1, &key, &slot);
            deadlines.extend(slot.deadline.map(|deadline| (deadline, key)));
        }
        if totals == self.totals { self.deadlines.verify(deadlines) } else { Err(Malformed) }
    }

    fn digest(&self) -> u64 {
        digest::mix(self.totals.digest, digest::mix(self.clock, self.changes.digest()))
    }

    fn generated_bytes(command: &KvCommand) -> u64 {
        KvWrite::from(command.clone()).generated_bytes()
    }

    fn adds_data(command: &KvCommand) -> bool {
        KvWrite::from(command.clone()).adds_data()
    }

    fn cancellation(command: &KvCommand) -> Option<KvCommand> {
        Some(growth::cancellation(command.key()))
    }

    fn is_cancelled(reply: &KvReply) -> bool {
        reply.is_cancelled()
    }

    fn check_size(command: &KvCommand) -> Result<(), TooLarge> {
        command.check()
    }
}
