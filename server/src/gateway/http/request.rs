//! Reads keys and parameters from requests. Keys and values can be any bytes, so a URL contains
//! them percent-encoded.

use super::problem::Problem;
use crate::key_text::{PATHLESS, decode_percents as decode};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, StatusCode, Uri};
use bytes::Bytes;
use shardlab::shardkv::MAX_TOKEN;

static IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// Returns whether a request changes something. The plain interface deletes with GET.
pub fn has_effect(request: &Request) -> bool {
    !request.method().is_safe() || request.uri().path().starts_with("/delete/")
}

/// Returns the key that a URL names after `route`, if any, and the `known` parameters.
pub fn optional_key(
    uri: &Uri,
    route: &str,
    known: &[&str],
) -> Result<(Option<Bytes>, Parameters), Problem> {
    let path = uri.path().strip_prefix(route).unwrap_or_default();
    if !path.is_empty() {
        let invalid = || Problem::invalid("the path contains an invalid `%`");
        let key = decode(path.as_bytes()).ok_or_else(invalid)?;
        return Ok((Some(key), Parameters::of_query(uri, known)?));
    }
    let parameters = Parameters::of_query(uri, &[known, &["key"]].concat())?;
    match parameters.get("key").cloned() {
        // Otherwise a program that adds `?append` to the URL would reach another key.
        Some(key) if !PATHLESS.contains(&&key[..]) => Err(Problem::invalid(
            "`key` is only for `.`, `..` and the empty key: put other keys into the path, and add \
             parameters with `&`",
        )),
        key => Ok((key, parameters)),
    }
}

/// Like [`optional_key`], for a request that needs a key.
pub fn key(uri: &Uri, route: &str, known: &[&str]) -> Result<(Bytes, Parameters), Problem> {
    let (key, parameters) = optional_key(uri, route, known)?;
    let missing = || Problem::refused(StatusCode::NOT_FOUND, "the path names no key");
    Ok((key.ok_or_else(missing)?, parameters))
}

/// The parameters of a query or of a form.
#[derive(Debug)]
pub struct Parameters(Vec<(Bytes, Bytes)>);

impl Parameters {
    /// Parses `name=value&name=value`. A parameter without `=` has an empty value.
    ///
    /// # Errors
    /// [`Problem`] if a name is not in `known` or is repeated: the client should notice a mistake.
    pub fn parse(text: &[u8], known: &[&str]) -> Result<Parameters, Problem> {
        let mut parameters: Vec<(Bytes, Bytes)> = Vec::new();
        for part in text.split(|byte| *byte == b'&').filter(|part| !part.is_empty()) {
            let equals = part.iter().position(|byte| *byte == b'=');
            let (name, value) = part.split_at(equals.unwrap_or(part.len()));
            // In a query and in a form, `+` stands for a space.
            let spaced = |text: &[u8]| -> Vec<u8> {
                text.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }).collect()
            };
            let value = decode(&spaced(value.strip_prefix(b"=").unwrap_or_default()));
            let (Some(name), Some(value)) = (decode(&spaced(name)), value) else {
                return Err(Problem::invalid("a parameter contains an invalid `%`"));
            };
            let described = String::from_utf8_lossy(&name).into_owned();
            if !known.iter().any(|known| known.as_bytes() == name) {
                let known = if known.is_empty() { "none".into() } else { known.join(", ") };
                return Err(Problem::invalid(format!(
                    "unknown parameter `{described}`: this request accepts {known}"
                )));
            }
            if parameters.iter().any(|(other, _)| *other == name) {
                return Err(Problem::invalid(format!("the parameter `{described}` is repeated")));
            }
            parameters.push((name, value));
        }
        Ok(Parameters(parameters))
    }

    /// Parses the query of a request.
    pub fn of_query(uri: &Uri, known: &[&str]) -> Result<Parameters, Problem> {
        Parameters::parse(uri.query().unwrap_or_default().as_bytes(), known)
    }

    pub fn get(&self, name: &str) -> Option<&Bytes> {
        self.0.iter().find(|(known, _)| *known == name.as_bytes()).map(|(_, value)| value)
    }

    /// Returns a parameter that must be present.
    pub fn require(&self, name: &str) -> Result<Bytes, Problem> {
        self.get(name).cloned().ok_or_else(|| Problem::invalid(format!("`{name}` is missing")))
    }
}

