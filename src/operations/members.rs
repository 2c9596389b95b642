//! Changes the members of a group or of the controller.

use super::access::{ADMIN_TIMEOUT, ClusterError, ClusterProcedures, STEP_INTERVAL};
use super::node::MembershipChangeReply;
use super::role::NodeRole;
use crate::bugs::bug;
use crate::procedure::ProcedureError;
use crate::rsm::{RetryPolicy, ServiceClerk};
use crate::shardkv::{GroupQuery, KINDS, ShardKv};
use crate::shardmaster::GroupId;
use labrpc::NodeId;

impl ClusterProcedures<'_> {
    /// `cluster members --set`.
    pub async fn set_members(
        &self,
        role: NodeRole,
        voters: &[NodeId],
        on_wait: impl FnMut(&str),
    ) -> Result<(), ProcedureError> {
        self.check_voters(role, voters).await?;
        Ok(self.change_and_announce(role, voters, on_wait).await?)
    }

    /// Refuses voters with which other groups could not get at the data.
    pub(super) async fn check_voters(
        &self,
        role: NodeRole,
        voters: &[NodeId],
    ) -> Result<(), ProcedureError> {
        let members = self.view(role).await.leader().map(|it| it.members.voters.clone());
        let is_new = |id: &NodeId| members.as_ref().is_none_or(|it| !it.contains(id));
        self.require_addresses(&Vec::from_iter(voters.iter().copied().filter(is_new)))?;
        // Until the controller records the new servers, the others find the group only at old ones.
        if role != NodeRole::Controller
            && voters.iter().all(is_new)
            && members.is_some()
            && self.configuration().await.is_err()
        {
            return Err(ProcedureError::Refused(format!(
                "nothing has changed: the controller does not reply, so no client would find the new \
                 servers of {role}; start the controller, or keep one of the old servers"
            )));
        }
        // The controller cannot record new servers for a group that has left.
        if let NodeRole::Group(group) = role
            && let Some(known) = self.draining_servers(group).await?
            && !known.iter().any(|server| voters.contains(server))
        {
            return Err(ProcedureError::Refused(format!(
                "{group} has left, and the others would not find its shards on the new servers: \
                 keep one of the old servers, or let the group join first"
            )));
        }
        Ok(())
    }

    /// Changes the members. For a group, also updates its servers in the controller's
    /// configuration.
    pub(super) async fn change_and_announce(
        &self,
        role: NodeRole,
        voters: &[NodeId],
        on_wait: impl FnMut(&str),
    ) -> Result<(), ClusterError> {
        self.reconfigure(role, voters, on_wait).await?;
        if let NodeRole::Group(group) = role {
            let config = self.configuration().await?;
            let configured = config.groups.get(&group);
            if configured.is_some_and(|configured| !same_nodes(configured, voters)) {
                self.set_group_servers(group, voters).await?;
            }
        } else {
            // The groups must know the new servers before the operator stops the old ones.
            self.0.publish().await;
        }
        Ok(())
    }

    /// Corrects the servers of a group that has just joined. A membership change that ended while
    /// the join was in flight found no servers to update.
    pub(super) async fn record_missed_change(&self, group: GroupId) -> Result<(), ClusterError> {
        // A further change may overtake the correction.
        loop {
            let configured = self.configuration().await?.groups.remove(&group);
            let view = self.view(NodeRole::Group(group)).await;
            let Some((configured, leader)) = configured.zip(view.leader()) else { return Ok(()) };
            if same_nodes(&configured, &leader.members.voters) {
                return Ok(());
            }
            // A deposed leader may have older members, and cannot answer a query.
            let policy = RetryPolicy { deadline: ADMIN_TIMEOUT, ..self.retry_policy() };
            let mut clerk =
                ServiceClerk::<ShardKv>::new(self.env(), vec![leader.id], KINDS, policy);
            if clerk.query(GroupQuery::Status).await.is_err() {
                return Ok(());
            }
            self.set_group_servers(group, &leader.members.voters).await?;
        }
    }

    async fn timed_out(&self, role: NodeRole, reason: &str) -> ClusterError {
        let way_out = match self.view(role).await.lacks_majority() {
            true => "; if they are lost for good, use `cluster recover`",
            false => "",
        };
        ClusterError::Membership(format!(
            "timed out: {reason}: start the servers, then repeat the command{way_out}"
        ))
    }

    /// Changes the members of a group or of the controller to exactly these voters. The leader
    /// changes the servers one by one. `on_wait` gets each new reason for waiting.
    pub async fn reconfigure(
        &self,
        role: NodeRole,
        voters: &[NodeId],
        mut on_wait: impl FnMut(&str),
    ) -> Result<(), ClusterError> {
        let env = self.env();
        let deadline = env.now() + self.retry_policy().deadline;
        let mut last = String::from("there is no leader");
        let mut leader = None;
        let mut informed = None;
        loop {
            let mut wait_for = |reason: String| {
                if reason != last {
                    on_wait(&reason);
                    last = reason;
                }
            };
            if leader.is_none() {
                leader = self.view(role).await.leader().map(|status| status.id);
            }
            if let Some(current) = leader.filter(|_| leader != informed) {
                let introduction = self.0.introduce(voters, current).await;
                informed = introduction.map(|()| current).map_err(&mut wait_for).ok();
                leader = informed;
            }
            if let Some(current) = leader {
                match self.0.request_step(current, voters, ADMIN_TIMEOUT).await {
                    Some(MembershipChangeReply::Done) => return Ok(()),
                    Some(MembershipChangeReply::Started) if bug!(in env.tuning(), MembersDoneWhenStarted) =>
                    {
                        return Ok(());
                    }
                    Some(MembershipChangeReply::Started) => {}
                    Some(MembershipChangeReply::Blocked(reason)) => {
                        wait_for(reason);
                    }
                    Some(MembershipChangeReply::Invalid(reason)) => {
                        return Err(ClusterError::Membership(reason));
                    }
                    Some(MembershipChangeReply::NotLeader(other)) => {
                        leader = other.filter(|other| *other != current);
                    }
                    None => leader = None,
                }
            }
            if env.now() >= deadline {
                return Err(self.timed_out(role, &last).await);
            }
            env.sleep(STEP_INTERVAL).await;
        }
    }
}

fn same_nodes(one: &[NodeId], other: &[NodeId]) -> bool {
    one.len() == other.len() && one.iter().all(|node| other.contains(node))
}
