//! Exit codes, and text that is safe to print. The other commands of the laboratory share them.

use std::fmt;

/// Exit code: all checks passed.
pub const OK: u8 = 0;
/// Exit code: a check failed, or a run was nondeterministic.
pub const VIOLATION: u8 = 1;
/// Exit code: usage error, or a file that cannot be read or written.
pub const USAGE: u8 = 2;
/// Exit code: inconclusive, for example because a run hung or died, or because results are missing.
pub const INCONCLUSIVE: u8 = 3;

/// Escapes control characters, except line breaks and tabs. Text from a file or from the code under
/// test could otherwise change the terminal.
pub fn printable(text: &str) -> String {
    let line =
        |line: &str| Vec::from_iter(line.split('\t').map(timeline::text::printable)).join("\t");
    Vec::from_iter(text.split('\n').map(line)).join("\n")
}

/// The text of an error on one line, without control characters.
pub fn one_line(text: &str) -> String {
    printable(text).replace('\n', "\\n")
}

/// Prints text without control characters.
pub fn show(text: impl fmt::Display) {
    userio::out!("{}", printable(&text.to_string()));
}
