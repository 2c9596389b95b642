//! When the faults of a series begin, and how long they last. All times are in microseconds.

use super::SystemShape;
use labrpc::Rng;
use labrpc::sim::SimDuration;
use std::ops::{Range, RangeInclusive};

/// Longer than the usual timeouts of requests, sessions and leases.
const BEYOND_TIMEOUTS: RangeInclusive<u64> = 10_000_000..=20_000_000;
/// Longer than TCP tries to connect, and than it probes an idle connection with Go's defaults.
const BEYOND_TCP_TIMEOUTS: RangeInclusive<u64> = 160_000_000..=180_000_000;

pub(crate) fn micros(time: SimDuration) -> u64 {
    time.nanos() / 1_000
}

#[derive(Clone, Copy)]
enum Lengths {
    /// About as long as the time between two faults.
    Usual,
    /// Milliseconds, so that a fault is over before anything times out.
    Brief,
    /// The last fault takes this long. An earlier one would leave the clients nothing to test.
    LongEnd(u64),
}

pub(crate) struct Rhythm {
    /// The average length of a fault.
    every: u64,
    /// From the start of the next fault to the last time at which one may start.
    rest: Range<u64>,
    /// When the faults so far have ended.
    calm_from: u64,
    /// A program may recover slowly, so it gets a pause after each fault. In labs, faults overlap.
    is_for_program: bool,
    lengths: Lengths,
}

impl Rhythm {
    pub(crate) fn draw(rng: &mut Rng, shape: SystemShape, window: Range<u64>) -> Rhythm {
        let is_for_program = shape == SystemShape::Program;
        let span = window.end - window.start;
        let every = rng.in_range(match is_for_program {
            true => span / 20..=span / 4,
            false => 400_000..=3_000_000,
        });
        let rest = window.start + rng.below(every)..window.end;
        Rhythm { every, rest, calm_from: 0, is_for_program, lengths: Lengths::Usual }
    }

    /// Gives some series very short faults, or a very long one.
    pub(crate) fn vary_lengths(&mut self, rng: &mut Rng, cuts_links: bool) {
        // The timeouts of a lab are short, so its usual faults outlast most of them.
        self.lengths = match rng.below(if self.is_for_program { 8 } else { 24 }) {
            0 => Lengths::Brief,
            1 => Lengths::LongEnd(rng.in_range(BEYOND_TIMEOUTS)),
            2 | 3 if self.is_for_program && cuts_links => {
                Lengths::LongEnd(rng.in_range(BEYOND_TCP_TIMEOUTS))
            }
            _ => Lengths::Usual,
        };
    }

    pub(crate) fn is_over(&self) -> bool {
        self.rest.is_empty()
    }

    pub(crate) fn next_span(&mut self, rng: &mut Rng) -> Range<u64> {
        let start = self.rest.start;
        let mut length = rng.in_range(5_000..=2 * self.every);
        if matches!(self.lengths, Lengths::Brief) {
            length = 1_000 + length / 100;
        }
        self.rest.start += rng.in_range(self.every / 2..=self.every * 2);
        if self.is_for_program {
            self.rest.start += length;
        }
        match self.lengths {
            Lengths::LongEnd(length) if self.is_over() => {
                // The end of an earlier fault would end this one too.
                let start = start.max(self.calm_from);
                start..start + length
            }
            _ => {
                self.calm_from = self.calm_from.max(start + length);
                start..start + length
            }
        }
    }
}
