//! The results of a load test, as text and as JSON.

use super::schedule::Pace;
use super::settings::Settings;
use super::tally::{OperationStats, Tally};
use serde::Serialize;
use std::fmt;
use std::time::Duration;

/// The percentiles in a report, with their names.
const PERCENTILES: [(&str, f64); 6] =
    [("min", 0.0), ("p50", 50.0), ("p90", 90.0), ("p99", 99.0), ("p99.9", 99.9), ("max", 100.0)];

#[derive(Clone, Debug)]
pub struct Report {
    pub settings: Settings,
    /// The duration of the measurement: shorter than in the settings if the test ended early.
    pub duration: Duration,
    pub tally: Tally,
    /// Operations of an open loop that were due but not started when the measurement ended.
    pub not_started: u64,
    pub ended_early: bool,
}

/// The JSON report. Latencies are in microseconds.
#[derive(Serialize)]
struct JsonReport {
    pace: &'static str,
    rate: Option<u64>,
    clients: u32,
    keys: u64,
    distribution: String,
    reads_percent: u32,
    value_size: usize,
    seed: u64,
    seconds: f64,
    ended_early: bool,
    reads: JsonStats,
    writes: JsonStats,
    not_started: u64,
    in_flight: u64,
}

#[derive(Serialize)]
struct JsonStats {
    operations: u64,
    completed: u64,
    per_second: f64,
    timed_out: u64,
    refused: u64,
    unknown: u64,
    latency_us: Option<serde_json::Map<String, serde_json::Value>>,
}

impl Report {
    /// Returns the number of operations that were due in the measurement period and got a reply.
    pub fn replies(&self) -> u64 {
        self.tally.reads.latency.len() + self.tally.writes.latency.len()
    }

    /// Formats the report as one line of JSON.
    pub fn to_json(&self) -> String {
        let settings = &self.settings;
        let (pace, rate) = match settings.pace {
            Pace::Closed => ("closed", None),
            Pace::Fixed(rate) => ("fixed", Some(rate)),
            Pace::Poisson(rate) => ("poisson", Some(rate)),
        };
        let plain = JsonReport {
            pace,
            rate,
            clients: settings.clients,
            keys: settings.keys,
            distribution: settings.popularity.to_string(),
            reads_percent: settings.reads,
            value_size: settings.value_size,
            seed: settings.seed,
            seconds: self.duration.as_secs_f64(),
            ended_early: self.ended_early,
            reads: self.plain(&self.tally.reads),
            writes: self.plain(&self.tally.writes),
            not_started: self.not_started,
            in_flight: self.tally.in_flight(),
        };
        serde_json::to_string(&plain).expect("the report is valid JSON")
    }

    fn plain(&self, stats: &OperationStats) -> JsonStats {
        let percentiles = PERCENTILES.iter().map(|(name, percent)| {
            let micros = stats.percentile(*percent).as_micros() as u64;
            (name.to_string(), micros.into())
        });
        JsonStats {
            operations: stats.latency.len(),
            completed: stats.completed,
            per_second: self.per_second(stats),
            timed_out: stats.reads_without_reply,
            refused: stats.refused,
            unknown: stats.unknown,
            latency_us: (!stats.latency.is_empty()).then(|| percentiles.collect()),
        }
    }

    fn per_second(&self, stats: &OperationStats) -> f64 {
        let seconds = self.duration.as_secs_f64();
        if seconds > 0.0 { stats.completed as f64 / seconds } else { 0.0 }
    }

    fn line(&self, f: &mut fmt::Formatter<'_>, name: &str, stats: &OperationStats) -> fmt::Result {
        write!(f, "{name:<8}{} done, {:.0}/s", stats.latency.len(), self.per_second(stats))?;
        if !stats.latency.is_empty() {
            for (name, percent) in PERCENTILES {
                write!(f, "  {name} {:.2?}", stats.percentile(percent))?;
            }
        }
        writeln!(f)
    }

