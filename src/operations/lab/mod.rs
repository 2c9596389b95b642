//! Runs the procedures for a simulated operator, as the commands do for a real one.

mod access;
mod watchers;

pub(crate) use access::serve;

use super::access::{ClusterError, ClusterProcedures};
use super::backup::{BackupSink, SavedKey};
use super::handover::HandoverGoal;
use super::inventory::{CopyDoubt, Inventory};
use super::recovery::RecoverySite;
use super::replacement::ReplacementSite;
use super::role::NodeRole;
use super::survivors::Survivor;
use crate::procedure::ProcedureError;
use crate::shardkv::ScanCursor;
use crate::shardmaster::{ConfigNum, GroupId, ShardId, shard_of};
use access::{LabCluster, role_of};
use bytes::Bytes;
use futures::future::BoxFuture;
use kvapi::{MAX_KEY, MAX_VALUE};
use labrpc::{NodeId, lock};
use sim_model::{
    BackupKey, ClusterCall, ClusterListing, ClusterProcedure, ClusterResult, OperatedCluster,
    ProcedureFailure,
};
use std::collections::BTreeSet;
use std::convert::Infallible;

/// The keys in one part of a backup.
const PART_KEYS: usize = 8;
/// A restored key begins with this text and the number of its backup. No client uses such keys.
const RESTORED: &str = "restored/";

pub(crate) struct LabOperator;

impl OperatedCluster for LabOperator {
    fn run(
        &self,
        call: ClusterCall,
    ) -> BoxFuture<'static, Result<ClusterResult, ProcedureFailure>> {
        Box::pin(async move {
            LabCluster(call, None.into()).run().await.map_err(|error| match error {
                ProcedureError::Refused(why) | ProcedureError::Invalid(why) => {
                    ProcedureFailure::Refused(why)
                }
                ProcedureError::Unfinished(why) => ProcedureFailure::Unfinished(why),
            })
        })
    }
}

impl LabCluster {
    async fn run(&self) -> Result<ClusterResult, ProcedureError> {
        let cluster = ClusterProcedures(self);
        let id = |group: u32| GroupId(self.number_of(group).into());
        match self.0.procedure.clone() {
            ClusterProcedure::Join { group, force } => {
                let config = cluster.begin_join(id(group), force).await?;
                return self.finish((HandoverGoal::Joined(id(group)), id(group)), config).await;
            }
            ClusterProcedure::Leave { group, force } => {
                let (config, _) = cluster.begin_leave(id(group), force).await?;
                return self.finish((HandoverGoal::Left(id(group)), id(group)), config).await;
            }
            ClusterProcedure::Move { shard, group, force } => {
                let config = cluster.begin_move(ShardId(shard), id(group), force).await?;
                return self.finish((HandoverGoal::Moved(ShardId(shard)), id(group)), config).await;
            }
            ClusterProcedure::Members { group, voters } => {
                lock(&self.0.files).listed.extend(&voters);
                cluster.set_members(role_of(group), &voters, |_| {}).await?;
                return Ok(self.announced(role_of(group)).await);
            }
            ClusterProcedure::Replace { server, by } => {
                let mut site = SpareServer { call: &self.0, old: server, new: by };
                cluster.replace(self.role_of_server(server), server, &mut site).await?;
                return Ok(self.announced(self.role_of_server(server)).await);
            }
            ClusterProcedure::Backup { partial } => return self.back_up(partial).await,
            ClusterProcedure::Recover => return self.recover().await,
            ClusterProcedure::Restore => return self.restore().await,
            ClusterProcedure::Scan { prefix, page } => {
                let keys = self.scan(prefix, page.into()).await?;
                return Ok(ClusterResult::Listed(keys));
            }
            ClusterProcedure::Watch { prefix, watchers, lasting } => {
                self.watch(&prefix, watchers, lasting.0).await
            }
        }
        Ok(ClusterResult::Done)
    }

