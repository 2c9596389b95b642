//! Counts the operations of each client of a load test, and records their latencies. Merges the
//! results of all clients.

use super::settings::OperationKind;
use hdrhistogram::Histogram;
use labrpc::Time;
use std::ops::AddAssign;
use std::time::Duration;

/// The measurement period: `from` is included, `to` is not.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Window {
    pub from: Time,
    pub to: Time,
}

impl Window {
    pub fn contains(&self, at: Time) -> bool {
        self.from <= at && at < self.to
    }
}

/// The outcome of one operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OperationOutcome {
    /// A reply arrived.
    Replied,
    /// A read had no reply before its timeout.
    TimedOut,
    /// A write was not executed and never will be.
    Refused,
    /// A write may have been executed, or may be executed later.
    Unknown,
}

/// Results of all reads or of all writes.
#[derive(Clone, Debug)]
pub struct OperationStats {
    /// Latencies in microseconds, with three significant digits, of the operations that were due in
    /// the measurement period and got a reply.
    pub latency: Histogram<u64>,
    /// Replies within the measurement period, whenever their operations were due.
    pub completed: u64,
    pub reads_without_reply: u64,
    pub refused: u64,
    pub unknown: u64,
}

impl Default for OperationStats {
    fn default() -> OperationStats {
        let latency = Histogram::new(3).expect("three significant digits are supported");
        OperationStats { latency, completed: 0, reads_without_reply: 0, refused: 0, unknown: 0 }
    }
}

impl OperationStats {
    /// Returns the number of operations that were due in the measurement period and have an
    /// outcome.
    pub fn outcome_count(&self) -> u64 {
        self.latency.len() + self.reads_without_reply + self.refused + self.unknown
    }

    pub fn percentile(&self, percent: f64) -> Duration {
        Duration::from_micros(self.latency.value_at_quantile(percent / 100.0))
    }
}

impl AddAssign<&OperationStats> for OperationStats {
    fn add_assign(&mut self, other: &OperationStats) {
        self.latency.add(&other.latency).expect("the histogram resizes itself");
        self.completed += other.completed;
        self.reads_without_reply += other.reads_without_reply;
        self.refused += other.refused;
        self.unknown += other.unknown;
    }
}

/// Results of one client, or the sum of several clients.
#[derive(Clone, Default, Debug)]
pub struct Tally {
    pub reads: OperationStats,
    pub writes: OperationStats,
    /// Started operations that were due in the measurement period.
    pub started: u64,
}

impl Tally {
    /// Records the start of an operation.
    pub fn record_start(&mut self, due: Time, window: Window) {
        self.started += u64::from(window.contains(due));
    }

    /// Records the outcome of an operation. The latency is measured from the due time, not from the
    /// send time: a user would have waited that long.
    pub fn record_outcome(
        &mut self,
        kind: OperationKind,
        outcome: OperationOutcome,
        due: Time,
        now: Time,
        window: Window,
    ) {
        let stats = match kind {
            OperationKind::Read => &mut self.reads,
            OperationKind::Write => &mut self.writes,
        };
        stats.completed += u64::from(outcome == OperationOutcome::Replied && window.contains(now));
        if !window.contains(due) {
            return;
        }
        match outcome {
            OperationOutcome::Replied => {
                let micros = u64::try_from(now.since(due).as_micros()).unwrap_or(u64::MAX);
                // A reply within a microsecond counts as one microsecond.
                stats.latency.record(micros.max(1)).expect("the histogram resizes itself");
            }
            OperationOutcome::TimedOut => stats.reads_without_reply += 1,
            OperationOutcome::Refused => stats.refused += 1,
            OperationOutcome::Unknown => stats.unknown += 1,
        }
    }

    /// Returns the number of operations that were due in the measurement period and have no outcome
    /// yet.
    pub fn in_flight(&self) -> u64 {
        self.started - self.reads.outcome_count() - self.writes.outcome_count()
    }
}

