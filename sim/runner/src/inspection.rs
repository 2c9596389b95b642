//! Adds to the recording of a failed run what only a replay to an earlier event can show.

use crate::comparison::compare_replicas;
use crate::{Record, RunReport};
use labrpc::inspection::Thread;
use sim_model::plan::Plan;
use timeline::threads::{caller, last_call_event};

/// Completes the recording of a failed run for its report. `replay` repeats the run of this plan,
/// and returns `None` if it hangs.
pub fn inspect_failure(
    plan: &Plan,
    report: &mut RunReport,
    replay: impl Fn(Record) -> Option<RunReport>,
) {
    compare_replicas(plan, report, &replay);
    let last_call = last_call(report, replay);
    if let Some(recording) = &mut report.recording {
        recording.last_call = last_call;
    }
}

fn last_call(
    report: &RunReport,
    replay: impl Fn(Record) -> Option<RunReport>,
) -> Option<(u64, Thread)> {
    report.recording.as_ref()?.inspection.as_ref()?;
    let event = last_call_event(&report.timeline())?;
    Some((event, caller(&replay(Record::Inspected(event))?.timeline(), event)?.clone()))
}
