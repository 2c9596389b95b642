//! A simulated cluster, as the procedures reach it. Requests and replies cross the simulated
//! network. All operators share one registry.

use crate::operations::access::ClusterAccess;
use crate::operations::node::{
    LogPage, MembershipChangeReply, log_page, membership_step, server_state,
};
use crate::operations::role::NodeRole;
use crate::operations::status::{ServerReport, ServerState};
use crate::raft::EntryId;
use crate::rsm::lab::ADMIN;
use crate::rsm::{self, RetryPolicy, SharedServers};
use crate::shardkv::{self, GroupSettings};
use crate::shardmaster::GroupId;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use labrpc::settings::REUSED_NUMBER;
use labrpc::{Env, NodeId, lock};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sim_model::{ClusterCall, ClusterProcedure};
use std::sync::Mutex;
use std::time::Duration;

#[derive(Serialize, Deserialize)]
enum LabRequest {
    State,
    Step(Vec<NodeId>),
    Log(Option<EntryId>),
}

/// Group 1 of a plan is the controller.
pub(super) fn role_of(group: u32) -> NodeRole {
    if group == 1 { NodeRole::Controller } else { NodeRole::Group(GroupId(group.into())) }
}

/// Lets a server answer the requests of operators. `servers` are those of its group.
pub(crate) fn serve(env: Env, server: &rsm::Server, group: u32, servers: Vec<NodeId>) {
    let raft = server.node().clone();
    server.divert(ADMIN, move |request| {
        let own = env.clone();
        let raft = raft.clone();
        let known = servers.clone();
        env.spawn(async move {
            let reply = match labgob::decode(&request.body) {
                Ok(LabRequest::State) => {
                    labgob::encode(&server_state(&own, role_of(group), &raft).await)
                }
                Ok(LabRequest::Step(voters)) => {
                    labgob::encode(&membership_step(&own, &raft, &voters, &known).await)
                }
                Ok(LabRequest::Log(prev)) => labgob::encode(&log_page(&raft, prev).await),
                Err(_) => return,
            };
            own.reply(&request, reply.expect("a reply is small"));
        });
    });
}

/// The second field has the servers that answered the first request to all of them, for the oracle.
pub(super) struct LabCluster(pub ClusterCall, pub Mutex<Option<Vec<NodeId>>>);

impl LabCluster {
    fn nodes(&self) -> Vec<NodeId> {
        lock(&self.0.files).listed.iter().copied().collect()
    }

    async fn ask<T: DeserializeOwned>(
        &self,
        server: NodeId,
        request: LabRequest,
        timeout: Duration,
    ) -> Option<T> {
        let ClusterCall { env, is_stopped, .. } = &self.0;
        if is_stopped(server) {
            return None;
        }
        let body = labgob::encode(&request).expect("a request is small");
        labgob::decode(&env.call(server, ADMIN, body, env.now() + timeout).await.ok()?).ok()
    }

    pub(super) fn role_of_server(&self, server: NodeId) -> NodeRole {
        let nth = self.0.groups.iter().position(|servers| servers.contains(&server));
        role_of(self.number_of(nth.expect("the plan has the server") as u32 + 1))
    }

    /// The number by which this command knows a group of the plan. See [`REUSED_NUMBER`].
    pub(super) fn number_of(&self, group: u32) -> u32 {
        let last = self.0.groups.len() as u32;
        let joins_last =
            matches!(self.0.procedure, ClusterProcedure::Join { group, .. } if group == last);
        match REUSED_NUMBER.get(&self.0.env.tuning()).filter(|_| joins_last).map(|it| it as u32) {
            Some(reused) if group == last => reused,
            Some(reused) if group == reused => last,
            _ => group,
        }
    }
}

impl ClusterAccess for LabCluster {
    fn env(&self) -> Env {
        self.0.env.clone()
    }

    fn retry_policy(&self) -> RetryPolicy {
        RetryPolicy { deadline: self.0.timeout, ..rsm::lab::retry_policy(&self.0.knobs) }
    }

    fn servers(&self, role: NodeRole) -> Vec<NodeId> {
        self.nodes().into_iter().filter(|server| self.role_of_server(*server) == role).collect()
    }

    fn controller_servers(&self) -> SharedServers {
        self.0.groups[0].clone().into()
    }

    fn reports(
        &self,
        role: Option<NodeRole>,
        timeout: Duration,
    ) -> BoxFuture<'_, Vec<ServerReport>> {
        let servers = role.map_or_else(|| self.nodes(), |role| self.servers(role));
        let report = move |id| async move {
            let state = self.ask::<ServerState>(id, LabRequest::State, timeout).await;
            ServerReport { id, name: id.to_string(), role: self.role_of_server(id), state }
        };
        let reports = join_all(servers.into_iter().map(report)).inspect(move |reports| {
            let answered = reports.iter().filter(|it| it.state.is_some()).map(|it| it.id);
            if role.is_none() {
                lock(&self.1).get_or_insert_with(|| answered.collect());
            }
        });
        reports.boxed()
    }

    fn request_step<'a>(
        &'a self,
        leader: NodeId,
        voters: &'a [NodeId],
        timeout: Duration,
    ) -> BoxFuture<'a, Option<MembershipChangeReply>> {
        self.ask(leader, LabRequest::Step(voters.into()), timeout).boxed()
    }

    fn request_log(
        &self,
        server: NodeId,
        prev: Option<EntryId>,
        timeout: Duration,
    ) -> BoxFuture<'_, Option<LogPage>> {
        self.ask(server, LabRequest::Log(prev), timeout).boxed()
    }

    fn group_settings(&self, group: GroupId, _: u32) -> GroupSettings {
        shardkv::lab::group_settings(group, &self.0.knobs)
    }

    // A simulated server needs no address to reach another one.

    fn introduce<'a>(&'a self, _: &'a [NodeId], _: NodeId) -> BoxFuture<'a, Result<(), String>> {
        async { Ok(()) }.boxed()
    }

    fn publish(&self) -> BoxFuture<'_, ()> {
        async {}.boxed()
    }

    fn address_problem(&self, _: &[NodeId]) -> Option<String> {
        None
    }

    fn silent_servers(&self) -> Vec<NodeId> {
        Vec::new()
    }

    fn random(&self) -> u64 {
        self.0.env.rng("incarnation").below(u64::MAX).wrapping_add(self.0.env.next_id_in_boot())
    }
}
