//! Downloads the state of each group, and passes the keys of its shards to a backup.

use super::access::{ClusterError, ClusterProcedures};
use super::inventory::{CopyVersion, Inventory, SavedCopy};
use super::role::NodeRole;
use crate::bugs::bug;
use crate::engine::stream::{Decoder, Item};
use crate::engine::{Checkpoint, Malformed, TableId};
use crate::kvraft::StoredKey;
use crate::raft::EntryId;
use crate::rsm::download::Download;
use crate::rsm::{Replica, ServiceClerk};
use crate::shardkv::machine::ShardKv;
use crate::shardkv::shard::Shard;
use crate::shardkv::{self, GroupQuery, GroupSettings};
use crate::shardmaster::{GroupId, ShardConfig, ShardId, shard_of};
use bytes::Bytes;
use labrpc::{Index, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The time for a node to say whether it leads its group.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before another attempt at shards that are moving.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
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
        let (saved, failed) = collector.save_shards(sink, config, &BTreeSet::new(), |_| {}).await?;
        match saved.missing().first() {
            Some(first) if !may_be_partial || saved.copies.is_empty() => {
                Err(failed.map_or(SaveError::NotServed(first.0), SaveError::Unavailable))
            }
            _ => Ok(saved),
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
    /// groups have delivered, and a group that has failed.
    pub(super) async fn save_shards<S: BackupSink>(
        self,
        writer: &mut S,
        mut config: ShardConfig,
        lost: &BTreeSet<NodeRole>,
        show_wait: impl FnOnce(&str),
    ) -> Result<(Inventory, Option<GroupId>), SaveError<S::Error>> {
        let ShardCollector { client, patience, may_be_partial } = self;
        let env = client.env();
        let shards = config.shards.len() as u32;
        let mut missing: BTreeSet<ShardId> = (0..shards).map(ShardId).collect();
        let mut copies = BTreeMap::new();
        let mut show_wait = Some(show_wait);
        let mut progress_at = env.now();
        let mut failed = BTreeSet::from_iter(lost.iter().filter_map(|role| role.group()));
        loop {
            for (group, servers) in self.sources(&config, &missing).await {
                if missing.is_empty() || failed.contains(&group) {
                    continue;
                }
                let source = SavedGroup { client, group, servers, shards, patience };
                let start = writer.position();
                match source.save(writer, &missing).await {
                    Ok(saved) if saved.is_empty() => continue,
                    Ok(saved) => {
                        missing.retain(|shard| !saved.contains_key(shard));
                        copies.extend(saved);
                    }
                    Err(SaveError::Unavailable(..)) if may_be_partial => {
                        writer.discard_after(start).map_err(SaveError::Sink)?;
                        failed.insert(group);
                    }
                    Err(error) => return Err(error),
                }
                progress_at = env.now();
            }
            let is_lost =
                |shard: &ShardId| config.owner(*shard).is_some_and(|it| failed.contains(&it));
            if missing.iter().all(is_lost) || env.now().since(progress_at) > patience {
                break;
            }
            if let Some(show) = show_wait.take_if(|_| env.now().since(progress_at) >= QUIET_WAIT) {
                show(&format!(
                    "no working group serves {} of {shards} shards; waiting up to {patience:?} in \
                     case they are moving (see --timeout)",
                    missing.len()
                ));
            }
            env.sleep(RETRY_INTERVAL).await;
            if !lost.contains(&NodeRole::Controller) {
                config = self.configuration().await?;
            }
        }
        Ok((Inventory { shards, copies }, failed.first().copied()))
    }

    /// The groups that may serve the missing shards, with their servers.
    async fn sources(
        self,
        config: &ShardConfig,
        missing: &BTreeSet<ShardId>,
    ) -> BTreeMap<GroupId, Vec<NodeId>> {
        // While a move is stuck, a group can serve shards of an earlier configuration.
        let mut groups =
            if self.may_be_partial { self.led_groups().await } else { BTreeMap::new() };
        for owner in missing.iter().filter_map(|shard| config.owner(*shard)) {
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

/// A group whose shards are saved.
struct SavedGroup<'a> {
    client: ClusterProcedures<'a>,
    group: GroupId,
    servers: Vec<NodeId>,
    shards: u32,
    patience: Duration,
}

impl SavedGroup<'_> {
    /// Saves those of the wanted shards that the group serves now, and returns them.
    async fn save<S: BackupSink>(
        self,
        writer: &mut S,
        wanted: &BTreeSet<ShardId>,
    ) -> Result<BTreeMap<ShardId, SavedCopy>, SaveError<S::Error>> {
        let SavedGroup { client, group, servers, shards, patience } = self;
        let env = client.env();
        let policy = client.retry_policy();
        let mut clerk = ServiceClerk::<ShardKv>::new(env, servers.clone(), shardkv::KINDS, policy);
        // This read is linearizable: its index covers every write that was acknowledged before.
        let status = clerk.query(GroupQuery::Status).await;
        let (index, answer) = status.map_err(|_| SaveError::Unavailable(group))?;
        let shardkv::GroupAnswer::Status(status) = answer else { return Ok(BTreeMap::new()) };
        if !status.owned.iter().any(|shard| wanted.contains(shard)) {
            return Ok(BTreeMap::new());
        }
        let index =
            if bug!(in client.env().tuning(), BackupFromAnyCheckpoint) { Index(0) } else { index };
        let mut download = Download::new(client.env(), servers.clone(), index, patience);
        let mut now = None;
        let start = writer.position();
        let mut decoder = Decoder::default();
        let mut state = None;
        loop {
            let chunk = download.next_chunk().await;
            let chunk = chunk.map_err(|_| SaveError::Unavailable(group))?;
            if chunk.offset == 0 {
                writer.discard_after(start).map_err(SaveError::Sink)?;
                decoder = Decoder::default();
                now = client.wall_time(servers.clone()).await.map(|time| time.latest);
            }
            let mut keys = Vec::new();
            let decoded = decoder.push(&chunk.data, |item| {
                match item {
                    Item::Head(head) => {
                        state = Some(GroupState::new(
                            client.0.group_settings(group, shards),
                            head,
                            wanted,
                        )?)
                    }
                    Item::Row(table, key, row) => {
                        keys.extend(state.as_ref().ok_or(Malformed)?.decode(
                            table,
                            (key, row),
                            now,
                        )?);
                    }
                }
                Ok(())
            });
            let complete =
                decoded.and_then(|()| if chunk.done { decoder.check_end() } else { Ok(()) });
            complete.map_err(|_| SaveError::Unreadable(group))?;
            writer.append(keys).map_err(SaveError::Sink)?;
            if chunk.done {
                return Ok(state.map(|it| it.copies(chunk.snapshot.last)).unwrap_or_default());
            }
        }
    }
}

/// The head of a group's checkpoint. It tells which tables belong to which shards.
struct GroupState {
    replica: Replica<ShardKv>,
    /// The wanted shards that the group serves.
    shards: BTreeSet<ShardId>,
}

impl GroupState {
    fn new(
        settings: GroupSettings,
        head: &[u8],
        wanted: &BTreeSet<ShardId>,
    ) -> Result<GroupState, Malformed> {
        let checkpoint = Checkpoint { head: Bytes::copy_from_slice(head), ..Checkpoint::default() };
        let replica = Replica::<ShardKv>::open(Default::default(), settings, &checkpoint)?;
        let owned = replica.machine().owned().map(|(shard, _)| shard);
        let shards = owned.filter(|shard| wanted.contains(shard)).collect();
        Ok(GroupState { replica, shards })
    }

    /// `last` is the last entry that the checkpoint covers.
    fn copies(&self, last: EntryId) -> BTreeMap<ShardId, SavedCopy> {
        let saved = self.replica.machine().owned().filter(|(it, _)| self.shards.contains(it));
        let copy = |shard| SavedCopy { version: Some(CopyVersion::of(shard, last)), doubt: None };
        saved.map(|(id, shard)| (id, copy(shard))).collect()
    }

    /// `None` for a row that is no key of a wanted shard: it belongs to an index, for example, or
    /// to a copy that is moving.
    fn decode(
        &self,
        table: TableId,
        (key, row): (&[u8], &[u8]),
        now: Option<u64>,
    ) -> Result<Option<SavedKey>, Malformed> {
        let group = self.replica.machine();
        let shard = shard_of(key, group.current().shards.len() as u32);
        let Some(owned) = group.shard(shard).filter(|_| self.shards.contains(&shard)) else {
            return Ok(None);
        };
        let stored = owned.kv.decode_row(table, row)?;
        Ok(stored.map(|it| SavedKey::new(Bytes::copy_from_slice(key), it, owned, now)))
    }
}