impl AddAssign<&Tally> for Tally {
    fn add_assign(&mut self, other: &Tally) {
        self.reads += &other.reads;
        self.writes += &other.writes;
        self.started += other.started;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Time {
        Time::ZERO + Duration::from_millis(millis)
    }

    const WINDOW: Window =
        Window { from: Time::from_nanos(1_000_000_000), to: Time::from_nanos(2_000_000_000) };

    fn record(
        tally: &mut Tally,
        kind: OperationKind,
        outcome: OperationOutcome,
        due: u64,
        now: u64,
    ) {
        tally.record_start(at(due), WINDOW);
        tally.record_outcome(kind, outcome, at(due), at(now), WINDOW);
    }

    #[test]
    fn latency_starts_at_the_due_time_and_throughput_counts_completion_times() {
        let mut tally = Tally::default();
        record(&mut tally, OperationKind::Read, OperationOutcome::Replied, 999, 1_000);
        record(&mut tally, OperationKind::Read, OperationOutcome::Replied, 1_000, 1_040);
        record(&mut tally, OperationKind::Read, OperationOutcome::Replied, 1_999, 2_500);
        record(&mut tally, OperationKind::Read, OperationOutcome::Replied, 2_000, 2_001);
        assert_eq!((tally.reads.completed, tally.reads.latency.len(), tally.started), (2, 2, 2));
        let close = |got: Duration, wanted: u64| {
            got.as_micros().abs_diff(u128::from(wanted)) <= u128::from(wanted) / 500
        };
        assert!(close(tally.reads.percentile(50.0), 40_000), "{:?}", tally.reads.percentile(50.0));
        assert!(
            close(tally.reads.percentile(100.0), 501_000),
            "{:?}",
            tally.reads.percentile(100.0)
        );
        assert_eq!(tally.writes.outcome_count(), 0);
    }

    #[test]
    fn failures_are_counted_by_kind_without_a_latency() {
        let mut tally = Tally::default();
        record(&mut tally, OperationKind::Read, OperationOutcome::TimedOut, 1_000, 1_001);
        record(&mut tally, OperationKind::Write, OperationOutcome::Refused, 1_000, 1_001);
        record(&mut tally, OperationKind::Write, OperationOutcome::Unknown, 1_000, 1_001);
        record(&mut tally, OperationKind::Write, OperationOutcome::Unknown, 1_500, 9_000);
        tally.record_start(at(1_900), WINDOW);
        assert_eq!(
            (tally.reads.reads_without_reply, tally.writes.refused, tally.writes.unknown),
            (1, 1, 2)
        );
        assert_eq!((tally.reads.latency.len(), tally.writes.latency.len()), (0, 0));
        assert_eq!((tally.reads.completed, tally.writes.completed, tally.in_flight()), (0, 0, 1));
    }

    #[test]
    fn the_sum_of_tallies_equals_one_tally_of_all_operations() {
        let (mut all, mut parts) = (Tally::default(), vec![Tally::default(); 3]);
        for nth in 0..300 {
            let kind = if nth % 5 == 0 { OperationKind::Write } else { OperationKind::Read };
            let outcome = if nth % 7 == 0 && kind == OperationKind::Write {
                OperationOutcome::Unknown
            } else {
                OperationOutcome::Replied
            };
            // From one millisecond to one hour.
            let (due, took) = (1_000 + nth, 1 + nth * nth * 40);
            record(&mut all, kind, outcome, due, due + took);
            record(&mut parts[nth as usize % 3], kind, outcome, due, due + took);
        }
        let mut sum = Tally::default();
        parts.iter().for_each(|part| sum += part);
        assert_eq!(
            (sum.reads.latency, sum.writes.latency),
            (all.reads.latency, all.writes.latency)
        );
        assert_eq!(
            (sum.started, sum.reads.completed, sum.writes.unknown),
            (300, all.reads.completed, all.writes.unknown)
        );
        assert!(sum.writes.unknown > 0 && all.reads.completed > 0);
    }
}
