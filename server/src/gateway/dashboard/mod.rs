//! The dashboard: a page that shows the whole cluster live, and controls for administrators.
//!
//! The page consists of the files next to this one. Its content security policy forbids inline
//! scripts and styles, files from other hosts, and markup from text. So a key can contain markup or
//! a script, but the browser only displays its text.

mod collector;
mod controls;
mod feed;
mod last_minute;
mod overview;
mod warnings;

pub use collector::Collector;
pub use overview::{
    GroupOverview, Health, KeyOverview, LogProgress, NodeCondition, NodeOverview, Overview,
    ShardOverview, ShardState, Warning,
};

use super::Context;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use axum::{Extension, Router};
use feed::Feed;
use std::sync::Arc;
use tokio::sync::watch;

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                      require-trusted-types-for 'script'; connect-src 'self'";

/// The routes of the dashboard. Only the paths under `/v1` give access to data. The stream
/// of events ends when the sender of `stopping` is dropped.
pub fn routes(stopping: watch::Receiver<()>) -> Router<Arc<Context>> {
    let script = file_route("text/javascript", include_str!("script.js"));
    let live = file_route("text/javascript", include_str!("live.js"));
    shared_files()
        .route("/", get(page))
        .route("/dashboard/script.js", script)
        .route("/dashboard/live.js", live)
        .route("/v1/events", get(events))
        .route("/v1/control", get(controls::check_token).post(controls::control))
        .route("/v1/timeline", get(last_minute::page))
        .route("/dashboard/timeline/{name}", get(last_minute::kept_page))
        .layer(Extension(last_minute::LatestPage::default()))
        .layer(Extension(Arc::new(Feed::new(stopping))))
}

/// The routes of the page that draws a ring. The page gets its data from `/v1/ring`.
pub(crate) fn ring_routes<S: Clone + Send + Sync + 'static>() -> Router<S> {
    let headers =
        [(header::CONTENT_SECURITY_POLICY, POLICY), (header::REFERRER_POLICY, "no-referrer")];
    let page = || async { (headers, file("text/html; charset=utf-8", include_str!("ring.html"))) };
    let style = file_route("text/css", include_str!("ring.css"));
    let script = file_route("text/javascript", include_str!("ring.js"));
    shared_files()
        .route("/", get(page))
        .route("/dashboard/ring.css", style)
        .route("/dashboard/ring.js", script)
}

fn shared_files<S: Clone + Send + Sync + 'static>() -> Router<S> {
    let style = file_route("text/css", include_str!("style.css"));
    let icon = file_route("image/svg+xml", include_str!("icon.svg"));
    Router::new().route("/dashboard/style.css", style).route("/dashboard/icon.svg", icon)
}

/// All files share one type of handler, which is compiled once.
fn file_route<S: Clone + Send + Sync + 'static>(
    kind: &'static str,
    content: &'static str,
) -> MethodRouter<S> {
    get(move || async move { file(kind, content) })
}

fn file(kind: &'static str, content: &'static str) -> Response {
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CACHE_CONTROL, "no-cache"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, content).into_response()
}

async fn page(State(context): State<Arc<Context>>) -> Response {
    let nodes = context.client.nodes();
    let policy = policy(nodes.iter().map(|node| &*node.http));
    let headers =
        [(header::CONTENT_SECURITY_POLICY, &*policy), (header::REFERRER_POLICY, "no-referrer")];
    (headers, file("text/html; charset=utf-8", include_str!("page.html"))).into_response()
}

/// Returns the policy of the page. If this node stops, the page looks for another one. So it may
/// connect to the nodes of the cluster as well. Their addresses come from the network.
fn policy<'a>(nodes: impl Iterator<Item = &'a str>) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-:/".contains(&byte);
    let nodes = nodes.filter(|node| !node.is_empty() && node.bytes().all(is_plain));
    nodes.fold(String::from(POLICY), |policy, node| policy + " " + node)
}

async fn events(
    State(context): State<Arc<Context>>,
    Extension(feed): Extension<Arc<Feed>>,
) -> Response {
    feed.subscribe(&context)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_cannot_change_the_policy() {
        let nodes = ["", "http://10.0.0.1:8001", "http://a; script-src *", "http://a 'self'"];
        let allowed = policy(nodes.into_iter());
        assert_eq!(allowed, format!("{POLICY} http://10.0.0.1:8001"));
    }

    /// The policy forbids these, and a browser would only log an error.
    #[test]
    fn the_page_has_no_inline_script_or_style_and_the_script_writes_no_markup() {
        let page = [include_str!("page.html"), include_str!("ring.html")].concat();
        for forbidden in ["style=", "onclick=", "<style", "javascript:", "http://", "https://"] {
            assert!(!page.contains(forbidden), "{forbidden}");
        }
        let scripts = page.matches("<script").count();
        assert_eq!(scripts, page.matches("<script src=\"/dashboard/").count());
        let scripts =
            [include_str!("script.js"), include_str!("live.js"), include_str!("ring.js")].concat();
        for forbidden in ["innerHTML", "outerHTML", "AdjacentHTML", "document.write", "eval("] {
            assert!(!scripts.contains(forbidden), "{forbidden}");
        }
    }
}
