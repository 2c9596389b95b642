//! The parser of requests: arrays of bulk strings, and inline commands.
//!
//! The decoder of `redis-protocol` does not fit a server. It accepts nested frames of any depth,
//! starts again whenever more input arrives, and has neither inline commands nor the errors of
//! Redis. This parser keeps its position, and discards a request that is too large as it arrives.

use super::reply::ErrorLine;
use bytes::{Buf, BytesMut};
use kvapi::{MAX_BATCH_BYTES, MAX_BATCH_OPS, MAX_VALUE};

/// The longest inline command or length line, as in Redis.
const MAX_LINE: usize = 64 << 10;
/// Enough for the largest `MSET`, and for a `DEL` that fills 8 transactions. Each key becomes
/// an operation of about 100 bytes, so more would outweigh the largest request.
const MAX_ARGUMENTS: usize = 1 + 8 * MAX_BATCH_OPS;
/// Redis treats a longer bulk string as a protocol error.
const MAX_BULK: i64 = 512 << 20;
/// The limits of Redis for a client that has not authenticated.
const MAX_ANONYMOUS_ARGUMENTS: i64 = 10;
const MAX_ANONYMOUS_BULK: i64 = 16 << 10;
/// Between requests, a connection keeps a buffer of at most this size.
const IDLE_CAPACITY: usize = 16 << 10;

/// The words of a request, including the name of the command.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RequestWords {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl RequestWords {
    /// Passes the words to `action`. Allocates only for a long request.
    pub fn with<T>(&self, action: impl FnOnce(&[&[u8]]) -> T) -> T {
        let starts = std::iter::once(&0).chain(&self.ends);
        let words = starts.zip(&self.ends).map(|(start, end)| &self.bytes[*start..*end]);
        let mut few: [&[u8]; 8] = [&[]; 8];
        let Some(few) = few.get_mut(..self.ends.len()) else {
            return action(&words.collect::<Vec<_>>());
        };
        few.iter_mut().zip(words).for_each(|(place, word)| *place = word);
        action(few)
    }

    /// The memory that a copy needs, in bytes.
    pub fn size(&self) -> usize {
        self.bytes.len() + size_of_val(&self.ends[..])
    }

    fn end_word(&mut self) {
        self.ends.push(self.bytes.len());
    }

    fn clear(&mut self) {
        if self.size() > IDLE_CAPACITY {
            *self = RequestWords::default();
        }
        self.bytes.clear();
        self.ends.clear();
    }
}

