//! The changes of keys as server-sent events, `/v1/watch/PREFIX`.
//!
//! A stream takes a change only when the connection is ready for more. So a slow watcher falls
//! behind, but takes limited memory.

use super::limits::MAX_WATCHERS;
use super::problem::{HandlerResult, Problem, json_line};
use super::request::{optional_key, single};
use crate::client::ClientError;
use crate::client::{InvalidCursor, Watch, WatchCursor, WatchError, WatchEvent};
use crate::gateway::Context;
use crate::key_text::encode;
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, StatusCode, Uri, header};
use axum::response::IntoResponse;
use axum::routing::get;
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use futures::future::ready;
use futures::stream::{self, StreamExt};
use serde::Serialize;
use serde_json::json;
use shardlab::operations::{FeedItem, WatchPace};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// The first two paths watch all keys.
pub const PATHS: [&str; 3] = ["/v1/watch", "/v1/watch/", "/v1/watch/{*prefix}"];
/// Without changes, a watcher gets its cursor this often. An old cursor would soon be compacted,
/// because other keys change, too. A node that cannot reach a shard ends the stream, but an
/// election or a short move does not.
pub const WATCH_PACE: WatchPace =
    WatchPace { progress: Duration::from_secs(5), silence: Duration::from_secs(10) };

/// One permit for each watcher of a node, over HTTP or gRPC.
#[derive(Clone)]
pub struct WatchSeats(Arc<Semaphore>);

impl Default for WatchSeats {
    fn default() -> WatchSeats {
        WatchSeats(Arc::new(Semaphore::new(MAX_WATCHERS)))
    }
}

impl WatchSeats {
    /// Starts a watch after the cursor `from`. The watcher keeps the permit.
    pub async fn open(
        &self,
        context: &Context,
        prefix: Bytes,
        from: Option<&str>,
    ) -> Result<(Watch, OwnedSemaphorePermit), Problem> {
        let from = from.map(str::parse).transpose();
        let from = from.map_err(|error: InvalidCursor| Problem::invalid(error.to_string()))?;
        let seat = self.0.clone().try_acquire_owned().map_err(|_| {
            let detail = format!("this node already has {MAX_WATCHERS} watchers; use another node");
            Problem::refused(StatusCode::TOO_MANY_REQUESTS, detail)
        })?;
        Ok((context.client.watch(prefix, from).await?, seat))
    }
}

/// The routes for watchers. Their streams end when the sender of `stopping` is dropped.
pub fn routes(seats: WatchSeats, stopping: watch::Receiver<()>) -> Router<Arc<Context>> {
    let handler = get(move |State(context): State<Arc<Context>>, uri: Uri, headers: HeaderMap| {
        start(context, uri, headers, seats.clone(), stopping.clone())
    });
    PATHS.into_iter().fold(Router::new(), |routes, path| routes.route(path, handler.clone()))
}

/// `GET /v1/watch/PREFIX?from=&limit=`
async fn start(
    context: Arc<Context>,
    uri: Uri,
    headers: HeaderMap,
    seats: WatchSeats,
    mut stopping: watch::Receiver<()>,
) -> HandlerResult {
    let (prefix, parameters) = optional_key(&uri, "/v1/watch/", &["from", "limit"])?;
    let parameter = |name| parameters.get(name).map(|value| String::from_utf8_lossy(value));
    // A browser that connects again repeats the URL, so the header is newer than `from`.
    let last = single(&headers, HeaderName::from_static("last-event-id"))?.map(Into::into);
    let from = last.or(parameter("from"));
    let remaining = parameter("limit").map_or(Ok(u64::MAX), |limit| limit.parse());
    let remaining = remaining.map_err(|_| Problem::invalid("use a number as `limit`"))?;
    let prefix = prefix.unwrap_or_default();
    let (watch, seat) = seats.open(&context, prefix, from.as_deref()).await?;
    let first = progress(&watch.cursor());
    let later = stream::unfold(HttpWatcher { watch, remaining, _seat: seat }, HttpWatcher::next);
    let events = stream::once(ready(first)).chain(later).map(Ok::<String, Infallible>);
    let events = events.take_until(async move { stopping.changed().await });
    Ok(([(header::CONTENT_TYPE, "text/event-stream")], Body::from_stream(events)).into_response())
}

struct HttpWatcher {
    watch: Watch,
    /// The stream ends after this number of further changes.
    remaining: u64,
    _seat: OwnedSemaphorePermit,
}

impl HttpWatcher {
    async fn next(mut self) -> Option<(String, HttpWatcher)> {
        if self.remaining == 0 {
            return None;
        }
        let event = match self.watch.next_item(WATCH_PACE).await {
            Ok(FeedItem::Change(event)) => {
                self.remaining -= 1;
                change(&event)
            }
            Err(error) => {
                self.remaining = 0;
                let name = match error {
                    WatchError::Compacted { .. } => "compacted",
                    // After `failed`, programs give up their cursor, but this one is still valid.
                    WatchError::Client(ClientError::ReadTimeout) => "unavailable",
                    _ => "failed",
                };
                event_text(&self.watch.cursor(), name, &json!({ "detail": error.to_string() }))
            }
            Ok(FeedItem::Progress) => progress(&self.watch.cursor()),
        };
        Some((event, self))
    }
}

/// Keys and values have the same form as in a listing.
#[derive(Serialize)]
struct ChangeData<'a> {
    kind: &'a str,
    key: String,
    version: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
}

fn change(event: &WatchEvent) -> String {
    let (kind, bytes) = event.kind_and_value();
    let value = bytes.and_then(|bytes| str::from_utf8(bytes).ok());
    let base64 = bytes.filter(|_| value.is_none()).map(|bytes| BASE64_STANDARD.encode(bytes));
    let (key, version) = (encode(&event.change.key), event.change.version);
    event_text(&event.cursor, "change", &ChangeData { kind, key, version, value, base64 })
}

fn progress(cursor: &WatchCursor) -> String {
    event_text(cursor, "progress", &json!({}))
}

fn event_text(cursor: &WatchCursor, name: &str, data: &impl Serialize) -> String {
    format!("id: {cursor}\nevent: {name}\ndata: {}\n", json_line(data))
}
