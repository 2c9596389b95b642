//! Splits a stream of JSON or EDN into the entries of a history, one at a time. Line ends have no
//! meaning: an entry may take several lines, and an array of all entries may be on one.

use super::contents::HistoryError;
use crate::{ParseError, edn};
use serde_json::Value as Json;
use std::fmt;
use std::io::BufRead;

/// The longest entry, in bytes.
const MAX_ENTRY: usize = 64 << 20;
/// The memory for a parsed collection or element, in bytes. A map begins with room for 11 fields.
const COLLECTION_BYTES: usize = 700;
const ELEMENT_BYTES: usize = 100;

/// Where an entry is in its file.
#[derive(Clone, Copy, Default, Debug)]
pub struct FilePlace {
    /// The line, or the position in the array, from 0. It increases with each entry.
    pub nth: u64,
    line: u64,
    is_in_array: bool,
}

impl fmt::Display for FilePlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.is_in_array {
            true => write!(f, "entry {}", self.nth + 1),
            false => write!(f, "line {}", self.line + 1),
        }
    }
}

impl FilePlace {
    pub fn error(self, why: impl Into<String>) -> HistoryError {
        HistoryError::Invalid(ParseError { place: self.to_string(), why: why.into() })
    }

    fn syntax_error(self, why: String) -> HistoryError {
        let place = if self.is_in_array { "the array".into() } else { self.to_string() };
        HistoryError::Invalid(ParseError { place, why })
    }
}

/// Parses an entry that begins after `line` lines. Also returns whether it is EDN. `None`: the text
/// has only a discarded form.
pub fn parse(text: &str, line: u64) -> Result<Option<(Json, bool)>, String> {
    if edn::is_edn(text) {
        return Ok(edn::parse(text, line)?.map(|entry| (entry, true)));
    }
    let error = match serde_json::from_str(text) {
        Ok(entry) => return Ok(Some((entry, false))),
        Err(error) => error,
    };
    // The first key of a map in EDN need not be a keyword.
    match text.contains(":type").then(|| edn::parse(text, line)) {
        Some(Ok(Some(entry))) if entry.get("type").is_some() => Ok(Some((entry, true))),
        _ => {
            let why = error.to_string();
            let why = why.rsplit_once(" at line ").map_or(&*why, |(why, _)| why);
            let line = line + error.line() as u64;
            Err(format!("not JSON: {why} at line {line} column {}", error.column()))
        }
    }
}

pub struct EntryStream<'s> {
    source: Box<dyn BufRead + 's>,
    memory: usize,
    /// The text of the latest entry, and whether it is EDN.
    pub text: Vec<u8>,
    pub is_edn: bool,
    line: u64,
    next_nth: u64,
    /// The bracket that closes the array of entries.
    array_end: Option<u8>,
    needs_comma: bool,
}

