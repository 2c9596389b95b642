//! Replaces a server of a group or of the controller with a new one.

use super::access::{ClusterProcedures, STEP_INTERVAL};
use super::role::NodeRole;
use super::status::GroupMembers;
use crate::procedure::ProcedureError;
use labrpc::NodeId;
use std::time::Duration;

/// A leader that has lost its majority steps down within this time.
const STEP_DOWN_TIME: Duration = Duration::from_secs(1);

/// The machines of a replacement, and the operator's list of servers.
pub trait ReplacementSite {
    /// Starts the new server and registers it. A repetition returns the same server.
    fn start_successor(&mut self) -> impl Future<Output = Result<NodeId, ProcedureError>>;

    /// Stops the old server, and removes it from all registries.
    fn retire(&mut self) -> impl Future<Output = Result<(), ProcedureError>>;

    fn show_wait(&mut self, reason: &str);
}

impl ClusterProcedures<'_> {
    /// `cluster replace`. Returns the new server, or `None` if `old` was no longer a voter.
    pub async fn replace(
        &self,
        role: NodeRole,
        old: NodeId,
        site: &mut impl ReplacementSite,
    ) -> Result<Option<NodeId>, ProcedureError> {
        let mut voters = self.members_at_leader(role).await?.voters;
        let mut successor = None;
        // Otherwise an earlier command has removed the server from its group, but perhaps has not
        // updated the configuration.
        if voters.contains(&old) {
            voters.retain(|voter| *voter != old);
            self.check_voters(role, &voters).await?;
            let new = site.start_successor().await?;
            voters.retain(|voter| *voter != new);
            voters.push(new);
            successor = Some(new);
        }
        self.change_and_announce(role, &voters, |reason| site.show_wait(reason)).await?;
        site.retire().await.map(|()| successor)
    }

    /// Waits until a group or the controller has a leader with a majority, and returns its members.
    async fn members_at_leader(&self, role: NodeRole) -> Result<GroupMembers, ProcedureError> {
        let deadline = self.env().now() + self.retry_policy().deadline;
        let mut claimed_since = None;
        loop {
            let asked_at = self.env().now();
            let view = self.view(role).await;
            claimed_since = view.leader().map(|_| claimed_since.unwrap_or(asked_at));
            let has_lasted = claimed_since.is_some_and(|at| asked_at.since(at) >= STEP_DOWN_TIME);
            if let Some(leader) = view.leader()
                && (has_lasted || 2 * view.replying_voters() > leader.members.voters.len())
            {
                return Ok(leader.members.clone());
            }
            if self.env().now() >= deadline {
                let problem = format!("{role} has no leader with a majority: {}", view.advice());
                return Err(ProcedureError::Unfinished(problem));
            }
            self.env().sleep(STEP_INTERVAL).await;
        }
    }
}
