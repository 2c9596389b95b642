//! `GET /v1/timeline`: the last minute of all nodes, as the page of a run.

use crate::gateway::Context;
use crate::gateway::http::Problem;
use axum::Extension;
use axum::extract::State;
use axum::http::header;
use axum::response::{Html, IntoResponse, Response};
use std::sync::Arc;
use std::time::Duration;
use timeline::page::{RunPage, policy};
use tokio::sync::Mutex;

/// A node that is down delays the page by this time.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A page needs up to 10 MB for each node while it is made, so a node makes one at a time.
#[derive(Clone, Default)]
pub struct PageTurn(Arc<Mutex<()>>);

pub async fn page(
    State(context): State<Arc<Context>>,
    Extension(turn): Extension<PageTurn>,
) -> Result<Response, Problem> {
    let turn = turn.0.lock_owned().await;
    let mut title = format!("cluster {}, the last minute", context.client.cluster_id());
    let mut files = Vec::new();
    for (node, events) in context.client.recent_events(TIMEOUT).await {
        match events {
            Some(events) => files.push((node.name, events)),
            None => title += &format!(", no reply from {}", node.name),
        }
    }
    let page = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        // The only warnings are about messages that were sent before the minute began.
        let (run, _) = timeline::lines::read(&files).map_err(|why| why.to_string())?;
        Ok(RunPage::of(&timeline::Timeline { title, ..run }).to_html())
    });
    let page = page.await.unwrap_or_else(|error| Err(error.to_string()));
    let page = page.map_err(|why| Problem::unavailable(format!("cannot make the page: {why}")))?;
    let policy = policy() + "; frame-ancestors 'none'";
    Ok(([(header::CONTENT_SECURITY_POLICY, policy)], Html(page)).into_response())
}