impl<'s> EntryStream<'s> {
    /// One parsed entry may take `memory` bytes.
    pub fn new(source: Box<dyn BufRead + 's>, memory: usize) -> EntryStream<'s> {
        let (text, is_edn, line, next_nth, array_end, needs_comma) = Default::default();
        EntryStream { source, memory, text, is_edn, line, next_nth, array_end, needs_comma }
    }

    pub fn next_entry(&mut self) -> Result<Option<(FilePlace, Json)>, HistoryError> {
        while self.skip_to_entry()? {
            let place = self.place();
            if self.needs_comma {
                let why = format!("not JSON: expected `,` or `]` at line {}", self.line + 1);
                return Err(place.syntax_error(why));
            }
            self.take_entry(place)?;
            let text = str::from_utf8(&self.text)
                .map_err(|_| place.error("not text in UTF-8 or UTF-16; save the file as UTF-8"))?;
            if let Some((entry, is_edn)) =
                parse(text, place.line).map_err(|why| place.syntax_error(why))?
            {
                (self.is_edn, self.next_nth) = (is_edn, place.nth + 1);
                self.needs_comma = place.is_in_array && !is_edn;
                return Ok(Some((place, entry)));
            }
        }
        let Some(end) = self.array_end else { return Ok(None) };
        Err(self.place().syntax_error(format!("the file ends before the `{}`", char::from(end))))
    }

    fn place(&self) -> FilePlace {
        let is_in_array = self.array_end.is_some();
        let nth = if is_in_array { self.next_nth } else { self.next_nth.max(self.line) };
        FilePlace { nth, line: self.line, is_in_array }
    }

    /// Returns whether there is another entry.
    fn skip_to_entry(&mut self) -> Result<bool, HistoryError> {
        let mut is_comment = false;
        while let Some(&byte) = self.source.fill_buf()?.first() {
            match (byte, self.array_end) {
                (b'\n', _) => (self.line, is_comment) = (self.line + 1, false),
                (b'\r', _) => is_comment = false,
                _ if is_comment || byte.is_ascii_whitespace() => {}
                (b';', _) => is_comment = true,
                (b',', _) => self.needs_comma = false,
                (b'[', None) => self.array_end = Some(b']'),
                (b'(', None) => self.array_end = Some(b')'),
                (_, Some(end)) if byte == end => (self.array_end, self.needs_comma) = (None, false),
                _ => return Ok(true),
            }
            self.source.consume(1);
        }
        Ok(false)
    }

    fn take_entry(&mut self, place: FilePlace) -> Result<(), HistoryError> {
        self.text.clear();
        let mut scan = BracketScan::default();
        loop {
            let piece = self.source.fill_buf()?;
            let used = piece.iter().take_while(|byte| scan.takes(**byte)).count();
            let has_ended = piece.is_empty() || used < piece.len();
            self.text.extend_from_slice(&piece[..used]);
            self.source.consume(used);
            if self.text.len() > MAX_ENTRY {
                let limit = MAX_ENTRY >> 20;
                return Err(place.error(format!("the entry exceeds the limit of {limit} MiB")));
            }
            if 4 * self.text.len() + scan.parsed_bytes > self.memory {
                return Err(HistoryError::TooLarge(place.to_string()));
            }
            if has_ended {
                self.line += scan.lines;
                return Ok(());
            }
        }
    }
}

/// Finds the end of a value. Only the parser decides whether the value is valid.
#[derive(Default)]
struct BracketScan {
    first: Option<u8>,
    previous: u8,
    depth: usize,
    is_string: bool,
    is_escaped: bool,
    is_comment: bool,
    has_ended: bool,
    lines: u64,
    parsed_bytes: usize,
}

impl BracketScan {
    /// Whether the next byte belongs to the value.
    fn takes(&mut self, byte: u8) -> bool {
        match byte {
            _ if self.has_ended => return false,
            _ if self.is_escaped => self.is_escaped = false,
            _ if self.is_comment => self.is_comment = !matches!(byte, b'\n' | b'\r'),
            b'\\' => self.is_escaped = true,
            b'"' => self.is_string = !self.is_string,
            _ if self.is_string => {}
            0 => self.has_ended = true,
            b';' => self.is_comment = true,
            b'{' | b'[' | b'(' => {
                self.depth += 1;
                self.parsed_bytes += if byte == b'{' { COLLECTION_BYTES } else { ELEMENT_BYTES };
            }
            b'}' | b']' | b')' if self.depth == 0 => return self.first.replace(byte).is_none(),
            b'}' | b']' | b')' => {
                self.depth -= 1;
                // Metadata comes before its value.
                self.has_ended =
                    self.depth == 0 && self.first.replace(b'#').is_none_or(|first| first != b'^');
            }
            b' ' | b'\t' | b'\r' | b'\n' | b',' => {
                if self.depth == 0 && !matches!(self.first, Some(b'#' | b'^')) {
                    return false;
                }
                self.parsed_bytes += if self.previous == byte { 0 } else { ELEMENT_BYTES };
            }
            _ => {}
        }
        self.first.get_or_insert(byte);
        self.previous = byte;
        self.lines += u64::from(byte == b'\n');
        true
    }
}
