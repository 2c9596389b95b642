//! Entity tags, and the conditions and ranges of a request for one key (RFC 9110, §13 and §14).
//!
//! A condition names a version or an entity tag. Both are numbers, because programs parse them. A
//! version starts again with each new key, and a tag never repeats.

use super::problem::Problem;
use super::request::single;
use crate::client::{ENTITY_TAGS, Incarnation, entity_tag};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use kvapi::Precondition;
use std::ops::Range;

const FIRST_TAG: u64 = ENTITY_TAGS.start;
static VERSION: HeaderName = HeaderName::from_static("shardlab-version");

/// What a condition can say about a key. The default stands for an absent key.
#[derive(Clone, Copy, Debug, Default)]
pub struct Validators {
    pub version: u64,
    pub tag: u64,
}

impl Validators {
    pub fn new(incarnation: Incarnation, version: u64, value_revision: u64) -> Validators {
        Validators { version, tag: entity_tag(incarnation, value_revision) }
    }

    /// Without the revision, only the version can serve as the tag.
    pub fn of_version(version: u64) -> Validators {
        Validators { version, tag: version }
    }

    pub fn headers(self) -> HeaderMap {
        if self.version == 0 {
            return HeaderMap::new();
        }
        let tag = HeaderValue::try_from(format!("\"{}\"", self.tag)).expect("digits are valid");
        HeaderMap::from_iter([(header::ETAG, tag), (VERSION.clone(), self.version.into())])
    }

    fn matches(self, tag: &str) -> bool {
        tag == "*" || number(tag).is_some_and(|it| it == self.tag || it == self.version)
    }

    /// Whether a header with a list of tags names the key; `None` if there is no such header.
    fn is_listed(self, headers: &HeaderMap, name: HeaderName) -> Option<bool> {
        // Only this header compares weakly (§13.1.2).
        let weak = if name == header::IF_NONE_MATCH { "W/" } else { "" };
        let lists = headers.get_all(&name).iter().flat_map(HeaderValue::to_str);
        let mut tags = lists.flat_map(|list| list.split(',')).map(str::trim);
        let is_listed = tags.any(|tag| self.matches(tag.strip_prefix(weak).unwrap_or(tag)));
        headers.contains_key(name).then_some(is_listed)
    }

    /// Returns whether the client of a read already has the value.
    ///
    /// # Errors
    /// [`Problem`] if `If-Match` does not hold.
    pub fn is_unmodified(self, headers: &HeaderMap) -> Result<bool, Problem> {
        if self.is_listed(headers, header::IF_MATCH) == Some(false) {
            return Err(self.mismatch());
        }
        Ok(self.is_listed(headers, header::IF_NONE_MATCH) == Some(true))
    }

    /// The reply to a request whose condition does not hold.
    pub fn mismatch(self) -> Problem {
        Problem::condition_failed(self.version).with_headers(self.headers())
    }

    /// The bytes that a read wants of a value with this length. `None` stands for the whole value,
    /// which is also the answer to several ranges or another unit (§14.2).
    ///
    /// # Errors
    /// [`Problem`] if the range is invalid, or has no byte of the value.
    pub fn range(
        self,
        headers: &HeaderMap,
        length: usize,
    ) -> Result<Option<Range<usize>>, Problem> {
        let range = single(headers, header::RANGE)?.and_then(|it| it.strip_prefix("bytes="));
        let Some(range) = range.filter(|it| !it.contains(',') && length > 0) else {
            return Ok(None);
        };
        if single(headers, header::IF_RANGE)?.is_some_and(|tag| number(tag) != Some(self.tag)) {
            return Ok(None);
        }
        let parse = || match range.split_once('-')? {
            ("", count) => Some(length.saturating_sub(count.parse().ok()?)..length),
            (first, "") => Some(first.parse().ok()?..length),
            (first, last) => Some(first.parse().ok()?..(length - 1).min(last.parse().ok()?) + 1),
        };
        parse().filter(|range| !range.is_empty()).map(Some).ok_or_else(|| {
            let detail = format!("`{range}` is no range within the {length} bytes of the value");
            let size = (header::CONTENT_RANGE, content_range("*", length));
            Problem::refused(StatusCode::RANGE_NOT_SATISFIABLE, detail)
                .with_headers(HeaderMap::from_iter([size]))
        })
    }
}

pub fn content_range(range: &str, length: usize) -> HeaderValue {
    HeaderValue::try_from(format!("bytes {range}/{length}")).expect("digits are valid")
}

/// The quotes are part of an entity tag, but hard to type in a shell.
fn number(tag: &str) -> Option<u64> {
    let unquoted = tag.strip_prefix('"').and_then(|tag| tag.strip_suffix('"'));
    unquoted.unwrap_or(tag).parse().ok().filter(|number| *number > 0)
}

/// The condition that a key has this entity tag or version.
pub fn tag_condition(tag: u64) -> Precondition {
    tag.checked_sub(FIRST_TAG).map_or(Precondition::Version(tag), Precondition::ValueRevision)
}

/// Returns the condition of a write. A [`Precondition::ValueRevision`] contains a unique: see
/// [`Incarnation::resolve_uniques`].
///
/// # Errors
/// [`Problem`] for a condition that the store cannot test at the instant of the write.
pub fn write_condition(headers: &HeaderMap) -> Result<Precondition, Problem> {
    match (single(headers, header::IF_MATCH)?, single(headers, header::IF_NONE_MATCH)?) {
        (None, None) => Ok(Precondition::Always),
        (None, Some("*")) => Ok(Precondition::Absent),
        (Some("*"), None) => Ok(Precondition::Present),
        (Some(tag), None) => match number(tag) {
            Some(tag) => Ok(tag_condition(tag)),
            None => Err(Problem::invalid(format!("`If-Match` is `{tag}`: use `*` or one `ETag`"))),
        },
        _ => Err(Problem::invalid("use either `If-Match` or `If-None-Match: *`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_is_understood_or_refused() {
        let of = |headers: &[(HeaderName, &'static str)]| {
            let mut map = HeaderMap::new();
            for (name, value) in headers {
                map.append(name.clone(), value.parse().unwrap());
            }
            write_condition(&map)
        };
        let (if_match, if_none_match) = (header::IF_MATCH, header::IF_NONE_MATCH);
        let valid = [
            (vec![], Precondition::Always),
            (vec![(if_match.clone(), "*")], Precondition::Present),
            (vec![(if_match.clone(), "\"7\"")], Precondition::Version(7)),
            (vec![(if_match.clone(), "7")], Precondition::Version(7)),
            (vec![(if_none_match.clone(), "*")], Precondition::Absent),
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
