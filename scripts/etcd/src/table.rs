//! Turns the measurements of both clusters into the lines that the program prints. It does not know
//! how they were measured.

use crate::load::Measurements;
use std::fmt::Write;
use std::time::Duration;

/// The results of one cluster for one kind of operation, over all rounds.
#[derive(Default)]
pub struct Side {
    /// The measurements of the clients.
    pub found: Measurements,
    /// Operations per second in each round.
    pub rates: Vec<f64>,
    /// CPU time of the members and of the clients.
    pub cpu: (Duration, Duration),
    /// Bytes that all members have written to the disk.
    pub written: u64,
    /// Log syncs of all members.
    pub syncs: u64,
    /// Disk operations of all members. Only shardlab reports them.
    pub disk_operations: u64,
}

impl Side {
    /// Returns the operations per second: the median of all rounds, which is robust against
    /// temporary load on a shared machine.
    pub fn rate(&self) -> f64 {
        median(&self.rates)
    }

    fn operations(&self) -> f64 {
        self.found.latency.len() as f64
    }

    /// Returns the CPU time per operation in microseconds.
    fn each(&self, cpu: Duration) -> f64 {
        cpu.as_secs_f64() * 1e6 / self.operations()
    }

    fn percentile(&self, percent: f64) -> f64 {
        self.found.latency.value_at_percentile(percent) as f64 / 1e3
    }
}

/// The median. For an even number of values, the upper one of the two middle values.
pub fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len() / 2).copied().unwrap_or(f64::NAN)
}

/// The operations per second of `ours` divided by those of `base`, for each round.
pub fn ratios(base: &Side, ours: &Side) -> Vec<f64> {
    ours.rates.iter().zip(&base.rates).map(|(ours, base)| ours / base).collect()
}

/// Formats the rows for one kind of operation.
pub fn rows(name: &str, base: &Side, ours: &Side) -> String {
    let mut text = String::new();
    let mut row = |name: &str, digits: usize, base: f64, ours: f64| {
        let ratio = ours / base;
        let ratio = if ratio.is_finite() { format!("{ratio:.2}") } else { "-".into() };
        writeln!(text, "{name:<38}{base:>12.digits$}{ours:>12.digits$}{ratio:>10}")
            .expect("writing to a string cannot fail");
    };
    row(&format!("{name} per second, median of all rounds"), 0, base.rate(), ours.rate());
    row("  p50, ms", 2, base.percentile(50.0), ours.percentile(50.0));
    row("  p99, ms", 2, base.percentile(99.0), ours.percentile(99.0));
    row("  CPU of all members per operation, µs", 1, base.each(base.cpu.0), ours.each(ours.cpu.0));
    row("  CPU of the clients per operation, µs", 1, base.each(base.cpu.1), ours.each(ours.cpu.1));
    // Syncs are counted before and after each measurement, so the warm-up is included.
    let syncs = |side: &Side| side.syncs as f64 * 1e3 / side.found.done as f64;
    row("  log syncs per 1000 operations", 1, syncs(base), syncs(ours));
    let written = |side: &Side| side.written as f64 / side.found.done as f64;
    row("  bytes written to disk per operation", 0, written(base), written(ours));
    let ratios = ratios(base, ours);
    let least = ratios.iter().copied().fold(f64::INFINITY, f64::min);
    let most = ratios.iter().copied().fold(0.0, f64::max);
    writeln!(text, "  ratio in each round: median {:.2}, {least:.2} to {most:.2}", median(&ratios))
        .expect("writing to a string cannot fail");
    text
}
