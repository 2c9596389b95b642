//! The descriptors of a guest that are no files: its channel, and its log.

use super::MessageSink;
use super::channel::{GuestChannel, GuestInput};
use super::failure::{GuestStop, LastWords};
use bytes::BytesMut;
use sim_posix::{SOCKETS, without_colours};
use std::sync::Arc;

/// The rest of a longer line of the log is left out, in bytes.
const MAX_LOG_LINE: usize = 1_000;
const MAX_PANIC_LINES: usize = 80;
/// The descriptor of `/dev/null`.
const NULL: u32 = SOCKETS.end;
/// The descriptor of [`ASSERTION_FILE`].
const ASSERTIONS: u32 = NULL + 1;
/// The device to which a program writes the results of its assertions.
const ASSERTION_FILE: &str = "/dev/assertions";

/// Follows what a program writes for people and for the tester.
pub trait OutputReader: Send + Sync {
    /// Gets each line that the program prints.
    fn read_log(&self, _line: &str) {}

    /// Gets the bytes of each write to `/dev/assertions`.
    fn read_assertion(&self, _record: &[u8]) {}
}

/// The descriptor of the device at this path from the root.
pub fn device(path: &[u8]) -> Option<u32> {
    match path {
        b"dev/stdout" => Some(1),
        b"dev/stderr" => Some(2),
        b"dev/null" => Some(NULL),
        _ if path == &ASSERTION_FILE.as_bytes()[1..] => Some(ASSERTIONS),
        _ => None,
    }
}

pub struct GuestStreams {
    channel: GuestChannel,
    pub input: GuestInput,
    /// Whether a read fails instead of waiting. Go asks for that, so that other goroutines run.
    pub is_nonblocking: bool,
    receive: MessageSink,
    reader: Option<Arc<dyn OutputReader>>,
    output: BytesMut,
    open_line: Vec<u8>,
    last_line: String,
    /// Lines that seem to report a panic. They become events only if the guest lives on.
    panic: Vec<String>,
}

impl GuestStreams {
    pub fn new(
        channel: GuestChannel,
        input: GuestInput,
        receive: MessageSink,
        reader: Option<Arc<dyn OutputReader>>,
    ) -> GuestStreams {
        let (is_nonblocking, output, open_line, last_line, panic) = Default::default();
        GuestStreams {
            channel,
            input,
            is_nonblocking,
            receive,
            reader,
            output,
            open_line,
            last_line,
            panic,
        }
    }

    pub fn has(&self, descriptor: u32) -> bool {
        matches!(descriptor, 0..=2 | NULL | ASSERTIONS) || self.is_input(descriptor)
    }

    pub fn is_input(&self, descriptor: u32) -> bool {
        descriptor == self.channel.descriptors().0
    }

    pub fn write(&mut self, descriptor: u32, bytes: &[u8]) -> Result<(), GuestStop> {
        if descriptor == NULL {
            return Ok(());
        } else if descriptor == ASSERTIONS {
            self.reader.iter().for_each(|it| it.read_assertion(bytes));
            return Ok(());
        } else if descriptor != self.channel.descriptors().1 {
            bytes.split_inclusive(|byte| *byte == b'\n').for_each(|part| self.log(part));
            return Ok(());
        }
        let (mut old, limit) = (self.output.len(), self.channel.limit());
        let fits =
            |len| if len > limit << 20 { Err(GuestStop::LongMessage(limit)) } else { Ok(()) };
        self.output.extend_from_slice(bytes);
        while let Some(message) = self.channel.split(&mut self.output, std::mem::take(&mut old)) {
            fits(message.len())?;
            (self.receive)(message).map_err(GuestStop::Refused)?;
        }
        fits(self.output.len())
    }

    fn log(&mut self, part: &[u8]) {
        self.open_line.extend(part.iter().take(MAX_LOG_LINE - self.open_line.len()));
        if part.ends_with(b"\n") {
            self.end_line();
        }
    }

    fn end_line(&mut self) {
        if self.open_line.is_empty() {
            return;
        }
        let line = without_colours(&String::from_utf8_lossy(self.open_line.trim_ascii_end()));
        self.open_line.clear();
        self.reader.iter().for_each(|it| it.read_log(&line));
        let begins_panic = ["panic: ", "fatal error: "].iter().any(|it| line.starts_with(it));
        if self.panic.is_empty() && !begins_panic {
            labrpc::sim::print(format_args!("{line}\n"));
            self.last_line = line;
        } else if self.panic.len() < MAX_PANIC_LINES {
            self.panic.push(line);
        }
    }

    /// The guest is about to wait.
    pub fn flush_log(&mut self) {
        self.end_line();
        self.panic.drain(..).for_each(|line| _ = labrpc::sim::print(format_args!("{line}\n")));
    }

    pub fn last_words(&mut self) -> LastWords {
        self.end_line();
        match std::mem::take(&mut self.panic) {
            lines if lines.is_empty() => LastWords::Line(self.last_line.clone()),
            lines => LastWords::Panic(lines),
        }
    }
}
