//! The patterns of `KEYS` and `SCAN`: `*`, `?`, `[a-c]`, `[^a]` and `\`.
//!
//! Glob crates match paths, and reject the unfinished patterns that Redis accepts.

use super::reply::ErrorLine;
use bytes::Bytes;
use kvapi::MAX_KEY;

enum GlobPart {
    Star,
    Literal(u8),
    /// One byte of a set, which has a bit for each byte.
    Class([u64; 4]),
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
                [b'?', rest @ ..] => (GlobPart::Class([u64::MAX; 4]), rest),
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

    /// [`Glob::matches`] compares each byte of a key at most this often.
    pub fn steps_per_byte(&self) -> usize {
        self.parts.iter().skip_while(|part| !matches!(part, GlobPart::Star)).count().max(1)
    }

    /// After a mismatch, only the last star takes more bytes: it can take any bytes that an earlier
    /// star could. So the time is not exponential.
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
                Some(GlobPart::Class(set)) => set[usize::from(byte / 64)] >> (byte % 64) & 1 == 1,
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
    let mut set = [0_u64; 4];
    loop {
        let range;
        (range, pattern) = match pattern {
            [b'\\', byte, rest @ ..] => (*byte..=*byte, rest),
            [b']', rest @ ..] | rest @ [] => {
                return (
                    GlobPart::Class(if is_negated { set.map(|bits| !bits) } else { set }),
                    rest,
                );
            }
            [from, b'-', to, rest @ ..] => (*from.min(to)..=*from.max(to), rest),
            [byte, rest @ ..] => (*byte..=*byte, rest),
        };
        range.for_each(|byte| set[usize::from(byte / 64)] |= 1 << (byte % 64));
    }
}
