//! Shards, groups and configurations, as used by the shard controller and its clients.

use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A shard: a part of the key space. Numbers start at 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ShardId(pub u32);

impl ShardId {
    /// The index of this shard in a table of all shards.
    pub const fn slot(self) -> usize {
        self.0 as usize
    }
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "shard {}", self.0)
    }
}

impl fmt::Debug for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A replica group, which serves shards. The administrator chooses the number when the group joins;
/// 0 is not allowed. (In the course, 0 marks a shard without an owner; here that is `None`.)
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct GroupId(pub u64);

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group {}", self.0)
    }
}

impl fmt::Debug for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The number of a configuration. Numbers start at 0 and are consecutive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ConfigNum(pub u64);

impl ConfigNum {
    #[must_use]
    pub const fn next(self) -> ConfigNum {
        ConfigNum(self.0 + 1)
    }
}

impl fmt::Display for ConfigNum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "configuration {}", self.0)
    }
}

impl fmt::Debug for ConfigNum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A configuration: the owner of each shard, and the servers of each group.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct ShardConfig {
    pub num: ConfigNum,
    /// The owner of each shard, one of `groups`. `None` only if there are no groups.
    pub shards: Vec<Option<GroupId>>,
    /// The servers of each group, at least one. Groups without shards are included.
    pub groups: BTreeMap<GroupId, Vec<NodeId>>,
}

impl ShardConfig {
    /// Configuration 0, without groups.
    pub fn first(shards: u32) -> ShardConfig {
        ShardConfig {
            num: ConfigNum(0),
            shards: vec![None; shards as usize],
            groups: BTreeMap::new(),
        }
    }

    /// Checks a configuration that came over the network: it has shards, every owner is one of the
    /// groups, and every group has servers.
    pub fn is_valid(&self) -> bool {
        let exists = |owner: &GroupId| self.groups.contains_key(owner);
        !self.shards.is_empty()
            && self.shards.iter().flatten().all(exists)
            && self.groups.values().all(|servers| !servers.is_empty())
    }

    /// The owner of a shard. `None` if the shard has no owner or does not exist.
    pub fn owner(&self, shard: ShardId) -> Option<GroupId> {
        self.shards.get(shard.slot()).copied().flatten()
    }
}

/// The shard of a key. Each shard is a range of the hash slots of Redis Cluster
/// ([`kvapi::slot_of`]), so keys with the same hash tag, such as `{a}.x` and `{a}.y`, share a
/// shard.
pub fn shard_of(key: &[u8], shards: u32) -> ShardId {
    ShardId(kvapi::shard_of_slot(kvapi::slot_of(key), shards))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If these values change, existing keys become unreachable.
    #[test]
    fn the_shard_of_a_key_never_changes() {
        let shards = ["", "a", "foo", "{a}.x"].map(|key| shard_of(key.as_bytes(), 1_000).0);
        // The slots are 0, 15,495 and 12,182 of 16,384.
        assert_eq!(shards, [0, 945, 743, 945]);
    }

    #[test]
    fn a_valid_configuration_has_shards_known_owners_and_servers() {
        let group = |servers: &[u32]| (GroupId(1), servers.iter().copied().map(NodeId).collect());
        let config = |owner, groups| ShardConfig { num: ConfigNum(1), shards: vec![owner], groups };
        assert!(ShardConfig::first(3).is_valid() && !ShardConfig::first(0).is_valid());
        assert!(config(Some(GroupId(1)), BTreeMap::from([group(&[7])])).is_valid());
        assert!(!config(Some(GroupId(2)), BTreeMap::from([group(&[7])])).is_valid());
        assert!(!config(Some(GroupId(1)), BTreeMap::from([group(&[])])).is_valid());
    }

    #[test]
    fn similar_keys_are_spread_over_all_shards() {
        for shards in [2, 10, 16] {
            let mut counts = vec![0u32; shards as usize];
            (0..16_000)
                .for_each(|key| counts[shard_of(format!("k{key}").as_bytes(), shards).slot()] += 1);
            let fair = 16_000 / shards;
            assert!(counts.iter().all(|count| count.abs_diff(fair) < fair / 5), "{counts:?}");
        }
    }
}
