//! Checks that shards can move, before the controller records a change. No group serves a shard
//! from the change until its new owner has it.

use super::access::{ADMIN_TIMEOUT, ClusterError, ClusterProcedures};
use super::holdings::Holdings;
use super::role::NodeRole;
use super::status::ServerReport;
use crate::procedure::ProcedureError;
use crate::rsm::message::RoomReport;
use crate::rsm::storage::room::{cost, unreturned_room};

use crate::shardmaster::{GroupId, ShardConfig, ShardId, rebalance};
use bytesize::ByteSize;
use futures::future::join_all;
use std::collections::{BTreeMap, BTreeSet};

/// A shard takes room in the files and in the next checkpoint. Its sessions move too, and a third
/// of the file of the disk engine can be unused.
const ROOM_PER_BYTE: u64 = 3;

/// A command that gives shards other owners.
#[derive(Clone, Copy)]
pub enum OwnerChange {
    Join(GroupId),
    Leave(GroupId),
    Move(ShardId, GroupId),
}

impl OwnerChange {
    /// The shards that get another owner, each with that owner.
    fn moves(self, before: &ShardConfig) -> BTreeMap<ShardId, GroupId> {
        let groups = before.groups.keys().copied();
        let is_member = |group| before.groups.contains_key(&group);
        let mut owners = before.shards.clone();
        match self {
            Self::Join(new) if !is_member(new) => owners = rebalance(&owners, groups.chain([new])),
            Self::Leave(old) if is_member(old) => {
                owners = rebalance(&owners, groups.filter(|group| *group != old));
            }
            Self::Move(shard, to) if is_member(to) => {
                owners.get_mut(shard.0 as usize).into_iter().for_each(|owner| *owner = Some(to));
            }
            // The controller refuses the change, or the command only waits for an earlier one.
            _ => {}
        }
        let changed = (0..).map(ShardId).zip(owners).filter(|(it, to)| before.owner(*it) != *to);
        changed.filter_map(|(shard, to)| Some((shard, to?))).collect()
    }
}

type RoomReports<'a> = Vec<(&'a ServerReport, RoomReport)>;

impl ClusterProcedures<'_> {
    /// Refuses a change after which shards would stay unavailable. `other_way` ends the error.
    pub async fn check_readiness(
        &self,
        change: OwnerChange,
        other_way: &str,
    ) -> Result<(), ProcedureError> {
        let before = self.configuration_for_change().await?;
        let moves = change.moves(&before);
        // A join may have created its servers.
        let unchanged = match change {
            OwnerChange::Join(_) => "no shard has moved",
            _ => "nothing has changed",
        };
        let refuse =
            |why: String| Err(ProcedureError::Refused(format!("{unchanged}: {why}{other_way}")));
        let recipients = BTreeSet::from_iter(moves.values().copied());
        // A join waits for the majority of its group itself.
        for &group in recipients.iter().filter(|group| before.groups.contains_key(group)) {
            if let Err(ClusterError::NoMajority { running, servers, .. }) =
                self.wait_for_majority(group).await
            {
                return refuse(format!(
                    "only {running} of the {servers} servers of {group} reply, so the shards that \
                     it gets would be unavailable; start the servers first"
                ));
            }
        }
        if moves.is_empty() {
            return Ok(());
        }
        let nodes = self.statuses(ADMIN_TIMEOUT).await;
        let mut involved = recipients;
        involved.extend(moves.keys().filter_map(|shard| before.owner(*shard)));
        let holdings = Holdings::of(&nodes);
        if let Some(waiting) = holdings.receiving().find(|group| involved.contains(group)) {
            let mut obstacles = self.outages_of_sources(&nodes, BTreeSet::new()).await;
            obstacles.extend(self.full_recipients(&nodes).await.remove(&waiting));
            if let Some(obstacle) = obstacles.first() {
                return refuse(format!(
                    "{waiting} still waits for shards of an earlier change, so further shards \
                     would become unavailable: {obstacle}; mend that first"
                ));
            }
        }
        let reports = self.room_reports(&nodes, &involved).await;
        let piece = |group| self.0.group_settings(group, 1).piece;
        let tuning = self.env().tuning();
        let reserve = |group| cost(piece(group) as usize) + unreturned_room(&tuning);
        lack_of_room(&moves, &reports, reserve).map_or(Ok(()), refuse)
    }

    /// The groups that take no further piece of a shard, each with a description of the cause.
    pub(super) async fn full_recipients(
        &self,
        nodes: &[ServerReport],
    ) -> BTreeMap<GroupId, String> {
        let reports = self.room_reports(nodes, &Holdings::of(nodes).receiving().collect()).await;
        let of = |role| reports.iter().filter(move |(node, _)| node.role == role);
        let describe = |(node, report): &(&ServerReport, RoomReport)| {
            let group = node.role.group()?;
            let servers = of(node.role).count();
            let piece = self.0.group_settings(group, 1).piece as usize;
            // A leader goes on without a minority that has no room even for its log.
            let exhausted = of(node.role).filter(|(_, it)| it.is_exhausted).count();
            let is_ignored = report.is_exhausted && 2 * exhausted < servers;
            let name = &node.name;
            (report.spare < 2 * cost(piece) && !report.may_grow && !is_ignored).then(|| {
                (
                    group,
                    format!("{name} has no room (delete keys of {group}, or enlarge its disks)"),
                )
            })
        };
        reports.iter().filter_map(describe).collect()
    }

    async fn room_reports<'a>(
        &self,
        nodes: &'a [ServerReport],
        groups: &BTreeSet<GroupId>,
    ) -> RoomReports<'a> {
        let env = &self.env();
        let is_wanted = |group| groups.contains(&group);
        let running = nodes.iter().filter(|it| it.state.is_some());
        let asked =
            running.filter(|it| it.role.group().is_some_and(is_wanted)).map(|node| async move {
                Some((node, RoomReport::ask(env, node.id, env.now() + ADMIN_TIMEOUT).await?))
            });
        join_all(asked).await.into_iter().flatten().collect()
    }
}

/// Describes a server that has less room than the shards that it would get. A group needs the
/// `reserve` to accept their last piece.
fn lack_of_room(
    moves: &BTreeMap<ShardId, GroupId>,
    reports: &RoomReports<'_>,
    reserve: impl Fn(GroupId) -> u64,
) -> Option<String> {
    let size = |shard: &ShardId| {
        let sizes = reports.iter().flat_map(|(_, report)| &report.part_sizes);
        sizes.filter(|(part, _)| *part == shard.0).map(|(_, bytes)| *bytes).max().unwrap_or(0)
    };
    reports.iter().find_map(|(node, report)| {
        let incoming = moves.iter().filter(|(_, to)| NodeRole::Group(**to) == node.role);
        let bytes = incoming.map(|(it, _)| size(it)).reduce(|a, b| a + b)?;
        let needed = ROOM_PER_BYTE * bytes + reserve(node.role.group()?);
        (report.spare <= needed).then(|| {
            let [bytes, lack] = [bytes, needed + 1 - report.spare].map(ByteSize);
            format!(
                "{} would get {bytes} of data, but {} lacks {lack} of disk space for that; delete \
                 keys or enlarge the disk first",
                node.role, node.name
            )
        })
    })
}
