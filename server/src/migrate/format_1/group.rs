//! A replica group of format 1: its commands, its snapshots, and the shards that it has.

use super::sessions::OldSessions;
use super::{OldEntry, commands, open_snapshot};
use bytes::Bytes;
use labrpc::NodeId;
use serde::Deserialize;
use shardlab::raft::Saved;
use shardlab::rsm::{Malformed, snapshot_codec as codec};
use shardlab::shardmaster::{ConfigNum, GroupId, ShardConfig, ShardId};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

/// An append beyond this size has no effect.
const MAX_VALUE: usize = 1 << 20;
/// The capacity of each shard.
const SESSIONS: u64 = 1_024;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::migrate) struct Versioned {
    pub value: Vec<u8>,
    pub version: u64,
}

pub(in crate::migrate) type Keys = BTreeMap<Bytes, Versioned>;

#[derive(Deserialize)]
#[cfg_attr(test, derive(serde::Serialize))]
enum OldCommand {
    Client(OldWrite),
    Adopt(ShardConfig),
    Install { shard: ShardId, config: ConfigNum, offset: u64, total: u64, piece: Bytes },
    Delete { shard: ShardId, config: ConfigNum },
    Confirm(ShardId, ConfigNum),
}

#[derive(Clone, Deserialize)]
#[cfg_attr(test, derive(serde::Serialize))]
enum OldWrite {
    Put { key: Bytes, value: Bytes },
    Append { key: Bytes, value: Bytes },
    Delete { key: Bytes },
    Cas { key: Bytes, expect: OldCondition, value: Bytes },
}

#[derive(Clone, Deserialize)]
#[cfg_attr(test, derive(serde::Serialize))]
enum OldCondition {
    Value(Option<Bytes>),
    Version(u64),
}

/// The previous owner of a shard, its servers, and the configuration in which it lost the shard.
type OldSource = (GroupId, Vec<NodeId>, ConfigNum);

#[derive(Clone, Debug, Default)]
struct OldShard {
    keys: Keys,
    sessions: OldSessions,
}

impl OldShard {
    /// Decodes a shard, as it is in a snapshot and as it moves.
    fn load(mut bytes: &[u8]) -> Result<OldShard, Malformed> {
        let sessions = OldSessions::take(&mut codec::take_bytes(&mut bytes)?)?;
        let mut keys = Keys::new();
        while !bytes.is_empty() {
            let (key, version, value): (Bytes, u64, Bytes) = codec::take(&mut bytes)?;
            if version == 0
                || keys.insert(key, Versioned { value: value.into(), version }).is_some()
            {
                return Err(Malformed);
            }
        }
        Ok(OldShard { keys, sessions })
    }

    fn execute(&mut self, write: OldWrite) {
        match write {
            OldWrite::Put { key, value } => *self.next_version(key) = value.into(),
            OldWrite::Append { key, value } => {
                if self.keys.get(&key).map_or(0, |it| it.value.len()) + value.len() <= MAX_VALUE {
                    self.next_version(key).extend_from_slice(&value);
                }
            }
            OldWrite::Delete { key } => _ = self.keys.remove(&key),
            OldWrite::Cas { key, expect, value } => {
                let found = self.keys.get(&key);
                let holds = match expect {
                    OldCondition::Value(it) => found.map(|it| &it.value[..]) == it.as_deref(),
                    OldCondition::Version(version) => found.map_or(0, |it| it.version) == version,
                };
                if holds {
                    *self.next_version(key) = value.into();
                }
            }
        }
    }

    /// Counts a write, and returns the value to change.
    fn next_version(&mut self, key: Bytes) -> &mut Vec<u8> {
        let slot = self.keys.entry(key).or_default();
        slot.version += 1;
        &mut slot.value
    }
}

#[derive(Debug)]
pub(in crate::migrate) struct Group {
    id: GroupId,
    /// The last adopted configuration.
    current: ShardConfig,
    owned: BTreeMap<ShardId, OldShard>,
    /// The bytes that have arrived.
    incoming: BTreeMap<ShardId, Vec<u8>>,
    /// By the configuration in which the group lost the shard.
    frozen: BTreeMap<(ShardId, ConfigNum), OldShard>,
    /// The last owners of the shards that have none, with the configurations in which they left.
    unassigned: BTreeMap<ShardId, (GroupId, ConfigNum)>,
}

