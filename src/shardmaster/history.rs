//! The storage of all configurations.
//!
//! A group may be far behind and reads the configurations one by one, so none is ever deleted. Each
//! configuration is stored as the difference from its predecessor, and every
//! [`CHECKPOINT_INTERVAL`]th also in full: a checkpoint. Snapshots contain no checkpoints.
//!
//! In memory, a move therefore takes 72 bytes plus its share of a checkpoint. A lookup copies one
//! checkpoint and applies fewer than [`CHECKPOINT_INTERVAL`] differences. A full copy takes about
//! 800 bytes with 16 shards and 8 groups of three servers, and over a hundred times more at the
//! limits.

use super::bugs::bug;
use super::settings::{MAX_SHARDS, MasterSettings};
use super::types::{ConfigNum, GroupId, ShardConfig, ShardId};
use crate::rsm::digest;
use crate::rsm::machine::Malformed;
use crate::rsm::snapshot_codec as codec;
use labrpc::settings;
use labrpc::{NodeId, Tuning};
use serde::{Deserialize, Serialize};

/// Every configuration whose number is a multiple of this is stored in full.
const CHECKPOINT_INTERVAL: usize = 64;

/// In a snapshot, this impossible number of shards announces [`History::proposed`].
const HAS_PROPOSAL: u32 = 0;

/// The difference between a configuration and its successor.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub(super) struct ConfigDelta {
    /// New groups and groups with new servers. `None` stands for a removed group.
    pub(super) groups: Vec<(GroupId, Option<Vec<NodeId>>)>,
    /// Shards with a new owner.
    pub(super) shards: Vec<(ShardId, Option<GroupId>)>,
}

impl ConfigDelta {
    fn between(old: &ShardConfig, new: &ShardConfig) -> ConfigDelta {
        let removed = old.groups.keys().filter(|group| !new.groups.contains_key(group));
        let changed =
            new.groups.iter().filter(|(group, servers)| old.groups.get(group) != Some(servers));
        let changed = changed.map(|(group, servers)| (*group, Some(servers.clone())));
        let owners = (0..).map(ShardId).zip(old.shards.iter().zip(&new.shards));
        ConfigDelta {
            groups: removed.map(|group| (*group, None)).chain(changed).collect(),
            shards: owners
                .filter(|(_, (old, new))| old != new)
                .map(|(shard, (_, new))| (shard, *new))
                .collect(),
        }
    }

    /// Turns `config` into its successor. Fails if the delta names a shard that does not exist.
    fn apply_to(&self, config: &mut ShardConfig) -> Result<(), Malformed> {
        config.num = config.num.next();
        for (group, servers) in &self.groups {
            match servers {
                Some(servers) => _ = config.groups.insert(*group, servers.clone()),
                None => _ = config.groups.remove(group),
            }
        }
        for (shard, owner) in &self.shards {
            *config.shards.get_mut(shard.slot()).ok_or(Malformed)? = *owner;
        }
        Ok(())
    }
}

/// All configurations, starting with number 0.
#[derive(Clone, Debug)]
pub struct History {
    config: MasterSettings,
    latest: ShardConfig,
    /// `deltas[n]` leads from configuration `n` to `n + 1`.
    deltas: Vec<ConfigDelta>,
    /// `checkpoints[n]` is configuration `n * interval`.
    checkpoints: Vec<ShardConfig>,
    interval: usize,
    /// The digest of the number of shards and of all deltas.
    digest: u64,
    /// The incarnation, until the first delta takes it over.
    proposed: Option<u64>,
}

impl History {
    /// A history with configuration 0 only.
    ///
    /// # Panics
    /// If the number of shards is 0 or exceeds [`MAX_SHARDS`].
    pub fn new(config: MasterSettings) -> History {
        let shards = config.shards;
        assert!(
            (1..=MAX_SHARDS).contains(&shards),
            "there are {shards} shards; the number must be from 1 to {MAX_SHARDS}"
        );
        let first = ShardConfig::first(shards);
        let digest = digest::of(&shards);
        History {
            config,
            checkpoints: vec![first.clone()],
            interval: CHECKPOINT_INTERVAL,
            latest: first,
            deltas: Vec::new(),
            digest,
            proposed: None,
        }
    }

