//! `run lin-kv` and `run echo`.
//!
//! A campaign repeats a failed run to record it. A run of real processes does not repeat, so this
//! command records every run and writes its files at once.

use crate::client::Workload;
use crate::cluster::{ENOUGH_OPERATIONS, NODE_PROTOCOL, ProgramUnderTest, ServerTable};
use crate::process::NodeProgram;
use crate::scenarios::{ProcessScenario, RunShape};
use crate::wire::server_name;
use clap::{CommandFactory, Parser, ValueEnum, value_parser};
use sim::campaign::{Finding, Job, RunCommands, Seeds, failure_report, format_count, heading};
use sim::cli::{INCONCLUSIVE, OK, USAGE, VIOLATION};
use sim::history::Outcome;
use sim::oracle::Violation;
use sim::plan::Plan;
use sim::runner::{Record, RunReport, run_plan};
use sim::system::SystemUnderTest;
use sim::system::black_box::BlackBoxUnderTest;
use sim::timeline::page::RunPage;
use sim::timeline::text::Screen;
use std::ffi::OsString;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

/// The lines for the help of the program that calls [`main`].
pub const ABOUT: &str = "\
Programs in any language, with the protocol of Maelstrom:
  run lin-kv --bin FILE  Test a key/value store for linearizability under faults
  run echo --bin FILE    Test that a program speaks the protocol";

/// Test a program that speaks the protocol of Maelstrom. The runs take real time, and do not replay
/// exactly.
#[derive(Parser)]
#[command(name = "run", bin_name = "shardlab run")]
struct ProgramArgs {
    /// Send the requests of this workload.
    workload: Workload,
    /// Start this executable file as each server.
    #[arg(long, value_name = "FILE")]
    bin: Option<PathBuf>,
    /// Run these scenarios.
    #[arg(long, value_delimiter = ',', default_value = "no-faults,partitions,lossy,pauses")]
    scenario: Vec<ProcessScenario>,
    /// Run each scenario with these seeds: a count, or a range such as 5..10.
    #[arg(long, default_value = "1")]
    seeds: Seeds,
    /// Start this many servers.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..=15))]
    nodes: u32,
    /// Keep up the load and the faults of a run for this many seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    #[arg(value_parser = value_parser!(u64).range(1..=600))]
    time: u64,
    /// Wait this many seconds for `init_ok`, and for a success before and after the faults.
    #[arg(long, value_name = "SECONDS", default_value_t = 20)]
    #[arg(value_parser = value_parser!(u64).range(1..=600))]
    wait: u64,
    /// Write the files of each run to a new directory in this one.
    #[arg(long, value_name = "DIR", default_value = "maelstrom-runs")]
    out: PathBuf,
    /// Pass these arguments to the program.
    #[arg(last = true)]
    arguments: Vec<OsString>,
}

/// This command, for a program that describes it together with its own.
pub fn command() -> clap::Command {
    ProgramArgs::command()
}

/// Runs the command if it is `run` with a workload of Maelstrom or with `--bin`. Returns `None`
/// otherwise.
pub fn main() -> Option<ExitCode> {
    let words: Vec<OsString> = std::env::args_os().skip(1).collect();
    let is_ours = |word: &str| {
        Workload::from_str(word, false).is_ok() || word.split('=').next() == Some("--bin")
    };
    if words.first()? != "run" || !words.iter().filter_map(|word| word.to_str()).any(is_ours) {
        return None;
    }
    let code = run_all(ProgramArgs::parse_from(words)).unwrap_or_else(|error| {
        eprintln!("error: {error}");
        USAGE
    });
    Some(code.into())
}

/// Stops at the first failure, since each further run would take real time.
fn run_all(args: ProgramArgs) -> Result<u8, String> {
    let (workload, wait) = (args.workload, Duration::from_secs(args.wait));
    let file = args.bin.as_deref().ok_or_else(|| {
        format!("`run {}` needs the program to test; add `--bin ./node.py`", workload.name())
    })?;
    let program = Arc::new(NodeProgram { file: executable(file)?, arguments: args.arguments });
    let shape = RunShape { workload, servers: args.nodes, millis: args.time * 1_000, wait };
    let mut runs = 0_usize;
    for seed in args.seeds.0 {
        for scenario in &args.scenario {
            let plan = scenario.plan(&shape, seed);
            let directory = new_directory(&args.out, &plan)?;
            let report = run_once(&program, &shape, &plan, &directory)?;
            if let Some(violation) = report.violation() {
                return report_failure(&plan, &report, violation, &directory);
            }
            let (run, seed) = (format!("{} {}", plan.suite, plan.scenario), plan.seed);
            show(&format!("ok  {run}, seed {seed}: {}\n", statistics(&report)));
            runs += 1;
        }
    }
    let (runs, out) = (format_count(runs, "run"), args.out.display());
    show(&format!("{runs} passed. The pages, histories and logs are in {out}\n"));
    Ok(OK)
}

