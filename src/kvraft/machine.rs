//! The map of the key/value store, a pure state machine.
//!
//! This file has all that the course requires. `txn` adds transactions and counters, and `expiry`
//! adds time to live.

mod expiry;
mod txn;

pub(crate) use expiry::ClockStatus;

use super::change_log::ChangeLog;
use super::operation::{
    Expect, KvAnswer, KvCommand, KvQuery, KvReply, MAX_SCAN, MAX_SCAN_BYTES, MAX_VALUE,
};
use crate::rsm::bugs::bug;
use crate::rsm::config::ServiceConfig;
use crate::rsm::digest::{self, AppendableDigest};
use crate::rsm::machine::{Malformed, StateMachine, TooLarge};
use crate::rsm::snapshot_codec as codec;
use bytes::Bytes;
use expiry::Deadline;
use kvapi::{ChangeKind, Ttl};
use labrpc::Index;
use serde::{Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// The approximate size of a slot in a snapshot without its key and value, in bytes.
const SLOT_OVERHEAD: usize = 40;

/// The entry of an existing key. [`kvapi::KeyInfo`] explains the numbers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Slot {
    value: Vec<u8>,
    /// The digest of the value.
    digest: AppendableDigest,
    version: u64,
    revision: u64,
    value_revision: u64,
    flags: u32,
    /// `None` if the key never expires.
    deadline: Option<Deadline>,
}

impl Slot {
    fn digest(&self, key: &Bytes) -> u64 {
        let Slot { version, revision, value_revision, flags, deadline, .. } = self;
        digest::of(&(key, self.digest.value(), version, revision, value_revision, flags, deadline))
    }

    fn replace(&mut self, value: &[u8]) {
        self.value.clear();
        self.value.extend_from_slice(value);
        self.digest = AppendableDigest::of(value);
    }
}

/// A store: all keys of kvraft, or the keys of one shard.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Kv {
    config: ServiceConfig,
    map: BTreeMap<Bytes, Slot>,
    /// The sum of the digests of all slots.
    sum: u64,
    /// In microseconds. Only ticks in the log advance it.
    clock: u64,
    /// An index of the keys in `map` that have a deadline.
    deadlines: BTreeSet<(Deadline, Bytes)>,
    changes: ChangeLog,
}

impl Kv {
    /// Replaces the settings, for a shard that arrives in a group.
    pub(crate) fn configure(&mut self, config: ServiceConfig) {
        self.config = config;
    }

    fn slot(&self, key: &[u8]) -> Option<&Slot> {
        if bug!(self, ExpiredKeyResurrects) {
            return self.map.get(key).filter(|slot| slot.version > 0);
        }
        self.map.get(key)
    }

    /// The value and version of a key; `(None, 0)` if it is absent.
    pub fn get(&self, key: &[u8]) -> (Option<&[u8]>, u64) {
        self.slot(key).map_or((None, 0), |slot| (Some(&slot.value), slot.version))
    }

    pub fn len(&self) -> usize {
        self.map.len()
    }

    pub fn is_empty(&self) -> bool {
        self.map.is_empty()
    }

