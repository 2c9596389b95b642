//! Printing without a panic. The macros of `std` panic if the reader has left, as `head` does.

use std::fmt;
use std::io::{ErrorKind, Write};

/// The exit code of all our programs for a file that cannot be written.
const CANNOT_WRITE: i32 = 2;

/// Prints to standard output. If that fails, ends the process with code 2, and without a message if
/// the reader has left. The command has not finished then, so it must not claim success.
pub fn to_stdout(text: fmt::Arguments<'_>) {
    let mut out = std::io::stdout().lock();
    if let Err(error) = out.write_fmt(text).and_then(|()| out.flush()) {
        if error.kind() != ErrorKind::BrokenPipe {
            to_stderr(format_args!("error: cannot write to standard output: {error}\n"));
        }
        std::process::exit(CANNOT_WRITE);
    }
}

/// Prints to standard error. If that fails, the command goes on and keeps its exit code.
pub fn to_stderr(text: fmt::Arguments<'_>) {
    // One write, so that the lines of several processes do not mix.
    let _ = std::io::stderr().write_all(text.to_string().as_bytes());
}

/// Like `print!`, through [`to_stdout`].
#[macro_export]
macro_rules! out {
    ($($text:tt)+) => { $crate::output::to_stdout(format_args!($($text)+)) };
}

/// Like `println!`, through [`to_stdout`].
#[macro_export]
macro_rules! outln {
    () => { $crate::out!("\n") };
    ($($text:tt)+) => { $crate::out!("{}\n", format_args!($($text)+)) };
}

/// Like `eprint!`, through [`to_stderr`].
#[macro_export]
macro_rules! err {
    ($($text:tt)+) => { $crate::output::to_stderr(format_args!($($text)+)) };
}

/// Like `eprintln!`, through [`to_stderr`].
#[macro_export]
macro_rules! errln {
    () => { $crate::err!("\n") };
    ($($text:tt)+) => { $crate::err!("{}\n", format_args!($($text)+)) };
}
