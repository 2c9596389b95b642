//! `replay` repeats one run and reports it. `plan` prints the plan of a run as JSON.

use super::{INCONCLUSIVE, OK, Usage, VIOLATION, program, show, suggest, width};
use crate::campaign::{
    Finding, Job, failure_report, format_trace, replay_command, run_with_timeout,
};
use crate::history::Call;
use crate::lin::{Kv, Limits, check, html};
use crate::oracle::Violation;
use crate::plan::Plan;
use crate::runner::{Record, RunReport, TraceLevel};
use crate::scenario::Suite;
use clap::ValueEnum;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(clap::Args)]
pub struct ReplayArgs {
    /// Repeat a run of this scenario, or of the plan in this JSON file.
    what: String,
    /// Set the seed of the scenario [default: 0]. The plan in a file has its own seed.
    #[arg(long)]
    seed: Option<u64>,
    /// Plant a bug (see `list bugs`).
    #[arg(long, value_name = "NAME")]
    bug: Option<String>,
    /// Disable a check (see `list checks`).
    #[arg(long = "disable", value_name = "CHECK")]
    disabled_checks: Vec<String>,
    /// Print the trace: `milestones` (elections, commits, crashes), `messages`, or `all` (with
    /// timers and disks).
    #[arg(
        long,
        value_enum,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "messages",
        value_name = "DETAIL"
    )]
    trace: Option<Level>,
    /// Write the history of the clients to this file, as JSON lines (see
    /// docs/reference/history-format.md).
    #[arg(long, value_name = "FILE")]
    history: Option<PathBuf>,
    /// Write the history of the clients to this file, as an HTML page.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Count the run as hung after this many seconds of real time.
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    hang_after: u64,
}

#[derive(clap::Args)]
pub struct PlanArgs {
    /// Print the plan of this scenario (see `list`).
    scenario: String,
    /// Set the seed from which the plan is drawn.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Plant a bug (see `list bugs`).
    #[arg(long, value_name = "NAME")]
    bug: Option<String>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Level {
    Milestones,
    Messages,
    All,
}

impl Level {
    fn trace_level(self) -> TraceLevel {
        match self {
            Level::Milestones => TraceLevel::Milestones,
            Level::Messages => TraceLevel::Message,
            Level::All => TraceLevel::All,
        }
    }
}

pub fn replay(suites: &[Suite], args: &ReplayArgs) -> Result<u8, Usage> {
    let (suite, mut plan) = find(suites, &args.what, args.seed, args.bug.as_deref())?;
    args.disabled_checks.iter().try_for_each(|name| suggest::require_check(name))?;
    plan.disabled_checks.extend(args.disabled_checks.clone());
    plan.check().map_err(|error| Usage(error.to_string()))?;
    let job = Job {
        suite: plan.suite.clone(),
        scenario: plan.scenario.clone(),
        seed: plan.seed,
        bug: plan.bug.clone(),
        disabled_checks: args.disabled_checks.clone(),
    };
    let again = if is_file(&args.what) {
        replay_file_command(args)
    } else {
        replay_command(&program(), &job)
    };
    let timeout = Duration::from_secs(args.hang_after.max(1));
    let Some(report) = run_with_timeout(&suite.system, &plan, Record::Everything, timeout) else {
        let hung = Finding::Hung { timeout, stderr: String::new() };
        show(format_args!("{}\n", failure_report(&again, &job, &hung, None, width())));
        return Ok(INCONCLUSIVE);
    };
    if let Some(level) = args.trace {
        show(format_args!("{}\n", format_trace(&report, level.trace_level(), width())));
    }
    show(summary(suite, &report));
    if let Some(violation) = report.violation() {
        print_failure(args, &again, &job, &report, violation);
    }
    write_history(args, suite, &report)?;
    Ok(if report.violation().is_some() { VIOLATION } else { OK })
}

fn print_failure(
    args: &ReplayArgs,
    again: &str,
    job: &Job,
    report: &RunReport,
    violation: &Violation,
) {
    let found = Finding::Violation(Box::new(violation.clone()));
    // The trace was just printed, so the report omits the last events.
    let shown = if args.trace.is_some() { None } else { Some(report) };
    show(format_args!("\n{}\n", failure_report(again, job, &found, shown, width())));
}

fn write_history(args: &ReplayArgs, suite: &Suite, report: &RunReport) -> Result<(), Usage> {
    let (operations, is_ring) = (&report.history.operations, suite.system.as_ring().is_some());
    let has_delete = operations.iter().any(|op| matches!(op.call, Call::Delete { .. }));
    if (args.history.is_some() || args.html.is_some())
        && (operations.is_empty() || is_ring && has_delete)
    {
        let why = match is_ring {
            true => "a ring has one only for keys under `lww/`, and without deletes",
            false => "the run has no clients of a key/value service",
        };
        return Err(Usage(format!("cannot write a history of `{}`: {why}", report.scenario)));
    }
    if let Some(path) = &args.history {
        super::write(path, &report.history.to_lines())?;
    }
    if let Some(path) = &args.html {
        let verdict = report.linearizability.clone();
        let verdict = verdict.unwrap_or_else(|| check(&report.history, &Kv, Limits::default()));
        super::write(
            path,
            &html(&format!("{}, seed {}", report.scenario, report.seed), &report.history, &verdict),
        )?;
    }
    Ok(())
}

pub fn print_plan(suites: &[Suite], args: &PlanArgs) -> Result<u8, Usage> {
    let (_, plan) = find(suites, &args.scenario, Some(args.seed), args.bug.as_deref())?;
    show(plan.to_json());
    Ok(OK)
}

/// The command that replays a plan from its file.
fn replay_file_command(args: &ReplayArgs) -> String {
    let bug = args.bug.iter().map(|bug| format!(" --bug {bug}"));
    let mute = args.disabled_checks.iter().map(|mute| format!(" --disable {mute}"));
    format!("{} replay {}{}", program(), args.what, bug.chain(mute).collect::<String>())
}

pub(super) fn is_file(what: &str) -> bool {
    what.ends_with(".json") || Path::new(what).is_file()
}

/// Finds the scenario or reads the plan, and plants the bug.
pub(super) fn find<'a>(
    suites: &'a [Suite],
    what: &str,
    seed: Option<u64>,
    bug: Option<&str>,
) -> Result<(&'a Suite, Plan), Usage> {
    if is_file(what) {
        if seed.is_some() {
            return Err(Usage(format!("`{what}` is a plan with its own seed; leave out --seed")));
        }
        let (suite, mut plan) = read_plan(suites, what)?;
        plan.bug = bug.map(String::from).or(plan.bug);
        plan.bug.iter().try_for_each(|bug| suggest::require_bug(suites, &[suite], bug))?;
        return Ok((suite, plan));
    }
    let find = |suite: &'a Suite| suite.scenario(what).map(|scenario| (suite, scenario));
    let Some((suite, scenario)) = suites.iter().find_map(find) else {
        let names =
            suites.iter().flat_map(|suite| suite.scenarios.iter().map(|scenario| scenario.name));
        return Err(suggest::unknown_scenario(suites, what, names));
    };
    bug.iter().try_for_each(|bug| suggest::require_bug(suites, &[suite], bug))?;
    Ok((suite, suite.plan(scenario, seed.unwrap_or(0), bug)))
}

