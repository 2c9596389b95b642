//! Operations on the store, for both key/value interfaces. Each one counts in the metrics and in
//! the load of its shard.

use super::problem::Problem;
use crate::client::{Consistency, ReadResult};
use crate::gateway::Context;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use bytes::Bytes;
use shardlab::kvraft::{Expect, KvCommand, KvReply, MAX_SCAN_BYTES};
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// The last log entry that the server had applied when it answered a stale read.
static APPLIED_INDEX: HeaderName = HeaderName::from_static("shardlab-applied-index");
/// How long a scan may wait for other scans.
const SCAN_WAIT: Duration = Duration::from_secs(10);

/// Keys with their values, and whether there are more.
pub type Page = (Vec<(Bytes, Bytes)>, bool);

/// Reads a key that must exist.
pub async fn read(
    context: &Context,
    key: Bytes,
    consistency: Consistency,
) -> Result<ReadResult, Problem> {
    let reading = async {
        let found = context.client.read_with(key.clone(), consistency).await?;
        match found.value {
            Some(_) => Ok(found),
            None => Err(Problem::not_found("the key does not exist")
                .with_headers(staleness_headers(&found, consistency))),
        }
    };
    observe(context, "get", Some(&key), reading).await
}

/// The headers that say how old the result of a stale read can be.
pub fn staleness_headers(found: &ReadResult, consistency: Consistency) -> HeaderMap {
    let mut headers = HeaderMap::new();
    if consistency == Consistency::Stale {
        headers.insert(APPLIED_INDEX.clone(), found.index.0.into());
        // Round up: the value must not seem newer than it is.
        let age = found.age.map_or(0, |age| age.as_millis().div_ceil(1_000) as u64);
        headers.insert(header::AGE, age.into());
    }
    headers
}

/// Reads the first keys with a prefix, after the key `after`.
pub async fn scan(
    context: &Context,
    prefix: Bytes,
    after: Option<Bytes>,
    limit: u64,
) -> Result<Page, Problem> {
    let scanning = async {
        let _permit = timeout(SCAN_WAIT, context.scans.acquire()).await.map_err(|_| {
            let detail = "this node has too many listings in progress; retry later";
            Problem::refused(StatusCode::TOO_MANY_REQUESTS, detail)
        })?;
        Ok(bounded(context.client.scan_after(prefix, after, limit).await?))
    };
    observe(context, "scan", None, scanning).await
}

/// Ends a page at [`MAX_SCAN_BYTES`]. Each shard may return that much, and a slow client keeps the
/// page in memory.
fn bounded((mut items, more): Page) -> Page {
    let (count, mut size) = (items.len(), 0);
    items.retain(|(key, value)| {
        let has_room = size < MAX_SCAN_BYTES;
        size += key.len() + value.len();
        has_room
    });
    let is_cut = items.len() < count;
    (items, more || is_cut)
}

/// Executes a write. With a token, the same write has no effect when it is sent again. Returns the
/// new version, which is 0 after a deletion.
pub async fn write(
    context: &Context,
    command: KvCommand,
    token: Option<Bytes>,
) -> Result<u64, Problem> {
    let name = match command {
        KvCommand::Put { .. } => "put",
        KvCommand::Append { .. } => "append",
        KvCommand::Delete { .. } => "delete",
        KvCommand::Cas { expect: Expect::Present, .. } => "update",
        KvCommand::Cas { .. } => "cas",
        KvCommand::Batch(_) | KvCommand::Tick(_) => "transaction",
    };
    let (key, absent) = (command.key().clone(), || Problem::not_found("the key does not exist"));
    let group = context.client.locate(&key).map(|(_, group)| group);
    let writing = async {
        let _turn = context.turns.wait(group).await?;
        match context.client.execute(command, token).await? {
            KvReply::Written { version } => Ok(version),
            KvReply::Deleted { existed: true } => Ok(0),
            KvReply::Deleted { existed: false } => Err(absent()),
            KvReply::CasFailed { version, .. } => Err(Problem::condition_failed(version)),
            KvReply::TooLarge(refused) => {
                let detail = format!("not executed: {refused}");
                Err(Problem::refused(StatusCode::PAYLOAD_TOO_LARGE, detail))
            }
            KvReply::Batch(_) | KvReply::Ticked => {
                Err(Problem::unknown("outcome unknown: the reply does not fit the command"))
            }
            KvReply::TokenReused => {
                let detail = "not executed: another write had this `Idempotency-Key`";
                Err(Problem::refused(StatusCode::UNPROCESSABLE_ENTITY, detail))
            }
        }
    };
    observe(context, name, Some(&key), writing).await
}

/// Runs an operation, and reports how it ended and how long it took.
async fn observe<T>(
    context: &Context,
    command: &'static str,
    key: Option<&Bytes>,
    operation: impl Future<Output = Result<T, Problem>>,
) -> Result<T, Problem> {
    let start = Instant::now();
    let result = operation.await;
    let elapsed = start.elapsed();
    let outcome = result.as_ref().map_or_else(|problem| problem.outcome, |_| "ok");
    context.metrics.record_request("http", command, outcome, elapsed);
    if let Some(key) = key
        && let Some((shard, group)) = context.client.locate(key)
    {
        context.load.record(key, shard.0, group, command != "get", elapsed);
    }
    result
}
