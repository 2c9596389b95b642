//! Downloads the state of each group, and writes the keys of its shards to a backup.

use super::file::{BackupReader, BackupWriter, SavedKey, file_error, through_draft};
use super::{BackupError, Coverage, Summary};
use crate::client::{Client, ClientError};
use crate::cluster::config::NodeRole;
use crate::cluster::group_settings;
use bytes::Bytes;
use labrpc::NodeId;
use shardlab::engine::stream::{Decoder, Item};
use shardlab::engine::{Checkpoint, Malformed, TableId};
use shardlab::kvraft::StoredKey;
use shardlab::rsm::download::{Download, Unavailable};
use shardlab::rsm::{Replica, ServiceClerk};
use shardlab::shardkv::{self, GroupQuery, ShardKv};
use shardlab::shardmaster::{GroupId, ShardConfig, ShardId, shard_of};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The time for a node to say whether it leads its group.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before another attempt at shards that are moving.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Writes a backup of a running cluster. The file appears, durably, only when it is complete.
/// `patience` limits each wait for a group.
///
/// # Errors
/// [`BackupError`].
pub async fn save(
    client: &Client,
    path: &Path,
    patience: Duration,
) -> Result<Summary, BackupError> {
    Ok(BackupJob { client, patience, may_be_partial: false }.run(path).await?.summary)
}

/// Like [`save`], but leaves out the shards that no group serves in time, and then marks the backup
/// as partial. It also works without the controller.
///
/// # Errors
/// [`BackupError`], also if no shard is available, or if a partial backup would replace a complete
/// one.
pub async fn save_available(
    client: &Client,
    path: &Path,
    patience: Duration,
) -> Result<Coverage, BackupError> {
    BackupJob { client, patience, may_be_partial: true }.run(path).await
}

#[derive(Clone, Copy)]
struct BackupJob<'a> {
    client: &'a Client,
    patience: Duration,
    may_be_partial: bool,
}

