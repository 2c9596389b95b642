//! Saves the keys of a cluster in which a group or the controller has lost its majority for good.
//!
//! A survivor may lack acknowledged entries: writes, but also sessions, configurations, and shards
//! that other groups have already deleted. If it led its group again, it would issue their numbers
//! a second time, and old members that return could form a second majority. So a recovery changes
//! nothing. It writes a backup, and the cluster continues as a new one, with another id and
//! incarnation.

use super::access::{ADMIN_TIMEOUT, ClusterError, ClusterProcedures};
use super::backup::{BackupSink, SaveError, ShardCollector};
use super::holdings::{DrainState, Holdings};
use super::inventory::{CopyDoubt, CopyVersion, Inventory, SavedCopy};
use super::node::query_server;
use super::role::NodeRole;
use super::status::{GroupView, ServerReport};
use super::survivors::Survivor;
use crate::rsm::Request;
use crate::shardkv::machine::ShardKv;
use crate::shardkv::shard::Shard;
use crate::shardkv::{self, GroupAnswer, GroupQuery, GroupStatus};
use crate::shardmaster::{ConfigNum, GroupId, ShardConfig, ShardId};
use bytes::Bytes;
use futures::future::join_all;
use labrpc::Index;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

/// The time for a server to say that it runs.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(3);

/// What a recovery needs from the machine that it runs on.
pub trait RecoverySite: Send {
    /// Reads what it can from the files of the group's servers that do not run.
    fn read_stopped(&mut self, group: GroupId) -> Vec<Survivor>;

    /// The number of shards according to such files.
    fn shard_count(&self) -> Option<u32>;

    /// Tells the operator why the command takes long.
    fn show_wait(&mut self, reason: &str);
}

/// What a recovery has saved.
pub struct RecoveryReport {
    pub lost: Vec<LostMajority>,
    pub inventory: Inventory,
}

/// A group or the controller without a majority.
pub struct LostMajority {
    role: NodeRole,
    /// How many servers reply, as text that follows the role.
    outage: String,
    /// Whether any shard is missing after the working groups have delivered theirs.
    is_needed: bool,
    /// The name and the last entry of the group's server with the most up-to-date log.
    survivor: Option<(String, Index)>,
}

impl fmt::Display for LostMajority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.role, self.outage)?;
        match (&self.survivor, self.role) {
            (_, NodeRole::Controller) => f.write_str("; it has no keys, so none are lost with it"),
            _ if !self.is_needed => f.write_str("; the other groups have all shards"),
            (None, _) => f.write_str("; no survivor sends its log"),
            (Some((name, last)), _) => write!(
                f,
                "; its most up-to-date survivor is {name}, which has the writes up to entry {}",
                last.0
            ),
        }
    }
}

/// The newest copy of a shard that no working group serves.
struct FoundCopy {
    shard: Shard,
    version: CopyVersion,
    group: GroupId,
    /// The first configuration in which the shard may have belonged to another group.
    until: ConfigNum,
}

/// The status of each group, if it has a majority and has confirmed it.
type GroupStatuses = BTreeMap<GroupId, Option<GroupStatus>>;

