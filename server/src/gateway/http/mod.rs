//! HTTP: two key/value interfaces, the status of the cluster, and health checks.
//!
//! * `listener`: accepts connections;
//! * `access`: who may do what; `limits`: what a client may cost;
//! * `text_kv` and `rest_kv`: the plain and the conventional interface, on the same `operations`;
//! * `watch`: the changes of keys, as server-sent events;
//! * `conditions`: entity tags and ranges; `screening`: headers that a path cannot honour;
//! * `turns`: how many writes may be in progress;
//! * `nodes`: the status of the cluster and of this node;
//! * `request` and `problem`: what a request contains, and errors.
//!
//! `openapi.json` describes all paths of a cluster.

mod access;
mod conditions;
mod limits;
mod listener;
mod nodes;
pub(super) mod operations;
pub(crate) mod problem;
pub(crate) mod request;
mod rest_kv;
mod screening;
#[cfg(test)]
pub(super) mod tests;
mod text_kv;
mod turns;
mod watch;

pub use access::Access;
pub(crate) use access::{ClientPort, FromOtherUser};
pub use limits::ClientLimits;
pub use listener::Listener;
pub use turns::WriteTurns;
pub(super) use watch::WatchSeats;
pub(super) use {
    conditions::tag_condition,
    limits::MAX_BODY,
    limits::read_bytes,
    listener::short_reply,
    nodes::check_ready,
    rest_kv::{PageRequest, read_page},
    watch::WATCH_PACE,
};

use super::{Context, dashboard};
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post};
pub(super) use problem::Problem;
use std::sync::Arc;
use tokio::sync::watch::Receiver;

/// The paths with their methods. A test compares them with `openapi.json`.
fn paths() -> [(&'static str, MethodRouter<Arc<Context>>); 16] {
    let item = get(rest_kv::get).put(rest_kv::put).post(rest_kv::put).delete(rest_kv::delete);
    [
        ("/read", get(text_kv::read_all)),
        ("/read/", get(text_kv::read_one)),
        ("/read/{*key}", get(text_kv::read_one)),
        ("/write", post(text_kv::set)),
        ("/update", post(text_kv::update)),
        ("/delete/", get(text_kv::delete)),
        ("/delete/{*key}", get(text_kv::delete)),
        ("/v1/kv", get(rest_kv::list)),
        ("/v1/kv/", item.clone()),
        ("/v1/kv/{*key}", item),
        ("/v1/cluster", get(nodes::cluster)),
        ("/v1/nodes", get(nodes::nodes)),
        ("/metrics", get(nodes::metrics)),
        ("/healthz", get(nodes::health)),
        ("/readyz", get(nodes::readiness)),
        ("/openapi.json", get(nodes::openapi)),
    ]
}

/// Everything that a node serves, until the sender of `stopping` is dropped. A request first passes
/// `access`, then `limits`.
pub(super) fn router(
    context: Arc<Context>,
    limits: ClientLimits,
    watchers: WatchSeats,
    stopping: Receiver<()>,
) -> Router {
    let routes = paths()
        .into_iter()
        .fold(Router::new(), |routes, (path, methods)| routes.route(path, methods));
    routes
        .merge(watch::routes(watchers, stopping.clone()))
        .merge(dashboard::routes(stopping))
        .layer(from_fn_with_state((context.clone(), limits), serve))
        .with_state(context)
}

async fn serve(
    State((context, limits)): State<(Arc<Context>, ClientLimits)>,
    request: Request,
    next: Next,
) -> Response {
    admit_and_run(&context.access, limits, request, next, "/openapi.json").await
}

/// Admits a request, executes it, and completes the reply. These steps share one layer, because
/// each layer allocates memory for each request. `manual` says where the paths are described.
pub(crate) async fn admit_and_run(
    access: &Access,
    limits: ClientLimits,
    request: Request,
    next: Next,
    manual: &str,
) -> Response {
    let admitted = match access.check(&request) {
        Ok(()) => limits::read_body(request, limits.body).await,
        Err(problem) => Err(problem),
    };
    // After the body, so that the connection can continue.
    let response = match admitted.and_then(|it| screening::check(&it).map(|()| it)) {
        Ok(request) => next.run(request).await,
        Err(problem) => problem.into_response(),
    };
    finish(response, manual)
}

/// Completes a reply: unknown paths and methods get a reason, and a browser must neither guess the
/// type of a value nor run it.
fn finish(response: Response, manual: &str) -> Response {
    let has_body = response.headers().contains_key(header::CONTENT_TYPE);
    let detail = match response.status() {
        StatusCode::NOT_FOUND if !has_body => Some("there is no such path"),
        StatusCode::METHOD_NOT_ALLOWED if !has_body => {
            Some("this path does not support the method")
        }
        _ => None,
    };
    let status = response.status();
    let mut response = match detail {
        Some(detail) => Problem::refused(status, format!("{detail}: see {manual}")).into_response(),
        None => response,
    };
    let defaults = [
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
        (header::CONTENT_SECURITY_POLICY, "default-src 'none'; frame-ancestors 'none'; sandbox"),
    ];
    for (name, value) in defaults {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}
