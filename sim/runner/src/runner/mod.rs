//! Runs one plan: a cluster in a simulated world, a script, clients, faults, and checks at every
//! event.
//!
//! A run has two parts. The first executes the script, under load and with faults. The final phase
//! follows in every scenario, unless the plan omits parts of it. A healed majority must make
//! progress. Then the running members of each group must reach the same state without new commands,
//! and commit again.

mod actions;
mod administrator;
mod black_box;
mod client;
mod complete_digest;
mod digest_service;
mod disk_images;
mod final_phase;
mod kv_client;
mod log_truncation;
mod monitor;
mod operation_display;
mod plan_runner;
mod recording;
mod report;
mod reports;
mod ring;
mod script;
mod shared;
mod triggers;
mod wait;

pub use recording::{Recording, StateSample};
pub use report::{RunOutcome, RunReport, RunSummary};

use crate::history::History;
use crate::lin;
use crate::oracle::ring::RingOracle;
use crate::oracle::{Violation, runner_violation};
use crate::plan::Plan;
use crate::system::SystemUnderTest;
use labrpc::Time;
use labrpc::sim::{Ending, EventTime, Finished, Fork, Setup, run};
use monitor::Monitor;
use plan_runner::{Notes, PlanRunner};
use shared::Shared;
use std::sync::Arc;

/// A panic whose message begins with this text marks code that a student has not written yet.
const NOT_WRITTEN: &str = "not written yet: ";

/// What a run keeps besides its verdict.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Record {
    /// No events, and no faults in the history.
    Nothing,
    /// The events, and the faults in the history. Recording does not change the run.
    Everything,
    /// Everything, and [the state of all servers](Recording::samples) at one in this many events.
    /// Tests compare these states with those that a page derives from the events.
    WithSamples(u64),
}

/// How a run leaves the run of its plan. The default changes nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RunFork {
    /// The event, and the draws after it.
    pub fork: Fork,
    /// Whether new draws also change the rest of the plan. Its timed faults get new times, its
    /// selectors and triggers choose again, and its script ends after the current step.
    pub redraws_plan: bool,
}

/// Runs a plan on this thread. The thread must not have run anything else: see
/// [`labrpc::sim::run`].
///
/// # Panics
/// If the task that executes the script panics.
pub fn run_here(system: &Arc<dyn SystemUnderTest>, plan: &Plan, record: Record) -> RunReport {
    run_fork_here(system, Arc::new(plan.clone()), record, None)
}

/// Like [`run_here`], for a fork of the plan's run.
pub fn run_fork_here(
    system: &Arc<dyn SystemUnderTest>,
    plan: Arc<Plan>,
    record: Record,
    fork: Option<RunFork>,
) -> RunReport {
    let mut omitted = system.inapplicable_checks();
    omitted.retain(|check| !is_disabled(&plan, check));
    if omitted.is_empty() {
        return simulate(system, plan, record, fork);
    }
    let mut restricted = Plan::clone(&plan);
    restricted.disabled_checks.extend(omitted.iter().map(ToString::to_string));
    let mut report = simulate(system, Arc::new(restricted), record, fork);
    report.disabled_checks.clone_from(&plan.disabled_checks);
    report.not_checked.extend(omitted);
    report
}

fn simulate(
    system: &Arc<dyn SystemUnderTest>,
    plan: Arc<Plan>,
    record: Record,
    fork: Option<RunFork>,
) -> RunReport {
    let setup = Setup {
        seed: plan.seed,
        schedule: plan.schedule,
        net: plan.net.clone(),
        limits: plan.limits,
        observer: Box::new(Monitor::new(system.clone(), &plan, record)),
    };
    let (system, shared) = (system.clone(), plan.clone());
    let finished = run(setup, move |lab| async move {
        let redraw = fork.and_then(|it| Some(lab.fork(it.fork)).filter(|_| it.redraws_plan));
        PlanRunner::new(lab, Arc::new(Shared::new(system, shared, redraw))).run().await
    });
    report(&plan, finished)
}

/// Runs a plan on a new thread.
///
/// # Panics
/// If the task that executes the script panics, or if no thread can be started. A panic of the
/// system under test is a violation.
pub fn run_plan(system: &Arc<dyn SystemUnderTest>, plan: &Plan, record: Record) -> RunReport {
    // tidy: allow(pure): the thread surrounds the simulation and is not part of it.
    std::thread::scope(|scope| {
        // tidy: allow(pure): the same.
        let run = std::thread::Builder::new()
            .name(format!("{} {}", plan.scenario, plan.seed))
            .spawn_scoped(scope, || run_here(system, plan, record))
            .expect("a thread can be started");
        run.join().unwrap_or_else(|payload| std::panic::resume_unwind(payload))
    })
}