    async fn finish(
        &self,
        goal: (HandoverGoal, GroupId),
        config: ConfigNum,
    ) -> Result<ClusterResult, ProcedureError> {
        ClusterProcedures(self).finish_handover(goal, config, |_| {}).await?;
        Ok(ClusterResult::HandedOver(config.0))
    }

    /// Reads what clients now learn about the servers of a group, for the oracle.
    async fn announced(&self, role: NodeRole) -> ClusterResult {
        let Some(group) = role.group() else { return ClusterResult::Done };
        let config = ClusterProcedures(self).configuration().await.ok();
        let servers = config.and_then(|config| config.groups.get(&group).cloned());
        servers.map_or(ClusterResult::Done, ClusterResult::Announced)
    }

    async fn back_up(&self, partial: bool) -> Result<ClusterResult, ProcedureError> {
        let mut file = MemoryBackup(Vec::new());
        let saved = ClusterProcedures(self).back_up(&mut file, self.0.timeout, partial).await;
        let saved = saved.map_err(|error| ProcedureError::Unfinished(error.to_string()))?;
        Ok(ClusterResult::Saved {
            keys: with_all_fields(&file.0),
            missing: numbers(saved.missing()),
            file: self.keep(&file, &saved),
        })
    }

    async fn recover(&self) -> Result<ClusterResult, ProcedureError> {
        let mut file = MemoryBackup(Vec::new());
        let report = ClusterProcedures(self).recover(&mut file, &mut NoFiles).await;
        let report = report.map_err(|error| ProcedureError::Unfinished(error.to_string()))?;
        let report = report.ok_or_else(|| ProcedureError::Refused("no majority is lost".into()))?;
        let saved = report.inventory;
        Ok(ClusterResult::Recovered {
            keys: listing(&file.0),
            partial: numbers(&saved.missing() | &saved.with_doubt(CopyDoubt::Moved)),
            doubtful: numbers(saved.with_doubt(CopyDoubt::Unconfirmed)),
            answered: lock(&self.1).clone().unwrap_or_default(),
            file: self.keep(&file, &saved),
        })
    }

    /// Returns the number of the file.
    fn keep(&self, file: &MemoryBackup, inventory: &Inventory) -> usize {
        let bytes = labgob::encode(&(&file.0, inventory)).expect("a simulated store is small");
        let mut files = lock(&self.0.files);
        files.backups.push(bytes.into());
        files.backups.len() - 1
    }

    /// The keys of the latest backup. If that is partial or doubtful, the latest one that is
    /// neither serves as `--rest-from`. Also returns the numbers of the files.
    fn keys_to_restore(&self) -> Option<(Vec<SavedKey>, Vec<usize>)> {
        let backups = lock(&self.0.files).backups.clone();
        let mut files = backups.iter().enumerate().rev().filter_map(|(nth, file)| {
            let (keys, inventory) = labgob::decode::<(Vec<SavedKey>, Inventory)>(file).ok()?;
            Some((nth, keys, inventory))
        });
        let is_sound =
            |it: &Inventory| !it.is_partial() && it.with_doubt(CopyDoubt::Unconfirmed).is_empty();
        let (first, mut keys, own) = files.next()?;
        let rest = files.find(|(.., it)| is_sound(it)).filter(|_| !is_sound(&own));
        let Some((second, rest_keys, rest)) = rest else { return Some((keys, vec![first])) };
        let choice = own.choose(&rest, &self.0.env.tuning());
        let is_own = |saved: &SavedKey| choice.first.contains(&shard_of(&saved.key, own.shards));
        keys.retain(is_own);
        keys.extend(rest_keys.into_iter().filter(|saved| !is_own(saved)));
        Some((keys, vec![first, second]))
    }

