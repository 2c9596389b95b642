//! The part of the client that finds out how the cluster is. No function here waits for a node that
//! is known to be down.

use super::Client;
use crate::cluster::admin::{self, AdminReply, AdminRequest};
use crate::cluster::config::NodeRole;
use crate::cluster::health::GroupHealth;
use crate::cluster::pings;
use crate::cluster::registry::NodeInfo;
use crate::cluster::status::Status;
use crate::cluster::survey::{Survey, survey};
use futures::FutureExt;
use futures::future::{BoxFuture, Either, select};
use labrpc::{Env, NodeId, lock};
use shardlab::rsm::Request;
use shardlab::shardkv::ShardKv;
use shardlab::shardkv::{self, GroupQuery};
use shardlab::shardmaster::{self, ConfigNum, MasterQuery, ShardConfig, ShardMaster};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

/// Timeout for one attempt to read from a group.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// Time between two attempts while a group elects a leader.
const ELECTION_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often a gateway asks its own node for the silent peers.
const SILENT_POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Client {
    pub(super) async fn survey<'a, T>(
        &'a self,
        nodes: &[NodeInfo],
        timeout: Duration,
        ask: impl Fn(NodeId) -> BoxFuture<'a, Option<T>>,
        suffices: impl Fn(&BTreeMap<NodeId, T>) -> bool,
    ) -> Survey<T> {
        let questions = nodes.iter().map(|node| (node.id, ask(node.id))).collect();
        let witness = |node| async move {
            let mut silent = silent_peers(self.env(), node, timeout).await?;
            // Behind a full link, a node that misses pings can still meet a longer timeout.
            if timeout > pings::TIMEOUT {
                silent.retain(|peer| self.host.unreachable_reason(*peer).is_some());
            }
            Some(silent)
        };
        let witnesses = self.nodes().iter().map(|it| (it.id, witness(it.id).boxed())).collect();
        survey(&self.host, questions, witnesses, suffices).await
    }

    /// Keeps the clerks away from the peers that a node does not hear. A gateway has many clerks,
    /// and each would otherwise wait for a dead server once.
    pub(super) fn avoid_silent_peers_of(&self, node: NodeId) {
        let (env, silent) = (self.env(), self.silent.clone());
        self.env().spawn(async move {
            loop {
                env.sleep(SILENT_POLL_INTERVAL).await;
                let peers = silent_peers(env.clone(), node, READ_TIMEOUT).await;
                *lock(&silent) = peers.unwrap_or_default();
            }
        });
    }

    fn nodes_of(&self, role: NodeRole) -> Vec<NodeInfo> {
        self.nodes().into_iter().filter(|node| node.role == role).collect()
    }

    /// Sends a request to all nodes.
    #[inline(never)]
    pub(super) fn ask_all(
        &self,
        request: AdminRequest,
        timeout: Duration,
    ) -> BoxFuture<'_, Vec<(NodeInfo, Option<AdminReply>)>> {
        Box::pin(async move {
            let (env, nodes) = (self.env(), self.nodes());
            let ask = |node| admin::call(&env, node, &request, env.now() + timeout);
            let found = self.survey(&nodes, timeout, ask, |_| false).await;
            with_replies(nodes, found.replies)
        })
    }

    /// Returns the statuses of these nodes, and which of the others are down and not only late.
    #[inline(never)]
    pub(crate) fn survey_statuses(
        &self,
        nodes: Vec<NodeInfo>,
        timeout: Duration,
    ) -> BoxFuture<'_, (NodeStatuses, BTreeSet<NodeId>)> {
        Box::pin(async move {
            let ask = |node| self.status(node, timeout).boxed();
            let Survey { replies, down } = self.survey(&nodes, timeout, ask, |_| false).await;
            (with_replies(nodes, replies), down)
        })
    }

    /// Asks the servers of a group or of the controller, as [`Client::statuses`] asks all nodes.
    pub async fn group_health(&self, role: NodeRole, timeout: Duration) -> GroupHealth {
        GroupHealth { role, nodes: self.survey_statuses(self.nodes_of(role), timeout).await.0 }
    }

    /// The configuration `num`, or else the latest one that a server of the controller has applied.
    /// It needs no majority, and so can be outdated.
    pub(crate) async fn applied_configuration(
        &self,
        num: Option<ConfigNum>,
        timeout: Duration,
    ) -> Option<ShardConfig> {
        let (env, nodes) = (self.env(), self.nodes_of(NodeRole::Controller));
        let ask = |node| {
            let (kind, request) = (shardmaster::KINDS.query, Request::LocalRead(MasterQuery(num)));
            admin::query::<ShardMaster>(&env, node, kind, request, timeout).boxed()
        };
        let configs = self.survey(&nodes, timeout, ask, |_| false).await.replies.into_values();
        configs.filter(ShardConfig::is_valid).max_by_key(|config| config.num)
    }

    /// Checks that a group or the controller answers a linearizable read. Waits for an election,
    /// but not for a majority that is down. The error is the reason.
    pub(crate) async fn check_readable(
        &self,
        role: NodeRole,
        timeout: Duration,
    ) -> Result<(), String> {
        let mut outage = None;
        let attempts = async {
            while !self.is_readable(role).await {
                let group = self.group_health(role, READ_TIMEOUT).await;
                outage = group.outage();
                if group.lacks_majority() {
                    return false;
                }
                self.env().sleep(ELECTION_POLL_INTERVAL).await;
            }
            true
        };
        if within(self.env(), timeout, attempts).await == Some(true) {
            return Ok(());
        }
        Err(format!("{role} {}", outage.as_deref().unwrap_or("answers no linearizable read")))
    }

    /// Asks all servers at once. A clerk would wait for a dead one before it tries the next.
    async fn is_readable(&self, role: NodeRole) -> bool {
        let (env, nodes, timeout) = (&self.env(), self.nodes_of(role), READ_TIMEOUT);
        let read = |node| async move {
            if role == NodeRole::Controller {
                let (kind, request) = (shardmaster::KINDS.query, Request::Query(MasterQuery(None)));
                admin::query::<ShardMaster>(env, node, kind, request, timeout).await.map(drop)
            } else {
                let (kind, request) = (shardkv::KINDS.query, Request::Query(GroupQuery::Status));
                admin::query::<ShardKv>(env, node, kind, request, timeout).await.map(drop)
            }
        };
        let has_answer = |replies: &BTreeMap<NodeId, ()>| !replies.is_empty();
        let found = self.survey(&nodes, timeout, |node| read(node).boxed(), has_answer).await;
        has_answer(&found.replies)
    }

    /// Whether an operation has learned the owners of the shards from the controller.
    pub(crate) fn knows_owners(&self) -> bool {
        self.clerks.locate(b"").is_some()
    }
}

type NodeStatuses = Vec<(NodeInfo, Option<Status>)>;

/// `None` if the future is not ready in time.
pub(super) async fn within<F: Future>(env: Env, timeout: Duration, future: F) -> Option<F::Output> {
    let (future, timer) = (pin!(future), pin!(env.sleep(timeout)));
    match select(future, timer).await {
        Either::Left((output, _)) => Some(output),
        Either::Right(_) => None,
    }
}

async fn silent_peers(env: Env, node: NodeId, timeout: Duration) -> Option<Vec<NodeId>> {
    match admin::call(&env, node, &AdminRequest::SilentPeers, env.now() + timeout).await? {
        AdminReply::SilentPeers(peers) => Some(peers),
        _ => None,
    }
}

fn with_replies<T>(
    nodes: Vec<NodeInfo>,
    mut replies: BTreeMap<NodeId, T>,
) -> Vec<(NodeInfo, Option<T>)> {
    let with_reply = |node: NodeInfo| {
        let reply = replies.remove(&node.id);
        (node, reply)
    };
    nodes.into_iter().map(with_reply).collect()
}