/// Decides whether the history of a key/value service is linearizable, unless the plan disables
/// this check.
fn check_history(plan: &Plan, monitor: &Monitor) -> Option<lin::Verdict> {
    let (history, limits) = (monitor.history(), lin::Limits::default());
    (!is_disabled(plan, "linearizability")).then(|| match monitor.oracles.unacknowledged() {
        Some(executions) => lin::check_with_hints(history, executions, limits),
        None => lin::check(history, &lin::Kv, limits),
    })
}

fn history_violation(
    plan: &Plan,
    history: &History,
    verdict: &lin::Verdict,
    stamp: EventTime,
) -> Option<Violation> {
    let (check, detail, stamp) = match verdict {
        lin::Verdict::Ok => return None,
        lin::Verdict::Violated(window) => {
            let seen = EventTime { at: Time::from_nanos(window.to.nanos), nth: window.to.nth };
            ("linearizability", operation_display::describe_window(history, window), seen)
        }
        lin::Verdict::Unknown(why) => ("checker-inconclusive", why.clone(), stamp),
    };
    (!is_disabled(plan, check)).then(|| runner_violation(check, detail, stamp))
}

fn is_disabled(plan: &Plan, check: &str) -> bool {
    plan.disabled_checks.iter().any(|disabled| disabled == check)
}

fn report(plan: &Plan, finished: Finished<Notes>) -> RunReport {
    let Finished { outcome, observer: hook, digest, counters, elapsed } = finished;
    let hook: Box<dyn std::any::Any> = hook;
    let mut monitor: Box<Monitor> =
        hook.downcast().expect("the run returns the observer that it was given");
    let nanos = u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX);
    let stamp = EventTime { at: Time::from_nanos(nanos), nth: counters.events };
    let (mut notes, mut linearizability) = (Notes::default(), None);
    let is_complete = outcome.is_ok() && monitor.violation.is_none();
    let violation = match outcome {
        // The final phase of a ring has made all its checks.
        Ok(from_runner) if monitor.ring.is_some() => {
            notes = from_runner;
            monitor.violation.take()
        }
        Ok(from_runner) => {
            notes = from_runner;
            (monitor.violation.take())
                .or_else(|| {
                    let is_raft = !monitor.is_black_box;
                    is_raft.then(|| monitor.oracles.at_end(stamp, counters.messages_sent))?
                })
                .or_else(|| {
                    linearizability = check_history(plan, &monitor);
                    history_violation(plan, monitor.history(), linearizability.as_ref()?, stamp)
                })
                .or_else(|| monitor.early_failure.take())
        }
        Err(ending) => violation_of_ending(ending, &mut monitor, stamp),
    };
    let report = RunReport {
        suite: plan.suite.clone(),
        scenario: plan.scenario.clone(),
        seed: plan.seed,
        schedule: plan.schedule,
        bug: plan.bug.clone(),
        sampled: plan.sampled.clone(),
        outcome: violation
            .map_or(RunOutcome::Ok, |violation| RunOutcome::Violated(Box::new(violation))),
        is_complete,
        skipped: notes.skipped,
        unreached: notes.unreached,
        digest,
        events: counters.events,
        messages: counters.messages_delivered,
        bytes: counters.bytes_sent,
        virtual_nanos: stamp.at.nanos(),
        commits: monitor.oracles.commits(),
        marks: monitor.marks(),
        waived: plan.waived.clone(),
        disabled_checks: plan.disabled_checks.clone(),
        not_checked: monitor.oracles.not_checked(monitor.system_decodes_messages),
        servers: plan.server_count(),
        shards: std::mem::take(&mut monitor.shards.log),
        recording: monitor.recording.take(),
        history: monitor.take_history(),
        linearizability,
    };
    match monitor.ring.take() {
        Some(ring) => with_ring_results(report, ring),
        None if monitor.is_black_box => RunReport { not_checked: Vec::new(), ..report },
        None => report,
    }
}

/// Why a run ended early.
fn violation_of_ending(
    ending: Ending,
    monitor: &mut Monitor,
    stamp: EventTime,
) -> Option<Violation> {
    let (check, detail) = match ending {
        Ending::Observer => return monitor.violation.take(),
        Ending::Panic { message, .. } if message.starts_with(NOT_WRITTEN) => {
            ("not-written", message)
        }
        Ending::Panic { node, message } => {
            let node = if node.0 == 0 { "the runner".into() } else { node.to_string() };
            ("panic", format!("{node} panicked: {message}"))
        }
        Ending::Budget(budget) => {
            ("budget-exceeded", format!("the run exceeded a limit: {budget}"))
        }
    };
    Some(runner_violation(check, detail, stamp))
}

/// Replaces the parts of a report that come from the checks of Raft.
fn with_ring_results(mut report: RunReport, ring: RingOracle) -> RunReport {
    report.waived.extend(ring.waived.iter().map(ToString::to_string));
    RunReport { commits: ring.acknowledged(), marks: ring.marks, not_checked: Vec::new(), ..report }
}