/// The absolute path, so that a bare name is not looked up in `PATH`.
fn executable(file: &Path) -> Result<PathBuf, String> {
    let problem = |why: &str| format!("cannot run `{}`: {why}", file.display());
    let metadata = file.metadata().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            problem("there is no such file; give --bin the path of a program")
        }
        _ => problem(&error.to_string()),
    })?;
    if !metadata.is_file() {
        return Err(problem("it is not a file; give --bin the path of a program"));
    }
    if rustix::fs::access(file, rustix::fs::Access::EXEC_OK).is_err() {
        return Err(problem("it is not executable; use `chmod +x`"));
    }
    std::path::absolute(file).map_err(|error| problem(&error.to_string()))
}

/// Never reuses a directory: it may have the only record of a rare failure.
fn new_directory(out: &Path, plan: &Plan) -> Result<PathBuf, String> {
    let problem =
        |error| format!("cannot write to `{}`: {error}; choose another --out", out.display());
    std::fs::create_dir_all(out).map_err(problem)?;
    let mut nth = 1;
    loop {
        let directory = out.join(format!("{}-{}-{}.{nth}", plan.suite, plan.scenario, plan.seed));
        match std::fs::create_dir(&directory) {
            Ok(()) => return Ok(directory),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => nth += 1,
            Err(error) => return Err(problem(error)),
        }
    }
}

fn run_once(
    program: &Arc<NodeProgram>,
    shape: &RunShape,
    plan: &Plan,
    directory: &Path,
) -> Result<RunReport, String> {
    let servers = Arc::new(ServerTable::default());
    let system: Arc<dyn SystemUnderTest> = Arc::new(BlackBoxUnderTest(ProgramUnderTest {
        program: program.clone(),
        workload: shape.workload,
        wait: shape.wait,
        servers: servers.clone(),
    }));
    let report = run_plan(&system, plan, Record::Everything);
    for (server, log) in servers.shut_down() {
        save(directory, &format!("{}.log", server_name(server)), log)?;
    }
    let timeline = report.timeline();
    save(directory, "run.html", RunPage::of(&timeline).to_html())?;
    save(directory, "events.jsonl", sim::timeline::lines::write(&timeline))?;
    if shape.workload == Workload::LinKv {
        save(directory, "history.jsonl", report.history.to_lines())?;
    }
    Ok(report)
}

fn statistics(report: &RunReport) -> String {
    let (messages, operations) = (report.messages, &report.history.operations);
    if operations.is_empty() {
        return format!("{messages} messages");
    }
    let (mut executed, mut failed, mut unknown) = (0, 0, 0);
    for operation in operations {
        match operation.outcome {
            Outcome::Ok { .. } => executed += 1,
            Outcome::Fail { .. } => failed += 1,
            Outcome::Unknown => unknown += 1,
        }
    }
    format!("{executed} operations ok, {failed} failed, {unknown} unknown; {messages} messages")
}

fn report_failure(
    plan: &Plan,
    report: &RunReport,
    violation: &Violation,
    directory: &Path,
) -> Result<u8, String> {
    let (job, finding) = (Job::of(plan), Finding::Violation(Box::new(violation.clone())));
    let commands = RunCommands::of_job("shardlab", &job);
    let whole = failure_report(&commands, &job, &finding, Some(report), Screen::PLAIN);
    // The report ends with commands that repeat the run, which is not possible here.
    let text = whole.rsplit_once("\n  Replay:").map_or(&*whole, |(text, _)| text);
    save(directory, "report.txt", text)?;
    if [NODE_PROTOCOL.id, ENOUGH_OPERATIONS.id].contains(&&*violation.check) {
        show(&format!("{}\n  {}\n", heading(&job, &finding), violation.detail));
    } else {
        show(&format!(
            "{text}\n  Real processes do not replay exactly. The files record this run.\n"
        ));
    }
    show(&format!("  Page, report and logs:  {}\n", directory.display()));
    Ok(if violation.check == "checker-inconclusive" { INCONCLUSIVE } else { VIOLATION })
}

fn save(directory: &Path, name: &str, contents: impl AsRef<[u8]>) -> Result<(), String> {
    let file = directory.join(name);
    std::fs::write(&file, contents)
        .map_err(|error| format!("cannot write `{}`: {error}", file.display()))
}

/// A reader that has closed the pipe does not change the verdict.
fn show(text: &str) {
    let _ = io::stdout().write_all(text.as_bytes());
}
