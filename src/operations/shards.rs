//! Changes the owners of shards: `cluster join`, `leave` and `move`.

use super::access::{ADMIN_TIMEOUT, ClusterError, ClusterProcedures, STEP_INTERVAL};
use super::handover::{HandoverGoal, PendingHandover};
use super::readiness::OwnerChange;
use super::role::NodeRole;
use super::status::{GroupView, ServerState, ServiceStatus};
use crate::bugs::bug;
use crate::procedure::ProcedureError;
use crate::shardmaster::{self, ConfigNum, GroupId, Refusal, ShardConfig, ShardId};
use futures::future::BoxFuture;
use labrpc::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a join waits until a majority of the group replies.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(5);

/// The commands. Each begins a change, and [`ClusterProcedures::finish_handover`] waits for it.
impl ClusterProcedures<'_> {
    pub async fn begin_join(
        &self,
        group: GroupId,
        force: bool,
    ) -> Result<ConfigNum, ProcedureError> {
        self.require_addresses(&self.0.servers(NodeRole::Group(group)))?;
        self.check_unless_forced(OwnerChange::Join(group), force).await?;
        self.join_or_resume(group).await.map_err(|error| match error {
            ClusterError::Refused(Refusal::AlreadyJoined(_)) => {
                ProcedureError::Refused(format!("{error}, and has all its shards"))
            }
            _ => error.into(),
        })
    }

    /// Also returns whether another group remains, to which the shards can move.
    pub async fn begin_leave(
        &self,
        group: GroupId,
        force: bool,
    ) -> Result<(ConfigNum, bool), ProcedureError> {
        let before = self.configuration_for_change().await?;
        if !force && before.groups.keys().eq([&group]) {
            return Err(ProcedureError::Refused(format!(
                "{group} is the last group: without it, no key can be read or written until a \
                 group joins; use --force to remove it anyway"
            )));
        }
        self.check_unless_forced(OwnerChange::Leave(group), force).await?;
        let config = self.leave_or_resume(group).await?;
        Ok((config, before.groups.keys().any(|other| *other != group)))
    }

    pub async fn begin_move(
        &self,
        shard: ShardId,
        to: GroupId,
        force: bool,
    ) -> Result<ConfigNum, ProcedureError> {
        self.check_unless_forced(OwnerChange::Move(shard, to), force).await?;
        Ok(self.move_shard(shard, to).await?)
    }

    async fn check_unless_forced(
        &self,
        change: OwnerChange,
        force: bool,
    ) -> Result<(), ProcedureError> {
        if force { Ok(()) } else { self.check_readiness(change, ", or use --force").await }
    }

    /// The latest configuration. The error says what to do without the controller.
    pub async fn configuration_for_change(&self) -> Result<ShardConfig, ProcedureError> {
        let error = match self.configuration().await {
            Ok(config) => return Ok(config),
            Err(error) => error,
        };
        let view = self.view(NodeRole::Controller).await;
        Err(view.outage().map_or(error.into(), |outage| {
            ProcedureError::Unfinished(format!("the controller {outage}: {}", view.advice()))
        }))
    }

    /// Waits as long as data moves to or from `group`: the timeout limits only the time without
    /// progress.
    pub async fn finish_handover(
        &self,
        (goal, group): (HandoverGoal, GroupId),
        config: ConfigNum,
        mut show: impl FnMut(&PendingHandover),
    ) -> Result<(), ProcedureError> {
        let keeps_waiting = |pending: &PendingHandover| {
            show(pending);
            pending.stalled_for < self.retry_policy().deadline
        };
        let result = self.wait_for_handover(goal, config, keeps_waiting).await.map_err(|pending| {
            let problem = match goal {
                HandoverGoal::Joined(_) => format!("{group} does not have its shards yet"),
                HandoverGoal::Left(_) => {
                    format!("keep the nodes of {group}, which may have the only copy of a shard")
                }
                HandoverGoal::Moved(_) => format!("the move to {group} has not finished"),
            };
            format!("{problem}: {pending}; {config} stays in effect")
        });
        let Err(problem) = result else { return Ok(()) };
        let nodes = self.statuses(ADMIN_TIMEOUT).await;
        let mut groups = nodes.iter().map(|node| GroupView::among(&nodes, node.role));
        let advice = match groups.find(GroupView::lacks_majority) {
            Some(down) => down.advice(),
            None => "check the disks, the network and the logs",
        };
        Err(ProcedureError::Unfinished(format!(
            "{problem}, so {advice}; repeat the command to wait again"
        )))
    }
}