impl Group {
    /// The state after a snapshot and the whole log that follows it.
    pub fn recover(
        (id, shards): (GroupId, u32),
        snapshot: Option<&[u8]>,
        log: &Saved,
    ) -> Result<Group, Malformed> {
        let (owned, incoming, frozen, unassigned) = Default::default();
        let current = ShardConfig::first(shards);
        let mut group = Group { id, current, owned, incoming, frozen, unassigned };
        if let Some(snapshot) = snapshot {
            group.restore(open_snapshot(b's', snapshot)?.1)?;
        }
        for entry in commands(log) {
            match entry?.1 {
                OldEntry::Operate { session, seq, command: OldCommand::Client(write) } => {
                    group.execute((session, seq), write);
                }
                OldEntry::Sessionless(command) => group.migrate(command),
                _ => {}
            }
        }
        Ok(group)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let bytes = &mut bytes;
        self.current = codec::take(bytes)?;
        for (shard, (group, _, config)) in codec::take::<BTreeMap<ShardId, OldSource>>(bytes)? {
            self.unassigned.insert(shard, (group, config));
        }
        for _ in 0..codec::take::<u64>(bytes)? {
            // A copy that the previous owner has yet to delete.
            codec::take::<((ShardId, ConfigNum), OldSource)>(bytes)?;
        }
        let [owned, incoming, frozen]: [u64; 3] = codec::take(bytes)?;
        for _ in 0..owned {
            self.owned.insert(codec::take(bytes)?, OldShard::load(codec::take_bytes(bytes)?)?);
        }
        for _ in 0..incoming {
            let (shard, _): (ShardId, OldSource) = codec::take(bytes)?;
            self.incoming.insert(shard, codec::take_bytes(bytes)?.to_vec());
        }
        for _ in 0..frozen {
            let (copy, _to, _digest): (_, Option<GroupId>, u64) = codec::take(bytes)?;
            self.frozen.insert(copy, OldShard::load(codec::take_bytes(bytes)?)?);
        }
        if bytes.is_empty() && !self.current.shards.is_empty() { Ok(()) } else { Err(Malformed) }
    }

    fn execute(&mut self, (session, seq): (u64, u64), write: OldWrite) {
        let (OldWrite::Put { key, .. }
        | OldWrite::Append { key, .. }
        | OldWrite::Delete { key }
        | OldWrite::Cas { key, .. }) = &write;
        let shard = ShardId((xxh3_64(key) % self.current.shards.len() as u64) as u32);
        let Some(shard) = self.owned.get_mut(&shard) else { return };
        if shard.sessions.is_new(session) {
            shard.sessions.insert(session, SESSIONS);
        }
        if shard.sessions.admit(session, seq) {
            shard.execute(write);
        }
    }

    fn migrate(&mut self, command: OldCommand) {
        match command {
            OldCommand::Adopt(next) => self.adopt(next),
            OldCommand::Install { shard, config, offset, total, piece } => {
                let Some(received) = self.incoming.get_mut(&shard) else { return };
                if config != self.current.num || received.len() as u64 != offset {
                    return;
                }
                received.extend_from_slice(&piece);
                // A shard that does not decode is fetched again.
                if received.len() as u64 >= total
                    && let Ok(content) = OldShard::load(&std::mem::take(received))
                {
                    self.incoming.remove(&shard);
                    self.owned.insert(shard, content);
                }
            }
            OldCommand::Delete { shard, config } => _ = self.frozen.remove(&(shard, config)),
            OldCommand::Confirm(_shard, _config) => {}
            OldCommand::Client(_) => {}
        }
    }

    fn adopt(&mut self, next: ShardConfig) {
        if next.num != self.current.num.next()
            || !self.incoming.is_empty()
            || next.shards.len() != self.current.shards.len()
        {
            return;
        }
        for shard in (0..next.shards.len() as u32).map(ShardId) {
            let (before, after) = (self.current.owner(shard), next.owner(shard));
            if before == after {
                continue;
            }
            let source =
                before.map(|group| (group, next.num)).or_else(|| self.unassigned.remove(&shard));
            if let Some(content) = self.owned.remove(&shard) {
                self.frozen.insert((shard, next.num), content);
            }
            match (after, source) {
                (None, Some(source)) => _ = self.unassigned.insert(shard, source),
                (Some(owner), source) if owner == self.id => self.gain(shard, source),
                _ => {}
            }
        }
        self.current = next;
    }

    fn gain(&mut self, shard: ShardId, source: Option<(GroupId, ConfigNum)>) {
        let content = match source {
            None => Some(OldShard::default()),
            Some((group, lost_in)) if group == self.id => self.frozen.remove(&(shard, lost_in)),
            Some(_) => None,
        };
        match content {
            Some(content) => _ = self.owned.insert(shard, content),
            None => _ = self.incoming.insert(shard, Vec::new()),
        }
    }

    /// The number of the last adopted configuration.
    pub fn config(&self) -> ConfigNum {
        self.current.num
    }

    /// Whether a shard that the group gains in this configuration has arrived.
    pub(super) fn has_received(&self, shard: ShardId, gained_in: ConfigNum) -> bool {
        self.current.num > gained_in
            || self.current.num == gained_in && !self.incoming.contains_key(&shard)
    }

    /// Takes the keys of a received shard that the group owns until the configuration `lost_in`.
    /// `None` if the group has deleted them.
    pub(super) fn take(&mut self, shard: ShardId, lost_in: ConfigNum) -> Option<Keys> {
        let content = match self.current.num < lost_in {
            true => self.owned.remove(&shard),
            false => self.frozen.remove(&(shard, lost_in)),
        };
        content.map(|content| content.keys)
    }
}

#[cfg(test)]
#[path = "group_tests.rs"]
mod tests;
