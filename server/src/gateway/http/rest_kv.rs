//! The conventional key/value interface, `/v1/kv`: raw values, versions as entity tags, conditions,
//! and pages of keys.

use super::operations::{Page, read, scan, staleness_headers, write};
use super::problem::{HandlerResult, Problem, entity_tag, json_line};
use super::request::{
    Parameters, Precondition, condition, encode, idempotency_key, key, reject_condition,
};
use crate::client::Consistency;
use crate::gateway::Context;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::Serialize;
use shardlab::kvraft::{Expect, KvCommand, MAX_SCAN};
use std::sync::Arc;

/// The path before a key.
const PREFIX: &str = "/v1/kv/";
/// Default number of keys in a page.
const PAGE: u64 = 100;

/// `GET /v1/kv/KEY`
pub async fn get(State(context): State<Arc<Context>>, uri: Uri) -> HandlerResult {
    let parameters = Parameters::of_query(&uri, &["consistency"])?;
    let consistency = match parameters.get("consistency").map(|name| &name[..]) {
        None | Some(b"linearizable") => Consistency::Linearizable,
        Some(b"stale") => Consistency::Stale,
        Some(_) => return Err(Problem::invalid("use `consistency=linearizable` or `stale`")),
    };
    let found = read(&context, key(&uri, PREFIX)?, consistency).await?;
    let mut headers = staleness_headers(&found, consistency);
    headers.insert(header::ETAG, entity_tag(found.version));
    Ok((headers, found.value.unwrap_or_default()).into_response())
}

/// `PUT /v1/kv/KEY` and `PUT /v1/kv/KEY?append`
pub async fn put(
    State(context): State<Arc<Context>>,
    uri: Uri,
    headers: HeaderMap,
    value: Bytes,
) -> HandlerResult {
    let parameters = Parameters::of_query(&uri, &["append"])?;
    let (key, token) = (key(&uri, PREFIX)?, idempotency_key(&headers)?);
    let version = if let Some(flag) = parameters.get("append") {
        if !matches!(&flag[..], b"" | b"true") {
            return Err(Problem::invalid("use `?append` without a value, or omit it"));
        }
        reject_condition(&headers, "an append")?;
        write(&context, KvCommand::Append { key, value }, token).await?
    } else {
        let expected = match condition(&headers)? {
            None => None,
            Some(Precondition::Absent) => Some(Expect::Value(None)),
            Some(Precondition::Present) => Some(Expect::Present),
            Some(Precondition::Version(version)) => Some(Expect::Version(version)),
        };
        let command = match expected {
            None => KvCommand::Put { key, value },
            Some(expect) => KvCommand::Cas { key, expect, value },
        };
        write(&context, command, token).await?
    };
    Ok(written(version))
}

fn written(version: u64) -> Response {
    let status = if version == 1 { StatusCode::CREATED } else { StatusCode::NO_CONTENT };
    (status, [(header::ETAG, entity_tag(version))]).into_response()
}

/// `DELETE /v1/kv/KEY`
pub async fn delete(
    State(context): State<Arc<Context>>,
    uri: Uri,
    headers: HeaderMap,
) -> HandlerResult {
    Parameters::of_query(&uri, &[])?;
    reject_condition(&headers, "a deletion")?;
    let (key, token) = (key(&uri, PREFIX)?, idempotency_key(&headers)?);
    write(&context, KvCommand::Delete { key }, token).await?;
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
    /// The key as a path contains it.
    key: String,
    /// The value, if it is text.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    /// Any other value.
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
}

/// `GET /v1/kv?prefix=&limit=&cursor=`
pub async fn list(State(context): State<Arc<Context>>, uri: Uri) -> HandlerResult {
    let parameters = Parameters::of_query(&uri, &["prefix", "limit", "cursor"])?;
    let limit = match parameters.get("limit") {
        None => PAGE,
        Some(limit) => std::str::from_utf8(limit)
            .ok()
            .and_then(|limit| limit.parse::<u64>().ok())
            .filter(|limit| (1..=MAX_SCAN).contains(limit))
            .ok_or_else(|| Problem::invalid(format!("use a `limit` from 1 to {MAX_SCAN}")))?,
    };
    let after = parameters.get("cursor").map(|cursor| {
        from_hex(cursor).ok_or_else(|| Problem::invalid("`cursor` does not come from a listing"))
    });
    let prefix = parameters.get("prefix").cloned().unwrap_or_default();
    let (items, more): Page = scan(&context, prefix, after.transpose()?, limit).await?;
    let last = items.last().filter(|_| more).map(|(key, _)| to_hex(key));
    let items = items.into_iter().map(|(key, value)| {
        let text = String::from_utf8(value.into());
        let (value, base64) = match text {
            Ok(text) => (Some(text), None),
            Err(binary) => (None, Some(to_base64(binary.as_bytes()))),
        };
        Item { key: encode(&key), value, base64 }
    });
    let listing = Listing { items: items.collect(), cursor: last };
    let json = HeaderValue::from_static("application/json");
    Ok(([(header::CONTENT_TYPE, json)], json_line(&listing)).into_response())
}

/// A cursor is the last key in hexadecimal, which no client has to encode.
fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn from_hex(text: &[u8]) -> Option<Bytes> {
    let digit = |digit: u8| char::from(digit).to_digit(16);
    let (pairs, []) = text.as_chunks::<2>() else { return None };
    pairs.iter().map(|[high, low]| Some((digit(*high)? * 16 + digit(*low)?) as u8)).collect()
}

pub fn to_base64(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::with_capacity(bytes.len().div_ceil(3) * 4);
    for chunk in bytes.chunks(3) {
        let byte = |at: usize| u32::from(chunk.get(at).copied().unwrap_or_default());
        let bits = (byte(0) << 16) | (byte(1) << 8) | byte(2);
        for digit in 0..4 {
            let is_padding = digit > chunk.len();
            let index = ((bits >> (18 - 6 * digit)) & 63) as usize;
            text.push(if is_padding { '=' } else { char::from(DIGITS[index]) });
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursors_and_binary_values_are_encoded() {
        let all: Vec<u8> = (0..=255).collect();
        assert_eq!(from_hex(to_hex(&all).as_bytes()).unwrap(), all);
        assert_eq!((from_hex(b"0"), from_hex(b"0g")), (None, None));
        // The examples of RFC 4648.
        let examples =
            [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foob", "Zm9vYg==")];
        for (text, expected) in examples {
            assert_eq!(to_base64(text.as_bytes()), expected);
        }
        assert_eq!(to_base64(&[0xfb, 0xff]), "+/8=");
    }
}
