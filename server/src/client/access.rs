//! Lets the procedures of the package `shardlab` reach a real cluster.

use super::{Client, ClientError};
use crate::cluster::admin::{self, AdminReply, AdminRequest, MembershipChangeReply};
use crate::cluster::config::NodeRole;
use crate::cluster::status::reports_of;
use futures::FutureExt;
use futures::future::BoxFuture;
use labrpc::{Env, NodeId};
use shardlab::operations::{ClusterAccess, ClusterError, ClusterProcedures, LogPage, ServerReport};
use shardlab::raft::EntryId;
use shardlab::rsm::{Failure, RetryPolicy, SharedServers};
use shardlab::shardkv::GroupSettings;
use shardlab::shardmaster::GroupId;
use std::time::Duration;

/// The time for a node to accept the registry.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

impl Client {
    pub(crate) fn procedures(&self) -> ClusterProcedures<'_> {
        ClusterProcedures(self)
    }
}

impl ClusterAccess for Client {
    fn env(&self) -> Env {
        self.host.env()
    }

    fn retry_policy(&self) -> RetryPolicy {
        self.retry_policy
    }

    fn servers(&self, role: NodeRole) -> Vec<NodeId> {
        self.registry.with_role(role)
    }

    fn controller_servers(&self) -> SharedServers {
        self.masters.set(&self.registry.with_role(NodeRole::Controller));
        self.masters.clone()
    }

    fn reports(
        &self,
        role: Option<NodeRole>,
        timeout: Duration,
    ) -> BoxFuture<'_, Vec<ServerReport>> {
        let mut nodes = self.nodes();
        nodes.retain(|node| role.is_none_or(|role| node.role == role));
        self.survey_statuses(nodes, timeout).map(|(nodes, _)| reports_of(&nodes)).boxed()
    }

    fn request_step<'a>(
        &'a self,
        leader: NodeId,
        voters: &'a [NodeId],
        timeout: Duration,
    ) -> BoxFuture<'a, Option<MembershipChangeReply>> {
        Box::pin(async move {
            let (env, request) = (self.env(), AdminRequest::ReconcileMembership(voters.to_vec()));
            match admin::call(&env, leader, &request, env.now() + timeout).await? {
                AdminReply::Step(reply) => Some(reply),
                _ => None,
            }
        })
    }

    fn introduce<'a>(
        &'a self,
        voters: &'a [NodeId],
        leader: NodeId,
    ) -> BoxFuture<'a, Result<(), String>> {
        self.introduce_voters(voters, leader).boxed()
    }

    fn request_log(
        &self,
        server: NodeId,
        prev: Option<EntryId>,
        timeout: Duration,
    ) -> BoxFuture<'_, Option<LogPage>> {
        Box::pin(async move {
            let env = self.env();
            match admin::call(&env, server, &AdminRequest::Log(prev), env.now() + timeout).await? {
                AdminReply::Log(page) => Some(page),
                _ => None,
            }
        })
    }

    fn group_settings(&self, group: GroupId, shards: u32) -> GroupSettings {
        crate::cluster::group_settings(group, shards)
    }

    fn publish(&self) -> BoxFuture<'_, ()> {
        self.publish_registry(REPLY_TIMEOUT).map(drop).boxed()
    }

    fn address_problem(&self, servers: &[NodeId]) -> Option<String> {
        self.describe_loopback(|node| servers.contains(&node.id))
    }

    fn silent_servers(&self) -> Vec<NodeId> {
        labrpc::lock(&self.silent).clone()
    }

    fn random(&self) -> u64 {
        getrandom::u64().expect("the system provides entropy")
    }
}

impl From<ClusterError> for ClientError {
    fn from(error: ClusterError) -> ClientError {
        match error {
            ClusterError::ReadTimeout => ClientError::ReadTimeout,
            ClusterError::NoOwner => ClientError::NoOwner,
            ClusterError::Write(Failure::TooLarge(refused)) => refused.into(),
            ClusterError::Write(failure) => failure.into(),
            ClusterError::Membership(reason) => ClientError::Membership(reason),
            ClusterError::NoMajority { group, running, servers } => {
                ClientError::NoMajority { group, running, servers }
            }
            ClusterError::NumberTaken(_) | ClusterError::StillLeaving(_) | ClusterError::NoTime => {
                ClientError::NotReady(error.to_string())
            }
            ClusterError::Refused(refusal) => refusal.into(),
        }
    }
}
