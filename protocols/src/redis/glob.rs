//! The patterns of `KEYS` and `SCAN`: `*`, `?`, `[a-c]`, `[^a]` and `\`.
//!
//! Glob crates match paths, and reject the unfinished patterns that Redis accepts.

use super::reply::ErrorLine;
use bytes::Bytes;
use kvapi::MAX_KEY;
use std::ops::RangeInclusive;

enum GlobPart {
    Star,
    Literal(u8),
    /// One byte that is in a range or, if negated, in none.
    Class {
        ranges: Vec<RangeInclusive<u8>>,
        is_negated: bool,
    },
}

pub struct Glob {
    parts: Vec<GlobPart>,
}

impl Glob {
    /// Fails if the pattern is so long that matching could be slow.
    pub fn new(mut pattern: &[u8]) -> Result<Glob, ErrorLine> {
        if pattern.len() > MAX_KEY {
            return Err(ErrorLine::too_large("pattern", MAX_KEY, "bytes"));
        }
        let mut parts = Vec::new();
        loop {
            let part;
            (part, pattern) = match pattern {
                [] => return Ok(Glob { parts }),
                [b'*', rest @ ..] => (GlobPart::Star, rest),
                [b'?', rest @ ..] => (GlobPart::Class { ranges: vec![], is_negated: true }, rest),
                [b'[', b'^', rest @ ..] => class(rest, true),
                [b'[', rest @ ..] => class(rest, false),
                [b'\\', byte, rest @ ..] | [byte, rest @ ..] => (GlobPart::Literal(*byte), rest),
            };
            parts.push(part);
        }
    }

    /// All matching keys start with these bytes.
    pub fn prefix(&self) -> Bytes {
        let literal = |part: &GlobPart| match part {
            GlobPart::Literal(byte) => Some(*byte),
            _ => None,
        };
        self.parts.iter().map_while(literal).collect()
    }

    /// Takes time proportional to the product of both lengths at most. After a mismatch, only the
    /// last star needs to take more bytes: it can take whatever an earlier star could.
    pub fn matches(&self, key: &[u8]) -> bool {
        // In Redis, `*` matches the empty key, but `**` does not.
        if key.is_empty() {
            return matches!(self.parts[..], [] | [GlobPart::Star]);
        }
        let (mut part, mut at, mut after_star) = (0, 0, None);
        while let Some(byte) = key.get(at) {
            let fits = match self.parts.get(part) {
                Some(GlobPart::Star) => {
                    part += 1;
                    after_star = Some((part, at));
                    continue;
                }
                Some(GlobPart::Literal(literal)) => literal == byte,
                Some(GlobPart::Class { ranges, is_negated }) => {
                    ranges.iter().any(|range| range.contains(byte)) != *is_negated
                }
                None => false,
            };
            if fits {
                (part, at) = (part + 1, at + 1);
            } else if let Some((next_part, start)) = &mut after_star {
                *start += 1;
                (part, at) = (*next_part, *start);
            } else {
                return false;
            }
        }
        self.parts[part..].iter().all(|part| matches!(part, GlobPart::Star))
    }
}

/// Parses a class up to its `]` or to the end of the pattern, and returns the rest of the pattern.
fn class(mut pattern: &[u8], is_negated: bool) -> (GlobPart, &[u8]) {
    let mut ranges = Vec::new();
    loop {
        let range;
        (range, pattern) = match pattern {
            [b'\\', byte, rest @ ..] => (*byte..=*byte, rest),
            [b']', rest @ ..] | rest @ [] => return (GlobPart::Class { ranges, is_negated }, rest),
            [from, b'-', to, rest @ ..] => (*from.min(to)..=*from.max(to), rest),
            [byte, rest @ ..] => (*byte..=*byte, rest),
        };
        ranges.push(range);
    }
}