impl ClusterProcedures<'_> {
    /// The controller and each group, with the servers that reply.
    pub async fn survey(self) -> Vec<GroupView> {
        let all = self.statuses(SURVEY_TIMEOUT.min(self.retry_policy().deadline)).await;
        let roles = BTreeSet::from_iter(all.iter().map(|server| server.role));
        roles.into_iter().map(|role| GroupView::among(&all, role)).collect()
    }

    /// Whether the cluster has no use for these groups: none is a member, and every shard is with
    /// its owner. Their servers may then be switched off.
    async fn are_drained(self, roles: &BTreeSet<NodeRole>, views: &[GroupView]) -> bool {
        if roles.contains(&NodeRole::Controller) {
            return false;
        }
        let Ok(latest) = self.configuration().await else { return false };
        let servers = Vec::from_iter(views.iter().flat_map(|view| view.servers.iter().cloned()));
        let holdings = Holdings::of(&servers);
        let is_drained = |group| holdings.drain_state(group, &latest) == Some(DrainState::Drained);
        roles.iter().filter_map(|role| role.group()).all(is_drained)
    }

    /// `cluster recover`. Returns `None` and saves nothing if no majority is lost.
    pub async fn recover<S: BackupSink>(
        self,
        sink: &mut S,
        site: &mut dyn RecoverySite,
    ) -> Result<Option<RecoveryReport>, SaveError<S::Error>> {
        let views = self.survey().await;
        let lost =
            BTreeSet::from_iter(views.iter().filter(|it| it.lacks_majority()).map(|it| it.role));
        if lost.is_empty() || self.are_drained(&lost, &views).await {
            return Ok(None);
        }
        let has_controller = !lost.contains(&NodeRole::Controller);
        let config = if has_controller {
            self.configuration().await?
        } else {
            let shards = self.shard_count(&views).await.or_else(|| site.shard_count());
            ShardConfig::first(shards.ok_or(ClusterError::ReadTimeout)?)
        };
        let patience = self.retry_policy().deadline;
        let collector = ShardCollector { client: self, patience, may_be_partial: true };
        let saved = collector.save_shards(sink, config, &lost, |reason| site.show_wait(reason));
        let (mut inventory, cut, _) = saved.await?;
        let missing = inventory.missing();
        let is_needed = !missing.is_empty();
        let statuses = if is_needed { self.group_statuses(&views).await } else { BTreeMap::new() };
        let mut found = BTreeMap::new();
        let mut majorities = Vec::new();
        for view in views {
            let is_lost = lost.contains(&view.role);
            let mut survivors = Vec::new();
            // A working group may keep the only copy of a shard for one that is lost.
            if let Some(group) = view.role.group()
                && statuses.get(&group).is_some_and(|it| may_keep(it.as_ref(), &missing))
            {
                survivors.extend(self.read_survivor(&view, (group, inventory.shards)).await?);
                if is_lost {
                    survivors.extend(site.read_stopped(group));
                }
                survivors.iter().for_each(|it| keep_newest(&mut found, group, it, &missing));
            }
            let best = survivors.into_iter().max_by_key(|it| (it.last.term, it.last.index));
            majorities.extend(view.outage().filter(|_| is_lost).map(|outage| LostMajority {
                role: view.role,
                outage,
                is_needed,
                survivor: best.map(|it| (it.name, it.last.index)),
            }));
        }
        let mut history = has_controller.then(BTreeMap::new);
        let mut copies = Vec::new();
        for (shard, FoundCopy { shard: copy, version, group, until }) in found {
            copies.push(copy);
            let has_moved =
                self.may_have_moved((shard, group, until), &statuses, &mut history).await;
            let doubt = if has_moved { CopyDoubt::Moved } else { CopyDoubt::Unconfirmed };
            inventory
                .copies
                .insert(shard, SavedCopy { version: Some(version), doubt: Some(doubt) });
        }
        cut.finish(sink, copies).map_err(SaveError::Sink)?;
        Ok(Some(RecoveryReport { lost: majorities, inventory }))
    }

    async fn group_statuses(self, views: &[GroupView]) -> GroupStatuses {
        let groups = views.iter().filter_map(|view| Some((view.role.group()?, view)));
        let statuses = groups.map(|(group, view)| async move {
            if view.lacks_majority() {
                return (group, None);
            }
            (group, self.clerk().status(view.voters()).await.ok())
        });
        join_all(statuses).await.into_iter().collect()
    }

    /// Whether a group other than `holder` may have served the shard in configuration `from` or
    /// later. `history` caches the controller's answers, and is `None` if it gives none.
    async fn may_have_moved(
        self,
        (shard, holder, from): (ShardId, GroupId, ConfigNum),
        statuses: &GroupStatuses,
        history: &mut Option<BTreeMap<ConfigNum, ShardConfig>>,
    ) -> bool {
        // A group adopts the next configuration only after all its shards have arrived.
        let may_have_received = |group: GroupId, num: ConfigNum| {
            let status = statuses.get(&group).and_then(Option::as_ref);
            status.is_none_or(|it| it.config > num || it.config == num && it.owned.contains(&shard))
        };
        let mut num = from;
        while let Some(known) = history {
            let config = match known.entry(num) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => match self.controller().query(Some(num)).await {
                    Ok(config) => entry.insert(config),
                    Err(_) => break,
                },
            };
            // For a future configuration, the controller answers with the latest one.
            if config.num < num {
                return false;
            }
            match config.owner(shard) {
                Some(owner) if owner != holder => return may_have_received(owner, num),
                _ => num = num.next(),
            }
        }
        *history = None;
        statuses.keys().any(|group| *group != holder && may_have_received(*group, num))
    }

    /// Any server of a group tells the number of shards when it refuses one.
    async fn shard_count(self, views: &[GroupView]) -> Option<u32> {
        let groups = views.iter().filter(|view| view.role != NodeRole::Controller);
        let running: Vec<&ServerReport> =
            groups.flat_map(|view| &view.servers).filter(|it| it.state.is_some()).collect();
        for server in running {
            let query =
                GroupQuery::Scan { shard: ShardId(u32::MAX), prefix: Bytes::new(), limit: 0 };
            let env = self.env();
            let request = Request::LocalRead(query);
            let answer = query_server::<ShardKv>(
                &env,
                server.id,
                shardkv::KINDS.query,
                request,
                ADMIN_TIMEOUT,
            );
            if let Some(GroupAnswer::WrongGroup { shards, .. }) = answer.await {
                return Some(shards);
            }
        }
        None
    }
}

/// Whether a group with this status may have a copy of one of the shards.
fn may_keep(status: Option<&GroupStatus>, shards: &BTreeSet<ShardId>) -> bool {
    status.is_none_or(|status| {
        let frozen = status.frozen.iter().map(|(shard, _)| shard);
        status.owned.iter().chain(frozen).any(|shard| shards.contains(shard))
    })
}

fn keep_newest(
    found: &mut BTreeMap<ShardId, FoundCopy>,
    group: GroupId,
    survivor: &Survivor,
    wanted: &BTreeSet<ShardId>,
) {
    let state = survivor.state.machine();
    for (shard, copy) in state.copies().filter(|(shard, _)| wanted.contains(shard)) {
        let version = CopyVersion::of(copy, survivor.last);
        if found.get(&shard).is_none_or(|known| known.version < version) {
            let losses = state.frozen().filter(|(it, num, _)| *it == shard && *num > copy.since());
            let until = losses.map(|(_, num, _)| num).min().unwrap_or(state.current().num.next());
            found.insert(shard, FoundCopy { shard: copy.clone(), version, group, until });
        }
    }
}