    /// Computes the checkpoints again, if a simulation has set another interval.
    pub fn tune(&mut self, tuning: &Tuning) {
        let interval = settings::CONFIG_INTERVAL.limit(tuning, CHECKPOINT_INTERVAL);
        if interval != self.interval {
            let empty = History { interval, proposed: self.proposed, ..History::new(self.config) };
            for delta in std::mem::replace(self, empty).deltas {
                self.push_delta(delta).expect("all configurations have the same shards");
            }
        }
    }

    pub fn latest(&self) -> &ShardConfig {
        &self.latest
    }

    /// Only the first proposal counts, and only in configuration 0.
    pub fn propose_incarnation(&mut self, incarnation: u64) {
        if self.deltas.is_empty() {
            self.proposed.get_or_insert(incarnation);
        }
    }

    /// The first delta stores the incarnation as the removal of a group with that number. There is
    /// no group to remove yet, so releases without incarnations read the same configurations.
    pub fn incarnation(&self) -> u64 {
        match self.deltas.first().and_then(|first| first.groups.first()) {
            Some((GroupId(incarnation), None)) => *incarnation,
            _ => self.proposed.unwrap_or(0),
        }
    }

    /// The configuration with this number, or the latest one if `num` is `None` or too large.
    pub fn get(&self, num: Option<ConfigNum>) -> ShardConfig {
        let Some(num) = num.filter(|num| *num < self.latest.num) else {
            return self.latest.clone();
        };
        let num = num.0 as usize;
        let checkpoint = num / self.interval;
        let mut config = self.checkpoints[checkpoint].clone();
        for delta in &self.deltas[checkpoint * self.interval..num] {
            delta.apply_to(&mut config).expect("all configurations have the same shards");
        }
        config
    }

    /// Appends a configuration and returns its number: always the next one, whatever `next.num` is.
    pub fn push(&mut self, next: &ShardConfig) -> ConfigNum {
        let mut delta = ConfigDelta::between(&self.latest, next);
        if let Some(incarnation) = self.proposed.take() {
            delta.groups.insert(0, (GroupId(incarnation), None));
        }
        bug!(self, HistoryAliasing => delta.leak_into(self.deltas.last_mut()));
        self.push_delta(delta).expect("all configurations have the same shards");
        self.latest.num
    }

    fn push_delta(&mut self, delta: ConfigDelta) -> Result<(), Malformed> {
        delta.apply_to(&mut self.latest)?;
        self.digest = digest::mix(self.digest, digest::of(&delta));
        self.deltas.push(delta);
        if self.deltas.len().is_multiple_of(self.interval) {
            self.checkpoints.push(self.latest.clone());
        }
        Ok(())
    }

    /// A digest that is equal for equal histories.
    pub fn digest(&self) -> u64 {
        self.proposed.map_or(self.digest, |proposed| digest::mix(self.digest, proposed))
    }

    /// Encodes the history. Checkpoints are left out, since [`History::load`] recomputes them.
    pub fn save(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        match self.proposed {
            Some(_) => {
                codec::put(&mut bytes, &HAS_PROPOSAL);
                codec::put(&mut bytes, &(self.config.shards, self.proposed));
            }
            None => codec::put(&mut bytes, &self.config.shards),
        }
        for delta in &self.deltas {
            codec::put(&mut bytes, delta);
        }
        bytes
    }

    /// Decodes a history that [`History::save`] encoded. The saved number of shards replaces the
    /// one in `config`.
    #[allow(unused_variables, reason = "only a planted bug needs more of `config` than the shards")]
    pub fn load(config: MasterSettings, mut bytes: &[u8]) -> Result<History, Malformed> {
        let (shards, proposed) = match codec::take(&mut bytes)? {
            HAS_PROPOSAL => codec::take(&mut bytes)?,
            shards => (shards, None),
        };
        if !(1..=MAX_SHARDS).contains(&shards) {
            return Err(Malformed);
        }
        let mut history = History { proposed, ..History::new(MasterSettings { shards, ..config }) };
        while !bytes.is_empty() {
            history.push_delta(codec::take(&mut bytes)?)?;
        }
        Ok(history)
    }
}
