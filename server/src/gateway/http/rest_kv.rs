//! The conventional key/value interface, `/v1/kv`: raw values, entity tags, conditions, and pages
//! of keys.

use super::conditions::{content_range, write_condition};
use super::operations::{GatewayInterface, HTTP, Page, read, scan, staleness_headers, write};
use super::problem::{HandlerResult, Problem, json_line};
use super::request::{Parameters, idempotency_key, key};
use crate::client::ListQuery;
use crate::client::{Consistency, Incarnation};
use crate::gateway::Context;
use crate::key_text::encode;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::response::IntoResponse;
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use kvapi::{OpKind, TxnOp};
use serde::Serialize;
use shardlab::kvraft::MAX_SCAN;
use std::sync::Arc;

/// The path before a key.
const PREFIX: &str = "/v1/kv/";
/// Default number of keys in a page.
const PAGE: u64 = 100;

/// `GET /v1/kv/KEY`
pub async fn get(
    State(context): State<Arc<Context>>,
    method: Method,
    uri: Uri,
    asked: HeaderMap,
) -> HandlerResult {
    let (key, parameters) = key(&uri, PREFIX, &["consistency"])?;
    let consistency = match parameters.get("consistency").map(|name| &name[..]) {
        None | Some(b"linearizable") => Consistency::Linearizable,
        Some(b"stale") => Consistency::Stale,
        Some(_) => return Err(Problem::invalid("use `consistency=linearizable` or `stale`")),
    };
    let (found, validators) = read(&context, HTTP, key, consistency).await?;
    let mut headers = validators.headers();
    headers.extend(staleness_headers(&found, consistency));
    if validators.is_unmodified(&asked)? {
        return Ok((StatusCode::NOT_MODIFIED, headers).into_response());
    }
    let value = found.value.unwrap_or_default();
    if method == Method::GET
        && let Some(range) = validators.range(&asked, value.len())?
    {
        let sent = format!("{}-{}", range.start, range.end - 1);
        headers.insert(header::CONTENT_RANGE, content_range(&sent, value.len()));
        return Ok((StatusCode::PARTIAL_CONTENT, headers, value.slice(range)).into_response());
    }
    Ok((headers, value).into_response())
}

/// `PUT /v1/kv/KEY`, and `POST` or `PUT /v1/kv/KEY?append`
pub async fn put(
    State(context): State<Arc<Context>>,
    (method, uri, headers): (Method, Uri, HeaderMap),
    value: Bytes,
) -> HandlerResult {
    let (key, parameters) = key(&uri, PREFIX, &["append"])?;
    let action = match parameters.get("append").map(|flag| &flag[..]) {
        Some(b"" | b"true") => OpKind::Append(value),
        Some(_) => return Err(Problem::invalid("use `?append` without a value, or omit it")),
        // `curl -d` sends a POST if its user forgets `-X PUT`.
        None if method == Method::POST => {
            let detail = "use PUT to set the value, or POST with `?append` to append to it";
            return Err(Problem::wrong_method("GET,HEAD,PUT,DELETE", detail));
        }
        None => OpKind::set(value),
    };
    let op = TxnOp::new(key, action).only_if(write_condition(&headers)?);
    let written = write(&context, HTTP, op, idempotency_key(&headers)?).await?;
    let status = if written.version == 1 { StatusCode::CREATED } else { StatusCode::NO_CONTENT };
    Ok((status, written.headers()).into_response())
}

