//! The map of the key/value store, a pure state machine.

use super::operation::{
    Expect, KvAnswer, KvCommand, KvQuery, KvReply, MAX_SCAN, MAX_SCAN_BYTES, MAX_VALUE,
};
use crate::rsm::bugs::bug;
use crate::rsm::config::ServiceConfig;
use crate::rsm::digest::{self, AppendableDigest};
use crate::rsm::machine::{Malformed, StateMachine, TooLarge};
use crate::rsm::snapshot_codec as codec;
use bytes::Bytes;
use labrpc::Index;
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;
use std::ops::Bound;

/// The entry of an existing key.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Slot {
    value: Vec<u8>,
    /// Starts at 1 and increases by 1 with every write.
    version: u64,
    /// The digest of the value.
    digest: AppendableDigest,
}

impl Slot {
    fn digest(&self, key: &Bytes) -> u64 {
        digest::mix(digest::of(key), digest::mix(self.digest.value(), self.version))
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Kv {
    /// Only planted bugs read these settings.
    config: ServiceConfig,
    map: BTreeMap<Bytes, Slot>,
    /// The sum of the digests of all slots.
    sum: u64,
}

impl Kv {
    /// The value and version of a key; `(None, 0)` if it is absent.
    pub fn get(&self, key: &[u8]) -> (Option<&[u8]>, u64) {
        self.map.get(key).map_or((None, 0), |slot| (Some(&slot.value), slot.version))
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

    /// Changes the value of a key and increments its version. Creates the key if it is absent.
    fn write(
        &mut self,
        key: &Bytes,
        change: impl FnOnce(&mut Vec<u8>, &mut AppendableDigest),
    ) -> KvReply {
        let empty = || Slot { value: Vec::new(), version: 0, digest: AppendableDigest::default() };
        let slot = self.map.entry(key.clone()).or_insert_with(empty);
        if slot.version > 0 {
            self.sum = self.sum.wrapping_sub(slot.digest(key));
        }
        change(&mut slot.value, &mut slot.digest);
        slot.version += 1;
        self.sum = self.sum.wrapping_add(slot.digest(key));
        KvReply::Written { version: slot.version }
    }

    fn put(&mut self, key: &Bytes, new: &Bytes) -> KvReply {
        self.write(key, |value, digest| {
            value.clear();
            value.extend_from_slice(new);
            *digest = AppendableDigest::of(new);
        })
    }

    fn append(&mut self, key: &Bytes, more: &Bytes) -> KvReply {
        let size = self.get(key).0.map_or(0, <[u8]>::len) + more.len();
        if size > MAX_VALUE {
            return KvReply::TooLarge(TooLarge { size: size as u64, limit: MAX_VALUE as u64 });
        }
        self.write(key, |value, digest| {
            value.extend_from_slice(more);
            digest.append(more);
        })
    }

    fn delete(&mut self, key: &Bytes) -> KvReply {
        let removed = self.map.remove(key);
        if let Some(slot) = &removed {
            self.sum = self.sum.wrapping_sub(slot.digest(key));
        }
        KvReply::Deleted { existed: removed.is_some() }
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
            KvCommand::Append { key, value } => self.append(key, value),
            KvCommand::Delete { key } => self.delete(key),
            KvCommand::Cas { key, expect, value } => self.cas(key, expect, value),
        }
    }

    fn query(&self, query: &KvQuery) -> KvAnswer {
        match query {
            KvQuery::Get { key } => {
                let (value, version) = self.get(key);
                KvAnswer::Value { value: value.map(Bytes::copy_from_slice), version }
            }
            KvQuery::Scan { prefix, limit } => self.scan(prefix, None, *limit),
            KvQuery::ScanAfter { prefix, after, limit } => self.scan(prefix, Some(after), *limit),
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (key, slot) in &self.map {
            codec::put(&mut bytes, &(key, slot.version, ByteSlice(&slot.value)));
        }
        bytes
    }

    fn restore(config: &ServiceConfig, mut bytes: &[u8]) -> Result<Kv, Malformed> {
        let mut kv = Kv::new(config);
        while !bytes.is_empty() {
            let (key, version, value): (Bytes, u64, Bytes) = codec::take(&mut bytes)?;
            let slot = Slot { digest: AppendableDigest::of(&value), value: value.into(), version };
            kv.sum = kv.sum.wrapping_add(slot.digest(&key));
            if version == 0 || kv.map.insert(key, slot).is_some() {
                return Err(Malformed);
            }
        }
        Ok(kv)
    }

    fn digest(&self) -> u64 {
        self.sum
    }

    fn check_size(command: &KvCommand) -> Result<(), TooLarge> {
        command.check()
    }
}
