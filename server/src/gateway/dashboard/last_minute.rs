//! `GET /v1/timeline`: the last minute of all nodes, as the page of a run.
//!
//! Each request makes another page, so a browser is redirected to an address under which the page
//! stays the same, and links to its events hold. That address is random and needs no token, because
//! a new tab cannot send one.

use crate::cluster::names;
use crate::gateway::Context;
use crate::gateway::http::Problem;
use axum::Extension;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{Html, IntoResponse, Redirect, Response};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use subtle::ConstantTimeEq;
use timeline::page::{RunPage, policy};
use tokio::sync::Mutex;

/// A node that is down delays the page by this time.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The latest page that a browser has asked for, with its name. A page needs up to 10 MB for each
/// node while it is made, so a node holds the lock and makes one at a time.
#[derive(Clone, Default)]
pub struct LatestPage(Arc<Mutex<Option<(String, Bytes)>>>);

pub async fn page(
    State(context): State<Arc<Context>>,
    Extension(latest): Extension<LatestPage>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let latest = latest.0.lock_owned().await;
    let mut title = format!("cluster {}, the last minute", context.client.cluster_id());
    let mut files = Vec::new();
    for (node, events) in context.client.recent_events(TIMEOUT).await {
        match events {
            Some(events) => files.push((node.name, events)),
            None => title += &format!(", no reply from {}", node.name),
        }
    }
    let failed = |why| Problem::unavailable(format!("cannot make the page: {why}"));
    let made = tokio::task::spawn_blocking(move || (draw(title, files), latest)).await;
    let (page, mut latest) = made.map_err(|error| failed(error.to_string()))?;
    let page = Bytes::from(page.map_err(failed)?);
    let accepted = headers.get(header::ACCEPT).and_then(|it| it.to_str().ok());
    if !accepted.is_some_and(|it| it.starts_with("text/html")) {
        return Ok(respond(page));
    }
    let mut random = [0; 16];
    getrandom::fill(&mut random).map_err(|error| failed(error.to_string()))?;
    let (name, _) = latest.insert((format!("{:032x}", u128::from_be_bytes(random)), page));
    Ok(Redirect::to(&format!("/dashboard/timeline/{name}")).into_response())
}

/// `GET /dashboard/timeline/{name}`
pub async fn kept_page(
    Extension(latest): Extension<LatestPage>,
    Path(wanted): Path<String>,
) -> Result<Response, Problem> {
    let latest = latest.0.lock().await;
    let kept = latest.as_ref().filter(|(name, _)| name.as_bytes().ct_eq(wanted.as_bytes()).into());
    let gone = "this page is gone: a node keeps only its latest page of the last minute";
    let (_, page) = kept.ok_or_else(|| Problem::refused(StatusCode::NOT_FOUND, gone))?;
    Ok(respond(page.clone()))
}

fn draw(title: String, mut files: Vec<(String, String)>) -> Result<String, String> {
    for (_, events) in &mut files {
        *events = events.split_inclusive('\n').map(names::in_text).collect();
    }
    // The only warnings are about messages that were sent before the minute began.
    let (mut run, _) = timeline::lines::read(&files).map_err(|why| why.to_string())?;
    run.lanes.iter_mut().for_each(|lane| lane.alias.clear());
    Ok(RunPage::of(&timeline::Timeline { title, ..run }).to_html())
}

fn respond(page: Bytes) -> Response {
    let headers = [
        (header::CONTENT_SECURITY_POLICY, policy() + "; frame-ancestors 'none'"),
        (header::REFERRER_POLICY, "no-referrer".into()),
    ];
    (headers, Html(page)).into_response()
}
