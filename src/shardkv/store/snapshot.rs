//! Saves and restores a group's state, or builds one from a list of keys.

use super::moving::{Frozen, Incoming};
use crate::rsm::machine::{Malformed, StateMachine};
use crate::rsm::snapshot_codec as codec;
use crate::shardkv::machine::ShardKv;
use crate::shardkv::settings::GroupSettings;
use crate::shardkv::shard::Shard;
use crate::shardmaster::types::{ShardConfig, ShardId};
use bytes::Bytes;
use std::collections::BTreeMap;

impl ShardKv {
    pub(crate) fn write_snapshot(&self, bytes: &mut Vec<u8>) {
        let size: usize = self.owned().map(|(_, shard)| shard.kv.saved_size()).sum();
        bytes.reserve(size + size / 16);
        codec::put(bytes, &self.current);
        codec::put(bytes, self.unassigned.rows());
        codec::put(bytes, &(self.awaiting_delete.rows().len() as u64));
        for (key, source) in self.awaiting_delete.rows() {
            codec::put(bytes, &(key, source));
        }
        let counts =
            [self.owned.rows().len(), self.incoming.rows().len(), self.frozen.rows().len()];
        codec::put(bytes, &counts.map(|count| count as u64));
        for (shard, owned) in self.owned.rows() {
            codec::put(bytes, shard);
            owned.put(bytes);
        }
        for (shard, incoming) in self.incoming.rows() {
            codec::put(bytes, shard);
            incoming.put(bytes);
        }
        for (key, frozen) in self.frozen.rows() {
            codec::put(bytes, &(key, frozen.to));
            frozen.content.put(bytes);
        }
        if self.is_upgraded {
            codec::put(bytes, &true);
        }
    }

    pub(crate) fn read_snapshot(
        settings: &GroupSettings,
        mut bytes: &[u8],
    ) -> Result<ShardKv, Malformed> {
        let bytes = &mut bytes;
        let mut state = ShardKv::new(settings);
        state.set_current(codec::take(bytes)?);
        for (shard, source) in codec::take::<BTreeMap<_, _>>(bytes)? {
            state.unassigned.insert(shard, source);
        }
        for _ in 0..codec::take::<u64>(bytes)? {
            let (key, source) = codec::take(bytes)?;
            state.awaiting_delete.insert(key, source);
        }
        let [owned, incoming, frozen]: [u64; 3] = codec::take(bytes)?;
        for _ in 0..owned {
            let shard = codec::take(bytes)?;
            state.own(shard, Shard::take(shard, bytes)?);
        }
        for _ in 0..incoming {
            let shard = codec::take(bytes)?;
            state.incoming.insert(shard, Incoming::take(shard, bytes)?);
        }
        for _ in 0..frozen {
            let ((shard, config), to) = codec::take(bytes)?;
            state.frozen.insert((shard, config), Frozen::new(to, Shard::take(shard, bytes)?));
        }
        state.is_upgraded = !bytes.is_empty() && codec::take(bytes)?;
        if bytes.is_empty() && !state.current.shards.is_empty() {
            Ok(state)
        } else {
            Err(Malformed)
        }
    }

    /// A group that has adopted `config` and has all its shards. They contain these keys, each with
    /// its value and version.
    ///
    /// # Panics
    /// If a key belongs to another group, or has version 0.
    pub fn with_keys<'a>(
        settings: &GroupSettings,
        config: ShardConfig,
        keys: impl IntoIterator<Item = (&'a Bytes, &'a [u8], u64)>,
    ) -> ShardKv {
        let mut group = ShardKv::new(settings);
        group.set_current(config);
        for shard in (0..group.shard_count()).map(ShardId) {
            if group.current.owner(shard) == Some(settings.group) {
                group.own(shard, Shard::new(shard, group.current.num));
            }
        }
        for (key, value, version) in keys {
            assert!(version > 0, "version 0 means that a key is absent");
            let shard = group.shard_of(key);
            let imported = group.owned.change(&shard, |owned| owned.kv.import(key, value, version));
            imported.expect("the group owns the key");
        }
        group
    }
}
