//! Divides the bytes of a client into lines and data blocks, however they are split.
//!
//! The reader examines each byte a constant number of times, and never allocates for a size that
//! the client only claims.

use super::MAX_LINE;
use super::binary::{self, BinaryHeader};
use super::command::{CommandLine, KeyCommand, OtherCommand, Retrieval, Work, parse};
use bytes::{Buf, Bytes, BytesMut};
use kvapi::OpKind;

const LINE_ENDING: &[u8] = b"\r\n";

/// Finds the commands in the bytes of one client.
#[derive(Default)]
pub struct CommandReader {
    expected: ExpectedInput,
    /// The first byte of a connection decides this, as in memcached.
    is_binary: Option<bool>,
}

enum ExpectedInput {
    /// A line. The first `searched` bytes of the input contain no line feed.
    Line { searched: usize },
    /// The value of a command, and a line ending.
    Value { command: KeyCommand, size: usize },
    /// This number of bytes of a refused value.
    Discarded(usize),
    /// No input: the last line has more keys.
    Keys(Retrieval),
}

impl Default for ExpectedInput {
    fn default() -> ExpectedInput {
        ExpectedInput::Line { searched: 0 }
    }
}

impl CommandReader {
    /// Takes the next unit of work from `input`; `None` if it needs more input. `now` is the Unix
    /// time in milliseconds.
    pub fn next(&mut self, input: &mut BytesMut, now: u64) -> Option<Work> {
        loop {
            match std::mem::take(&mut self.expected) {
                ExpectedInput::Line { searched } => match self.line(input, searched, now)? {
                    CommandLine::Complete(work) => return Some(work),
                    CommandLine::Storage(command, size) => {
                        self.expected = ExpectedInput::Value { command, size };
                    }
                    CommandLine::Refused(work, size) => {
                        self.expected = ExpectedInput::Discarded(size + LINE_ENDING.len());
                        return Some(work);
                    }
                    CommandLine::Retrieval(keys) => self.expected = ExpectedInput::Keys(keys),
                },
                ExpectedInput::Value { command, size } => {
                    if input.len() < size + LINE_ENDING.len() {
                        self.expected = ExpectedInput::Value { command, size };
                        return None;
                    }
                    return Some(with_value(command, size, input));
                }
                ExpectedInput::Discarded(size) => {
                    if input.len() < size {
                        self.expected = ExpectedInput::Discarded(size - input.len());
                        input.clear();
                        return None;
                    }
                    input.advance(size);
                }
                ExpectedInput::Keys(mut keys) => {
                    let Some(command) = keys.next() else {
                        return Some(Work::Other(OtherCommand::EndOfValues));
                    };
                    self.expected = ExpectedInput::Keys(keys);
                    return Some(Work::Key(command));
                }
            }
        }
    }

    /// Takes the next key of the current retrieval command, if there is one.
    pub(super) fn next_key(&mut self) -> Option<KeyCommand> {
        let ExpectedInput::Keys(keys) = &mut self.expected else { return None };
        keys.next()
    }

    /// Forgets the remaining keys of a retrieval command, and its end.
    pub(super) fn skip_keys(&mut self) {
        debug_assert!(matches!(self.expected, ExpectedInput::Keys(_)));
        self.expected = ExpectedInput::default();
    }

    fn line(&mut self, input: &mut BytesMut, searched: usize, now: u64) -> Option<CommandLine> {
        let close = |why| Some(CommandLine::Complete(Work::Other(OtherCommand::Close(Some(why)))));
        if *self.is_binary.get_or_insert(*input.first()? == binary::REQUEST_MAGIC) {
            if !BinaryHeader::can_begin(input) {
                return close(binary::REFUSAL);
            }
            let header = BinaryHeader::parse(input)?;
            input.advance(binary::HEADER_SIZE);
            self.expected = ExpectedInput::Discarded(header.body_size);
            return Some(CommandLine::Complete(Work::Other(OtherCommand::RefuseBinary(header))));
        }
        let limit = input.len().min(MAX_LINE);
        let Some(offset) = input[searched..limit].iter().position(|byte| *byte == b'\n') else {
            if limit == MAX_LINE {
                return close("CLIENT_ERROR line too long");
            }
            self.expected = ExpectedInput::Line { searched: limit };
            return None;
        };
        let line = &input[..searched + offset];
        let parsed = parse(line.strip_suffix(b"\r").unwrap_or(line), now);
        input.advance(searched + offset + 1);
        Some(parsed)
    }
}

/// Completes a storage command with the data block at the start of `input`.
fn with_value(mut command: KeyCommand, size: usize, input: &mut BytesMut) -> Work {
    let work = if input[size..].starts_with(LINE_ENDING) {
        if let OpKind::Set { value, .. } | OpKind::Append(value) | OpKind::Prepend(value) =
            &mut command.op.kind
        {
            // A copy, so that a store that keeps the value does not keep the whole input buffer.
            *value = Bytes::copy_from_slice(&input[..size]);
        }
        Work::Key(command)
    } else {
        Work::reply("CLIENT_ERROR bad data chunk", command.noreply)
    };
    input.advance(size + LINE_ENDING.len());
    work
}
