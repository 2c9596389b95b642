//! The plain key/value interface: `/read`, `/write`, `/update` and `/delete`, with text as JSON or
//! as a form. Bytes that are not UTF-8 become U+FFFD: use the conventional interface for binary
//! data.

use super::operations::{HTTP, Page, read, scan, write};
use super::problem::{HandlerResult, Problem, json_line};
use super::request::{Parameters, idempotency_key, key, refuse_options};
use crate::client::Consistency;
use crate::client::ListQuery;
use crate::gateway::Context;
use crate::key_text::{decode, encode};
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::stream;
use kvapi::{OpKind, Precondition, TxnOp};
use serde::{Deserialize, Serialize};
use shardlab::kvraft::MAX_SCAN;
use std::borrow::Cow;
use std::sync::Arc;

/// A key with its value, in requests and in replies.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Pair<'a> {
    key: Cow<'a, str>,
    value: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    path: Option<String>,
}

/// The text of a key, and the end of its URL if that differs from the key.
fn names(key: &[u8]) -> (Cow<'_, str>, Option<String>) {
    let path = encode(key);
    (String::from_utf8_lossy(key), (path.as_bytes() != key).then_some(path))
}

impl<'a> Pair<'a> {
    fn of(key: &'a Bytes, value: &'a Bytes) -> Pair<'a> {
        let (key, path) = names(key);
        Pair { key, value: String::from_utf8_lossy(value), path }
    }
}

/// The reply to a write.
#[derive(Serialize)]
struct KeyVersion<'a> {
    key: Cow<'a, str>,
    version: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    path: Option<String>,
}

fn json(body: impl Into<Body>) -> Response {
    let content_type = HeaderValue::from_static("application/json");
    ([(header::CONTENT_TYPE, content_type)], body.into()).into_response()
}

fn written(key: &Bytes, version: u64) -> Response {
    let (key, path) = names(key);
    json(json_line(&KeyVersion { key, version, path }))
}

/// `GET /read`: all keys and values. The node sends them while it reads them. If it cannot read the
/// rest, it breaks off the reply, so that the client notices.
pub async fn read_all(State(context): State<Arc<Context>>, uri: Uri) -> HandlerResult {
    Parameters::of_query(&uri, &[])?;
    let query = |after| ListQuery::new("", after, MAX_SCAN);
    let first = scan(&context, HTTP, query(None)).await?;
    // The first part of the array begins with `[`, each further pair with a comma.
    let parts = stream::try_unfold((Some(first), "["), move |(page, separator)| {
        let context = context.clone();
        async move {
            let Some((items, more)) = page else { return Ok::<_, Problem>(None) };
            let (text, separator) = part(&items, separator, more);
            let last = items.into_iter().next_back().map(|(key, _)| key);
            let next: Option<Page> = match more {
                true => Some(scan(&context, HTTP, query(last)).await?),
                false => None,
            };
            Ok(Some((text, (next, separator))))
        }
    });
    Ok(json(Body::from_stream(parts)))
}

/// Returns a part of the array, and what separates it from the next pair.
fn part(
    items: &[(Bytes, Bytes)],
    mut separator: &'static str,
    more: bool,
) -> (String, &'static str) {
    let mut text = String::new();
    for (key, value) in items {
        text += separator;
        text += json_line(&Pair::of(key, value)).trim_end();
        separator = ",\n";
    }
    if !more {
        text += if separator == "[" { "[]\n" } else { "]\n" };
    }
    (text, separator)
}

/// `GET /read/KEY`
pub async fn read_one(
    State(context): State<Arc<Context>>,
    uri: Uri,
    headers: HeaderMap,
) -> HandlerResult {
    let (key, _) = key(&uri, "/read/", &[])?;
    let (found, validators) = read(&context, HTTP, key.clone(), Consistency::Linearizable).await?;
    if validators.is_unmodified(&headers)? {
        return Ok((StatusCode::NOT_MODIFIED, validators.headers()).into_response());
    }
    let pair = json(json_line(&Pair::of(&key, &found.value.unwrap_or_default())));
    Ok((validators.headers(), pair).into_response())
}

