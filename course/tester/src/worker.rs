//! The process in which the grader runs a submission. It receives plans and returns verdicts.
//!
//! A worker knows neither the secret nor the score. Its standard input is a socket, which carries
//! one JSON value on each line in both directions. Submitted code can print only to the other two
//! streams, and the grader discards them.

pub use crate::sandbox::MEMORY_LIMIT;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use sim::campaign::{Finding, Job, RunCommands, failure_report};
use sim::oracle::Violation;
use sim::plan::Plan;
use sim::record_last_run;
use sim::runner::{Record, RunOutcome, run_plan};
use sim::scenario::Suite;
use sim::shrink::{Options, Runner, shrink};
use sim::timeline::Timeline;
use sim::timeline::page::RunPage;
use sim::timeline::text::Screen;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::time::Duration;

/// The hidden argument that starts a worker. The next argument is its limit in seconds of CPU.
pub const ARGUMENT: &str = "__grade";

/// Starts the tester in the directory of a student.
const STUDENT_PROGRAM: &str = "cargo run --";

/// A panic can have a message of any length.
const MAX_DETAIL_CHARS: usize = 2_000;

/// What the grader asks of a worker.
#[derive(Debug, Serialize, Deserialize)]
pub enum GraderRequest {
    /// Run the plan. The reply is [`WorkerReply::Verdict`].
    Run(#[serde(deserialize_with = "plan_from_text")] Plan),
    /// Shrink a failing plan with at most this many runs, and describe the result. The reply is
    /// [`WorkerReply::Explained`].
    Explain(#[serde(deserialize_with = "plan_from_text")] Plan, u64),
}

/// Asks a worker whether the code gets stuck in the run of a plan. The reply is
/// [`WorkerReply::Verdict`] if the run ends, and otherwise [`WorkerReply::Explained`].
#[derive(Debug, Serialize, Deserialize)]
pub struct WatchRequest {
    /// The plan.
    #[serde(deserialize_with = "plan_from_text")]
    pub watch: Plan,
    /// The limit of the run.
    pub limit: Duration,
}

impl GraderRequest {
    /// The request as JSON. The grader's package is not optimized, and would take several times as
    /// long.
    #[inline(never)]
    pub fn to_json(&self) -> Box<RawValue> {
        serde_json::value::to_raw_value(self).expect("a plan is JSON")
    }
}

/// Calls the compiled parser of plans. Another copy of it would be two fifths of this package.
fn plan_from_text<'de, D: Deserializer<'de>>(json: D) -> Result<Plan, D::Error> {
    let text = Box::<RawValue>::deserialize(json)?;
    Plan::parse(text.get()).map_err(serde::de::Error::custom)
}

/// What a worker sends to the grader.
#[derive(Debug, Serialize, Deserialize)]
pub enum WorkerReply {
    /// The first message: the sandbox is in place, or why it is not.
    Ready(Result<(), String>),
    /// The name of the violated check, if there is one.
    Verdict(Option<String>),
    /// `None` if the plan has passed this time.
    Explained(Option<ShownFailure>),
}

/// A failing run that a student may see.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShownFailure {
    /// The report, as `replay` prints it. Its commands name the seed, or else expect the plan in
    /// `SCENARIO.json`.
    pub report: String,
    /// The plan, as JSON.
    pub plan: String,
    /// The page, as HTML.
    pub page: String,
}

/// Answers requests until the grader closes the socket.
pub(crate) fn main(suites: &dyn Fn() -> Vec<Suite>) -> ExitCode {
    serve(suites).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn serve(suites: &dyn Fn() -> Vec<Suite>) -> Option<()> {
    let cpu_seconds = std::env::args().nth(2)?.parse().ok()?;
    let confined = crate::sandbox::confine(cpu_seconds).map_err(|why| why.to_string());
    send(&WorkerReply::Ready(confined.clone()))?;
    confined.ok()?;
    let suites = suites();
    let suite_of = |plan: &Plan| suites.iter().find(|suite| suite.name == plan.suite);
    for line in std::io::stdin().lines() {
        let line = line.ok()?;
        let Ok(request) = serde_json::from_str(&line) else {
            let request: WatchRequest = serde_json::from_str(&line).ok()?;
            // The run may have crashed, so it is the last one of this process.
            return send(&watch(suite_of(&request.watch)?, request)?);
        };
        send(&match request {
            GraderRequest::Run(plan) => WorkerReply::Verdict(verdict(suite_of(&plan)?, &plan)),
            GraderRequest::Explain(plan, runs) => {
                WorkerReply::Explained(explain(suite_of(&plan)?, plan, runs))
            }
        })?;
    }
    Some(())
}

fn send(reply: &WorkerReply) -> Option<()> {
    let line = serde_json::to_string(reply).ok()? + "\n";
    let mut rest = line.as_bytes();
    while !rest.is_empty() {
        rest = &rest[rustix::io::write(std::io::stdin(), rest).ok()?..];
    }
    Some(())
}

fn verdict(suite: &Suite, plan: &Plan) -> Option<String> {
    // Submitted code also runs outside the tasks of its node, for example in a destructor.
    match catch_unwind(AssertUnwindSafe(|| run_plan(&suite.system, plan, Record::Nothing))) {
        Ok(report) => report.violation().map(|violation| violation.check.clone()),
        Err(_) => Some("panic".into()),
    }
}

fn explain(suite: &Suite, mut plan: Plan, budget: u64) -> Option<ShownFailure> {
    let commands = commands_of(suite, &plan);
    if budget > 0 {
        // The grader stops a worker that hangs. A timeout here would make the result depend on the
        // speed of the machine.
        let hang_after = Duration::from_secs(24 * 3_600);
        let options = Options { jobs: 1, budget, time: None, hang_after, quiet: true };
        plan = shrink(&plan, &mut Runner::new(&suite.system, &plan, options).ok()?);
    }
    let mut run = run_plan(&suite.system, &plan, Record::Everything);
    let RunOutcome::Violated(violation) = &mut run.outcome else { return None };
    violation.detail = portable(violation).chars().take(MAX_DETAIL_CHARS).collect();
    let finding = Finding::Violation(violation.clone());
    let report = failure_report(&commands, &Job::of(&plan), &finding, Some(&run), Screen::PLAIN);
    shown(&plan, report, &run.timeline())
}

fn watch(suite: &Suite, request: WatchRequest) -> Option<WorkerReply> {
    let plan = request.watch;
    let stuck = match record_last_run(&suite.system, &plan, request.limit) {
        Ok(run) => return Some(WorkerReply::Verdict(run.violation().map(|it| it.check.clone()))),
        // Where a slow run stops depends on the machine.
        Err(stuck) if stuck.was_advancing() => return Some(WorkerReply::Explained(None)),
        Err(stuck) => stuck,
    };
    let report = stuck.report(&commands_of(suite, &plan), Some(Screen::PLAIN));
    Some(WorkerReply::Explained(shown(&plan, report, &stuck.timeline)))
}

/// Commands that need no file, if a seed gives this plan.
fn commands_of(suite: &Suite, plan: &Plan) -> RunCommands {
    match suite.scenario(&plan.scenario) {
        Some(scenario) if suite.plan(scenario, plan.seed, None) == *plan => {
            RunCommands::of_job(STUDENT_PROGRAM, &Job::of(plan))
        }
        _ => commands_by_file(plan),
    }
}

fn commands_by_file(plan: &Plan) -> RunCommands {
    RunCommands::new(STUDENT_PROGRAM, &format!("{}.json", plan.scenario))
}

fn shown(plan: &Plan, report: String, timeline: &Timeline) -> Option<ShownFailure> {
    let json = serde_json::to_string(plan).ok()?;
    let commands = vec![
        ("Save the plan", save_command(&plan.scenario, &json)),
        ("Replay", commands_by_file(plan).of("replay") + " --trace"),
    ];
    let page = RunPage { commands, ..RunPage::of(timeline) }.to_html();
    Some(ShownFailure { report, plan: json, page })
}

/// The shell command that writes a plan to `SCENARIO.json`.
pub fn save_command(scenario: &str, plan: &str) -> String {
    // One pair of quotes keeps the plan readable. In JSON, only a string can contain a quote.
    format!("printf %s '{}' > {scenario}.json", plan.replace('\'', "\\u0027"))
}

/// Removes the directories of this machine from the location of a panic in a library.
fn portable(Violation { detail, facts, .. }: &Violation) -> String {
    let Some(place) = facts.place.as_deref().filter(|place| place.starts_with('/')) else {
        return detail.clone();
    };
    let package = place.rfind("/src/").and_then(|src| place[..src].rfind('/'));
    detail.replace(place, &place[package.unwrap_or(0) + 1..])
}
