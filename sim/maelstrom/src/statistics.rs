//! The figures of a run, as Maelstrom defines them. All times are virtual.

use std::time::Duration;

#[derive(Default)]
pub struct LoadStatistics {
    pub attempts: u64,
    /// Of each operation that has got its result.
    pub latencies: Vec<Duration>,
    pub client_messages: u64,
    /// Among servers and services, including lost messages.
    pub server_messages: u64,
}

impl LoadStatistics {
    pub fn lines(&self) -> Vec<String> {
        let each = |messages: u64| messages as f64 / self.attempts.max(1) as f64;
        let (servers, clients) = (each(self.server_messages), each(self.client_messages));
        let all = servers + clients;
        let mut lines = vec![
            format!("operations: {} of {} succeeded", self.latencies.len(), self.attempts),
            format!("messages per operation: {servers:.2} between servers, {all:.2} in all"),
        ];
        lines.extend(quantiles("latency", self.latencies.clone()));
        lines
    }
}

pub fn quantiles(title: &str, mut times: Vec<Duration>) -> Option<String> {
    times.sort_unstable();
    let last = times.len().checked_sub(1)?;
    let parts =
        [("median", 50), ("95%", 95), ("99%", 99), ("maximum", 100)].map(|(name, share)| {
            format!(
                "{name} {:.1} ms",
                times[last.min(times.len() * share / 100)].as_secs_f64() * 1e3
            )
        });
    Some(format!("{title}: {}", parts.join(", ")))
}