/// Reads a plan, and finds the suite that it is for. The name of its scenario is only a label.
fn read_plan<'a>(suites: &'a [Suite], file: &str) -> Result<(&'a Suite, Plan), Usage> {
    let text = std::fs::read_to_string(file)
        .map_err(|error| Usage(format!("cannot read `{file}`: {error}")))?;
    let plan = Plan::from_json(&text).map_err(|error| Usage(format!("`{file}`: {error}")))?;
    let suite = suites.iter().find(|suite| suite.name == plan.suite).ok_or_else(|| {
        suggest::unknown_name("suite", &plan.suite, suites.iter().map(|suite| suite.name))
    })?;
    let ops = plan.service_ops();
    let missing = match (suite.system.as_kv(), suite.system.as_controller()) {
        _ if suite.system.as_ring().is_some() => {
            let is_for_raft = plan.clients.iter().any(|client| !client.is_kv());
            (is_for_raft || ops.iter().any(|op| !op.is_for_ring())).then_some("service on Raft")
        }
        _ if ops.iter().any(|op| op.is_only_for_ring()) => Some("ring"),
        (None, _) if ops.iter().any(|op| !op.is_for_controller()) => Some("key/value service"),
        (_, None) if ops.iter().any(|op| op.is_for_controller()) => Some("shard controller"),
        _ => None,
    };
    if let Some(missing) = missing {
        return Err(Usage(format!(
            "`{file}`: the plan needs a {missing}, but `{}` has none",
            suite.name
        )));
    }
    if plan.groups > 1 && !suite.system.capabilities().groups {
        let why =
            format!("the plan has {} groups, but `{}` supports only one", plan.groups, suite.name);
        return Err(Usage(format!("`{file}`: {why}")));
    }
    Ok((suite, plan))
}

fn summary(suite: &Suite, report: &RunReport) -> String {
    let committed = suite.system.as_ring().map_or("entries committed", |_| "writes acknowledged");
    let bug = report.bug.as_ref().map_or(String::new(), |bug| format!(", bug {bug}"));
    let skipped = if report.skipped { "; did not reach the situation under test" } else { "" };
    let verdict = if report.violation().is_some() { "VIOLATED" } else { "ok" };
    let unmet: String =
        report.unreached.iter().map(|what| format!("  not reached: {what}\n")).collect();
    format!(
        "{} {}, seed {}{bug}: {verdict}{skipped}\n  {} events, {} messages, {:.3} simulated s, \
         {} {committed}, digest {:016x}\n{unmet}",
        report.suite,
        report.scenario,
        report.seed,
        report.events,
        report.messages,
        report.virtual_nanos as f64 / 1e9,
        report.commits,
        report.digest
    )
}