    /// All keys with their values and versions, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (&Bytes, &[u8], u64)> {
        self.map.iter().map(|(key, slot)| (key, &*slot.value, slot.version))
    }

    /// Edits the slot of a key, which is empty if the key is absent. Keeps the digest and the index
    /// of deadlines current. Returns the version of the key.
    fn edit(&mut self, key: &Bytes, edit: impl FnOnce(&mut Slot)) -> u64 {
        let slot = self.map.entry(key.clone()).or_default();
        if slot.version > 0 {
            self.sum = self.sum.wrapping_sub(slot.digest(key));
        }
        let before = slot.deadline;
        edit(slot);
        self.sum = self.sum.wrapping_add(slot.digest(key));
        if slot.deadline != before {
            if let Some(deadline) = before
                && !(bug!(self, OverwriteKeepsDeadline) && matches!(deadline, Deadline::At(_)))
            {
                self.deadlines.remove(&(deadline, key.clone()));
            }
            self.deadlines.extend(slot.deadline.map(|deadline| (deadline, key.clone())));
        }
        slot.version
    }

    /// Edits a key as one change of the store. Returns the version of the key.
    fn change(&mut self, key: &Bytes, kind: ChangeKind, edit: impl FnOnce(&mut Slot)) -> u64 {
        let revision = self.changes.revision() + 1;
        let version = self.edit(key, |slot| {
            edit(slot);
            slot.revision = revision;
            if kind != ChangeKind::Touch {
                (slot.version, slot.value_revision) = (slot.version + 1, revision);
            }
        });
        self.changes.record(key, version, kind, self.config.change_log_bytes);
        version
    }

    fn set(&mut self, key: &Bytes, value: &Bytes, flags: u32, ttl: Ttl) -> u64 {
        let deadline = self.deadline(key, ttl);
        self.change(key, ChangeKind::Put(value.clone()), |slot| {
            slot.replace(value);
            (slot.flags, slot.deadline) = (flags, deadline);
        })
    }

    fn put(&mut self, key: &Bytes, value: &Bytes) -> KvReply {
        KvReply::Written { version: self.set(key, value, 0, Ttl::Never) }
    }

    fn size_after_adding(&self, key: &Bytes, more: &Bytes) -> usize {
        self.get(key).0.map_or(0, <[u8]>::len) + more.len()
    }

    fn append(&mut self, key: &Bytes, more: &Bytes) -> u64 {
        let version = self.change(key, ChangeKind::Append(more.clone()), |slot| {
            slot.value.extend_from_slice(more);
            slot.digest.append(more);
        });
        if bug!(self, AppendDropsFlags) {
            self.edit(key, |slot| slot.flags = 0);
        }
        version
    }

    fn prepend(&mut self, key: &Bytes, more: &Bytes) {
        self.change(key, ChangeKind::Prepend(more.clone()), |slot| {
            slot.replace(&[more, &slot.value[..]].concat());
        });
    }

    fn touch(&mut self, key: &Bytes, ttl: Ttl) {
        let Some(slot) = self.slot(key) else { return };
        if ttl != Ttl::Keep && (ttl, slot.deadline) != (Ttl::Never, None) {
            let deadline = self.deadline(key, ttl);
            self.change(key, ChangeKind::Touch, |slot| slot.deadline = deadline);
        }
    }

    /// Removes a key. Returns whether the key existed.
    fn remove(&mut self, key: &Bytes, kind: ChangeKind) -> bool {
        let Some(slot) = self.map.remove(key) else { return false };
        self.sum = self.sum.wrapping_sub(slot.digest(key));
        if let Some(deadline) = slot.deadline {
            self.deadlines.remove(&(deadline, key.clone()));
        }
        if bug!(self, ExpiredKeyResurrects) && kind == ChangeKind::Expire {
            self.map.insert(key.clone(), Slot { version: 0, deadline: None, ..slot });
        }
        self.changes.record(key, 0, kind, self.config.change_log_bytes);
        true
    }

    fn cas(&mut self, key: &Bytes, expect: &Expect, new: &Bytes) -> KvReply {
        let (value, version) = self.get(key);
        let matches = match expect {
            Expect::Value(expected) => value == expected.as_deref(),
            Expect::Version(expected) => version == *expected,
            Expect::Present => value.is_some() || bug!(self, UpdateCreatesKey),
        };
        if matches {
            self.put(key, new)
        } else {
            KvReply::CasFailed { value: value.map(Bytes::copy_from_slice), version }
        }
    }

    /// Estimates the size of the store's snapshot in bytes, so that its buffer is allocated once
    /// and not copied while it grows.
    pub(crate) fn snapshot_capacity(&self) -> usize {
        let slots = self.map.iter().map(|(key, slot)| key.len() + slot.value.len() + SLOT_OVERHEAD);
        slots.sum::<usize>() + self.changes.bytes() as usize
    }

    /// Appends the snapshot of the store.
    pub(crate) fn save(&self, bytes: &mut Vec<u8>) {
        codec::put(bytes, &self.clock);
        self.changes.save(bytes);
        for (key, slot) in &self.map {
            let deadline = if bug!(self, TtlNotInSnapshot) { None } else { slot.deadline };
            let numbers = (slot.version, slot.revision, slot.value_revision, slot.flags);
            codec::put(bytes, &(key, ByteSlice(&slot.value), numbers, deadline));
        }
    }

    /// The first entries whose keys have this prefix and, if `after` is given, come after that key.
    fn scan(&self, prefix: &Bytes, after: Option<&Bytes>, limit: u64) -> KvAnswer {
        let limit = limit.min(MAX_SCAN) as usize;
        let (mut items, mut size) = (Vec::new(), 0);
        let start = match after {
            Some(after) if after >= prefix && bug!(self, ScanRepeatsLastKey) => {
                Bound::Included(after)
            }
            Some(after) if after >= prefix => Bound::Excluded(after),
            _ if bug!(self, ScanSkipsPrefixKey) => Bound::Excluded(prefix),
            _ => Bound::Included(prefix),
        };
        let entries = self.map.range::<Bytes, _>((start, Bound::Unbounded));
        let matching = entries.take_while(|(key, _)| {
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
            if items.len() >= room || size >= MAX_SCAN_BYTES {
                return KvAnswer::Entries { items, more: true };
            }
            size += key.len() + slot.value.len();
            items.push((key.clone(), Bytes::copy_from_slice(&slot.value)));
        }
        KvAnswer::Entries {
            more: if bug!(self, FullScanSaysMore) { items.len() >= limit } else { false },
            items,
        }
    }
}

