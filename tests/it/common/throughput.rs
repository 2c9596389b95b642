//! Measures the operations of a run in virtual time.

use sim::history::{Operation, Outcome};
use sim::runner::RunReport;
use std::time::Duration;

/// The invocation and completion times of an operation that returned.
pub fn completed(operation: &Operation) -> Option<(Duration, Duration)> {
    let Outcome::Ok { at, .. } = &operation.outcome else { return None };
    Some((Duration::from_nanos(operation.invoked.nanos), Duration::from_nanos(at.nanos)))
}

/// Returns the number of completed operations per second. The first tenth and the last fifth do not
/// count, because some clients have not started yet or have already finished.
pub fn operations_per_second(report: &RunReport) -> f64 {
    let mut ends: Vec<Duration> =
        report.history.operations.iter().filter_map(completed).map(|(_, end)| end).collect();
    ends.sort_unstable();
    let (first, last) = (ends.len() / 10, ends.len() * 4 / 5);
    (last - first) as f64 / (ends[last] - ends[first]).as_secs_f64()
}
