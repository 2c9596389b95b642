//! Turns the lines that a node prints into events.
//!
//! Such an event has a number in each run, recorded or not, so that all tools agree on numbers. It
//! is no part of the digest, counts towards no limit, and causes no command.

use super::probe::with_current;
use super::world::SharedWorld;
use crate::event::SourceLine;
use crate::id::NodeId;
use spin::Mutex;
use std::fmt::{self, Write};
use std::panic::Location;
use std::sync::Weak;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};

const MAX_LINE_BYTES: usize = 500;
/// A loop that prints must not push the earlier events out of a recording.
const MAX_LINES_OF_POLL: u32 = 500;
const MAX_LINES_OF_RUN: u32 = 200_000;
/// The rest of a longer text is left out.
const MAX_TEXT_BYTES: usize = 32 << 10;

/// Shows each line of `text` to [`Observer::printed`](super::Observer::printed), up to limits for a
/// line, a poll and a run. Returns false if this thread executes no run.
#[track_caller]
pub fn print(text: fmt::Arguments<'_>) -> bool {
    let source = Location::caller();
    let printed = with_current(|probe| {
        let shared = probe.world.get().and_then(Weak::upgrade);
        // No event can happen while the observer handles another.
        if let Some(shared) = shared.filter(|it| !probe.output.is_full() && !it.is_locked()) {
            // Formatting executes code of the node, so no lock may be held.
            let mut formatted = BoundedText::default();
            if formatted.write_fmt(text).is_err() || formatted.is_cut {
                formatted.text.push_str("...\n");
            }
            // A task of madsim's own `spawn` may not have updated the time of the world yet.
            drop(shared.lock());
            probe.output.add(&shared, &formatted.text, (probe.node(), source));
        }
    });
    printed.is_some()
}

/// Never fails, because a `Display` of the node may unwrap the result of a write.
#[derive(Default)]
struct BoundedText {
    text: String,
    is_cut: bool,
}

impl Write for BoundedText {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.is_cut |= !append(&mut self.text, text, MAX_TEXT_BYTES);
        Ok(())
    }
}

/// Appends characters until `to` has `limit` bytes. Returns whether none is left over.
fn append(to: &mut String, text: &str, limit: usize) -> bool {
    let room = limit.saturating_sub(to.len());
    let end = (room..text.len()).find(|at| text.is_char_boundary(*at)).unwrap_or(text.len());
    to.push_str(&text[..end]);
    end == text.len()
}

/// The output of a run.
#[derive(Default)]
pub(super) struct PrintedLines {
    has_printed_in_poll: AtomicBool,
    of_poll: AtomicU32,
    of_run: AtomicU32,
    open: Mutex<OpenLine>,
}

/// A line whose end has not been printed yet.
#[derive(Default)]
struct OpenLine {
    origin: Option<(NodeId, SourceLine)>,
    text: String,
    is_cut: bool,
}

impl PrintedLines {
    fn is_full(&self) -> bool {
        self.of_poll.load(Relaxed) > MAX_LINES_OF_POLL
            || self.of_run.load(Relaxed) > MAX_LINES_OF_RUN
    }

    fn add(&self, shared: &SharedWorld, text: &str, origin: (NodeId, SourceLine)) {
        self.has_printed_in_poll.store(true, Relaxed);
        let line = &mut *self.open.lock();
        for part in text.split_inclusive('\n').take_while(|_| !self.is_full()) {
            line.origin.get_or_insert(origin);
            line.is_cut |= !append(&mut line.text, part.trim_end_matches('\n'), MAX_LINE_BYTES);
            if part.ends_with('\n') {
                self.end_line(shared, line);
            }
        }
    }

    fn end_line(&self, shared: &SharedWorld, line: &mut OpenLine) {
        let Some((node, source)) = line.origin.take() else { return };
        if std::mem::take(&mut line.is_cut) {
            line.text.push_str("...");
        }
        let text = match (self.of_poll.fetch_add(1, Relaxed), self.of_run.fetch_add(1, Relaxed)) {
            (_, MAX_LINES_OF_RUN) => "(too much output: the rest of this run's is left out)",
            (MAX_LINES_OF_POLL, _) => "(too much output: the rest of this step's is left out)",
            _ => &line.text,
        };
        shared.lock_without_time().record_output(node, text, source);
        line.text.clear();
    }

    /// A line ends with its poll, because another node may print next.
    #[inline(always)]
    pub fn end_poll(&self, shared: &SharedWorld) {
        if self.has_printed_in_poll.load(Relaxed) {
            self.flush(shared);
        }
    }

    #[cold]
    fn flush(&self, shared: &SharedWorld) {
        if let Some(mut line) = self.open.try_lock() {
            self.end_line(shared, &mut line);
        }
        self.of_poll.store(0, Relaxed);
        self.has_printed_in_poll.store(false, Relaxed);
    }
}
