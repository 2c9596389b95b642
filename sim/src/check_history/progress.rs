//! Shows the progress of a long check on standard error, and stops the check at its timeout.

use crate::check_history::output::one_line;
use indicatif::ProgressBar;
use sim_check::SearchWatch;
use std::io::IsTerminal;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

/// When the progress first appears, and its intervals on a terminal and in a log.
const FIRST: Duration = Duration::from_secs(2);
const ON_TERMINAL: Duration = Duration::from_millis(200);
const IN_LOG: Duration = Duration::from_secs(10);

pub struct CheckProgress {
    pub watch: SearchWatch,
    pub bar: ProgressBar,
}

/// Runs the check of a file.
pub fn follow<T>(
    name: &str,
    timeout: Option<Duration>,
    check: impl FnOnce(&CheckProgress) -> T,
) -> T {
    let progress =
        &CheckProgress { watch: SearchWatch::default(), bar: ProgressBar::new_spinner() };
    let (start, mut due, mut deadline) = (Instant::now(), FIRST, timeout.unwrap_or(Duration::MAX));
    let result = std::thread::scope(|scope| {
        let (_while_checking, ended) = channel::<()>();
        scope.spawn(move || {
            let wait = |until: Duration| ended.recv_timeout(until.saturating_sub(start.elapsed()));
            while wait(due.min(deadline)) == Err(RecvTimeoutError::Timeout) {
                if deadline <= due {
                    progress.watch.stop();
                    deadline = Duration::MAX;
                } else {
                    due = start.elapsed() + progress.show(name, start.elapsed(), timeout);
                }
            }
        });
        check(progress)
    });
    progress.bar.finish_and_clear();
    result
}

impl CheckProgress {
    /// Returns the time until the next line.
    fn show(&self, name: &str, elapsed: Duration, timeout: Option<Duration>) -> Duration {
        let limit = match timeout {
            Some(timeout) => format!("of at most {}", humantime::format_duration(timeout)),
            None => "(no `--timeout`)".into(),
        };
        let work = match (self.watch.steps(), self.watch.percent_of_memory()) {
            (0, _) => "reading and preparing".into(),
            (steps, percent) => format!("searched {steps} steps, in {percent} % of the memory"),
        };
        let text = one_line(&format!("{name}: {work}, {}s {limit}", elapsed.as_secs()));
        if std::io::stderr().is_terminal() {
            self.bar.set_message(text);
            return ON_TERMINAL;
        }
        userio::errln!("{text}");
        IN_LOG
    }
}