    async fn restore(&self) -> Result<ClusterResult, ProcedureError> {
        let chosen = self.keys_to_restore();
        let (mut keys, files) =
            chosen.ok_or_else(|| ProcedureError::Refused("there is no backup".into()))?;
        let prefix = format!("{RESTORED}{}/", files[0] + 1);
        keys.retain(|saved| {
            prefix.len() + saved.key.len() <= MAX_KEY && !saved.key.starts_with(RESTORED.as_bytes())
        });
        let saved = with_all_fields(&keys);
        keys.iter_mut().for_each(|it| it.key = [prefix.as_bytes(), &it.key].concat().into());
        let mut keys = keys.into_iter().peekable();
        let parts = std::iter::from_fn(|| {
            let mut part = vec![keys.next()?];
            let is_small = |saved: &SavedKey| saved.size() <= MAX_VALUE / PART_KEYS;
            while part.len() < PART_KEYS
                && part.iter().all(is_small)
                && let Some(next) = keys.next_if(is_small)
            {
                part.push(next);
            }
            Some(Ok(part))
        });
        ClusterProcedures(self).restore(parts, ProcedureError::from).await?;
        let found = self.scan(prefix.clone(), u64::MAX).await?.into_iter();
        let found = found.map(|(key, value)| (key.slice(prefix.len()..), value)).collect();
        Ok(ClusterResult::Restored { saved, found, files, prefix })
    }

    async fn scan(&self, prefix: String, page: u64) -> Result<ClusterListing, ClusterError> {
        let mut clerk = ClusterProcedures(self).clerk();
        let mut keys = Vec::new();
        let mut cursor = ScanCursor::new(Bytes::from(prefix), None);
        loop {
            let found = clerk.scan_next(&mut cursor, page).await?;
            keys.extend(found.items);
            if !found.more {
                return Ok(keys);
            }
        }
    }
}

fn numbers(shards: BTreeSet<ShardId>) -> BTreeSet<u32> {
    shards.into_iter().map(|shard| shard.0).collect()
}

fn listing(keys: &[SavedKey]) -> ClusterListing {
    keys.iter().map(|saved| (saved.key.clone(), saved.value.clone())).collect()
}

fn with_all_fields(keys: &[SavedKey]) -> Vec<BackupKey> {
    let convert = |&SavedKey { ref key, ref value, flags, ttl_millis, .. }| BackupKey {
        key: key.clone(),
        value: value.clone(),
        flags,
        ttl_millis,
    };
    keys.iter().map(convert).collect()
}

struct MemoryBackup(Vec<SavedKey>);

impl BackupSink for MemoryBackup {
    type Position = usize;
    type Error = Infallible;

    fn position(&self) -> usize {
        self.0.len()
    }

    fn append(&mut self, keys: Vec<SavedKey>) -> Result<(), Infallible> {
        self.0.extend(keys);
        Ok(())
    }

    fn discard_after(&mut self, position: usize) -> Result<(), Infallible> {
        self.0.truncate(position);
        Ok(())
    }
}

/// A simulated operator reads no disks.
struct NoFiles;

impl RecoverySite for NoFiles {
    fn read_stopped(&mut self, _: GroupId) -> Vec<Survivor> {
        Vec::new()
    }

    fn shard_count(&self) -> Option<u32> {
        None
    }

    fn show_wait(&mut self, _: &str) {}
}

struct SpareServer<'a> {
    call: &'a ClusterCall,
    old: NodeId,
    new: NodeId,
}

impl ReplacementSite for SpareServer<'_> {
    async fn start_successor(&mut self) -> Result<NodeId, ProcedureError> {
        lock(&self.call.files).listed.insert(self.new);
        self.call.machines.start(self.new).await;
        Ok(self.new)
    }

    async fn retire(&mut self) -> Result<(), ProcedureError> {
        self.call.machines.stop(self.old).await;
        lock(&self.call.files).listed.remove(&self.old);
        Ok(())
    }

    fn show_wait(&mut self, _: &str) {}
}
