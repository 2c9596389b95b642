//! Refuses a request with a header that would change its meaning, but that its path does not
//! honour. All requests to a cluster or a ring pass here, so a new path ignores none by accident.

use super::problem::Problem;
use super::request::{has_effect, refuse_options};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use base64::prelude::{BASE64_STANDARD, Engine};
use sha2::{Digest, Sha256, Sha512};

/// The elements of a header that is a list.
fn elements<'a>(headers: &'a HeaderMap, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let lists = headers.get_all(name).into_iter().map(|list| list.to_str().unwrap_or("?"));
    lists.flat_map(|list| list.split(',')).map(str::trim).filter(|element| !element.is_empty())
}

/// Returns why a request is refused.
pub fn check(request: &Request) -> Result<(), Problem> {
    if request.uri().path() == "/v1/control" && has_effect(request) {
        refuse_options(request.uri())?;
    }
    request.headers().keys().try_for_each(|name| {
        let Some(advice) = objection(request, name) else { return Ok(()) };
        let detail = format!("not executed: cannot honour `{name}`: {advice}");
        Err(match *name {
            header::CONTENT_ENCODING => {
                let accepted = (header::ACCEPT_ENCODING, HeaderValue::from_static("identity"));
                Problem::refused(StatusCode::UNSUPPORTED_MEDIA_TYPE, detail)
                    .with_headers(HeaderMap::from_iter([accepted]))
            }
            header::EXPECT => Problem::refused(StatusCode::EXPECTATION_FAILED, detail),
            _ => Problem::invalid(detail),
        })
    })
}

/// `None` if the path honours the header, or if the reply is correct without it.
fn objection(request: &Request, name: &HeaderName) -> Option<&'static str> {
    let (headers, path, name) = (request.headers(), request.uri().path(), name.as_str());
    let is_only = |value| elements(headers, name).all(|it| it.eq_ignore_ascii_case(value));
    let (writes, is_ring) = (has_effect(request), path.starts_with("/v1/ring/"));
    let has_value = [Method::PUT, Method::POST].contains(request.method());
    let has_tags = path.starts_with("/v1/kv/") || path.starts_with("/read/");
    let no_tags = match is_ring {
        true => "a ring has no conditions; `Ring-Context` says which values a write replaces",
        false => "use conditions with /v1/kv/KEY",
    };
    let no_dates = "the store keeps no dates; a key of a cluster has an `ETag` for `If-Match`";
    Some(match name {
        "if-match" if !has_tags && (writes || !is_only("*")) => no_tags,
        "if-none-match" if !has_tags && (writes || is_only("*")) => no_tags,
        // A tag takes precedence over a date (RFC 9110, §13.2.2). Without dates, a server ignores
        // this header (§13.1.4), but a write would then replace what its client wants to keep.
        "if-unmodified-since" if writes && !headers.contains_key(header::IF_MATCH) => no_dates,
        "if" => "the conditions of WebDAV are not supported",
        "range" | "if-range" | "x-update-range" if writes => {
            "a write cannot change a part of a value; send the whole value"
        }
        "content-encoding" if has_value && !elements(headers, name).all(is_identity) => {
            "the store would forget the encoding; omit the header to store the bytes as they are"
        }
        "transfer-encoding" if !is_only("chunked") => "only `chunked` is supported",
        "expect" if !is_only("100-continue") => "only `100-continue` is supported",
        "x-http-method-override" | "x-http-method" | "x-method-override"
            if !is_only(request.method().as_str()) =>
        {
            "send the request with that method"
        }
        "idempotency-key" if writes && (is_ring || path == "/v1/control") => {
            "only a cluster recognizes a repetition, and only that of a write to a key"
        }
        "ring-context" if writes && !is_ring => "this is no key of a ring; use `If-Match`",
        _ => return None,
    })
}

/// Whether a content coding leaves the bytes as they are. Some clients name a charset instead, or
/// a transfer encoding of mail.
fn is_identity(coding: &str) -> bool {
    let coding = coding.to_ascii_lowercase().replace(['-', '_'], "");
    let families = ["utf", "iso8859", "latin", "windows125", "cp125", "koi8", "euc", "gb"];
    matches!(&*coding, "identity" | "none" | "binary" | "7bit" | "8bit")
        || matches!(&*coding, "ascii" | "usascii" | "shiftjis" | "big5")
        || families.into_iter().any(|family| coding.starts_with(family))
}

/// Refuses a write whose `Content-Range` does not say that its `length` bytes are the whole value.
pub fn check_content_range(request: &Request, length: usize) -> Result<(), Problem> {
    let is_whole = |range: &str| {
        length > 0 && range.eq_ignore_ascii_case(&format!("bytes 0-{}/{length}", length - 1))
    };
    if !has_effect(request) || elements(request.headers(), "content-range").all(is_whole) {
        return Ok(());
    }
    Err(Problem::invalid("not executed: cannot honour `content-range`: send the whole value"))
}

/// Verifies the checksums that a client has sent for a body (RFC 9530, 3230 and 1864). These allow
/// a server to ignore an algorithm that it does not know.
pub fn check_digests(headers: &HeaderMap, body: &[u8]) -> Result<(), Problem> {
    for name in ["content-digest", "repr-digest", "digest", "content-md5"] {
        // Only the first known algorithm counts, so a long header costs no further passes.
        let is_intact = elements(headers, name).find_map(|element| {
            let (algorithm, expected) =
                if name == "content-md5" { ("md5", element) } else { element.split_once('=')? };
            let found = match &*algorithm.to_ascii_lowercase() {
                "sha-256" => Sha256::digest(body).to_vec(),
                "sha-512" => Sha512::digest(body).to_vec(),
                "md5" => md5::compute(body).to_vec(),
                _ => return None,
            };
            // Some clients send what `md5sum` prints.
            let expected = expected.trim_matches(':');
            Some(
                BASE64_STANDARD.encode(&found) == expected
                    || hex::encode(&found).eq_ignore_ascii_case(expected),
            )
        });
        if is_intact == Some(false) {
            let detail = format!("not executed: `{name}` does not match the body");
            return Err(Problem::invalid(detail));
        }
    }
    Ok(())
}
