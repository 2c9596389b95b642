//! The methods of `shardlab.v1.Kv`. Each translates its messages for an operation of HTTP.

use super::messages::{
    AppendRequest, AppendResponse, ConditionTest, DeleteRequest, DeleteResponse, GetRequest,
    GetResponse, KeyValue, PutRequest, PutResponse, ScanRequest, ScanResponse, WatchKind,
    WatchRequest, WatchResponse, WriteCondition,
};
use crate::client::{WatchCursor, WatchEvent};
use crate::gateway::Context;
use crate::gateway::http::operations::{self, GatewayInterface};
use crate::gateway::http::{
    PageRequest, Problem, WATCH_PACE, WatchSeats, read_page, tag_condition,
};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use kvapi::{ChangeKind, MAX_TTL_MILLIS, OpKind, Precondition, Ttl, TxnOp};
use shardlab::operations::FeedItem;
use shardlab::shardkv::MAX_TOKEN;
use tonic::Status;

/// By default, libraries refuse a message of more than 4 MiB.
const GRPC: GatewayInterface =
    GatewayInterface { name: "grpc", page_bytes: 2 << 20, tags_writes: false };

pub async fn get(context: &Context, request: GetRequest) -> Result<GetResponse, Problem> {
    let read = operations::read_at_leader(context, GRPC, request.key).await;
    Ok(unless_absent(read)?.map_or_else(GetResponse::default, |(value, validators)| GetResponse {
        value: Some(value),
        version: validators.version,
        tag: validators.tag,
    }))
}

pub async fn put(context: &Context, request: PutRequest) -> Result<PutResponse, Problem> {
    let PutRequest { key, value, condition, request_id, ttl_millis } = request;
    let ttl = match ttl_millis {
        None => Ttl::Never,
        Some(millis @ 1..=MAX_TTL_MILLIS) => Ttl::Millis(millis),
        Some(_) => {
            let detail = format!("use a `ttl_millis` from 1 to {MAX_TTL_MILLIS}, or omit it");
            return Err(Problem::invalid(detail));
        }
    };
    let op = TxnOp::new(key, OpKind::Set { value, flags: 0, ttl });
    write(context, op, condition, request_id).await
}

pub async fn append(context: &Context, request: AppendRequest) -> Result<AppendResponse, Problem> {
    let AppendRequest { key, value, condition, request_id } = request;
    let op = TxnOp::new(key, OpKind::Append(value));
    Ok(AppendResponse { version: write(context, op, condition, request_id).await?.version })
}

pub async fn delete(context: &Context, request: DeleteRequest) -> Result<DeleteResponse, Problem> {
    let DeleteRequest { key, condition, request_id } = request;
    let deleted = write(context, TxnOp::new(key, OpKind::Delete), condition, request_id).await;
    Ok(DeleteResponse { existed: unless_absent(deleted)?.is_some() })
}

/// An absent key is an error in HTTP, but a result here.
fn unless_absent<T>(result: Result<T, Problem>) -> Result<Option<T>, Problem> {
    match result {
        Err(problem) if problem.outcome == "not_found" => Ok(None),
        result => result.map(Some),
    }
}

async fn write(
    context: &Context,
    op: TxnOp,
    condition: Option<WriteCondition>,
    request_id: String,
) -> Result<PutResponse, Problem> {
    if request_id.len() > MAX_TOKEN {
        return Err(Problem::invalid(format!("use a `request_id` of at most {MAX_TOKEN} bytes")));
    }
    let token = (!request_id.is_empty()).then(|| Bytes::from(request_id));
    let op = op.only_if(condition.map_or(Ok(Precondition::Always), precondition)?);
    let written = operations::write(context, GRPC, op, token).await?;
    Ok(PutResponse { version: written.version })
}

fn precondition(condition: WriteCondition) -> Result<Precondition, Problem> {
    match condition.test {
        Some(ConditionTest::Exists(true)) => Ok(Precondition::Present),
        Some(ConditionTest::Exists(false)) => Ok(Precondition::Absent),
        Some(ConditionTest::Version(version)) => Ok(Precondition::Version(version)),
        Some(ConditionTest::Tag(tag)) => Ok(tag_condition(tag)),
        None => Err(Problem::invalid("`condition` is empty: set `exists`, `version` or `tag`")),
    }
}

pub async fn scan(context: &Context, request: ScanRequest) -> Result<ScanResponse, Problem> {
    let ScanRequest { prefix, limit, cursor, keys_only } = request;
    let cursor = (!cursor.is_empty()).then_some(cursor.as_bytes());
    let request = PageRequest { prefix, cursor, limit: limit.map(u64::from), keys_only };
    let (items, cursor) = read_page(context, GRPC, request).await?;
    let items = items.into_iter().map(|(key, value)| KeyValue { key, value }).collect();
    Ok(ScanResponse { items, cursor: cursor.unwrap_or_default() })
}

pub async fn watch(
    context: &Context,
    seats: &WatchSeats,
    WatchRequest { prefix, cursor }: WatchRequest,
) -> Result<BoxStream<'static, Result<WatchResponse, Status>>, Problem> {
    let from = (!cursor.is_empty()).then_some(&*cursor);
    let (watch, seat) = seats.open(context, prefix, from).await?;
    let first = progress(&watch.cursor());
    let later = stream::try_unfold((watch, seat), |(mut watch, seat)| async move {
        let response = match watch.next_item(WATCH_PACE).await.map_err(Problem::from)? {
            FeedItem::Change(event) => change(event),
            FeedItem::Progress => progress(&watch.cursor()),
        };
        Ok(Some((response, (watch, seat))))
    });
    Ok(stream::iter([Ok(first)]).chain(later).boxed())
}

fn progress(cursor: &WatchCursor) -> WatchResponse {
    WatchResponse { cursor: cursor.to_string(), ..WatchResponse::default() }
}

fn change(WatchEvent { change, cursor }: WatchEvent) -> WatchResponse {
    let (kind, value) = match change.kind {
        ChangeKind::Put(value) => (WatchKind::Put, Some(value)),
        ChangeKind::Append(value) => (WatchKind::Append, Some(value)),
        ChangeKind::Prepend(value) => (WatchKind::Prepend, Some(value)),
        ChangeKind::Touch => (WatchKind::Touch, None),
        ChangeKind::Delete => (WatchKind::Delete, None),
        ChangeKind::Expire => (WatchKind::Expire, None),
    };
    let (cursor, kind) = (cursor.to_string(), kind.into());
    WatchResponse { cursor, kind, key: change.key, value, version: change.version }
}
