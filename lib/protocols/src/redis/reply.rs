//! Writes replies in RESP2 or RESP3.
//!
//! `redis-protocol` encodes strings and numbers. This file writes the rest itself: the maps of that
//! crate have no order, its errors must be UTF-8, and it has no null array.

use super::request::c_string;
use crate::BackendError;
use redis_protocol::resp2::{self, types::BorrowedFrame};
use redis_protocol::resp3::{self, types::VerbatimStringFormat};
use std::io::Write;

/// A frame needs at most this many bytes in addition to its string.
const FRAME_OVERHEAD: usize = 32;
/// An error quotes at most this many bytes of a request.
pub const MAX_QUOTE: usize = 128;

/// The text of an error reply. Its first word is the error code.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ErrorLine(Vec<u8>);

impl ErrorLine {
    /// An error that contains a word of the request.
    pub fn quoting(before: &str, word: &[u8], after: &str) -> ErrorLine {
        let word = c_string(&word[..word.len().min(MAX_QUOTE)]);
        ErrorLine([before.as_bytes(), word, after.as_bytes()].concat())
    }

    pub fn wrong_arity(command: &str) -> ErrorLine {
        format!("ERR wrong number of arguments for '{command}' command").into()
    }

    pub fn too_large(what: &str, limit: usize, unit: &str) -> ErrorLine {
        format!("ERR {what} is too large: the limit is {limit} {unit}").into()
    }

    /// Makes this error, without the general code `ERR`, the end of another.
    pub fn as_reason_of(&self, error: &str) -> ErrorLine {
        ErrorLine([error.as_bytes(), self.0.strip_prefix(b"ERR ").unwrap_or(&self.0)].concat())
    }
}

impl From<Vec<u8>> for ErrorLine {
    fn from(text: Vec<u8>) -> ErrorLine {
        ErrorLine(text)
    }
}

impl From<String> for ErrorLine {
    fn from(text: String) -> ErrorLine {
        ErrorLine(text.into())
    }
}

impl From<&str> for ErrorLine {
    fn from(text: &str) -> ErrorLine {
        ErrorLine(text.into())
    }
}

impl From<BackendError> for ErrorLine {
    /// Cluster clients repeat a command after `TRYAGAIN`, which is safe only if it had no effect.
    fn from(error: BackendError) -> ErrorLine {
        match error {
            _ if error.is_out_of_space() => format!("OOM command {error}").into(),
            BackendError::NotExecuted(_) => format!("TRYAGAIN {error}").into(),
            BackendError::Refused(_) | BackendError::Unknown => format!("ERR {error}").into(),
        }
    }
}

/// Appends replies to the output of a connection.
pub struct ReplyWriter<'a> {
    pub output: &'a mut Vec<u8>,
    pub is_resp3: bool,
}

impl ReplyWriter<'_> {
    pub fn ok(&mut self) {
        self.status("OK");
    }

    pub fn status(&mut self, text: &str) {
        self.frame(&BorrowedFrame::SimpleString(text.as_bytes()), text.len());
    }

    pub fn integer(&mut self, number: i64) {
        self.frame(&BorrowedFrame::Integer(number), 0);
    }

    pub fn bulk(&mut self, bytes: impl AsRef<[u8]>) {
        self.frame(&BorrowedFrame::BulkString(bytes.as_ref()), bytes.as_ref().len());
    }

    pub fn bulk_or_null(&mut self, bytes: Option<&[u8]>) {
        match bytes {
            Some(bytes) => self.bulk(bytes),
            None => self.null(),
        }
    }

    /// Text that a client shows without quoting.
    pub fn text(&mut self, text: &str) {
        if !self.is_resp3 {
            return self.bulk(text);
        }
        let (data, format) = (text.as_bytes(), VerbatimStringFormat::Text);
        let frame = resp3::types::BorrowedFrame::VerbatimString { data, format, attributes: None };
        self.encode(data.len(), |room| {
            resp3::encode::complete::encode_borrowed(room, &frame, false)
        });
    }

    pub fn null(&mut self) {
        self.output.extend_from_slice(if self.is_resp3 { b"_\r\n" } else { b"$-1\r\n" });
    }

    pub fn null_array(&mut self) {
        self.output.extend_from_slice(if self.is_resp3 { b"_\r\n" } else { b"*-1\r\n" });
    }

    /// Replaces line breaks, so that a quoted word cannot forge a reply.
    pub fn error(&mut self, error: &ErrorLine) {
        let printable = |byte: &u8| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte };
        self.output.push(b'-');
        self.output.extend(error.0.iter().map(printable));
        self.output.extend_from_slice(b"\r\n");
    }

    /// Begins an array. The caller writes the elements.
    pub fn array(&mut self, len: usize) {
        self.header('*', len);
    }

    /// Begins a set, which is an array in RESP2.
    pub fn set(&mut self, len: usize) {
        self.header(if self.is_resp3 { '~' } else { '*' }, len);
    }

    /// Begins a map, which is an array of alternating keys and values in RESP2.
    pub fn map(&mut self, pairs: usize) {
        if self.is_resp3 { self.header('%', pairs) } else { self.header('*', 2 * pairs) }
    }

    /// Writes the key of a pair in a map. The caller writes the value.
    pub fn field(&mut self, name: &str) -> &mut Self {
        self.bulk(name);
        self
    }

    fn header(&mut self, kind: char, len: usize) {
        write!(self.output, "{kind}{len}\r\n").expect("a vector accepts all bytes");
    }

    fn frame(&mut self, frame: &BorrowedFrame<'_>, string_len: usize) {
        self.encode(string_len, |room| resp2::encode::encode_borrowed(room, frame, false));
    }

    fn encode<E: std::fmt::Debug>(
        &mut self,
        string_len: usize,
        encode: impl FnOnce(&mut [u8]) -> Result<usize, E>,
    ) {
        let start = self.output.len();
        self.output.resize(start + string_len + FRAME_OVERHEAD, 0);
        let len = encode(&mut self.output[start..]).expect("the frame fits into its room");
        self.output.truncate(start + len);
    }
}
