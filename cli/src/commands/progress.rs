//! Tells the operator what a command waits for. Standard output keeps only the result.

use std::fmt::Display;
use std::io::Write;
use std::time::{Duration, Instant};

/// The least time before a line, so that a quick command prints none.
const PAUSE: Duration = Duration::from_secs(1);
/// The time after which an unchanged line appears again.
const REMINDER: Duration = Duration::from_secs(10);

pub struct WaitLines {
    last: String,
    printed_at: Instant,
}

impl WaitLines {
    pub fn start() -> WaitLines {
        WaitLines { last: String::new(), printed_at: Instant::now() }
    }

    pub fn show(&mut self, state: impl Display) {
        let line = format!("waiting: {state}");
        if self.printed_at.elapsed() >= if line == self.last { REMINDER } else { PAUSE } {
            note(&line);
            *self = WaitLines { last: line, printed_at: Instant::now() };
        }
    }
}

/// Writes a line to standard error. In contrast to `eprintln`, it survives a closed terminal.
pub fn note(line: &str) {
    _ = writeln!(std::io::stderr(), "{}", server::names::in_text(line));
}
