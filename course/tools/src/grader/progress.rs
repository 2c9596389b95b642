//! The progress of `grade`, on standard error. A terminal gets a bar. A log gets a line for each
//! step, and one after 15 seconds without a step.

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

const LOG_EVERY: Duration = Duration::from_secs(15);
const DRAW_EVERY: Duration = Duration::from_secs(1);

/// Dropping it removes the bar.
pub struct GradingProgress {
    bar: ProgressBar,
    /// Only for a log. Tells the thread that breaks a silence of each step.
    steps: Option<Sender<()>>,
}

impl GradingProgress {
    pub fn new(tests: usize, is_quiet: bool) -> GradingProgress {
        let target =
            if is_quiet { ProgressDrawTarget::hidden() } else { ProgressDrawTarget::stderr() };
        let style =
            ProgressStyle::with_template("{bar:20} {pos} of {len} tests, {elapsed}: {wide_msg}");
        let bar = ProgressBar::with_draw_target(Some(tests as u64), target)
            .with_style(style.expect("the template is a literal"));
        bar.enable_steady_tick(DRAW_EVERY);
        let steps = (bar.is_hidden() && !is_quiet).then(|| {
            let (bar, (steps, received)) = (bar.clone(), mpsc::channel());
            std::thread::spawn(move || {
                loop {
                    match received.recv_timeout(LOG_EVERY) {
                        Ok(()) => {}
                        Err(RecvTimeoutError::Timeout) => log_line(&bar, &bar.message()),
                        Err(RecvTimeoutError::Disconnected) => return,
                    }
                }
            });
            steps
        });
        GradingProgress { bar, steps }
    }

    /// Says what is happening, without a line of its own in a log.
    pub fn describe(&self, activity: String) {
        self.bar.set_message(activity);
    }

    pub fn step(&self, step: String) {
        if let Some(steps) = &self.steps {
            let _ = steps.send(());
            log_line(&self.bar, &step);
        }
        self.describe(step);
    }

    pub fn advance(&self, tests: usize) {
        self.bar.inc(tests as u64);
    }

    /// Prints a warning or an error, also with `--quiet`.
    pub fn report(&self, line: &str) {
        self.bar.suspend(|| userio::errln!("{line}"));
    }
}

impl Drop for GradingProgress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

fn log_line(bar: &ProgressBar, message: &str) {
    let (done, all) = (bar.position(), bar.length().unwrap_or(0));
    userio::errln!("{done} of {all} tests, {}s: {message}", bar.elapsed().as_secs());
}
