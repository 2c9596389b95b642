//! The worker process: reads jobs as JSON lines, and writes summaries.

use super::diagnosis::ComparedTrace;
use super::hang::{HangCause, HangLimits, WatchedRun};
use super::interrupt::{handle_interrupts, handles_interrupts};
use super::{Job, StuckRun, WORKER};
use crate::plan::Plan;
use crate::runner::Record;
use crate::scenario::Suite;
use serde::{Deserialize, Serialize};
use sim_model::system::System;
use sim_runner::run_plan;
use sim_triage::worker_process::{
    WorkerProcess, in_copy_of_process, message_prefix, send_to_parent,
};
use std::io::{BufRead, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;
use timeline::text::Screen;

/// The argument after the prefix, if the parent handles Ctrl-C. The worker must then survive the
/// first Ctrl-C too.
const SURVIVES_INTERRUPT: &str = "survives-interrupt";

/// A job for a worker.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Task {
    /// Identifies the task in messages.
    pub id: u64,
    pub job: Job,
    /// The run as JSON, unless it is that of the seed. If it hangs, the worker ends without a
    /// report. With a `Plan` here, this package would compile its own parser of plans.
    #[serde(default)]
    pub plan: Option<String>,
    /// Write the trace to this file.
    #[serde(default)]
    pub trace_file: Option<PathBuf>,
    /// `None`: the parent decides that the run hangs.
    #[serde(default)]
    pub watch: Option<TaskWatch>,
}

/// How a worker watches its run.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct TaskWatch {
    pub limit: Duration,
    /// Of the report, in characters.
    pub width: usize,
    /// Whether to describe a crash before the end. A crash can leave the heap of its thread
    /// locked, and only a fresh process has nothing else there.
    pub expects_crash: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) enum WorkerMessage {
    /// The worker started the task with this id.
    Started(u64),
    /// How far the current run has come, if it takes long.
    Progress(String),
    /// The worker finished the task with this id.
    Finished(u64, Box<crate::runner::RunSummary>),
    /// The current run hung or crashed. The worker ends after this message.
    Stuck { cause: HangCause, limit: Duration, text: String },
}

/// Starts this program as a worker.
pub(super) fn start_worker(
    on_message: impl FnMut(Option<WorkerMessage>) -> bool + Send + 'static,
) -> std::io::Result<WorkerProcess> {
    let mut command = Command::new(this_program()?);
    super::guest::hand_over(&mut command)
        .args([WORKER, message_prefix()])
        .args(handles_interrupts().then_some(SURVIVES_INTERRUPT))
        .stderr(Stdio::piped());
    WorkerProcess::start(&mut command, on_message)
}

/// The executable of this program. On Linux it is the running one, even if the file has been
/// rebuilt.
fn this_program() -> std::io::Result<PathBuf> {
    let running = PathBuf::from("/proc/self/exe");
    if running.exists() { Ok(running) } else { std::env::current_exe() }
}

/// Executes tasks until the parent closes the pipe. Returns false if the prefix is missing, a task
/// is malformed or hangs, a result cannot be written, or the handler of Ctrl-C cannot be installed.
///
/// # Panics
/// If the suites do not have the scenario of a task.
pub fn run_worker(suites: &[Suite]) -> bool {
    let mut arguments = std::env::args().skip(2);
    let Some(prefix) = arguments.next() else { return false };
    let survives = arguments.next().is_some_and(|argument| argument == SURVIVES_INTERRUPT);
    if survives && handle_interrupts().is_err() {
        return false;
    }
    for line in std::io::stdin().lock().lines() {
        let Ok(task) =
            line.map_err(drop).and_then(|line| serde_json::from_str::<Task>(&line).map_err(drop))
        else {
            return false;
        };
        if announce(&prefix, task.id).is_err() {
            return false;
        }
        let plan = task.plan.as_deref().map_or_else(|| Ok(task.job.plan(suites)), Plan::parse);
        let Ok(plan) = plan else { return false };
        let suite = suites.iter().find(|suite| suite.name == task.job.suite);
        let system = &suite.expect("the parent knows the same suites").system;
        let execute = || execute(&prefix, &task, system, &plan);
        let goes_on = match system.options().spoils_process {
            true => in_copy_of_process(execute).success(),
            false => execute(),
        };
        if !goes_on {
            return false;
        }
    }
    true
}

/// Returns whether the worker can take further tasks.
fn execute(prefix: &str, task: &Task, system: &System, plan: &Plan) -> bool {
    let records = task.trace_file.is_some() || task.watch.is_some_and(|it| it.expects_crash);
    let record = if records { Record::Everything } else { Record::Nothing };
    let report = match task.watch {
        None => run_plan(system, plan, record),
        Some(TaskWatch { limit, width, expects_crash }) => {
            let limits = HangLimits::of(limit, system.options().has_short_steps);
            let limits = HangLimits { reports_crash: expects_crash, on_progress, ..limits };
            let run = WatchedRun { system, plan, limits };
            match run.execute(record) {
                Ok(report) => report,
                Err(_) if task.plan.is_some() => return false,
                Err(stopped) => {
                    // The repetition writes the same to standard error again.
                    _ = announce(prefix, task.id);
                    report_stuck(prefix, &run.examine(stopped, record), width);
                    return false;
                }
            }
        }
    };
    if let Some(path) = &task.trace_file {
        let trace = serde_json::to_vec(&ComparedTrace::new(report.digest, &report.timeline()));
        if !trace.is_ok_and(|trace| std::fs::write(path, trace).is_ok()) {
            return false;
        }
    }
    send_to_parent(prefix, &WorkerMessage::Finished(task.id, Box::new(report.summary()))).is_ok()
}

fn on_progress(text: String) {
    let prefix = std::env::args().nth(2).expect("a worker has a prefix");
    _ = send_to_parent(&prefix, &WorkerMessage::Progress(text));
}

fn report_stuck(prefix: &str, stuck: &StuckRun, width: usize) {
    let text = stuck.text(Some(Screen { width, ..Screen::PLAIN }));
    _ = send_to_parent(
        prefix,
        &WorkerMessage::Stuck { cause: stuck.cause, limit: stuck.limit, text },
    );
}

/// Announces a run. On standard error, the prefix separates the output of different runs.
fn announce(prefix: &str, id: u64) -> std::io::Result<()> {
    std::io::stderr().write_all(format!("\n{prefix}\n").as_bytes())?;
    send_to_parent(prefix, &WorkerMessage::Started(id))
}
