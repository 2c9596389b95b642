//! Finds the groups that serve the shards, and passes their keys to a backup.

use super::access::{ClusterError, ClusterProcedures};
use super::cut::{Cut, CutAttempt, SourceGroup};
use super::inventory::Inventory;
use super::role::NodeRole;
use crate::kvraft::StoredKey;
use crate::rsm::ServiceClerk;
use crate::shardkv::machine::ShardKv;
use crate::shardkv::shard::Shard;
use crate::shardkv::{self, GroupQuery};
use crate::shardmaster::{GroupId, ShardConfig, ShardId};
use bytes::Bytes;
use futures::future::join_all;
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The time for a node to say whether it leads its group.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before another attempt at shards that are moving.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How long the first attempt holds back writes while it waits for checkpoints to begin.
const FIRST_HOLD: Duration = Duration::from_millis(100);
/// A wait for shards is announced once it has taken this long.
const QUIET_WAIT: Duration = Duration::from_secs(1);

/// A key in a backup. The fields are part of the format of its file.
#[derive(Serialize, Deserialize)]
pub struct SavedKey {
    pub key: Bytes,
    pub value: Bytes,
    pub flags: u32,
    /// The time to live that was left.
    pub ttl_millis: Option<u64>,
    /// The latest time at which that much was left, in microseconds since 1970. If it is unknown,
    /// the TTL begins with the restore.
    pub as_of: Option<u64>,
}

impl SavedKey {
    /// `now` is for a TTL without a stamp.
    pub(crate) fn new(key: Bytes, stored: StoredKey, shard: &Shard, now: Option<u64>) -> SavedKey {
        let StoredKey { value, flags, ttl_millis, is_running } = stored;
        let stamp = if is_running { shard.stamp() } else { shard.write_stamp() };
        let as_of = ttl_millis.and(stamp.or(now));
        SavedKey { key, value, flags, ttl_millis, as_of }
    }

    /// Deducts the time until `now` from the TTL. Returns false if the key has expired.
    pub(super) fn age(&mut self, now: u64) -> bool {
        let Some((left, as_of)) = self.ttl_millis.zip(self.as_of) else { return true };
        let left = left.saturating_sub(now.saturating_sub(as_of) / 1_000);
        self.ttl_millis = Some(left);
        left > 0
    }

    pub fn size(&self) -> usize {
        self.key.len() + self.value.len()
    }
}

/// Where the keys of a backup go.
pub trait BackupSink {
    type Position: Copy;
    type Error;

    fn position(&self) -> Self::Position;
    fn append(&mut self, keys: Vec<SavedKey>) -> Result<(), Self::Error>;
    fn discard_after(&mut self, position: Self::Position) -> Result<(), Self::Error>;
}

/// Why a backup has failed.
#[derive(Debug, thiserror::Error)]
pub enum SaveError<E> {
    #[error(transparent)]
    Sink(E),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error("{0} is unavailable")]
    Unavailable(GroupId),
    #[error("the state of {0} is unreadable")]
    Unreadable(GroupId),
    #[error("no group serves shard {0}")]
    NotServed(u32),
    #[error(
        "{0} still has a node of release 0.1.4, so its keys cannot be saved at the same instant as \
         the others; finish the upgrade, or add --partial to save each group at an instant of its own"
    )]
    NotUpgraded(GroupId),
    #[error("shards kept moving, or groups were too slow to save them at one instant; retry")]
    Unsettled,
}

