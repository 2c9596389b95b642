//! Turns the result of an operation into the reply to its command.

use kvapi::{OpResult, OpStatus};
use std::fmt::Display;
use std::io::Write;

pub(super) const TOO_LARGE: &str = "SERVER_ERROR object too large for cache";
const NOT_A_NUMBER: &str = "CLIENT_ERROR cannot increment or decrement non-numeric value";

/// Which replies a command has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplyForm {
    /// One key of `get`, `gets`, `gat` or `gats`.
    Value {
        with_unique: bool,
    },
    /// `set`, `add`, `replace`, `append` or `prepend`.
    Stored,
    /// `cas`.
    Swapped,
    /// A `set` whose value is too large.
    TooLarge,
    Deleted,
    Counted,
    Touched,
}

impl ReplyForm {
    pub fn write(self, key: &[u8], result: &OpResult, output: &mut Vec<u8>) {
        let line = match (self, result.status, result.before) {
            (ReplyForm::Value { with_unique }, ..) => {
                return write_value(key, result, with_unique, output);
            }
            (ReplyForm::Counted, OpStatus::Counted(value), _) => return write_line(value, output),
            (ReplyForm::TooLarge, ..) => TOO_LARGE,
            (ReplyForm::Stored | ReplyForm::Swapped, OpStatus::Done, _) => "STORED",
            (ReplyForm::Stored, ..) => "NOT_STORED",
            (_, _, None) => "NOT_FOUND",
            (ReplyForm::Swapped, ..) => "EXISTS",
            (ReplyForm::Deleted, ..) => "DELETED",
            (ReplyForm::Counted, ..) => NOT_A_NUMBER,
            (ReplyForm::Touched, ..) => "TOUCHED",
        };
        write_line(line, output);
    }
}

fn write_value(key: &[u8], result: &OpResult, with_unique: bool, output: &mut Vec<u8>) {
    let (Some(info), Some(value)) = (result.before, &result.value) else { return };
    output.extend_from_slice(b"VALUE ");
    output.extend_from_slice(key);
    let (flags, size, unique) = (info.flags, value.len(), info.value_revision);
    if with_unique {
        write_line(format_args!(" {flags} {size} {unique}"), output);
    } else {
        write_line(format_args!(" {flags} {size}"), output);
    }
    output.extend_from_slice(value);
    output.extend_from_slice(b"\r\n");
}

pub(super) fn write_line(line: impl Display, output: &mut Vec<u8>) {
    write!(output, "{line}\r\n").expect("a vector accepts all bytes");
}