/// What the parser has found.
pub enum ParsedRequest<'a> {
    /// At least one word.
    Words(&'a RequestWords),
    /// The parser has discarded the request. The connection can continue.
    TooLarge,
    /// The connection must end, because the start of the next request is unknown.
    Malformed(&'a ErrorLine),
}

#[derive(Default)]
enum ParserState {
    #[default]
    Start,
    /// Before the length of a bulk string. `words` counts it and the later ones.
    Length {
        words: usize,
    },
    /// In a bulk string. `bytes` includes the two bytes that end it.
    Bulk {
        words: usize,
        bytes: usize,
    },
    Complete,
    Malformed(ErrorLine),
}

/// Finds the requests in the bytes of one client, however they are split.
#[derive(Default)]
pub struct RequestParser {
    state: ParserState,
    words: RequestWords,
    is_too_large: bool,
    /// The current line does not end in this many bytes at the start of the input.
    searched: usize,
}

impl RequestParser {
    /// Consumes input up to the end of a request; `None` if it needs more. Returns the same request
    /// until [`RequestParser::finish`] is called.
    pub fn parse(&mut self, input: &mut BytesMut, is_anonymous: bool) -> Option<ParsedRequest<'_>> {
        loop {
            let next = match self.state {
                ParserState::Start if *input.first()? == b'*' => self.count(input, is_anonymous),
                ParserState::Start => self.inline(input),
                ParserState::Length { words } => self.length(input, words, is_anonymous),
                ParserState::Bulk { words, bytes } => Ok(self.bulk(input, words, bytes)),
                ParserState::Complete | ParserState::Malformed(_) => break,
            };
            self.state = next.unwrap_or_else(|error| Some(ParserState::Malformed(error)))?;
        }
        Some(match &self.state {
            ParserState::Malformed(error) => ParsedRequest::Malformed(error),
            _ if self.is_too_large => ParsedRequest::TooLarge,
            _ => ParsedRequest::Words(&self.words),
        })
    }

    /// Forgets the current request.
    pub fn finish(&mut self) {
        self.state = ParserState::Start;
        self.is_too_large = false;
        self.words.clear();
    }

    /// The position of the byte that ends the line; `None` if it has not arrived.
    fn line_end(&mut self, input: &[u8], end: u8, what: &str) -> Result<Option<usize>, ErrorLine> {
        let unsearched = &input[self.searched..input.len().min(MAX_LINE + 1)];
        // Redis does not search beyond a zero byte, so a line that contains one never ends.
        let found = unsearched.iter().position(|byte| *byte == end || *byte == 0);
        self.searched += found.unwrap_or(unsearched.len());
        if input.get(self.searched) == Some(&end) && self.searched <= MAX_LINE {
            Ok(Some(self.searched))
        } else if input.len() > MAX_LINE {
            Err(malformed(&format!("too big {what}")))
        } else {
            Ok(None)
        }
    }

    /// Consumes a line such as `$5\r\n`, and returns its first byte and its number. Like Redis, the
    /// parser does not check the byte after `\r`.
    fn header(
        &mut self,
        input: &mut BytesMut,
        what: &str,
    ) -> Result<Option<(u8, Option<i64>)>, ErrorLine> {
        let end = self.line_end(input, b'\r', what)?.filter(|end| end + 2 <= input.len());
        let Some(end) = end else { return Ok(None) };
        let header = (input[0], input.get(1..end).and_then(integer));
        input.advance(end + 2);
        self.searched = 0;
        Ok(Some(header))
    }

    fn count(&mut self, input: &mut BytesMut, is_anonymous: bool) -> ParserStep {
        let Some((_, count)) = self.header(input, "mbulk count string")? else { return Ok(None) };
        match count.filter(|count| *count <= i32::MAX.into()) {
            None => Err(malformed("invalid multibulk length")),
            Some(..=0) => Ok(Some(ParserState::Start)),
            Some(count) if is_anonymous && count > MAX_ANONYMOUS_ARGUMENTS => {
                Err(malformed("unauthenticated multibulk length"))
            }
            Some(count) => {
                self.is_too_large = count as usize > MAX_ARGUMENTS;
                Ok(Some(ParserState::Length { words: count as usize }))
            }
        }
    }

    fn length(&mut self, input: &mut BytesMut, words: usize, is_anonymous: bool) -> ParserStep {
        let Some((kind, len)) = self.header(input, "bulk count string")? else { return Ok(None) };
        if kind != b'$' {
            return Err(ErrorLine::quoting(
                "ERR Protocol error: expected '$', got '",
                &[kind],
                "'",
            ));
        }
        match len.filter(|len| (0..=MAX_BULK).contains(len)) {
            None => Err(malformed("invalid bulk length")),
            Some(len) if is_anonymous && len > MAX_ANONYMOUS_BULK => {
                Err(malformed("unauthenticated bulk length"))
            }
            Some(len) => {
                let len = len as usize;
                self.is_too_large |=
                    len > MAX_VALUE || self.words.bytes.len() + len > MAX_BATCH_BYTES;
                Ok(Some(ParserState::Bulk { words, bytes: len + 2 }))
            }
        }
    }

    /// Like Redis, the parser does not check the two bytes that end a bulk string.
    fn bulk(&mut self, input: &mut BytesMut, words: usize, bytes: usize) -> Option<ParserState> {
        if input.is_empty() {
            return None;
        }
        let taken = bytes.min(input.len());
        if !self.is_too_large {
            self.words.bytes.extend_from_slice(&input[..taken.min(bytes.saturating_sub(2))]);
            if taken == bytes {
                self.words.end_word();
            }
        }
        input.advance(taken);
        Some(match (words, bytes - taken) {
            (1, 0) => ParserState::Complete,
            (_, 0) => ParserState::Length { words: words - 1 },
            (_, bytes) => ParserState::Bulk { words, bytes },
        })
    }

    fn inline(&mut self, input: &mut BytesMut) -> ParserStep {
        let Some(end) = self.line_end(input, b'\n', "inline request")? else { return Ok(None) };
        let line = input[..end].strip_suffix(b"\r").unwrap_or(&input[..end]);
        split(line, &mut self.words).ok_or_else(|| malformed("unbalanced quotes in request"))?;
        input.advance(end + 1);
        self.searched = 0;
        self.is_too_large = self.words.ends.len() > MAX_ARGUMENTS;
        Ok(Some(if self.words.ends.is_empty() {
            ParserState::Start
        } else {
            ParserState::Complete
        }))
    }
}

