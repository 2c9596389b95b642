//! Executes a run in this process, with a time limit.

use crate::plan::Plan;
use crate::runner::{Record, RunReport, run_fork_here};
use crate::system::SystemUnderTest;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

/// Executes a run. Returns `None` if it does not end within `timeout` of real time. Code that loops
/// without yielding cannot be stopped from inside its process, so its thread keeps running.
///
/// # Panics
/// If the runner panics: see [`run_plan`](crate::runner::run_plan).
pub fn run_with_timeout(
    system: &Arc<dyn SystemUnderTest>,
    plan: &Plan,
    record: Record,
    timeout: Duration,
) -> Option<RunReport> {
    let (system, plan) = (system.clone(), Arc::new(plan.clone()));
    with_timeout(timeout, move || run_fork_here(&system, plan, record, None))
}

/// Like [`run_with_timeout`], for any function that executes a run. It gets a new thread.
pub fn with_timeout(
    timeout: Duration,
    run: impl FnOnce() -> RunReport + Send + 'static,
) -> Option<RunReport> {
    let (sender, report) = channel();
    let run = std::thread::spawn(move || _ = sender.send(run()));
    match report.recv_timeout(timeout) {
        Ok(report) => Some(report),
        Err(RecvTimeoutError::Timeout) => None,
        Err(RecvTimeoutError::Disconnected) => {
            std::panic::resume_unwind(run.join().expect_err("it sent nothing"))
        }
    }
}