/// Reads a key and a value from JSON or from a form. Only JSON begins with a brace: a form encodes
/// it. So the client need not set a `Content-Type`.
fn pair(body: &Bytes) -> Result<(Bytes, Bytes), Problem> {
    let (key, value): (Bytes, Bytes) = if body.trim_ascii_start().starts_with(b"{") {
        let Pair { key, value, path } = serde_json::from_slice(body)
            .map_err(|error| Problem::invalid(format!("invalid JSON: {error}")))?;
        // A program may write a pair as it has read it, or with another `key`.
        if let Some(key) = path.and_then(|path| decode(&path)).filter(|it| names(it).0 == key) {
            return Ok((key, value.into_owned().into()));
        }
        (key.into_owned().into(), value.into_owned().into())
    } else {
        let form = Parameters::parse(body, &["key", "value"])?;
        (form.require("key")?, form.require("value")?)
    };
    if key.is_empty() { Err(Problem::invalid("`key` is empty")) } else { Ok((key, value)) }
}

/// `POST /write`
pub async fn set(
    State(context): State<Arc<Context>>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> HandlerResult {
    refuse_options(&uri)?;
    let ((key, value), token) = (pair(&body)?, idempotency_key(&headers)?);
    let after = write(&context, HTTP, TxnOp::new(key.clone(), OpKind::set(value)), token).await?;
    Ok(written(&key, after.version))
}

/// `POST /update`
pub async fn update(
    State(context): State<Arc<Context>>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> HandlerResult {
    refuse_options(&uri)?;
    let ((key, value), token) = (pair(&body)?, idempotency_key(&headers)?);
    let op = TxnOp::new(key.clone(), OpKind::set(value)).only_if(Precondition::Present);
    let after =
        write(&context, HTTP, op, token).await.map_err(|problem| match problem.outcome {
            "condition_failed" => Problem::not_found("not executed: the key does not exist"),
            _ => problem,
        })?;
    Ok(written(&key, after.version))
}

/// `GET /delete/KEY`
pub async fn delete(
    State(context): State<Arc<Context>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
) -> HandlerResult {
    // A route for GET also serves HEAD, which programs send to look without an effect.
    if method == Method::HEAD {
        let detail = "HEAD deletes nothing: use DELETE on /v1/kv";
        return Err(Problem::wrong_method("GET", detail));
    }
    let ((key, _), token) = (key(&uri, "/delete/", &[])?, idempotency_key(&headers)?);
    write(&context, HTTP, TxnOp::new(key.clone(), OpKind::Delete), token).await?;
    Ok(written(&key, 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_and_forms_are_distinguished_by_their_first_character() {
        let parse = |text: &'static str| pair(&Bytes::from(text));
        let expected = (Bytes::from("a b"), Bytes::from("{1}"));
        assert_eq!(parse("\n {\"key\":\"a b\",\"value\":\"{1}\"}").unwrap(), expected);
        assert_eq!(parse("key=a+b&value=%7B1%7D").unwrap(), expected);
        for invalid in ["", "{}", "{\"key\":\"a\",\"value\":1}", "key=a", "key=&value=1", "a=b"] {
            assert!(parse(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_byte_and_the_text_of_its_encoding_have_different_names() {
        assert_eq!(names(b"\xff"), (Cow::from("\u{fffd}"), Some("%FF".to_string())));
        assert_eq!(names(b"%FF"), (Cow::from("%FF"), Some("%25FF".to_string())));
    }

    #[test]
    fn the_parts_of_a_listing_are_one_array() {
        let items = [(Bytes::from("a"), Bytes::from("1")), (Bytes::from("b"), Bytes::from("\""))];
        let (first, separator) = part(&items[..1], "[", true);
        let (second, _) = part(&items[1..], separator, false);
        let all: Vec<Pair<'_>> = serde_json::from_str(&(first + &second)).unwrap();
        assert!(all.len() == 2 && all[1].value == "\"");
        assert_eq!(part(&[], "[", false).0, "[]\n");
    }
}
