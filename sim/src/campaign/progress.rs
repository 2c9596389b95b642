//! The progress of a campaign: a bar if standard error is a terminal, and a line every 15 seconds
//! if it is not.

use super::statistics::format_count;
use super::summary::CampaignSummary;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::fmt::Write as _;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

/// The interval between two lines if standard error is not a terminal.
const EVERY: Duration = Duration::from_secs(15);
/// After this time without news, a long run has probably ended.
const NEWS_LAST: Duration = Duration::from_secs(4);
/// A longer estimate of the remaining time is not shown. `hunt --for` ends long before all its runs
/// are done.
const LONGEST_ETA: Duration = Duration::from_secs(30 * 24 * 3_600);

pub(super) struct CampaignProgress {
    bar: ProgressBar,
    is_terminal: bool,
    is_quiet: bool,
    total: u64,
    started: Instant,
    /// When the progress was last shown.
    last: Instant,
    /// What a worker has last said about a run that takes long, and when.
    long_run: Option<(String, Instant)>,
}

impl CampaignProgress {
    pub fn new(total: u64, is_quiet: bool) -> CampaignProgress {
        let is_terminal = std::io::stderr().is_terminal();
        let target = if is_terminal && !is_quiet {
            ProgressDrawTarget::stderr()
        } else {
            ProgressDrawTarget::hidden()
        };
        let bar = ProgressBar::with_draw_target(Some(total), target);
        let style = ProgressStyle::with_template("{bar:30} {msg}");
        bar.set_style(style.expect("the template is a literal"));
        CampaignProgress {
            bar,
            is_terminal,
            is_quiet,
            total,
            started: Instant::now(),
            last: Instant::now(),
            long_run: None,
        }
    }

    pub fn note_long_run(&mut self, text: String) {
        self.long_run = Some((text, Instant::now()));
    }

    pub fn tick(&mut self, results: &CampaignSummary) {
        let due =
            self.last.elapsed() > if self.is_terminal { Duration::from_millis(200) } else { EVERY };
        if !due || self.is_quiet {
            return;
        }
        self.last = Instant::now();
        let mut text = progress_text(
            results.runs,
            self.total,
            results.virtual_seconds,
            results.failures.len(),
            self.started.elapsed(),
        );
        if let known @ 1.. = results.known.count().total() {
            let _ = write!(text, "; set aside: {}", format_count(known, "run"));
        }
        if let Some((run, _)) = self.long_run.as_ref().filter(|it| it.1.elapsed() < NEWS_LAST) {
            let _ = write!(text, "; a run is {run}");
        }
        self.bar.set_position(results.runs);
        self.bar.set_message(text.clone());
        if !self.is_terminal {
            userio::errln!("{text}");
        }
    }

    /// Hides the bar while `print` writes to the terminal.
    pub fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        self.bar.suspend(print)
    }

    pub fn finish(&self) {
        self.bar.finish_and_clear();
    }
}

/// The progress as text. Before the first run has ended, there are no rates.
fn progress_text(
    runs: u64,
    total: u64,
    virtual_seconds: f64,
    failures: usize,
    elapsed: Duration,
) -> String {
    let mut text = format!("{runs} of {}", format_count(total, "run"));
    if runs == 0 {
        return text;
    }
    let seconds = elapsed.as_secs_f64().max(0.001);
    let (rate, virtual_rate) = (runs as f64 / seconds, virtual_seconds / seconds);
    let failures = match failures {
        0 => "no failures".to_string(),
        some => format_count(some, "failure"),
    };
    let _ = write!(text, ", {rate:.0} runs/s, {virtual_rate:.0} simulated s/s, {failures}");
    let left = Duration::from_secs((total.saturating_sub(runs) as f64 / rate) as u64);
    if left > Duration::ZERO && left <= LONGEST_ETA {
        let _ = write!(text, ", ETA {}", humantime::format_duration(left));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_progress_has_no_empty_parts() {
        let text = |runs, total, failures| {
            progress_text(runs, total, 40.0, failures, Duration::from_secs(2))
        };
        assert_eq!(text(0, 1, 0), "0 of 1 run");
        assert_eq!(text(2, 2, 2), "2 of 2 runs, 1 runs/s, 20 simulated s/s, 2 failures");
        assert_eq!(
            text(10, 100, 0),
            "10 of 100 runs, 5 runs/s, 20 simulated s/s, no failures, ETA 18s"
        );
        assert_eq!(
            text(10, 1_000_000_000, 1),
            "10 of 1000000000 runs, 5 runs/s, 20 simulated s/s, 1 failure"
        );
    }
}