/// Serializes a byte string as a whole. For a slice, serde gives the same result more slowly, byte
/// by byte.
struct ByteSlice<'a>(&'a [u8]);

impl Serialize for ByteSlice<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl StateMachine for Kv {
    const TAG: u8 = b'k';

    type Settings = ServiceConfig;
    type Command = KvCommand;
    type Reply = KvReply;
    type Query = KvQuery;
    type Answer = KvAnswer;

    fn new(config: &ServiceConfig) -> Kv {
        Kv { config: *config, ..Kv::default() }
    }

    fn apply(&mut self, _: Index, command: &KvCommand) -> KvReply {
        match command {
            KvCommand::Put { key, value } => self.put(key, value),
            KvCommand::Append { key, value } => match self.size_after_adding(key, value) {
                ..=MAX_VALUE => KvReply::Written { version: self.append(key, value) },
                size => KvReply::TooLarge(TooLarge { size: size as u64, limit: MAX_VALUE as u64 }),
            },
            KvCommand::Delete { key } => {
                KvReply::Deleted { existed: self.remove(key, ChangeKind::Delete) }
            }
            KvCommand::Cas { key, expect, value } => self.cas(key, expect, value),
            KvCommand::Batch(batch) => KvReply::Batch(self.execute_batch(batch)),
            KvCommand::Tick(tick) => {
                self.tick(*tick);
                KvReply::Ticked
            }
        }
    }

    fn is_internal(command: &KvCommand) -> bool {
        matches!(command, KvCommand::Tick(_))
    }

    fn query(&self, query: &KvQuery) -> KvAnswer {
        match query {
            KvQuery::Get { key } => {
                let (value, version) = self.get(key);
                KvAnswer::Value { value: value.map(Bytes::copy_from_slice), version }
            }
            KvQuery::Scan { prefix, limit } => self.scan(prefix, None, *limit),
            KvQuery::ScanAfter { prefix, after, limit } => self.scan(prefix, Some(after), *limit),
            KvQuery::Batch(batch) => KvAnswer::Batch(self.read_batch(batch)),
            KvQuery::Changes { prefix, after } => {
                KvAnswer::Changes(self.changes.page(prefix, *after))
            }
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.save(&mut bytes);
        bytes
    }

    fn restore(config: &ServiceConfig, mut bytes: &[u8]) -> Result<Kv, Malformed> {
        let (clock, changes) = (codec::take(&mut bytes)?, ChangeLog::load(&mut bytes)?);
        let mut kv = Kv { clock, changes, ..Kv::new(config) };
        while !bytes.is_empty() {
            let (key, value, numbers, deadline): (Bytes, Bytes, _, _) = codec::take(&mut bytes)?;
            let (version, revision, value_revision, flags) = numbers;
            let (digest, value) = (AppendableDigest::of(&value), value.into());
            let slot = Slot { value, digest, version, revision, value_revision, flags, deadline };
            kv.sum = kv.sum.wrapping_add(slot.digest(&key));
            kv.deadlines.extend(deadline.map(|deadline| (deadline, key.clone())));
            if version == 0 || kv.map.insert(key, slot).is_some() {
                return Err(Malformed);
            }
        }
        Ok(kv)
    }

    fn digest(&self) -> u64 {
        digest::mix(self.sum, digest::mix(self.clock, self.changes.digest()))
    }

    fn check_size(command: &KvCommand) -> Result<(), TooLarge> {
        command.check()
    }
}
