//! Sets up the simulated world for a run, executes the run, and writes its report.

use crate::execution::{Notes, PlanRunner, Shared};
use crate::monitor::{Monitor, RunLedger};
use crate::protocols::protocol_of;
use crate::{Record, RunFork, RunOutcome, RunReport};
use labrpc::Time;
use labrpc::sim::{Ending, EventTime, Finished, Fork, ForkChoice, Observer, RunProbe, Setup, run};
use sim_model::plan::Plan;
use sim_model::system::System;
use sim_oracle::{Violation, runner_violation};
use std::sync::Arc;

/// A panic whose message begins with this text marks code that a student has not written yet.
const NOT_WRITTEN: &str = "not written yet: ";

/// Runs a plan on a new thread.
///
/// # Panics
/// If the task that executes the script panics, or if no thread can be started. A panic of the
/// system under test is a violation.
pub fn run_plan(system: &System, plan: &Plan, record: Record) -> RunReport {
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

/// Runs a plan on this thread. The thread must not have run anything else: see
/// [`labrpc::sim::run`].
///
/// # Panics
/// If the task that executes the script panics.
pub fn run_here(system: &System, plan: &Plan, record: Record) -> RunReport {
    run_and_report(system, plan, record, None)
}

/// Like [`run_here`], for a fork of the plan's run.
pub fn run_fork_here(
    system: &System,
    plan: &Plan,
    record: Record,
    fork: Option<RunFork>,
) -> RunReport {
    run_and_report(system, plan, record, fork.map(|fork| (fork, None)))
}

/// Like [`run_fork_here`]. `choice` decides on the future when the fork's event is reached.
pub fn run_chosen_fork_here(
    system: &System,
    plan: &Plan,
    fork: RunFork,
    choice: ForkChoice,
) -> RunReport {
    run_and_report(system, plan, Record::Nothing, Some((fork, Some(choice))))
}

fn run_and_report(
    system: &System,
    plan: &Plan,
    record: Record,
    fork: Option<(RunFork, Option<ForkChoice>)>,
) -> RunReport {
    let fork = match record {
        Record::Inspected(event) => Some(ending_at(event, Box::new(inspected_event))),
        _ => fork,
    };
    let mut omitted = system.options().inapplicable_checks();
    omitted.retain(|check| !plan.disables(check));
    let mut restricted = plan.clone();
    let renamed = system.wording().into_iter().flat_map(|it| it.renamed_checks());
    let disabled = renamed.filter(|(_, shown)| plan.disables(shown.id)).map(|(name, _)| name);
    for check in omitted.iter().chain(disabled) {
        restricted.disabled_checks.push(check.to_string());
    }
    let report =
        report(plan, omitted, simulate(system.clone(), Arc::new(restricted), record, fork));
    match system.wording() {
        Some(wording) => report.reworded(wording),
        None => report,
    }
}

fn simulate(
    system: System,
    plan: Arc<Plan>,
    record: Record,
    fork: Option<(RunFork, Option<ForkChoice>)>,
) -> Finished<Notes> {
    let monitor = {
        let protocol = protocol_of(&system);
        protocol.monitor(RunLedger::new(system.clone(), plan.clone(), record, protocol.narrator()))
    };
    let setup = Setup {
        seed: plan.seed,
        schedule: plan.schedule,
        net: plan.net.clone(),
        limits: plan.limits,
        observer: Box::new(Monitor(monitor)),
    };
    run(setup, move |lab| async move {
        lab.tune(plan.tuning(system.options().own_settings));
        if let Some(model) = system.options().file_system {
            lab.use_file_system(model);
        }
        if record != Record::Nothing {
            lab.trace_activity();
        }
        let redraw =
            fork.and_then(|(it, choice)| it.redraws_plan.then_some(lab.fork_by(it.fork, choice)));
        let shared = Arc::new(Shared::new(system, plan, redraw));
        let protocol = protocol_of(&shared.system).begin(lab.clone(), shared.clone());
        PlanRunner::new(lab, shared, protocol).run().await
    })
}

/// The events of a recorded run whose thread has stopped for good, and its virtual time. `None` if
/// the thread has stopped inside the simulator or a check.
pub fn events_of_stopped_run(probe: &RunProbe) -> Option<(timeline::Timeline, Time)> {
    let (observer, now) = probe.take_observer()?;
    // The thread may hold a lock that a destructor needs.
    let observer: &mut dyn std::any::Any = Box::<dyn Observer>::leak(observer);
    let Monitor(monitor) = observer.downcast_mut()?;
    Some((monitor.ledger().recording.as_ref()?.to_timeline(), now))
}

/// Like [`run_fork_here`], but ends the run at this event, and records it.
pub fn record_here_until(system: &System, plan: &Plan, event: u64) -> RunReport {
    run_and_report(system, plan, Record::Everything, Some(ending_at(event, Box::new(|| None))))
}

/// A fork that changes nothing before the event. There, `end` must return `None`.
fn ending_at(event: u64, end: ForkChoice) -> (RunFork, Option<ForkChoice>) {
    (RunFork { fork: Fork { after: event, ..Fork::default() }, redraws_plan: false }, Some(end))
}

/// The code that causes an inspected event calls this. The manual names it as a breakpoint.
#[inline(never)]
fn inspected_event() -> Option<Fork> {
    // Without an effect of its own, the function could be merged with another.
    std::hint::black_box("inspected event");
    None
}

/// `omitted` are the checks that do not apply to the system.
fn report(plan: &Plan, omitted: Vec<&'static str>, finished: Finished<Notes>) -> RunReport {
    let Finished { outcome, observer: hook, digest, counters, elapsed } = finished;
    let hook: Box<dyn std::any::Any> = hook;
    let Monitor(mut monitor) =
        *hook.downcast().expect("the run returns the observer that it was given");
    let nanos = u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX);
    let stamp = EventTime { at: Time::from_nanos(nanos), nth: counters.events };
    let found = monitor.ledger().violation.take();
    let is_complete = outcome.is_ok() && found.is_none();
    let (violation, notes) = match outcome {
        Ok(notes) => {
            let found = found.or_else(|| monitor.at_end(stamp, counters.messages_sent));
            let own = || monitor.ledger().ask_checkers(stamp, &|it, failures| it.at_end(failures));
            (found.or_else(own), notes)
        }
        Err(ending) => (violation_of_ending(ending, stamp).or(found), Notes::default()),
    };
    let summary = monitor.summary();
    let ledger = monitor.ledger();
    if let Some(recording) = &mut ledger.recording {
        recording.waiver_scopes = summary.waiver_scopes;
    }
    let history = ledger.take_history();
    RunReport {
        suite: plan.suite.clone(),
        scenario: plan.scenario.clone(),
        seed: plan.seed,
        schedule: plan.schedule,
        bug: plan.bug.clone(),
        sampled: plan.choices(),
        outcome: violation
            .map_or(RunOutcome::Ok, |violation| RunOutcome::Violated(Box::new(violation))),
        is_complete,
        skipped: notes.skipped,
        unreached: notes.unreached,
        digest,
        events: counters.events,
        cost: ledger.options.event_cost.mul_f64(counters.events as f64)
            + std::time::Duration::from_nanos(counters.instructions / 2),
        messages: counters.messages_delivered,
        bytes: counters.bytes_sent,
        virtual_nanos: stamp.at.nanos(),
        commits: summary.commits,
        marks: ledger.coverage.add_to(summary.marks, is_complete),
        faults: ledger.coverage.faults(),
        waived: [plan.waived.clone(), summary.waived].concat(),
        disabled_checks: plan.disabled_checks.clone(),
        not_checked: [summary.not_checked, ledger.not_checked(), omitted].concat(),
        servers: plan.server_count(),
        shards: summary.shards,
        recording: ledger.recording.take(),
        history,
        linearizability: ledger.linearizability.take(),
    }
}

/// Why a run ended early. `None`: the monitor ended it, and knows why.
fn violation_of_ending(ending: Ending, stamp: EventTime) -> Option<Violation> {
    let (check, detail) = match ending {
        Ending::Observer => return None,
        Ending::Panic { message, .. } if message.starts_with(NOT_WRITTEN) => {
            ("not-written", message)
        }
        Ending::Panic { node, message, place } => {
            // Node 0 stands for the runner.
            let node = Some(node).filter(|node| node.0 != 0);
            let name = node.map_or("the runner".into(), |node| node.to_string());
            let mut found = runner_violation("panic", format!("{name} panicked: {message}"), stamp);
            found.facts.node = node;
            found.facts.place = place;
            return Some(found);
        }
        Ending::Budget(budget) => {
            ("budget-exceeded", format!("the run exceeded a limit: {budget}"))
        }
    };
    Some(runner_violation(check, detail, stamp))
}
