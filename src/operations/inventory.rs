//! What a backup records about its copy of each shard, and which of two copies is newer.

use crate::bugs::bug;
use crate::raft::EntryId;
use crate::shardkv::Shard;
use crate::shardmaster::{ConfigNum, ShardId};
use labrpc::Tuning;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The point in a shard's history at which a copy was made. A greater one has every committed write
/// of a smaller one: a shard moves with all its writes, and within one group, the logs are ordered
/// as in an election (§5.4.1).
///
/// Counting writes would not do, because a deposed leader may have many that were never committed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct CopyVersion {
    /// The configuration in which the group gained the shard.
    gained_in: ConfigNum,
    term: u64,
    index: u64,
}

impl CopyVersion {
    /// The version of a shard in a group's state after the entry `last`.
    pub(super) fn of(shard: &Shard, last: EntryId) -> CopyVersion {
        CopyVersion { gained_in: shard.since(), term: last.term.0, index: last.index.0 }
    }
}

/// Why a copy may lack writes that were acknowledged before it was saved.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CopyDoubt {
    /// No majority has confirmed that the copy is current.
    Unconfirmed,
    /// Another group may have served the shard since. Such a copy makes a backup partial.
    Moved,
}

/// What is known about a backup's copy of one shard.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct SavedCopy {
    /// `None` in the backups of earlier releases.
    pub version: Option<CopyVersion>,
    pub doubt: Option<CopyDoubt>,
}

/// The shards in a backup. This type and those in it are part of the format of the file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Inventory {
    /// The number of shards in the cluster.
    pub shards: u32,
    pub copies: BTreeMap<ShardId, SavedCopy>,
}

/// For `restore --rest-from`: the shards, by the file that has their better copy.
#[derive(PartialEq, Eq, Debug, Default)]
pub struct CopyChoice {
    /// The first file's copy is at least as new.
    pub first: BTreeSet<ShardId>,
    /// The first file has no copy.
    pub missing: BTreeSet<ShardId>,
    /// The second file's copy is newer.
    pub newer: BTreeSet<ShardId>,
    /// The copies cannot be compared.
    pub unknown: BTreeSet<ShardId>,
}

impl Inventory {
    fn all(&self) -> impl Iterator<Item = ShardId> {
        (0..self.shards).map(ShardId)
    }

    pub fn missing(&self) -> BTreeSet<ShardId> {
        self.all().filter(|shard| !self.copies.contains_key(shard)).collect()
    }

    pub fn with_doubt(&self, doubt: CopyDoubt) -> BTreeSet<ShardId> {
        self.copies.iter().filter(|(_, it)| it.doubt == Some(doubt)).map(|(it, _)| *it).collect()
    }

    pub fn is_partial(&self) -> bool {
        !self.missing().is_empty() || !self.with_doubt(CopyDoubt::Moved).is_empty()
    }

    /// Compares this backup with a complete one of the same cluster.
    pub fn choose(&self, rest: &Inventory, tuning: &Tuning) -> CopyChoice {
        let mut choice = CopyChoice::default();
        for shard in self.all() {
            let other = rest.copies.get(&shard).filter(|_| rest.shards == self.shards);
            let other = other.and_then(|copy| copy.version);
            let chosen = match self.copies.get(&shard).map(|copy| copy.version.zip(other)) {
                None => &mut choice.missing,
                Some(None) => &mut choice.unknown,
                Some(Some((own, other)))
                    if own >= other || bug!(in tuning, SurvivorBeatsNewerBackup) =>
                {
                    &mut choice.first
                }
                Some(Some(_)) => &mut choice.newer,
            };
            chosen.insert(shard);
        }
        choice
    }
}
