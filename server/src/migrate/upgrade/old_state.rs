//! Determines the state of a stopped cluster from the files of its nodes. Changes nothing.
//!
//! For each group, this is an election (§5.4.1): among a majority of the voters, the most
//! up-to-date log has all committed entries. Its other entries count too, as they would under that
//! leader. Their clients have got no reply, so either outcome is correct.

use super::UpgradeError;
use super::node_dir::{NodeDir, read_files};
use super::report::{GroupFinding, UpgradeReport, is_local, lacks_secret};
use crate::cluster::config::{ClusterConfig, NodeRole};
use crate::migrate::format_1::{Controller, Group, Keys, ShardProblem, latest_copy};
use labrpc::persister::{self, Directory};
use shardlab::raft::{EntryId, Membership, Payload, Saved, Term, storage};
use shardlab::rsm::Malformed;
use shardlab::shardmaster::{GroupId, ShardConfig, ShardId};
use std::collections::BTreeMap;
use std::path::Path;

pub(super) struct OldCluster {
    pub controller: Controller,
    /// The last configuration with a group, or else number 0. The keys go to its owners.
    pub placement: ShardConfig,
    pub keys: Keys,
    /// Lacks a group that is unreadable and not needed.
    pub logs: BTreeMap<NodeRole, LogEnd>,
    pub report: UpgradeReport,
}

/// Where the log of a group continues.
#[derive(Clone)]
pub(super) struct LogEnd {
    pub last: EntryId,
    /// The highest term of any server.
    pub term: Term,
    pub members: Membership,
}

/// The files of one server.
struct OldServer<'a> {
    dir: &'a NodeDir,
    log: Saved,
    snapshot: Option<Vec<u8>>,
}

impl OldCluster {
    pub fn read(config: &ClusterConfig, dirs: &[NodeDir]) -> Result<OldCluster, UpgradeError> {
        let mut reader = ClusterReader { config, dirs, logs: BTreeMap::new(), found: Vec::new() };
        let shards = config.shards;
        let recover = |it: &OldServer<'_>| Controller::recover(shards, it.snapshot(), &it.log);
        let controller =
            reader.read(NodeRole::Controller, recover)?.map_err(UpgradeError::Incomplete)?;
        let (mut groups, mut unreadable) = (BTreeMap::new(), BTreeMap::new());
        for id in config.groups() {
            let recover = |it: &OldServer<'_>| Group::recover((id, shards), it.snapshot(), &it.log);
            match reader.read(NodeRole::Group(id), recover)? {
                Ok(group) => _ = groups.insert(id, group),
                Err(problem) => _ = unreadable.insert(id, problem),
            }
        }
        let needs = |group: GroupId| {
            UpgradeError::Incomplete(unreadable.get(&group).cloned().unwrap_or_else(|| {
                format!("the controller knows {group}, but the configuration has none of its nodes")
            }))
        };
        let history: Vec<ShardConfig> = controller.newest_first().collect();
        let placement = history.iter().find(|it| !it.groups.is_empty()).unwrap_or(&history[0]);
        // A group that has left can have no nodes. Then it must not get the keys.
        if let Some(group) = placement.groups.keys().find(|id| !groups.contains_key(id)) {
            return Err(needs(*group));
        }
        if let Some((id, _)) = groups.iter().find(|(_, group)| group.config() > history[0].num) {
            return Err(different_times(&format!("{id} is ahead of the controller")));
        }
        let (mut keys, mut moving) = (Keys::new(), Vec::new());
        for shard in (0..shards).map(ShardId) {
            let copy = latest_copy(shard, &history, &mut groups).map_err(|error| match error {
                ShardProblem::Needs(group) => needs(group),
                ShardProblem::DeletedBy(group) => {
                    different_times(&format!("{group} has passed on {shard}, but no group has it"))
                }
            })?;
            let Some((group, copy)) = copy else { continue };
            if history[0].owner(shard) != Some(group) {
                moving.push((shard, group));
            }
            keys.extend(copy);
        }
        let report = UpgradeReport {
            cluster: config.cluster,
            configuration: history[0].num,
            keys: keys.len() as u64,
            bytes: keys.iter().map(|(key, it)| (key.len() + it.value.len()) as u64).sum(),
            groups: reader.found,
            moving,
            is_gathered: !is_local(config)
                || config.nodes.values().zip(dirs).any(|(node, dir)| node.dir != dir.path),
            lacks_secret: lacks_secret(config),
        };
        Ok(OldCluster { placement: placement.clone(), controller, keys, logs: reader.logs, report })
    }
}

