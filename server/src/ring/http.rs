//! HTTP on a node of a ring: keys with siblings, the status, metrics and the dashboard.
//!
//! The node serves each request itself, as its coordinator or proxy. So a client sees the ring from
//! that node's side of a partition.

use super::report;
use crate::cluster::room::ask_for_rooms;
use crate::cluster::status::NodeCounters;
use crate::gateway::dashboard;
use crate::gateway::http::problem::{HandlerResult, Problem, json_line};
use crate::gateway::http::request::{key, single};
use crate::gateway::http::{Access, ClientLimits, admit_and_run};
use crate::json_text;
use crate::metrics::Metrics;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderName, Method, StatusCode, Uri};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use labrpc::net::Host;
use labrpc::{Env, Time};
use serde_json::json;
use shardlab::ring::{
    CausalContext, Quorums, RingClerk, RingConfig, RingError, RingNode, RingServer, Versions,
    WriteRequest,
};
use std::sync::Arc;
use std::time::Duration;

const PREFIX: &str = "/v1/ring/";
const JSON: &str = "application/json";
/// The time for a request, including retries.
const TIMEOUT: Duration = Duration::from_secs(2);
static CONTEXT: HeaderName = HeaderName::from_static("ring-context");

/// What the handlers of a node of a ring share.
pub(super) struct RingContext {
    pub env: Env,
    pub server: RingServer,
    pub config: Arc<RingConfig>,
    pub access: Access,
    pub host: Arc<Host>,
    pub metrics: Metrics,
    /// Contacts only this node. The requests share its tickets.
    pub clerk: RingClerk,
}

/// The status must not wait long for a member that has just failed.
const ROOM_TIMEOUT: Duration = Duration::from_millis(250);

type NodeState = State<Arc<RingContext>>;

pub(super) fn router(context: RingContext, limits: ClientLimits) -> Router {
    let context = Arc::new(context);
    let serve = move |State(context): NodeState, request: Request, next: Next| async move {
        admit_and_run(&context.access, limits, request, next, "docs/reference/ring.md").await
    };
    Router::new()
        .route("/v1/ring", get(status))
        .route("/v1/ring/", get(read).put(write).delete(write))
        .route("/v1/ring/{*key}", get(read).put(write).delete(write))
        .route("/metrics", get(metrics))
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(readiness))
        .merge(dashboard::ring_routes())
        .layer(from_fn_with_state(context.clone(), serve))
        .with_state(context)
}

impl RingContext {
    fn clerk(&self) -> (RingClerk, Time) {
        (self.clerk.another(), self.env.now() + TIMEOUT)
    }

    /// The key, and the quorums of the ring as the query changes them. `count` is the name of the
    /// relevant number.
    fn key_and_quorums(&self, uri: &Uri, count: &str) -> Result<(Bytes, Quorums), Problem> {
        let (key, parameters) = key(uri, PREFIX, &[count, "quorum"])?;
        let number = |name: &str, default: usize| match parameters.get(name) {
            None => Ok(default),
            Some(text) => String::from_utf8_lossy(text)
                .parse()
                .map_err(|_| Problem::invalid(format!("`{name}` must be a number from 1 to N"))),
        };
        let Quorums { r, w, sloppy } = self.config.quorums;
        let sloppy = match parameters.get("quorum").map(|text| &text[..]) {
            None => sloppy,
            Some(b"sloppy") => true,
            Some(b"strict") => false,
            Some(_) => return Err(Problem::invalid("`quorum` must be `strict` or `sloppy`")),
        };
        Ok((key, Quorums { r: number("r", r)?, w: number("w", w)?, sloppy }))
    }
}

impl From<RingError> for Problem {
    fn from(error: RingError) -> Problem {
        let detail = error.to_string();
        match error {
            RingError::Unknown => Problem::unknown(detail),
            RingError::Unavailable => Problem::unavailable(detail),
            RingError::TooLarge => Problem::refused(StatusCode::PAYLOAD_TOO_LARGE, detail),
            RingError::InvalidQuorum | RingError::InvalidMove => Problem::invalid(detail),
        }
    }
}

