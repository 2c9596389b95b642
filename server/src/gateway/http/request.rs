//! Reads keys, parameters and conditions from requests. Keys and values can be any bytes, so a URL
//! contains them percent-encoded.

use super::problem::Problem;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, Uri, header};
use bytes::Bytes;
use shardlab::shardkv::MAX_TOKEN;
use std::fmt::Write;

static IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// Returns whether a request changes something. The plain interface deletes with GET.
pub fn has_effect(request: &Request) -> bool {
    !request.method().is_safe() || request.uri().path().starts_with("/delete/")
}

/// Decodes `%XX`. Returns `None` if a `%` is not followed by two hexadecimal digits.
fn decode(text: &[u8]) -> Option<Bytes> {
    let (mut decoded, mut rest) = (Vec::with_capacity(text.len()), text);
    while let [first, after @ ..] = rest {
        rest = after;
        if *first != b'%' {
            decoded.push(*first);
            continue;
        }
        let (digits, after) = rest.split_at_checked(2)?;
        let digit = |at: usize| char::from(digits[at]).to_digit(16);
        decoded.push((digit(0)? * 16 + digit(1)?) as u8);
        rest = after;
    }
    Some(decoded.into())
}

/// Encodes a key as a path contains it: the inverse of the decoding in [`key`].
pub fn encode(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for byte in bytes {
        if byte.is_ascii_alphanumeric() || b"-._~!$&'()*+,;=:@/".contains(byte) {
            text.push(char::from(*byte));
        } else {
            let _ = write!(text, "%{byte:02X}");
        }
    }
    text
}

/// Returns the key after `prefix` in the path. Dots and slashes have no special meaning in a key.
pub fn key(uri: &Uri, prefix: &str) -> Result<Bytes, Problem> {
    let path = uri.path().strip_prefix(prefix).unwrap_or_default();
    decode(path.as_bytes()).ok_or_else(|| Problem::invalid("the path contains an invalid `%`"))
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

/// The condition of a write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Precondition {
    /// `If-None-Match: *`
    Absent,
    /// `If-Match: *`
    Present,
    /// `If-Match: "7"`
    Version(u64),
}

/// Returns the condition of a write.
///
/// # Errors
/// [`Problem`] for every other condition: a write must not ignore it.
pub fn condition(headers: &HeaderMap) -> Result<Option<Precondition>, Problem> {
    let matches = single(headers, header::IF_MATCH)?;
    match (matches, single(headers, header::IF_NONE_MATCH)?) {
        (None, None) => Ok(None),
        (None, Some("*")) => Ok(Some(Precondition::Absent)),
        (Some("*"), None) => Ok(Some(Precondition::Present)),
        (Some(tag), None) => {
            // The quotes are part of an entity tag, but hard to type in a shell.
            let version = tag.strip_prefix('"').and_then(|tag| tag.strip_suffix('"'));
            let version = version.unwrap_or(tag).parse::<u64>().ok().filter(|it| *it > 0);
            let invalid =
                || Problem::invalid(format!("`If-Match` is `{tag}`: use `*` or one `ETag`"));
            version.map(|version| Some(Precondition::Version(version))).ok_or_else(invalid)
        }
        _ => Err(Problem::invalid("use either `If-Match` or `If-None-Match: *`")),
    }
}

/// Refuses a condition where none is supported.
pub fn reject_condition(headers: &HeaderMap, operation: &str) -> Result<(), Problem> {
    match condition(headers)? {
        None => Ok(()),
        Some(_) => Err(Problem::invalid(format!("{operation} cannot have a condition"))),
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

    #[test]
    fn a_path_can_contain_any_key() {
        let all: Vec<u8> = (0..=255).collect();
        for bytes in [&all[..], b"../etc/passwd", b"a/b//c/", b"%2F", "h\u{e9}".as_bytes()] {
            let uri = Uri::try_from(format!("/v1/kv/{}", encode(bytes))).unwrap();
            assert_eq!(key(&uri, "/v1/kv/").unwrap(), bytes);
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

    #[test]
    fn a_condition_is_understood_or_refused() {
        let of = |headers: &[(HeaderName, &'static str)]| {
            let mut map = HeaderMap::new();
            for (name, value) in headers {
                map.append(name.clone(), value.parse().unwrap());
            }
            condition(&map)
        };
        let (if_match, if_none_match) = (header::IF_MATCH, header::IF_NONE_MATCH);
        let valid = [
            (vec![], None),
            (vec![(if_match.clone(), "*")], Some(Precondition::Present)),
            (vec![(if_match.clone(), "\"7\"")], Some(Precondition::Version(7))),
            (vec![(if_match.clone(), "7")], Some(Precondition::Version(7))),
            (vec![(if_none_match.clone(), "*")], Some(Precondition::Absent)),
        ];
        for (headers, expected) in valid {
            assert_eq!(of(&headers).unwrap(), expected, "{headers:?}");
        }
        for (name, value) in [
            (&if_match, "\"0\""),
            (&if_match, "W/\"7\""),
            (&if_match, "\"7\", \"8\""),
            (&if_none_match, "\"7\""),
        ] {
            assert!(of(&[(name.clone(), value)]).is_err(), "{name}: {value}");
        }
        assert!(of(&[(if_match.clone(), "*"), (if_none_match, "*")]).is_err());
        assert!(of(&[(if_match.clone(), "7"), (if_match, "7")]).is_err());
    }
}