/// The next state of the parser; `None` if it needs more input.
type ParserStep = Result<Option<ParserState>, ErrorLine>;

fn malformed(reason: &str) -> ErrorLine {
    format!("ERR Protocol error: {reason}").into()
}

/// White space in C, which includes the vertical tab.
fn is_space(byte: &u8) -> bool {
    byte.is_ascii_whitespace() || *byte == 0x0b
}

/// Splits an inline command into words; `None` if its quotes are wrong.
fn split(mut line: &[u8], words: &mut RequestWords) -> Option<()> {
    while let Some(start) = line.iter().position(|byte| !is_space(byte)) {
        line = &line[start..];
        let end = line.iter().position(|byte| b" \t\r\"'".contains(byte)).unwrap_or(line.len());
        words.bytes.extend_from_slice(&line[..end]);
        line = &line[end..];
        if let [quote @ (b'"' | b'\''), rest @ ..] = line {
            line = unquote(rest, *quote, &mut words.bytes)?;
            if !line.first().is_none_or(is_space) {
                return None;
            }
        }
        words.end_word();
    }
    Some(())
}

/// Appends the text up to the closing quote to `word`, and returns the text after that quote.
fn unquote<'a>(mut text: &'a [u8], quote: u8, word: &mut Vec<u8>) -> Option<&'a [u8]> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16).map(|digit| digit as u8);
    loop {
        let (byte, len) = match (quote, text) {
            (_, []) => return None,
            (b'"', [b'\\', b'x', high, low, ..]) if digit(high).and(digit(low)).is_some() => {
                (digit(high)? << 4 | digit(low)?, 4)
            }
            (b'"', [b'\\', b'n', ..]) => (b'\n', 2),
            (b'"', [b'\\', b'r', ..]) => (b'\r', 2),
            (b'"', [b'\\', b't', ..]) => (b'\t', 2),
            (b'"', [b'\\', b'b', ..]) => (0x08, 2),
            (b'"', [b'\\', b'a', ..]) => (0x07, 2),
            (b'"', [b'\\', byte, ..]) | (_, [b'\\', byte @ b'\'', ..]) => (*byte, 2),
            (_, [byte, rest @ ..]) if *byte == quote => return Some(rest),
            (_, [byte, ..]) => (*byte, 1),
        };
        word.push(byte);
        text = &text[len..];
    }
}

/// Parses the shortest decimal form of a number. Redis accepts no other.
fn integer(text: &[u8]) -> Option<i64> {
    match text {
        [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..] => {
            str::from_utf8(text).ok()?.parse().ok()
        }
        _ => None,
    }
}

pub const NOT_AN_INTEGER: &str = "ERR value is not an integer or out of range";
pub const SYNTAX_ERROR: &str = "ERR syntax error";

/// Parses an argument that must be a number.
pub fn integer_argument(word: &[u8]) -> Result<i64, ErrorLine> {
    integer(word).ok_or_else(|| NOT_AN_INTEGER.into())
}

/// The bytes before the first zero byte. Redis reads options, and quotes words, as C strings.
pub fn c_string(word: &[u8]) -> &[u8] {
    &word[..word.iter().position(|byte| *byte == 0).unwrap_or(word.len())]
}

/// Whether an argument is this option, in upper or lower case.
pub fn is_option(word: &[u8], option: &str) -> bool {
    c_string(word).eq_ignore_ascii_case(option.as_bytes())
}