/// An absent key has a context too: it may have seen a delete.
async fn read(State(node): NodeState, uri: Uri) -> HandlerResult {
    let (key, quorums) = node.key_and_quorums(&uri, "r")?;
    let (mut clerk, deadline) = node.clerk();
    let Versions { values, context } = clerk.get(key.clone(), Some(quorums), deadline).await?;
    let status = if values.is_empty() { StatusCode::NOT_FOUND } else { StatusCode::OK };
    let values = Vec::from_iter(values.iter().map(|value| json_text(value)));
    let headers = [(CONTENT_TYPE, JSON.into()), (CONTEXT.clone(), context.to_token(&key))];
    Ok((status, headers, json_line(&json!({ "values": values }))).into_response())
}

async fn write(
    State(node): NodeState,
    (method, uri, headers): (Method, Uri, HeaderMap),
    body: Bytes,
) -> HandlerResult {
    let (key, quorums) = node.key_and_quorums(&uri, "w")?;
    let value = (method == Method::PUT).then_some(body);
    let context = match single(&headers, CONTEXT.clone())? {
        Some(token) => CausalContext::from_token(token, &key).ok_or_else(|| {
            Problem::invalid("`Ring-Context` is damaged, or belongs to another key: read the key")
        })?,
        None if value.is_none() && !node.config.is_lww(&key) => {
            let detail = "a delete removes only the values of a read: send its `Ring-Context`";
            return Err(Problem::refused(StatusCode::PRECONDITION_REQUIRED, detail));
        }
        None => CausalContext::default(),
    };
    let (mut clerk, deadline) = node.clerk();
    let write = WriteRequest { key, value, context, quorums: Some(quorums) };
    let written = clerk.write(write, deadline).await;
    written.map_err(|error| if clerk.lacks_room() { Problem::no_room() } else { error.into() })?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn status(State(node): NodeState) -> Response {
    let own = node.server.inspect(RingNode::status);
    let others =
        own.members.iter().filter(|(id, it)| **id != own.node && !it.is_dead && !it.row.has_left);
    let others = Vec::from_iter(others.map(|(id, _)| *id));
    let mut rooms = ask_for_rooms(&node.env, others, ROOM_TIMEOUT).await;
    rooms.extend(node.server.room_for_data().map(|bytes| (own.node, bytes)));
    let status = report::with_rooms(report::to_json(&node.config, &own), &rooms);
    ([(CONTENT_TYPE, JSON)], json_line(&status)).into_response()
}

/// Whether this node hears enough members for the quorums of the ring.
async fn readiness(State(node): NodeState) -> Result<&'static str, Problem> {
    let status = node.server.inspect(RingNode::status);
    if node.server.storage().is_none() {
        return Err(Problem::unavailable("not ready: this node repairs its files"));
    } else if status.members.get(&status.node).is_some_and(|own| own.row.is_removed()) {
        return Err(Problem::unavailable("not ready: this node was removed from the ring"));
    }
    let members = status.members.into_values().filter(|member| !member.row.has_left);
    let live = members.filter(|it| !it.is_dead && it.row.virtual_nodes > 0).count();
    let needed = node.config.quorums.r.max(node.config.quorums.w);
    if live < needed {
        let detail = format!("not ready: a quorum needs {needed} nodes, and this one hears {live}");
        return Err(Problem::unavailable(detail));
    }
    Ok("ok\n")
}

async fn metrics(State(node): NodeState) -> Response {
    let storage = node.server.storage();
    let (cache, live) = storage.map(|it| (it.cache_stats(), it.live_bytes())).unwrap_or_default();
    node.metrics.set_storage(live, node.server.room_for_data());
    let counters = NodeCounters::new(node.host.counters(), Default::default(), cache);
    let text = report::metrics(&node.server.inspect(RingNode::status))
        + &node.metrics.render_from(&counters, node.env.boot().0, None);
    ([(CONTENT_TYPE, Metrics::CONTENT_TYPE)], text).into_response()
}
