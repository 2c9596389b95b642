//! Executes a run in this process, and stops it if it hangs. The events up to that moment come from
//! the recording of the stopped thread. A crash ends the process.

#[cfg(target_os = "macos")]
mod macos;
mod stoppable;
mod stuck_run;
mod watch;

pub use stuck_run::StuckRun;
pub use watch::{HangCause, HangLimits};

use sim_model::plan::Plan;
use sim_model::system::System;
use sim_runner::{Record, RunFork, RunReport, events_of_stopped_run, inspect_failure};
use sim_runner::{record_here_until, run_fork_here};
use std::time::Duration;
use watch::{StoppedThread, watch};

/// Executes a run. Returns `None` if it hangs: see [`run_or_stop`].
///
/// # Panics
/// If the runner panics: see [`run_plan`](sim_runner::run_plan).
pub fn run_with_timeout(
    system: &System,
    plan: &Plan,
    record: Record,
    timeout: Duration,
) -> Option<RunReport> {
    run_watched(system, plan, record, None, timeout)
}

/// Like [`run_with_timeout`], also for a fork of the run.
pub fn run_watched(
    system: &System,
    plan: &Plan,
    record: Record,
    fork: Option<RunFork>,
    timeout: Duration,
) -> Option<RunReport> {
    let limits = HangLimits::of(timeout, system.options().has_short_steps);
    let name = thread_name(plan);
    let system = system.clone();
    let plan = plan.clone();
    watch(name, limits, false, move || run_fork_here(&system, &plan, record, fork)).ok()
}

/// Rust prints this name if the run overflows its stack.
fn thread_name(plan: &Plan) -> String {
    let Plan { suite, scenario, seed, .. } = plan;
    format!("{suite} {scenario}, seed {seed}").replace('\0', " ")
}

/// Executes a run that may compute or be blocked for `timeout`. If the system
/// [has short steps](sim_model::system::SystemOptions::has_short_steps), one poll of a task may
/// take a twentieth of that, but at least 3 s.
///
/// A hang replaces the handler of `SIGURG`. A crash, such as a stack overflow, ends the process as
/// in any other thread. The thread has the name of the scenario and the seed.
///
/// # Errors
/// If the run takes longer. Its thread then stops, and keeps its memory.
///
/// # Panics
/// If the runner panics: see [`run_plan`](sim_runner::run_plan).
pub fn run_or_stop(
    system: &System,
    plan: &Plan,
    record: Record,
    timeout: Duration,
) -> Result<RunReport, Box<StuckRun>> {
    let run = WatchedRun {
        system,
        plan,
        limits: HangLimits::of(timeout, system.options().has_short_steps),
    };
    run.execute(record).map_err(|stopped| run.examine(stopped, record))
}

/// Like [`run_or_stop`], but also describes a run that aborts or overflows its stack. This installs
/// handlers for these signals, so it is only for a program of ours.
///
/// # Errors
/// If the run hangs or crashes. The caller must report that, and then end the process.
pub fn record_last_run(
    system: &System,
    plan: &Plan,
    timeout: Duration,
) -> Result<RunReport, Box<StuckRun>> {
    let report = run_or_report(system, plan, Record::Everything, timeout)?;
    Ok(with_inspections(system, plan, report, timeout))
}

/// Completes a recorded run for its report: see [`inspect_failure`].
pub fn with_inspections(
    system: &System,
    plan: &Plan,
    mut report: RunReport,
    timeout: Duration,
) -> RunReport {
    inspect_failure(plan, &mut report, |record| run_with_timeout(system, plan, record, timeout));
    report
}

/// Like [`record_last_run`], but records a run that ends only on request. After a crash, the
/// process can go on unless the result [says otherwise](StuckRun::has_spoiled_process).
///
/// # Errors
/// If the run hangs or crashes.
pub fn run_or_report(
    system: &System,
    plan: &Plan,
    record: Record,
    timeout: Duration,
) -> Result<RunReport, Box<StuckRun>> {
    let limits = HangLimits::of(timeout, system.options().has_short_steps);
    let run = WatchedRun { system, plan, limits: HangLimits { reports_crash: true, ..limits } };
    run.execute(record).map_err(|stopped| run.examine(stopped, record))
}

pub struct WatchedRun<'a> {
    pub system: &'a System,
    pub plan: &'a Plan,
    pub limits: HangLimits,
}

impl WatchedRun<'_> {
    pub fn execute(&self, record: Record) -> Result<RunReport, StoppedThread> {
        let system = self.system.clone();
        let plan = self.plan.clone();
        let is_recorded = record != Record::Nothing;
        let run = move || run_fork_here(&system, &plan, record, None);
        watch(thread_name(self.plan), self.limits, is_recorded, run)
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
                let system = self.system.clone();
                let plan = self.plan.clone();
                let last = probe.events();
                let run = move || record_here_until(&system, &plan, last);
                match watch(thread_name(self.plan), limits, true, run) {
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