/// The requests to the controller.
impl ClusterProcedures<'_> {
    /// Adds a group to the configuration as soon as a majority of its servers replies. Without a
    /// majority, the group could not serve the shards that it gets.
    pub async fn join(&self, group: GroupId) -> Result<ConfigNum, ClusterError> {
        self.wait_for_majority(group).await?;
        let joined = self.join_all(&[group]).await;
        if matches!(joined, Ok(_) | Err(ClusterError::Refused(Refusal::AlreadyJoined(_)))) {
            self.record_missed_change(group).await?;
        }
        joined
    }

    /// Waits until a majority of the servers of a group replies.
    pub(super) async fn wait_for_majority(&self, group: GroupId) -> Result<(), ClusterError> {
        let env = self.env();
        let deadline = env.now() + MAJORITY_TIMEOUT.min(self.retry_policy().deadline);
        loop {
            let view = self.view(NodeRole::Group(group)).await;
            // The registry can contain servers that are not members yet, or no longer are.
            let leader = view.statuses().filter(|it| it.is_leader).max_by_key(|it| it.term);
            let votes = |id| leader.is_none_or(|leader| leader.members.voters.contains(&id));
            let servers = view.servers.iter().filter(|it| votes(it.id)).count();
            let running = view.statuses().filter(|it| votes(it.id)).count();
            // The controller refuses a group without servers.
            if 2 * running > servers || servers == 0 {
                return Ok(());
            }
            if env.now() >= deadline {
                return Err(ClusterError::NoMajority { group, running, servers });
            }
            env.sleep(STEP_INTERVAL).await;
        }
    }

    /// Adds several groups in one change, so that either all of them join or none. Does not check
    /// whether their servers reply. The servers of a group are the voters that its leader reports
    /// or, if no leader replies, all its servers in the registry.
    pub async fn join_all(&self, groups: &[GroupId]) -> Result<ConfigNum, ClusterError> {
        // The registry can contain servers that are not members yet, or no longer are. The leaders
        // know the members.
        let all = self.statuses(ADMIN_TIMEOUT).await;
        let servers = |group: GroupId| match GroupView::among(&all, NodeRole::Group(group)).leader()
        {
            Some(leader) => leader.members.voters.clone(),
            None => self.0.servers(NodeRole::Group(group)),
        };
        let groups: BTreeMap<GroupId, Vec<NodeId>> =
            groups.iter().map(|&group| (group, servers(group))).collect();
        for (group, servers) in &groups {
            self.check_number(*group, servers).await?;
        }
        // A cluster can get its incarnation only before its first join.
        self.read_incarnation().await?;
        self.configure(shardmaster::MasterCommand::Join { groups }).await
    }

    /// A group that has left may join again, but new servers must not take its number. They would
    /// read its old configurations as their own, and wait forever for shards that have long moved
    /// on.
    async fn check_number(&self, group: GroupId, servers: &[NodeId]) -> Result<(), ClusterError> {
        bug!(in self.env().tuning(), GroupNumberReused => return Ok(()));
        let Some(last) = self.last_configuration_with(group).await? else { return Ok(()) };
        if !last.groups[&group].iter().any(|server| servers.contains(server)) {
            return Err(ClusterError::NumberTaken(group));
        }
        // Only a group with the old state gets past the configuration in which it has left.
        let deadline = self.env().now() + MAJORITY_TIMEOUT.min(self.retry_policy().deadline);
        let has_left = |it: &ServerState| matches!(it.service, Some(ServiceStatus::Group { config, .. }) if config > last.num);
        while !self.view(NodeRole::Group(group)).await.statuses().any(has_left) {
            if self.env().now() >= deadline {
                return Err(ClusterError::StillLeaving(group));
            }
            self.env().sleep(STEP_INTERVAL).await;
        }
        Ok(())
    }

    /// `None` if the group has never joined, or is in the latest configuration.
    async fn last_configuration_with(
        &self,
        group: GroupId,
    ) -> Result<Option<ShardConfig>, ClusterError> {
        let latest = self.configuration().await?;
        if latest.groups.contains_key(&group) {
            return Ok(None);
        }
        let mut controller = self.controller();
        for num in (1..latest.num.0).rev().map(ConfigNum) {
            let config =
                controller.query(Some(num)).await.map_err(|_| ClusterError::ReadTimeout)?;
            if config.groups.contains_key(&group) {
                return Ok(Some(config));
            }
        }
        Ok(None)
    }

    /// Removes a group from the configuration. The remaining groups get its shards.
    pub async fn leave(&self, group: GroupId) -> Result<ConfigNum, ClusterError> {
        self.configure(shardmaster::MasterCommand::Leave { groups: [group].into() }).await
    }

    /// Moves a shard to a group.
    pub async fn move_shard(&self, shard: ShardId, to: GroupId) -> Result<ConfigNum, ClusterError> {
        self.configure(shardmaster::MasterCommand::Move { shard, to }).await
    }

    /// Sets the servers of a group in the configuration. Clients and other groups contact these
    /// servers.
    pub async fn set_group_servers(
        &self,
        group: GroupId,
        servers: &[NodeId],
    ) -> Result<ConfigNum, ClusterError> {
        self.configure(shardmaster::MasterCommand::SetServers { group, servers: servers.to_vec() })
            .await
    }

    #[inline(never)]
    fn configure(
        &self,
        command: shardmaster::MasterCommand,
    ) -> BoxFuture<'_, Result<ConfigNum, ClusterError>> {
        Box::pin(async move {
            match self.controller().command(command).await?.1 {
                shardmaster::MasterReply::Configured(num) => Ok(num),
                shardmaster::MasterReply::Refused(refusal) => Err(refusal.into()),
            }
        })
    }
}
