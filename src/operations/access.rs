//! What the procedures need from the client that runs them.

use super::node::{LogPage, MembershipChangeReply};
use super::role::NodeRole;
use super::status::{GroupView, ServerReport};
use crate::procedure::ProcedureError;
use crate::raft::EntryId;
use crate::rsm::wall_clock::WallTime;
use crate::rsm::{Failure, RetryPolicy, SharedServers};
use crate::shardkv::GroupSettings;
use crate::shardmaster::{GroupId, MasterClerk, Refusal, ShardConfig};
use futures::future::{BoxFuture, Either, select};
use labrpc::{Env, NodeId};
use std::pin::pin;
use std::time::Duration;

/// Timeout for one status request or membership step.
pub(super) const ADMIN_TIMEOUT: Duration = Duration::from_millis(500);
/// Timeout for the query that explains why an operation has failed.
const EXPLANATION_TIMEOUT: Duration = Duration::from_millis(500);
/// Time between two membership steps, and between two checks for a majority.
pub(super) const STEP_INTERVAL: Duration = Duration::from_millis(20);

/// What differs between a real cluster and a simulated one: the registry of its nodes, and the
/// envelope of the requests to them.
pub trait ClusterAccess: Sync {
    fn env(&self) -> Env;

    /// Its deadline is the timeout of a command.
    fn retry_policy(&self) -> RetryPolicy;

    /// The servers in the registry. Some may not be members yet, or no longer be.
    fn servers(&self, role: NodeRole) -> Vec<NodeId>;

    /// The current servers of the controller, as a list that all clerks share.
    fn controller_servers(&self) -> SharedServers;

    /// Asks the servers with this role for their states, or else all servers.
    fn reports(
        &self,
        role: Option<NodeRole>,
        timeout: Duration,
    ) -> BoxFuture<'_, Vec<ServerReport>>;

    /// Lets a server run [`membership_step`](super::node::membership_step).
    fn request_step<'a>(
        &'a self,
        leader: NodeId,
        voters: &'a [NodeId],
        timeout: Duration,
    ) -> BoxFuture<'a, Option<MembershipChangeReply>>;

    /// Tells the leader the addresses of new voters. The error is a reason to wait.
    fn introduce<'a>(
        &'a self,
        voters: &'a [NodeId],
        leader: NodeId,
    ) -> BoxFuture<'a, Result<(), String>>;

    /// Lets a server run [`log_page`](super::node::log_page).
    fn request_log(
        &self,
        server: NodeId,
        prev: Option<EntryId>,
        timeout: Duration,
    ) -> BoxFuture<'_, Option<LogPage>>;

    /// The settings with which the servers of a group apply their log.
    fn group_settings(&self, group: GroupId, shards: u32) -> GroupSettings;

    /// Sends the registry to all nodes.
    fn publish(&self) -> BoxFuture<'_, ()>;

    /// Why one of these servers must get no data, if others cannot reach its address.
    fn address_problem(&self, servers: &[NodeId]) -> Option<String>;

    /// The servers that seem to be down. Clerks ask others first.
    fn silent_servers(&self) -> Vec<NodeId>;

    fn random(&self) -> u64;
}

/// Why a request to a cluster has failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ClusterError {
    #[error(
        "no reply before the timeout: servers are unreachable, or a group has no leader or has not \
         joined; retry"
    )]
    ReadTimeout,
    #[error("not executed: no group owns the shard; add a group with `cluster join`")]
    NoOwner,
    #[error(transparent)]
    Write(#[from] Failure),
    #[error("cannot change the members: {0}")]
    Membership(String),
    #[error(
        "cannot join {group}: only {running} of its {servers} servers reply, which is no majority; \
         start the servers first (see `cluster status`)"
    )]
    NoMajority { group: GroupId, running: usize, servers: usize },
    #[error(
        "cannot join {0}: an earlier group with other servers had this number; give the new servers \
         an unused one"
    )]
    NumberTaken(GroupId),
    #[error(
        "cannot join {0}: its servers have not completed its earlier leave; wait for that (see \
         `cluster status`) or, if they have lost their data, give them an unused number"
    )]
    StillLeaving(GroupId),
    #[error("the controller does not tell the time, which TTLs need: start or upgrade its servers")]
    NoTime,
    #[error(transparent)]
    Refused(#[from] Refusal),
}

impl From<ClusterError> for ProcedureError {
    fn from(error: ClusterError) -> ProcedureError {
        use ClusterError::*;
        match error {
            Refused(_) | NoOwner | NoMajority { .. } | NumberTaken(_) | StillLeaving(_) => {
                ProcedureError::Refused(error.to_string())
            }
            ReadTimeout | Write(_) | Membership(_) | NoTime => {
                ProcedureError::Unfinished(error.to_string())
            }
        }
    }
}

/// The procedures for one cluster. Each file of this folder adds some.
#[derive(Clone, Copy)]
pub struct ClusterProcedures<'a>(pub &'a dyn ClusterAccess);

impl ClusterProcedures<'_> {
    pub(super) fn env(&self) -> Env {
        self.0.env()
    }

    pub(super) fn retry_policy(&self) -> RetryPolicy {
        self.0.retry_policy()
    }

    pub fn controller(&self) -> MasterClerk {
        MasterClerk::new(self.env(), self.0.controller_servers(), self.retry_policy())
    }

    pub async fn configuration(&self) -> Result<ShardConfig, ClusterError> {
        self.controller().query(None).await.map_err(|_| ClusterError::ReadTimeout)
    }

    /// Explains why a read has failed.
    pub async fn read_error(&self, failure: Failure) -> ClusterError {
        if matches!(failure, Failure::ShardCountMismatch { .. }) {
            // A configuration error: a retry does not help, and the message names the fix.
            failure.into()
        } else if self.has_no_groups().await {
            ClusterError::NoOwner
        } else {
            ClusterError::ReadTimeout
        }
    }

    /// Returns whether the controller replies that there are no groups. Then no shard has an owner.
    #[inline(never)]
    pub fn has_no_groups(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let mut controller = self.controller();
            controller.set_retry_policy(RetryPolicy {
                deadline: EXPLANATION_TIMEOUT,
                ..self.retry_policy()
            });
            controller.query(None).await.is_ok_and(|config| config.groups.is_empty())
        })
    }

    /// The time by the wall clocks of a majority of these servers. `None` if they do not tell it.
    pub(super) async fn wall_time(&self, servers: Vec<NodeId>) -> Option<WallTime> {
        let timeout = self.env().sleep(self.retry_policy().deadline);
        match select(pin!(WallTime::of_majority(self.env(), servers)), timeout).await {
            Either::Left((time, _)) => time,
            Either::Right(_) => None,
        }
    }

    pub(super) async fn statuses(&self, timeout: Duration) -> Vec<ServerReport> {
        self.0.reports(None, timeout).await
    }

    pub(super) async fn view(&self, role: NodeRole) -> GroupView {
        GroupView { role, servers: self.0.reports(Some(role), ADMIN_TIMEOUT).await }
    }

    pub(super) fn require_addresses(&self, servers: &[NodeId]) -> Result<(), ProcedureError> {
        self.0.address_problem(servers).map(ProcedureError::Refused).map_or(Ok(()), Err)
    }
}
