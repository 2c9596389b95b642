//! The options that `run` gains for `run lin-kv` and `run echo`.

use crate::client::Workload;
use crate::process::NodeProgram;
use crate::scenarios::{ProcessScenario, RunShape};
use crate::suite::ProgramSuite;
use crate::wire::FirstNode;
use clap::{ArgMatches, Args, Command, FromArgMatches, Id, ValueEnum, value_parser};
use sim::cli::{OK, RunArgs, USAGE};
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

/// The group of these options.
const GROUP: &str = "program";

/// Run scenarios for many seeds, or test a program in any language (--bin).
#[derive(Args)]
#[group(id = GROUP)]
#[command(next_help_heading = "Maelstrom options", after_help = workloads())]
struct ProgramArgs {
    /// Start this executable file as each server. It speaks the protocol of Maelstrom. The runs
    /// take real time and do not replay exactly, so --seeds and --max-failures default to 1.
    #[arg(long, value_name = "FILE")]
    bin: Option<PathBuf>,
    /// Run these scenarios.
    #[arg(long, value_delimiter = ',', default_value = "no-faults,partitions,lossy,pauses")]
    scenario: Vec<ProcessScenario>,
    /// Start this many servers.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..=15))]
    nodes: u32,
    /// Give the first server this name.
    #[arg(long, value_name = "NAME", default_value = "n1")]
    first_node: FirstNode,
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
}

fn workloads() -> String {
    let workloads = Workload::value_variants().iter().filter_map(Workload::to_possible_value);
    workloads.fold("With --bin, the target is a workload:".into(), |text, it| {
        format!("{text}\n  - {}: {}", it.get_name(), it.get_help().unwrap_or_default())
    })
}

/// Adds `--bin` and its options to the command `run` of [`sim::cli::command`].
pub fn add_options(program: Command) -> Command {
    program.mut_subcommands(|command| match command.get_name() {
        "run" => ProgramArgs::augment_args(RunArgs::unrepeatable_with(command, "bin")),
        _ => command,
    })
}

/// Executes `run` if it has a workload, or an option of [`add_options`]. Returns the exit code, or
/// `None` for any other command line.
pub fn execute(matches: &ArgMatches) -> Option<ExitCode> {
    let matches = matches.subcommand_matches("run")?;
    let run = RunArgs::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
    let args = ProgramArgs::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
    let outcome = match run.targets.iter().find_map(|it| Workload::from_str(it, false).ok()) {
        Some(workload) => test_program(workload, &run, args),
        None => {
            let option = matches.get_one::<Id>(GROUP)?.as_str().replace('_', "-");
            Err(format!("--{option} needs one workload as the target: `run echo` or `run lin-kv`"))
        }
    };
    Some(ExitCode::from(outcome.unwrap_or_else(|error| {
        userio::errln!("error: {error}");
        USAGE
    })))
}

fn test_program(workload: Workload, run: &RunArgs, args: ProgramArgs) -> Result<u8, String> {
    let (name, wait) = (workload.name(), Duration::from_secs(args.wait));
    if run.targets.len() > 1 {
        return Err(format!("`run {name}` takes no other target; put arguments after `--`"));
    }
    let file = args
        .bin
        .as_deref()
        .ok_or_else(|| format!("`run {name}` needs the program to test; add `--bin ./node.py`"))?;
    let program =
        Arc::new(NodeProgram { file: executable(file)?, arguments: run.arguments.clone() });
    let shape = RunShape { workload, servers: args.nodes, millis: args.time * 1_000, wait };
    let (scenarios, names) = (args.scenario, args.first_node);
    let suite = ProgramSuite { program, shape, scenarios, names, warnings: Arc::default() };
    let code = run.record_each(&suite, &args.out)?;
    if code == OK {
        labrpc::lock(&suite.warnings).values().for_each(|text| userio::errln!("warning: {text}"));
    }
    Ok(code)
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