impl BackupJob<'_> {
    async fn run(self, path: &Path) -> Result<Coverage, BackupError> {
        let save = |draft: PathBuf| async move {
            let coverage = self.save_shards(BackupWriter::create(&draft)?).await?;
            let replaces_complete = || BackupReader::finds_complete(path);
            if !coverage.missing.is_empty() && replaces_complete() {
                let problem = "a partial backup does not replace a complete one; use another file";
                return Err(file_error(path)(io::Error::other(problem)));
            }
            Ok(coverage)
        };
        through_draft(path, save).await
    }

    async fn save_shards(self, mut writer: BackupWriter) -> Result<Coverage, BackupError> {
        let BackupJob { client, patience, may_be_partial } = self;
        let (env, mut config) = (client.env(), self.configuration().await?);
        let shards = config.shards.len() as u32;
        let mut missing: BTreeSet<ShardId> = (0..shards).map(ShardId).collect();
        let (mut progress_at, mut failed) = (env.now(), BTreeSet::new());
        loop {
            for (group, servers) in self.sources(&config, &missing).await {
                if missing.is_empty() || failed.contains(&group) {
                    continue;
                }
                let source = SavedGroup { client, group, servers, shards, patience };
                let start = writer.position;
                match source.save(&mut writer, &missing).await {
                    Ok(saved) if saved.is_empty() => continue,
                    Ok(saved) => saved.iter().for_each(|shard| _ = missing.remove(shard)),
                    Err(BackupError::Unavailable(..)) if may_be_partial => {
                        writer.rewind(start)?;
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
            env.sleep(RETRY_INTERVAL).await;
            config = self.configuration().await?;
        }
        match missing.first() {
            Some(first) if !may_be_partial || missing.len() == shards as usize => {
                Err(match failed.first() {
                    Some(group) => BackupError::Unavailable(*group, Unavailable),
                    None => BackupError::NotServed(first.0),
                })
            }
            _ => writer.finish(client.cluster_id(), shards, missing),
        }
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
        let groups = nodes.filter_map(|(node, status)| match (node.role, status?) {
            (NodeRole::Group(group), it) if it.is_leader => Some((group, it.members.voters)),
            _ => None,
        });
        groups.collect()
    }

    /// The latest configuration. Without the controller, only its number of shards is known.
    async fn configuration(self) -> Result<ShardConfig, ClientError> {
        let latest = self.client.configuration().await;
        if latest.is_ok() || !self.may_be_partial {
            return latest;
        }
        for servers in self.led_groups().await.into_values() {
            let (env, policy) = (self.client.env(), self.client.retry_policy());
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
    client: &'a Client,
    group: GroupId,
    servers: Vec<NodeId>,
    shards: u32,
    patience: Duration,
}

impl SavedGroup<'_> {
    /// Saves those of the wanted shards that the group serves now, and returns them.
    async fn save(
        self,
        writer: &mut BackupWriter,
        wanted: &BTreeSet<ShardId>,
    ) -> Result<Vec<ShardId>, BackupError> {
        let SavedGroup { client, group, servers, shards, patience } = self;
        let (env, policy) = (client.env(), client.retry_policy());
        let mut clerk = ServiceClerk::<ShardKv>::new(env, servers.clone(), shardkv::KINDS, policy);
        // This read is linearizable: its index covers every write that was acknowledged before.
        let status = clerk.query(GroupQuery::Status).await;
        let (index, answer) = status.map_err(|_| BackupError::Unavailable(group, Unavailable))?;
        let shardkv::GroupAnswer::Status(status) = answer else { return Ok(Vec::new()) };
        if !status.owned.iter().any(|shard| wanted.contains(shard)) {
            return Ok(Vec::new());
        }
        let mut download = Download::new(client.env(), servers, index, patience);
        let (start, mut decoder, mut state) = (writer.position, Decoder::default(), None);
        loop {
            let chunk = download.next_chunk().await;
            let chunk = chunk.map_err(|error| BackupError::Unavailable(group, error))?;
            if chunk.offset == 0 {
                writer.rewind(start)?;
                decoder = Decoder::default();
            }
            let mut keys = Vec::new();
            let decoded = decoder.push(&chunk.data, |item| {
                match item {
                    Item::Head(head) => state = Some(GroupState::new(group, shards, head, wanted)?),
                    Item::Row(table, key, row) => {
                        keys.extend(state.as_ref().ok_or(Malformed)?.decode(table, key, row)?);
                    }
                }
                Ok(())
            });
            let complete =
                decoded.and_then(|()| if chunk.done { decoder.check_end() } else { Ok(()) });
            complete.map_err(|_| BackupError::Unreadable(group))?;
            writer.write_keys(keys)?;
            if chunk.done {
                return Ok(state.into_iter().flat_map(|state| state.shards).collect());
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
        group: GroupId,
        count: u32,
        head: &[u8],
        wanted: &BTreeSet<ShardId>,
    ) -> Result<GroupState, Malformed> {
        let checkpoint = Checkpoint { head: Bytes::copy_from_slice(head), ..Checkpoint::default() };
        let settings = group_settings(group, count);
        let replica = Replica::<ShardKv>::open(Default::default(), settings, &checkpoint)?;
        let owned = replica.machine().owned().map(|(shard, _)| shard);
        let shards = owned.filter(|shard| wanted.contains(shard)).collect();
        Ok(GroupState { replica, shards })
    }

    /// `None` for a row that is no key of a wanted shard: it belongs to an index, for example, or
    /// to a copy that is moving.
    fn decode(
        &self,
        table: TableId,
        key: &[u8],
        row: &[u8],
    ) -> Result<Option<SavedKey>, Malformed> {
        let group = self.replica.machine();
        let shard = shard_of(key, group.current().shards.len() as u32);
        let Some(owned) = group.shard(shard).filter(|_| self.shards.contains(&shard)) else {
            return Ok(None);
        };
        Ok(owned.kv.decode_row(table, row)?.map(|StoredKey { value, flags, ttl_millis }| {
            SavedKey { key: Bytes::copy_from_slice(key), value, flags, ttl_millis }
        }))
    }
}
