//! Executes a run in this process, and stops it if it hangs or crashes. The events up to that
//! moment come from the recording of the stopped thread.

#[cfg(target_os = "macos")]
mod macos;
mod stoppable;
mod stuck_run;
mod watch;

pub use stuck_run::StuckRun;
pub(super) use watch::HangCause;
pub(crate) use watch::{HangLimits, watch};

use crate::plan::Plan;
use crate::runner::{Record, RunReport, events_of_stopped_run, record_here_until, run_fork_here};
use crate::system::SystemUnderTest;
use std::sync::Arc;
use std::time::Duration;
use watch::StoppedThread;

/// Executes a run. Returns `None` if it hangs: see [`run_or_stop`].
///
/// # Panics
/// If the runner panics: see [`run_plan`](crate::runner::run_plan).
pub fn run_with_timeout(
    system: &Arc<dyn SystemUnderTest>,
    plan: &Plan,
    record: Record,
    timeout: Duration,
) -> Option<RunReport> {
    let (own, plan) = (system.clone(), Arc::new(plan.clone()));
    with_timeout(&**system, timeout, move || run_fork_here(&own, plan, record, None))
}

/// Like [`run_with_timeout`], for any function that executes a run. It gets a new thread.
pub fn with_timeout(
    system: &dyn SystemUnderTest,
    timeout: Duration,
    run: impl FnOnce() -> RunReport + Send + 'static,
) -> Option<RunReport> {
    watch(HangLimits::of(timeout, system.has_short_steps()), false, run).ok()
}

/// Executes a run that may compute or be blocked for `timeout`. If the system
/// [has short steps](SystemUnderTest::has_short_steps), one poll of a task may take a twentieth of
/// that, but at least 3 s.
///
/// The first call installs handlers for `SIGSEGV`, `SIGBUS` and `SIGABRT`. They pass on the crashes
/// of other threads. A hang replaces the handler of `SIGURG`.
///
/// # Errors
/// If the run takes longer, or its thread crashes. The thread then stops, and keeps its memory.
///
/// # Panics
/// If the runner panics: see [`run_plan`](crate::runner::run_plan).
pub fn run_or_stop(
    system: &Arc<dyn SystemUnderTest>,
    plan: &Arc<Plan>,
    record: Record,
    timeout: Duration,
) -> Result<RunReport, Box<StuckRun>> {
    let run =
        WatchedRun { system, plan, limits: HangLimits::of(timeout, system.has_short_steps()) };
    run.execute(record).map_err(|stopped| run.examine(stopped, record))
}

pub(super) struct WatchedRun<'a> {
    pub system: &'a Arc<dyn SystemUnderTest>,
    pub plan: &'a Arc<Plan>,
    pub limits: HangLimits,
}

impl WatchedRun<'_> {
    pub fn execute(&self, record: Record) -> Result<RunReport, StoppedThread> {
        let (system, plan) = (self.system.clone(), self.plan.clone());
        let is_recorded = record != Record::Nothing;
        watch(self.limits, is_recorded, move || run_fork_here(&system, plan, record, None))
    }

    /// Finds out what the run did last. Repeats it, if it was not recorded.
    pub fn examine(&self, stopped: StoppedThread, record: Record) -> Box<StuckRun> {
        let StoppedThread { cause, mut probe, mut is_clean } = stopped;
        let limits = HangLimits { known_step: probe.as_ref().map(|it| it.polls()), ..self.limits };
        let mut probe_of = |stopped: StoppedThread| {
            is_clean &= stopped.is_clean;
            stopped.probe
        };
        if record == Record::Nothing {
            let again = WatchedRun { limits, ..*self }.execute(Record::Everything);
            probe = again.err().and_then(&mut probe_of);
        }
        let events = probe.as_ref().and_then(|probe| {
            events_of_stopped_run(probe).or_else(|| {
                // That recording may be half written. Another one ends before the last step.
                let (system, plan, last) = (self.system.clone(), self.plan.clone(), probe.events());
                match watch(limits, true, move || record_here_until(&system, plan, last)) {
                    Ok(report) => Some((report.timeline(), labrpc::Time::from_nanos(0))),
                    Err(stopped) => events_of_stopped_run(&*probe_of(stopped)?),
                }
            })
        });
        let activity = probe.and_then(|probe| match cause {
            HangCause::BusyTasks => probe.latest_activity(),
            _ => probe.activity(),
        });
        let stuck = StuckRun::new(self.plan, cause, self.limits, activity, events);
        Box::new(StuckRun { is_clean, ..stuck })
    }
}
