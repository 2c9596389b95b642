//! Shows that a long test is alive.

use std::io::Write;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Progress {
    service: &'static str,
    runs: usize,
    passed: usize,
    start: Instant,
    last_line: Instant,
}

impl Progress {
    pub(super) fn new(service: &'static str, runs: usize) -> Progress {
        Progress { service, runs, passed: 0, start: Instant::now(), last_line: Instant::now() }
    }

    pub(super) fn count_run(&mut self) {
        self.passed += 1;
        let Progress { service, runs, passed, start, last_line } = self;
        if last_line.elapsed() >= INTERVAL && passed < runs {
            *last_line = Instant::now();
            let left = start.elapsed().as_secs() as usize * (*runs - *passed) / *passed;
            // The harness would hide the output of `eprintln!`.
            _ = writeln!(
                std::io::stderr(),
                "{service}: {passed} of {runs} runs have passed, about {left} s to go"
            );
        }
    }
}