/// `DELETE /v1/kv/KEY`
pub async fn delete(
    State(context): State<Arc<Context>>,
    uri: Uri,
    headers: HeaderMap,
) -> HandlerResult {
    let (key, _) = key(&uri, PREFIX, &[])?;
    let op = TxnOp::new(key, OpKind::Delete).only_if(write_condition(&headers)?);
    write(&context, HTTP, op, idempotency_key(&headers)?).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

#[derive(Serialize)]
struct Listing {
    items: Vec<Item>,
    /// The parameter `cursor` for the next page; `None` after the last one.
    cursor: Option<String>,
}

#[derive(Serialize)]
struct Item {
    /// The key as the end of its URL.
    key: String,
    /// The value, if it is text.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    /// Any other value.
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
}

/// `GET /v1/kv?prefix=&limit=&cursor=&keys_only`
pub async fn list(State(context): State<Arc<Context>>, uri: Uri) -> HandlerResult {
    let parameters = Parameters::of_query(&uri, &["prefix", "limit", "cursor", "keys_only"])?;
    let number = |text: &Bytes| str::from_utf8(text).ok()?.parse().ok();
    let limit = parameters.get("limit").map(|it| number(it).ok_or_else(bad_limit)).transpose()?;
    let cursor = parameters.get("cursor").map(|cursor| &cursor[..]);
    let prefix = parameters.get("prefix").cloned().unwrap_or_default();
    let keys_only = match parameters.get("keys_only").map(|flag| &flag[..]) {
        None | Some(b"false") => false,
        Some(b"" | b"true") => true,
        Some(_) => return Err(Problem::invalid("use `true` or `false` as `keys_only`")),
    };
    let request = PageRequest { prefix, cursor, limit, keys_only };
    let (items, last) = read_page(&context, HTTP, request).await?;
    let items = items.into_iter().map(|(key, value)| {
        let text = String::from_utf8(value.into());
        let (value, base64) = match text {
            _ if keys_only => (None, None),
            Ok(text) => (Some(text), None),
            Err(binary) => (None, Some(BASE64_STANDARD.encode(binary.as_bytes()))),
        };
        Item { key: encode(&key), value, base64 }
    });
    let listing = Listing { items: items.collect(), cursor: last };
    let json = HeaderValue::from_static("application/json");
    Ok(([(header::CONTENT_TYPE, json)], json_line(&listing)).into_response())
}

/// The parameters of a listing, over HTTP or gRPC.
pub struct PageRequest<'a> {
    pub prefix: Bytes,
    pub cursor: Option<&'a [u8]>,
    pub limit: Option<u64>,
    pub keys_only: bool,
}

/// Reads the page after a cursor. Also returns the cursor for the next page, if there is one.
pub async fn read_page(
    context: &Context,
    interface: GatewayInterface,
    PageRequest { prefix, cursor, limit, keys_only }: PageRequest<'_>,
) -> Result<(Vec<(Bytes, Bytes)>, Option<String>), Problem> {
    let limit @ 1..=MAX_SCAN = limit.unwrap_or(PAGE) else { return Err(bad_limit()) };
    let cursor = cursor.map(|cursor| {
        parse_cursor(cursor)
            .ok_or_else(|| Problem::invalid("`cursor` does not come from a listing"))
    });
    let (issuer, after) = cursor.transpose()?.unzip();
    let incarnation = context.client.incarnation().await?;
    // An empty cursor is the beginning in any cluster.
    if issuer != Some(incarnation) && after.as_ref().is_some_and(|key| !key.is_empty()) {
        let detail = "`cursor` does not come from this cluster: start again without a cursor";
        return Err(Problem::invalid(detail));
    }
    let query = ListQuery { keys_only, ..ListQuery::new(prefix, after, limit) };
    let (items, more): Page = scan(context, interface, query).await?;
    let last = items
        .last()
        .filter(|_| more)
        .map(|(key, _)| incarnation.cursor_prefix() + &hex::encode(key));
    Ok((items, last))
}

fn bad_limit() -> Problem {
    Problem::invalid(format!("use a `limit` from 1 to {MAX_SCAN}"))
}

/// A cursor has the last key in hexadecimal, which no client has to encode.
fn parse_cursor(text: &[u8]) -> Option<(Incarnation, Bytes)> {
    let (incarnation, key) = Incarnation::split_cursor(str::from_utf8(text).ok()?)?;
    Some((incarnation, hex::decode(key).ok()?.into()))
}