    /// Returns notes that help to interpret the numbers.
    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if self.settings.pace == Pace::Closed {
            notes.push(
                "closed loop: a client sends nothing while it waits for a reply, so the percentiles hide stalls; \
                 use --rate to measure them"
                    .into(),
            );
        }
        if self.not_started > 0 {
            notes.push(format!(
                "{} due but never started: the rate exceeds the capacity of {}, so the percentiles are too low",
                counted(self.not_started, "operation"),
                counted(self.settings.clients.into(), "client")
            ));
        }
        if self.tally.in_flight() > 0 {
            let in_flight = counted(self.tally.in_flight(), "operation");
            notes.push(format!("{in_flight} still in flight at the end"));
        }
        if self.ended_early {
            notes.push(format!(
                "the measurement ended early, after {:.1} of {:.1} s",
                self.duration.as_secs_f64(),
                self.settings.duration.as_secs_f64()
            ));
        }
        notes
    }
}

/// Formats the report as text, without the settings.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Tally { reads, writes, .. } = &self.tally;
        self.line(f, "reads", reads)?;
        self.line(f, "writes", writes)?;
        let errors = [
            (reads.reads_without_reply, "read", "without a reply"),
            (writes.unknown, "write", "with an unknown outcome"),
            (writes.refused, "write", "refused"),
        ];
        let errors: Vec<String> = errors
            .iter()
            .filter(|(count, ..)| *count > 0)
            .map(|(count, noun, what)| format!("{} {what}", counted(*count, noun)))
            .collect();
        writeln!(
            f,
            "errors  {}",
            if errors.is_empty() { "none".into() } else { errors.join(", ") }
        )?;
        self.notes().into_iter().try_for_each(|note| writeln!(f, "note    {note}"))
    }
}

/// Formats a number with its noun: `1 read`, `2 reads`.
fn counted(count: u64, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

#[cfg(test)]
mod tests {
    use super::super::settings::{OperationKind, tests::settings};
    use super::super::tally::{OperationOutcome, Window};
    use super::*;
    use labrpc::Time;

    fn report() -> Report {
        let window = Window { from: Time::ZERO, to: Time::ZERO + Duration::from_secs(10) };
        let mut tally = Tally::default();
        for nth in 1..=1_000 {
            let (due, took) =
                (Time::ZERO + Duration::from_millis(nth), Duration::from_micros(nth * 10));
            tally.record_start(due, window);
            tally.record_outcome(
                OperationKind::Read,
                OperationOutcome::Replied,
                due,
                due + took,
                window,
            );
        }
        for outcome in
            [OperationOutcome::Unknown, OperationOutcome::Unknown, OperationOutcome::Refused]
        {
            tally.record_start(Time::ZERO, window);
            tally.record_outcome(OperationKind::Write, outcome, Time::ZERO, Time::ZERO, window);
        }
        Report {
            settings: settings(),
            duration: Duration::from_secs(10),
            tally,
            not_started: 0,
            ended_early: false,
        }
    }

    #[test]
    fn the_text_report_has_lines_for_reads_writes_errors_and_notes() {
        let mut report = report();
        report.settings.pace = Pace::Fixed(100);
        let expected = "reads   1000 done, 100/s  min 10.00µs  p50 5.00ms  p90 9.01ms  p99 9.90ms  \
                    p99.9 10.01ms  max 10.01ms\n\
                    writes  0 done, 0/s\n\
                    errors  2 writes with an unknown outcome, 1 write refused\n";
        assert_eq!(report.to_string(), expected);
        report.not_started = 5;
        assert!(
            report.to_string().contains("\nnote    5 operations due but never started"),
            "{report}"
        );
        report.settings.pace = Pace::Closed;
        assert!(report.to_string().contains("\nnote    closed loop: "), "{report}");
    }

    #[test]
    fn the_json_report_has_the_same_numbers() {
        let json: serde_json::Value = serde_json::from_str(&report().to_json()).unwrap();
        assert_eq!((&json["pace"], &json["rate"]), (&"closed".into(), &serde_json::Value::Null));
        assert_eq!(
            (&json["reads"]["operations"], &json["reads"]["per_second"]),
            (&1_000.into(), &100.0.into())
        );
        assert_eq!(
            (&json["writes"]["unknown"], &json["writes"]["refused"]),
            (&2.into(), &1.into())
        );
        assert!(json["writes"]["latency_us"].is_null());
        let p99 = json["reads"]["latency_us"]["p99"].as_u64().unwrap();
        assert!(p99.abs_diff(9_900) < 20, "{p99}");
    }
}
