//! What a server does for the procedures.

use super::role::NodeRole;
use super::status::{GroupMembers, ServerState, ServiceStatus, log_status};
use crate::raft::{self, ChangeError, Entry, EntryId, ProposeError};
use crate::rsm::{Request, Response, StateMachine};
use crate::shardkv;
use crate::shardkv::machine::ShardKv;
use crate::shardmaster::{self, ShardMaster};
use labrpc::{Env, Kind, NodeId};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Timeout for a query to the node's own service.
const SERVICE_TIMEOUT: Duration = Duration::from_millis(300);

/// The time for the new voters to answer the leader, and between two looks at their answers.
const ROLL_CALL_TIMEOUT: Duration = Duration::from_millis(300);
const ROLL_CALL_INTERVAL: Duration = Duration::from_millis(5);

/// The reply to a request to change the voters of a group. The group changes one server at a time,
/// so the client repeats the request until the reply is `Done` or `Invalid`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum MembershipChangeReply {
    /// The group has the requested voters, and that configuration is committed.
    Done,
    /// The leader has started a change, or the last change is not committed yet.
    Started,
    /// The leader cannot start the next change yet, for this reason.
    Blocked(String),
    /// The node is not the leader. Contains the leader, if the node knows it.
    NotLeader(Option<NodeId>),
    /// The request is invalid, for this reason.
    Invalid(String),
}

/// Starts the next change towards these voters. `known` are the registered servers of the group.
pub async fn membership_step(
    env: &Env,
    raft: &raft::Node,
    voters: &[NodeId],
    known: &[NodeId],
) -> MembershipChangeReply {
    if voters.is_empty() {
        return MembershipChangeReply::Invalid("a group needs at least one voter".into());
    }
    if let Some(unknown) = voters.iter().find(|voter| !known.contains(voter)) {
        return MembershipChangeReply::Invalid(format!(
            "{unknown} is not configured as a server of this group"
        ));
    }
    let asked_at = env.now();
    let outcome = loop {
        let outcome = raft.reconcile_since(voters, Some(asked_at)).await;
        let is_unconfirmed =
            matches!(outcome, Err(ProposeError::Change(ChangeError::TooFewReachable)));
        if !is_unconfirmed || env.now().since(asked_at) >= ROLL_CALL_TIMEOUT {
            break outcome;
        }
        env.sleep(ROLL_CALL_INTERVAL).await;
    };
    match outcome {
        Ok(true) => MembershipChangeReply::Done,
        Ok(false) => MembershipChangeReply::Started,
        Err(ProposeError::NotLeader(leader)) => MembershipChangeReply::NotLeader(leader),
        Err(ProposeError::Change(refused)) if !refused.is_transient() => {
            MembershipChangeReply::Invalid(refused.to_string())
        }
        Err(other) => MembershipChangeReply::Blocked(other.to_string()),
    }
}

/// A part of the log of a server.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LogPage {
    /// The last entry that the snapshot covers.
    pub(super) snapshot: EntryId,
    pub(super) last: EntryId,
    pub(super) entries: Vec<Entry>,
}

/// The ends of this server's log, and the first entries after `prev`.
pub async fn log_page(raft: &raft::Node, prev: Option<EntryId>) -> LogPage {
    let entries = match prev {
        Some(prev) => raft.entries_after(prev).await,
        None => Vec::new(),
    };
    let view = raft.view();
    LogPage { snapshot: view.snapshot, last: view.last, entries }
}

/// The state of this server, without the counters of its network.
pub async fn server_state(env: &Env, role: NodeRole, raft: &raft::Node) -> ServerState {
    let service = service_status(env, role).await;
    let view = raft.view();
    ServerState {
        id: env.id(),
        is_leader: view.role == raft::Role::Leader,
        term: view.term.0,
        leader: view.leader,
        log: log_status(&view),
        members: GroupMembers::of(raft),
        service,
        pulled: (0, 0),
    }
}

/// Asks the node's own service for its configuration and shards. Returns `None` after a timeout.
async fn service_status(env: &Env, role: NodeRole) -> Option<ServiceStatus> {
    match role {
        NodeRole::Controller => {
            let query = shardmaster::MasterQuery(None);
            let config = query_service::<ShardMaster>(env, shardmaster::KINDS.query, query).await?;
            Some(ServiceStatus::from(&config))
        }
        NodeRole::Group(_) => {
            match query_service::<ShardKv>(env, shardkv::KINDS.query, shardkv::GroupQuery::Status)
                .await?
            {
                shardkv::GroupAnswer::Status(status) => Some(status.into()),
                _ => None,
            }
        }
    }
}

/// Queries the service of this node. The reply comes from the local state, not through the log.
async fn query_service<M: StateMachine>(
    env: &Env,
    kind: Kind,
    query: M::Query,
) -> Option<M::Answer> {
    query_server::<M>(env, env.id(), kind, Request::LocalRead(query), SERVICE_TIMEOUT).await
}

/// Sends one query to the service of a node, for a report. Returns `None` without an answer.
pub async fn query_server<M: StateMachine>(
    env: &Env,
    node: NodeId,
    kind: Kind,
    request: Request<M::Command, M::Query>,
    timeout: Duration,
) -> Option<M::Answer> {
    let body = labgob::encode(&request).expect("a query is far below the size limit");
    let reply = env.call(node, kind, body, env.now() + timeout).await.ok()?;
    match labgob::decode::<Response<M::Reply, M::Answer>>(&reply).ok()? {
        Response::Read { answer, .. } => Some(answer),
        _ => None,
    }
}
