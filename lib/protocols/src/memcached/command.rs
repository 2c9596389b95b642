//! The meaning of one command line.
//!
//! The order of the checks decides which error a malformed line gets. It is the order that
//! memcached shows, and the differential test compares the two.

use super::binary::BinaryHeader;
use super::reply::ReplyForm;
use bytes::Bytes;
use kvapi::{MAX_VALUE, OpKind, Precondition, Ttl, TxnOp};

/// Maximum size of a key, in bytes.
const MAX_KEY: usize = 250;
/// A larger expiry time is a Unix time, and not a number of seconds from now: 30 days.
const MAX_RELATIVE_SECONDS: u64 = 30 * 86_400;
/// A larger size of a value is malformed: with its line ending, it would not fit into an `i32`.
const MAX_CLAIMED_SIZE: usize = i32::MAX as usize - 2;
/// More arguments than any command accepts, except for lists of keys.
const TOO_MANY_ARGUMENTS: usize = 7;

const BAD_FORMAT: &str = "CLIENT_ERROR bad command line format";
const BAD_DELETE: &str = "CLIENT_ERROR bad command line format.  Usage: delete <key> [noreply]";
const BAD_EXPTIME: &str = "CLIENT_ERROR invalid exptime argument";
const BAD_DELTA: &str = "CLIENT_ERROR invalid numeric delta argument";
const NO_META: &str = "CLIENT_ERROR meta commands are not supported";

/// One unit of work of a connection.
#[derive(PartialEq, Eq, Debug)]
pub enum Work {
    Key(KeyCommand),
    Other(OtherCommand),
}

/// A command, or a part of one, that is one operation.
#[derive(PartialEq, Eq, Debug)]
pub struct KeyCommand {
    pub op: TxnOp,
    pub form: ReplyForm,
    pub noreply: bool,
}

