//! Lets a simulation check the configured bounds on memory and queues.

use labrpc::{Tuning, settings};

/// Whether this run checks its gauges. A real node never does.
pub(crate) fn are_checked(tuning: &Tuning) -> bool {
    settings::STRICT_CHECKS.get(tuning) == Some(1)
}

/// Fails the run if a server holds more of something than its configuration allows. `name` is the
/// field or the setting that has the bound. A test of the sources looks for each such field here.
#[track_caller]
pub(crate) fn check(name: &str, what: &str, amount: u64, bound: u64) {
    assert!(amount <= bound, "the server has {amount} {what}, but `{name}` allows only {bound}");
}
