//! The printing macros. In a simulated run, each line becomes an event of the node that prints it.
//! Anywhere else, they do what those of the standard library do.

use std::fmt::Arguments;

#[track_caller]
pub fn to_stdout(text: Arguments<'_>) {
    if !labrpc::sim::print(text) {
        std::print!("{text}");
    }
}

/// Prints text among the events of the run.
#[macro_export]
macro_rules! print {
    ($($text:tt)*) => {{
        $crate::__output::to_stdout($crate::format_args!($($text)*));
    }};
}

/// Prints a line among the events of the run.
#[macro_export]
macro_rules! println {
    () => {{
        $crate::__output::to_stdout($crate::format_args!("\n"));
    }};
    ($($text:tt)*) => {{
        $crate::__output::to_stdout($crate::format_args!("{}\n", $crate::format_args!($($text)*)));
    }};
}

#[track_caller]
pub fn to_stderr(text: Arguments<'_>) {
    if !labrpc::sim::print(text) {
        std::eprint!("{text}");
    }
}

/// Prints text among the events of the run.
#[macro_export]
macro_rules! eprint {
    ($($text:tt)*) => {{
        $crate::__output::to_stderr($crate::format_args!($($text)*));
    }};
}

/// Prints a line among the events of the run.
#[macro_export]
macro_rules! eprintln {
    () => {{
        $crate::__output::to_stderr($crate::format_args!("\n"));
    }};
    ($($text:tt)*) => {{
        $crate::__output::to_stderr($crate::format_args!("{}\n", $crate::format_args!($($text)*)));
    }};
}

#[track_caller]
pub fn with_place(text: Arguments<'_>) {
    to_stderr(format_args!("[{}]{text}\n", std::panic::Location::caller()));
}

/// Prints an expression and its value among the events of the run, and returns the value.
#[macro_export]
macro_rules! dbg {
    () => {{
        $crate::__output::with_place($crate::format_args!(""));
    }};
    ($value:expr $(,)?) => {
        // A `match` keeps the temporaries of the expression alive. A constant of the caller would
        // clash with the variable, so it has the same name as in the standard library.
        match $value {
            tmp => {
                $crate::__output::with_place(
                    $crate::format_args!(" {} = {:#?}", $crate::stringify!($value), &tmp),
                );
                tmp
            }
        }
    };
    ($($value:expr),+ $(,)?) => {
        ($($crate::dbg!($value)),+,)
    };
}
