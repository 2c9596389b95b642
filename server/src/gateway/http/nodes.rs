//! The cluster as programs see it: the status and the addresses of its nodes, and whether this node
//! serves.

use super::problem::{HandlerResult, Problem, json_line};
use crate::client::report::ClusterReport;
use crate::cluster::config::NodeRole;
use crate::gateway::Context;
use crate::metrics::Metrics;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use shardlab::operations::ClusterAccess;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Timeout for the status of a node.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for the read that shows whether this node is ready.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// A node that lacks committed entries is not ready if none of them arrives in this time.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(2);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(20);

fn json(value: &impl Serialize) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], json_line(value)).into_response()
}

/// `GET /v1/cluster`: the same as `cluster status --json`.
pub async fn cluster(State(context): State<Arc<Context>>) -> Response {
    json(&ClusterReport::ask(&context.client, STATUS_TIMEOUT).await.to_json())
}

#[derive(Serialize)]
struct LiveNode {
    name: String,
    group: String,
    /// The URL of the node.
    http: String,
}

/// `GET /v1/nodes`: the nodes that reply and serve HTTP. Each reply begins with another node, so
/// that clients spread over the nodes.
pub async fn nodes(State(context): State<Arc<Context>>) -> Response {
    static TURN: AtomicUsize = AtomicUsize::new(0);
    let nodes = context.client.statuses(STATUS_TIMEOUT).await.into_iter();
    let live = nodes.filter(|(node, status)| status.is_some() && !node.http.is_empty());
    let live = live.map(|(node, _)| LiveNode {
        name: node.name,
        group: node.role.to_string(),
        http: node.http,
    });
    let mut live: Vec<LiveNode> = live.collect();
    let turn = TURN.fetch_add(1, Ordering::Relaxed).checked_rem(live.len());
    live.rotate_left(turn.unwrap_or_default());
    json(&live)
}

/// `GET /healthz`: the process lives.
pub async fn health() -> &'static str {
    "ok\n"
}

/// `GET /readyz`: this node reaches the leader of its group, which answers a linearizable read,
/// and receives the entries that it lacks. Other groups do not count: if one group fails, all nodes
/// still serve the keys of the others.
pub async fn readiness(State(context): State<Arc<Context>>) -> Result<&'static str, Problem> {
    check_ready(&context).await.map(|()| "ok\n")
}

pub async fn check_ready(context: &Context) -> Result<(), Problem> {
    let (client, role) = (&context.client, context.own.role);
    let not_ready = |reason| Problem::unavailable(format!("not ready: {reason}"));
    client.check_readable(role, READ_TIMEOUT).await.map_err(not_ready)?;
    // Without the controller, a node that has served no request yet can serve none.
    if role != NodeRole::Controller && !client.knows_owners() {
        client.check_readable(NodeRole::Controller, READ_TIMEOUT).await.map_err(not_ready)?;
    }
    check_progress(context).await.map_err(not_ready)
}

/// A network that loses large packets lets reads and heartbeats pass, but no large entries.
async fn check_progress(Context { client, own, .. }: &Context) -> Result<(), String> {
    let group = client.group_health(own.role, STATUS_TIMEOUT).await;
    let mut statuses = group.nodes.iter().flat_map(|(_, status)| status);
    let Some(first) = statuses.find(|status| status.id == own.id) else { return Ok(()) };
    let (env, had) = (ClusterAccess::env(client), first.log.last);
    let deadline = env.now() + PROGRESS_TIMEOUT;
    let (mut last, commit) = (had, group.commit());
    while last == had && last < commit {
        if env.now() >= deadline {
            return Err(format!("{} lacks {} entries, and receives none", own.name, commit - last));
        }
        env.sleep(PROGRESS_INTERVAL).await;
        last = client.status(own.id, STATUS_TIMEOUT).await.map_or(last, |status| status.log.last);
    }
    Ok(())
}

/// `GET /metrics`
pub async fn metrics(State(context): State<Arc<Context>>) -> HandlerResult {
    match context.client.status(context.own.id, STATUS_TIMEOUT).await {
        Some(status) => {
            let text = context.metrics.render(&status);
            Ok(([(header::CONTENT_TYPE, Metrics::CONTENT_TYPE)], text).into_response())
        }
        None => Err(Problem::unavailable("the node did not report its status in time: retry")),
    }
}

/// `GET /openapi.json`: a description of all paths.
pub async fn openapi() -> Response {
    let text = include_str!("openapi.json");
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}