/// The first words of the names of parameters with which a client asks for another kind of write.
const WRITE_OPTIONS: &str = "absent append cas create delete dry dryrun etag ex expect \
    expire expires expiry exptime flags idempotency if key lease nx offset prev prevexist \
    previndex prevvalue px range revision ttl value version xx";

/// For a write that takes no parameters. Refuses those that would change its meaning, and ignores
/// the others, such as the `_` with which libraries bypass caches.
pub fn refuse_options(uri: &Uri) -> Result<(), Problem> {
    for part in uri.query().unwrap_or_default().split('&') {
        let name = part.split_once('=').map_or(part, |(name, _)| name);
        let decoded = decode(name.as_bytes()).unwrap_or_default();
        let word = decoded.split(|byte| b"-_".contains(byte)).next().unwrap_or_default();
        if WRITE_OPTIONS.split(' ').any(|option| word.eq_ignore_ascii_case(option.as_bytes())) {
            let detail = format!("not executed: cannot honour the parameter `{name}`");
            return Err(Problem::invalid(detail));
        }
    }
    Ok(())
}

/// Returns the value of a header that may occur once.
pub fn single(headers: &HeaderMap, name: HeaderName) -> Result<Option<&str>, Problem> {
    let mut values = headers.get_all(&name).iter();
    match (values.next(), values.next()) {
        (None, _) => Ok(None),
        (Some(value), None) => match value.to_str() {
            Ok(value) => Ok(Some(value.trim())),
            Err(_) => Err(Problem::invalid(format!("`{name}` must be printable ASCII"))),
        },
        _ => Err(Problem::invalid(format!("`{name}` is repeated"))),
    }
}

/// Returns the `Idempotency-Key` of a write.
pub fn idempotency_key(headers: &HeaderMap) -> Result<Option<Bytes>, Problem> {
    let Some(key) = single(headers, IDEMPOTENCY_KEY.clone())? else { return Ok(None) };
    if key.is_empty() || key.len() > MAX_TOKEN {
        let detail = format!("`Idempotency-Key` must have 1 to {MAX_TOKEN} characters");
        return Err(Problem::invalid(detail));
    }
    Ok(Some(Bytes::copy_from_slice(key.as_bytes())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key_text::encode;

    #[test]
    fn a_path_can_contain_any_key() {
        let all: Vec<u8> = (0..=255).collect();
        for bytes in
            [&all[..], b"../etc/passwd", b"a/b//c/", b"%2F", b"..", b"", "h\u{e9}".as_bytes()]
        {
            let uri = Uri::try_from(format!("/v1/kv/{}", encode(bytes))).unwrap();
            assert_eq!(key(&uri, "/v1/kv/", &[]).unwrap().0, bytes);
        }
        for invalid in ["%", "%1", "%zz", "%+1", "a%%41"] {
            assert_eq!(decode(invalid.as_bytes()), None, "{invalid}");
        }
    }

    #[test]
    fn parameters_are_decoded_and_mistakes_are_reported() {
        let parse = |text: &str| Parameters::parse(text.as_bytes(), &["key", "value"]);
        let found = parse("key=a%26b+c&value").unwrap();
        assert_eq!(found.get("key").unwrap(), "a&b c");
        assert_eq!(found.require("value").unwrap(), "");
        assert!(parse("").unwrap().require("key").is_err());
        for invalid in ["keys=1", "key=1&key=2", "key=%f", "key=1&k%65y=2"] {
            assert!(parse(invalid).is_err(), "{invalid}");
        }
    }
}