fn different_times(problem: &str) -> UpgradeError {
    UpgradeError::Incomplete(format!(
        "{problem}, so the data directories are from different times: stop all nodes, and gather \
         their directories again"
    ))
}

struct ClusterReader<'a> {
    config: &'a ClusterConfig,
    dirs: &'a [NodeDir],
    logs: BTreeMap<NodeRole, LogEnd>,
    found: Vec<GroupFinding>,
}

impl ClusterReader<'_> {
    /// The state after the most up-to-date log of a group, or why that log is unknown.
    fn read<T>(
        &mut self,
        role: NodeRole,
        recover: impl Fn(&OldServer<'_>) -> Result<T, Malformed>,
    ) -> Result<Result<T, String>, UpgradeError> {
        let (mut best, mut term) = (None::<OldServer<'_>>, Term(0));
        let (mut readable, mut unreadable) = (Vec::new(), Vec::new());
        for dir in self.dirs.iter().filter(|dir| dir.identity.role == role) {
            match OldServer::read(dir, &dir.old_disk()?) {
                Ok(server) => {
                    readable.push(dir.identity.node);
                    term = term.max(server.log.hard_state.term);
                    if best.as_ref().is_none_or(|best| server.log.last() > best.log.last()) {
                        best = Some(server);
                    }
                }
                Err(problem) => unreadable.push((dir.name.clone(), problem)),
            }
        }
        let members = best.as_ref().map(|server| server.members(self.config));
        let voters = members.as_ref().map_or(&[][..], |members| &members.voters);
        let is_listed =
            |id: &_| self.config.nodes.contains_key(id) || self.config.removed.contains_key(id);
        if let Some(id) = voters.iter().find(|id| !is_listed(id)) {
            return Err(UpgradeError::Incomplete(format!(
                "the node with id {} is a member of its group ({role}), but the configuration \
                 lacks it: add its `[[node]]`, with `joins = true`",
                id.0
            )));
        }
        let is_majority =
            2 * voters.iter().filter(|id| readable.contains(id)).count() > voters.len();
        let Some((server, members)) = best.zip(members).filter(|_| is_majority) else {
            let problems = unreadable.iter().map(|(name, problem)| format!("{name}: {problem}; "));
            let problem = format!(
                "cannot read a majority of the servers ({role}), so acknowledged writes could be \
                 missing: {}gather the data directories of all nodes",
                problems.collect::<String>()
            );
            self.found.push(GroupFinding { role, log: None, unreadable });
            return Ok(Err(problem));
        };
        let state = recover(&server).map_err(|Malformed| {
            let path = server.dir.path.display();
            UpgradeError::Incomplete(format!("the log or snapshot in `{path}` is not of format 1"))
        })?;
        let last = server.log.last();
        self.logs.insert(role, LogEnd { last, term, members });
        let log = Some((server.dir.name.clone(), last));
        self.found.push(GroupFinding { role, log, unreadable });
        Ok(Ok(state))
    }
}

impl<'a> OldServer<'a> {
    /// Reads the log and its snapshot, with all checksums.
    fn read(dir: &'a NodeDir, disk: &Path) -> Result<OldServer<'a>, String> {
        dir.problem.clone().map_or(Ok(()), Err)?;
        let files = read_files(disk).map_err(|error| format!("`{}`: {error}", disk.display()))?;
        let (files, owner): (&dyn Directory, _) = (&files, dir.identity.disk_owner());
        let records = persister::read_records(files, &owner).map_err(|error| error.problem())?;
        let records = records.ok_or_else(|| format!("`{}` has no log", disk.display()))?;
        let log = Saved::recover(records.iter()).map_err(|_| "its log is not a log of Raft")?;
        let id = log.snapshot.as_ref().map(|meta| storage::snapshot_id(meta.last));
        let snapshot = id.map(|id| persister::read_snapshot(files, id, &owner)).transpose();
        Ok(OldServer { dir, snapshot: snapshot.map_err(|error| error.problem())?, log })
    }

    fn snapshot(&self) -> Option<&[u8]> {
        self.snapshot.as_deref()
    }

    /// The latest membership in the log, whether it is committed or not (thesis 4.1).
    fn members(&self, config: &ClusterConfig) -> Membership {
        let in_log = self.log.entries.iter().rev().find_map(|entry| match &entry.payload {
            Payload::Membership(members) => Some(members),
            Payload::Noop | Payload::Command(_) => None,
        });
        let known = in_log.or(self.log.snapshot.as_ref().map(|meta| &meta.membership));
        known.cloned().unwrap_or_else(|| match &self.dir.identity.initial_members[..] {
            [] => Membership::of(config.initial_members(self.dir.identity.role)),
            initial => Membership::of(initial.iter().copied()),
        })
    }
}