impl ClusterProcedures<'_> {
    /// `cluster backup`. `patience` limits each wait for a group.
    pub async fn back_up<S: BackupSink>(
        self,
        sink: &mut S,
        patience: Duration,
        may_be_partial: bool,
    ) -> Result<Inventory, SaveError<S::Error>> {
        let collector = ShardCollector { client: self, patience, may_be_partial };
        let config = collector.configuration().await?;
        let (saved, cut, failed) =
            collector.save_shards(sink, config, &BTreeSet::new(), |_| {}).await?;
        match saved.missing().first() {
            Some(first) if !may_be_partial || saved.copies.is_empty() => {
                Err(failed.map_or(SaveError::NotServed(first.0), SaveError::Unavailable))
            }
            _ => cut.finish(sink, Vec::new()).map(|()| saved).map_err(SaveError::Sink),
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct ShardCollector<'a> {
    pub client: ClusterProcedures<'a>,
    pub patience: Duration,
    pub may_be_partial: bool,
}

impl ShardCollector<'_> {
    /// Asks nothing of the `lost` groups, or of a lost controller. Returns the shards that the
    /// groups have delivered, the rest of their keys, and a group that has failed.
    pub(super) async fn save_shards<S: BackupSink>(
        self,
        sink: &mut S,
        mut config: ShardConfig,
        lost: &BTreeSet<NodeRole>,
        show_wait: impl FnOnce(&str),
    ) -> Result<(Inventory, Cut, Option<GroupId>), SaveError<S::Error>> {
        let ShardCollector { client, patience, may_be_partial } = self;
        let env = client.env();
        let shards = config.shards.len() as u32;
        let mut show_wait = Some(show_wait);
        let mut failed = BTreeSet::from_iter(lost.iter().filter_map(|role| role.group()));
        let mut attempt = CutAttempt { client, shard_count: shards, patience, hold: FIRST_HOLD };
        let mut first_setback = None;
        let start = sink.position();
        loop {
            let sources = self.ask_sources(&config, &mut failed).await?;
            let served = Vec::from_iter(sources.iter().flat_map(|it| &it.shards).copied());
            let is_lost = |it: &ShardId| config.owner(*it).is_some_and(|it| failed.contains(&it));
            let missing =
                (0..shards).map(ShardId).filter(|it| !served.contains(it) && !is_lost(it));
            let missing = Vec::from_iter(missing);
            let waited = first_setback.map_or(Duration::ZERO, |at| env.now().since(at));
            // A shard that is moving can be in the answers of two groups.
            let is_moving = BTreeSet::from_iter(&served).len() < served.len();
            if !is_moving && (missing.is_empty() || may_be_partial && waited > patience) {
                match attempt.save(sink, sources).await {
                    Ok(Some(mut cut)) => {
                        let inventory =
                            Inventory { shards, copies: std::mem::take(&mut cut.copies) };
                        return Ok((inventory, cut, failed.first().copied()));
                    }
                    Ok(None) if waited > 2 * patience => return Err(SaveError::Unsettled),
                    Ok(None) => attempt.hold = (2 * attempt.hold).min(patience),
                    Err(SaveError::Unavailable(group)) if may_be_partial => {
                        _ = failed.insert(group)
                    }
                    Err(error) => return Err(error),
                }
                sink.discard_after(start).map_err(SaveError::Sink)?;
            } else if let Some(shard) = missing.first().filter(|_| waited > patience && !is_moving)
            {
                return Err(SaveError::NotServed(shard.0));
            } else if let Some(show) = show_wait.take_if(|_| waited >= QUIET_WAIT && !is_moving) {
                show(&format!(
                    "no working group serves {} of {shards} shards; waiting up to {patience:?} in \
                     case they are moving (see --timeout)",
                    shards as usize - served.len()
                ));
            }
            first_setback.get_or_insert(env.now());
            env.sleep(RETRY_INTERVAL).await;
            if !lost.contains(&NodeRole::Controller) {
                config = self.configuration().await?;
            }
        }
    }

    /// The groups that serve shards now. If the backup may be partial, adds those that do not
    /// answer to the `failed` ones.
    async fn ask_sources<E>(
        self,
        config: &ShardConfig,
        failed: &mut BTreeSet<GroupId>,
    ) -> Result<Vec<SourceGroup>, SaveError<E>> {
        let mut groups = self.sources(config).await;
        groups.retain(|group, _| !failed.contains(group));
        let asking = groups.into_iter().map(async |(group, servers)| {
            if let Some(source) = SourceGroup::ask(self.client, group, servers.clone()).await {
                return Ok(source);
            }
            // After an interrupted membership change, the configuration may lack the leader.
            let voters = self.led_groups().await.remove(&group);
            let voters =
                voters.filter(|it| !it.iter().all(|id| servers.contains(id))).ok_or(group)?;
            SourceGroup::ask(self.client, group, voters).await.ok_or(group)
        });
        let mut sources = Vec::new();
        for answer in join_all(asking).await {
            match answer {
                Ok(source) => sources.extend(Some(source).filter(|it| !it.shards.is_empty())),
                Err(group) if self.may_be_partial => _ = failed.insert(group),
                Err(group) => return Err(SaveError::Unavailable(group)),
            }
        }
        match sources.iter().find(|source| !source.is_upgraded) {
            Some(old) if sources.len() > 1 && !self.may_be_partial => {
                Err(SaveError::NotUpgraded(old.group))
            }
            _ => Ok(sources),
        }
    }

    /// The groups that may serve shards, with their servers.
    async fn sources(self, config: &ShardConfig) -> BTreeMap<GroupId, Vec<NodeId>> {
        // While a move is stuck, a group can serve shards of an earlier configuration.
        let mut groups =
            if self.may_be_partial { self.led_groups().await } else { BTreeMap::new() };
        for owner in config.shards.iter().flatten().copied() {
            groups.insert(owner, config.groups.get(&owner).cloned().unwrap_or_default());
        }
        groups
    }

    /// The groups that have a leader, with their servers.
    async fn led_groups(self) -> BTreeMap<GroupId, Vec<NodeId>> {
        let nodes = self.client.statuses(STATUS_TIMEOUT).await.into_iter();
        let groups = nodes.filter_map(|node| match (node.role, node.state?) {
            (NodeRole::Group(group), it) if it.is_leader => Some((group, it.members.voters)),
            _ => None,
        });
        groups.collect()
    }

    /// The latest configuration. Without the controller, only its number of shards is known.
    async fn configuration(self) -> Result<ShardConfig, ClusterError> {
        let latest = self.client.configuration().await;
        if latest.is_ok() || !self.may_be_partial {
            return latest;
        }
        for servers in self.led_groups().await.into_values() {
            let env = self.client.env();
            let policy = self.client.retry_policy();
            let mut clerk = ServiceClerk::<ShardKv>::new(env, servers, shardkv::KINDS, policy);
            // A group tells the number when it refuses a shard.
            let query =
                GroupQuery::Scan { shard: ShardId(u32::MAX), prefix: Bytes::new(), limit: 0 };
            if let Ok((_, shardkv::GroupAnswer::WrongGroup { shards, .. })) =
                clerk.query(query).await
            {
                return Ok(ShardConfig::first(shards));
            }
        }
        latest
    }
}