/// Work that starts when all earlier commands have their replies.
#[derive(PartialEq, Eq, Debug)]
pub enum OtherCommand {
    /// Send this line, if there is one.
    Reply(Option<&'static str>),
    /// End the reply to a retrieval command.
    EndOfValues,
    Flush {
        noreply: bool,
    },
    Stats,
    ResetStats,
    Version,
    RefuseBinary(BinaryHeader),
    /// Send this line, if there is one, and close the connection.
    Close(Option<&'static str>),
}

/// What a line demands.
pub(super) enum CommandLine {
    Complete(Work),
    /// A data block of this size follows. It is the value of the command's operation.
    Storage(KeyCommand, usize),
    /// A data block of this size follows, and must be discarded.
    Refused(Work, usize),
    Retrieval(Retrieval),
}

/// The remaining keys of a `get`, `gets`, `gat` or `gats`.
pub(super) struct Retrieval {
    /// Separated by spaces. A list of slices could take many times the size of the line.
    keys: Bytes,
    kind: OpKind,
    with_unique: bool,
}

impl Iterator for Retrieval {
    type Item = KeyCommand;

    fn next(&mut self) -> Option<KeyCommand> {
        let (key, rest) = first_word(&self.keys)?;
        let op = operation(key, self.kind.clone()).returning_value();
        self.keys = self.keys.slice_ref(rest);
        let form = ReplyForm::Value { with_unique: self.with_unique };
        Some(KeyCommand { op, form, noreply: false })
    }
}

impl Work {
    /// Whether no further input may be read.
    pub fn closes_connection(&self) -> bool {
        matches!(self, Work::Other(OtherCommand::Close(_)))
    }

    pub(super) fn reply(line: &'static str, noreply: bool) -> Work {
        Work::Other(OtherCommand::Reply((!noreply).then_some(line)))
    }
}

/// The meaning of a line, or its error.
type ParsedLine = Result<CommandLine, &'static str>;

/// Parses a line without its line ending. `now` is the Unix time in milliseconds.
pub(super) fn parse(line: &[u8], now: u64) -> CommandLine {
    // As in memcached, a zero byte ends the command.
    let line = line.split(|byte| *byte == 0).next().unwrap_or_default();
    let (name, rest) = first_word(line).unwrap_or_default();
    let arguments: Vec<&[u8]> = words(rest).take(TOO_MANY_ARGUMENTS).collect();
    let ends_with_noreply = arguments.last().is_some_and(|word| *word == b"noreply");
    let noreply = match name {
        b"get" | b"gets" | b"gat" | b"gats" => false,
        b"delete" => ends_with_noreply && arguments.len() > 1,
        _ => ends_with_noreply,
    };
    let parsed = match (name, &arguments[..]) {
        (b"get" | b"gets", [_, ..]) => retrieval(name, rest, OpKind::Read),
        (b"gat" | b"gats", [exptime, ..]) => time_to_live(exptime, now).and_then(|ttl| {
            retrieval(name, first_word(rest).unwrap_or_default().1, OpKind::Touch(ttl))
        }),
        (b"set" | b"add" | b"replace" | b"append" | b"prepend", [_, _, _, _] | [_, _, _, _, _])
        | (b"cas", [_, _, _, _, _] | [_, _, _, _, _, _]) => storage(name, &arguments, noreply, now),
        (b"delete", [key, options @ ..]) if options.len() <= 2 => delete(key, options, noreply),
        (b"incr" | b"decr", [key, delta] | [key, delta, _]) => count(name, key, delta, noreply),
        (b"touch", [key, exptime] | [key, exptime, _]) => touch(key, exptime, noreply, now),
        (b"flush_all", [] | [_] | [_, _]) => flush(&arguments, noreply, now),
        (b"verbosity", [level] | [level, _]) => number::<u32>(level)
            .map(|_| CommandLine::Complete(Work::reply("OK", noreply)))
            .ok_or(BAD_FORMAT),
        (b"stats", []) => other(OtherCommand::Stats),
        (b"stats", [b"reset", ..]) => other(OtherCommand::ResetStats),
        (b"version", _) => other(OtherCommand::Version),
        (b"quit", _) => other(OtherCommand::Close(None)),
        // A web page can make a browser send a request to this port, with commands in its body.
        _ if words(line).next_back().is_some_and(|word| word.starts_with(b"HTTP/")) => {
            other(OtherCommand::Close(None))
        }
        // The value must not run as commands. Without its size, the next command cannot be found.
        (b"ms", _) => match arguments.get(1).and_then(|word| claimed_size(word)) {
            Some(size) => Ok(CommandLine::Refused(Work::reply(NO_META, false), size)),
            None => other(OtherCommand::Close(Some(NO_META))),
        },
        (b"mg" | b"md" | b"ma" | b"mn" | b"me", _) => other(OtherCommand::Reply(Some(NO_META))),
        _ => other(OtherCommand::Reply(Some("ERROR"))),
    };
    parsed.unwrap_or_else(|error| CommandLine::Complete(Work::reply(error, noreply)))
}

fn other(command: OtherCommand) -> ParsedLine {
    Ok(CommandLine::Complete(Work::Other(command)))
}

fn on_key(op: TxnOp, form: ReplyForm, noreply: bool) -> ParsedLine {
    Ok(CommandLine::Complete(Work::Key(KeyCommand { op, form, noreply })))
}

/// Copies the key, so that a store that keeps the key does not keep the buffer of a connection.
fn operation(key: &[u8], kind: OpKind) -> TxnOp {
    TxnOp::new(Bytes::copy_from_slice(key), kind)
}

fn retrieval(name: &[u8], keys: &[u8], kind: OpKind) -> ParsedLine {
    words(keys).try_for_each(check_key)?;
    let (keys, with_unique) = (Bytes::copy_from_slice(keys), name.ends_with(b"s"));
    Ok(CommandLine::Retrieval(Retrieval { keys, kind, with_unique }))
}

/// `arguments` are the key, the flags, the expiry time, the size and, for `cas`, the unique.
fn storage(name: &[u8], arguments: &[&[u8]], noreply: bool, now: u64) -> ParsedLine {
    let key = arguments[0];
    check_key(key)?;
    let flags: u64 = number(arguments[1]).ok_or(BAD_FORMAT)?;
    let ttl = time_to_live(arguments[2], now).or(Err(BAD_FORMAT))?;
    let size = claimed_size(arguments[3]).ok_or(BAD_FORMAT)?;
    let condition = match name {
        b"set" => Precondition::Always,
        b"add" => Precondition::Absent,
        b"cas" => Precondition::ValueRevision(number(arguments[4]).ok_or(BAD_FORMAT)?),
        _ => Precondition::Present,
    };
    // memcached accepts such flags. So the client sends a value, which must not run as a command.
    let Ok(flags) = u32::try_from(flags) else {
        return Ok(CommandLine::Refused(Work::reply(BAD_FORMAT, noreply), size));
    };
    if size > MAX_VALUE {
        let work = if name == b"set" {
            // The client has declared the old value outdated, so no client may read it again.
            let op = operation(key, OpKind::Delete);
            Work::Key(KeyCommand { op, form: ReplyForm::TooLarge, noreply })
        } else {
            Work::reply(super::reply::TOO_LARGE, noreply)
        };
        return Ok(CommandLine::Refused(work, size));
    }
    let kind = match name {
        b"append" => OpKind::Append(Bytes::new()),
        b"prepend" => OpKind::Prepend(Bytes::new()),
        _ => OpKind::Set { value: Bytes::new(), flags, ttl },
    };
    let form = if name == b"cas" { ReplyForm::Swapped } else { ReplyForm::Stored };
    let op = operation(key, kind).only_if(condition);
    Ok(CommandLine::Storage(KeyCommand { op, form, noreply }, size))
}

fn delete(key: &[u8], options: &[&[u8]], noreply: bool) -> ParsedLine {
    // Old clients send a delay, which must be 0.
    if !matches!(options, [] | [b"0" | b"noreply"] | [b"0", b"noreply"]) {
        return Err(BAD_DELETE);
    }
    check_key(key)?;
    on_key(operation(key, OpKind::Delete), ReplyForm::Deleted, noreply)
}

fn count(name: &[u8], key: &[u8], delta: &[u8], noreply: bool) -> ParsedLine {
    check_key(key)?;
    let delta = number(delta).ok_or(BAD_DELTA)?;
    let kind =
        if name == b"incr" { OpKind::IncrUnsigned(delta) } else { OpKind::DecrUnsigned(delta) };
    on_key(operation(key, kind).only_if(Precondition::Present), ReplyForm::Counted, noreply)
}

fn touch(key: &[u8], exptime: &[u8], noreply: bool, now: u64) -> ParsedLine {
    check_key(key)?;
    on_key(operation(key, OpKind::Touch(time_to_live(exptime, now)?)), ReplyForm::Touched, noreply)
}

const NO_DELAY: &str = "SERVER_ERROR not executed: flush_all takes no delay here";

fn flush(arguments: &[&[u8]], noreply: bool, now: u64) -> ParsedLine {
    let ttl = match arguments {
        [] | [b"noreply"] => Ttl::Never,
        [delay, ..] => time_to_live(delay, now)?,
    };
    // Here, 0 means at once. A delay would also have to remove the keys that are written meanwhile.
    match ttl {
        Ttl::Never | Ttl::Millis(0) => other(OtherCommand::Flush { noreply }),
        _ if noreply => other(OtherCommand::Close(Some(NO_DELAY))),
        _ => Err(NO_DELAY),
    }
}

fn claimed_size(word: &[u8]) -> Option<usize> {
    number(word).filter(|size| *size <= MAX_CLAIMED_SIZE)
}

fn check_key(key: &[u8]) -> Result<(), &'static str> {
    if key.len() <= MAX_KEY { Ok(()) } else { Err(BAD_FORMAT) }
}

fn time_to_live(exptime: &[u8], now: u64) -> Result<Ttl, &'static str> {
    Ok(match u64::try_from(number::<i64>(exptime).ok_or(BAD_EXPTIME)?) {
        Err(_) => Ttl::Millis(0),
        Ok(0) => Ttl::Never,
        Ok(seconds @ ..=MAX_RELATIVE_SECONDS) => Ttl::Millis(seconds * 1_000),
        Ok(unix_seconds) => Ttl::Millis(unix_seconds.saturating_mul(1_000).saturating_sub(now)),
    })
}

/// Reads a decimal number as memcached does with `strtol`: whitespace and a sign may come first,
/// and whitespace ends the number.
fn number<T: TryFrom<i128>>(word: &[u8]) -> Option<T> {
    let digits = word.split(|byte| matches!(byte, b'\t'..=b'\r')).find(|part| !part.is_empty())?;
    str::from_utf8(digits).ok()?.parse::<i128>().ok()?.try_into().ok()
}

/// Only spaces separate words: a key can contain a tab.
fn words(text: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    text.split(|byte| *byte == b' ').filter(|word| !word.is_empty())
}

/// The first word, and the text after it.
fn first_word(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let text = &text[text.iter().position(|byte| *byte != b' ')?..];
    Some(text.split_at(text.iter().position(|byte| *byte == b' ').unwrap_or(text.len())))
}
