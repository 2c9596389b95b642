//! The command line of the laboratory. A program passes the [`Suite`]s that it wants to test:
//!
//! ```no_run
//! # fn my_suites() -> Vec<sim::scenario::Suite> { Vec::new() }
//! fn main() -> std::process::ExitCode {
//!     sim::cli::main(&my_suites())
//! }
//! ```
//!
//! A program with commands of its own adds them to [`command`], calls [`parse`], and leaves the
//! laboratory's to [`execute`].

mod campaign_runs;
mod compare;
mod debug;
mod default_suites;
mod event_files;
mod explain;
mod failures;
mod hunt;
mod known;
mod list;
mod replay;
mod report;
mod run;
mod shrink;
mod source;
mod suggest;
mod terminal;
mod unrepeatable;
mod view;
mod zoo;

pub use {run::RunArgs, unrepeatable::UnrepeatableSuite};

use crate::campaign::{self, program_command as program};
use crate::check_history::output::{one_line, printable, show};
use crate::scenario::Suite;
use clap::{Arg, ArgMatches, Command, CommandFactory, FromArgMatches, Parser, Subcommand};
use std::path::Path;
use std::process::ExitCode;

pub use crate::check_history::output::{INCONCLUSIVE, OK, USAGE, VIOLATION};

/// Exit code: Ctrl-C ended `run` or `hunt`.
pub const INTERRUPTED: u8 = campaign::INTERRUPTED;

/// What the runs of `shrink` or `explain` [cost](crate::runner::RunReport::cost) by default.
const DEFAULT_COST: std::time::Duration = std::time::Duration::from_secs(180);

/// The exit codes, as the help describes them.
const EXIT_CODES: &str = "\
Exit codes:
  0  all checks passed
  1  a check failed, or a run was nondeterministic
  2  usage error, or a file that cannot be read or written
  3  inconclusive, for example because a run hung or died, or because results are missing
  130  interrupted; after the first Ctrl-C, `run` and `hunt` still print their results
`shrink` returns 0 if it wrote a plan that fails, and `zoo` if it detected every bug.
`view`, `debug` and `explain` return 0 if they wrote their result, even if the run itself fails.";

/// Test distributed systems by injecting faults in a deterministic simulator, across thousands of
/// seeds.
#[derive(Parser)]
#[command(name = "shardlab", version, after_help = EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    command: LabCommand,
}

#[derive(Subcommand)]
enum LabCommand {
    /// List scenarios, planted bugs, checks or coverage marks.
    List(list::ListArgs),
    /// Run scenarios for many seeds.
    Run(run::RunArgs),
    /// Run randomly composed scenarios until a run fails, or until the seeds or the time run out.
    Hunt(hunt::HuntArgs),
    /// Replay one run and report what happened.
    Replay(replay::ReplayArgs),
    /// Save a run as an HTML page that shows its messages, state changes, faults and their causes.
    View(view::ViewArgs),
    /// Stop a run at an event, and show the stacks, the state and the files of its nodes.
    Debug(debug::DebugArgs),
    /// Find the point at which a failure became inevitable, and the messages and faults behind it.
    Explain(explain::ExplainArgs),
    /// Reduce a failing plan to a smaller one that fails in the same way.
    Shrink(shrink::ShrinkArgs),
    /// Print the plan for a scenario and a seed as JSON, or a saved plan in the current format.
    Plan(replay::PlanArgs),
    /// Check whether recorded histories from any system are linearizable or serializable.
    CheckHistory(crate::check_history::CheckHistoryArgs),
    /// Compare the sharded store and the ring under the same faults.
    Compare(compare::CompareArgs),
    /// Merge result files, find missing runs, and report whether a fix works.
    Report(report::ReportArgs),
    /// Measure how reliably the checks detect planted bugs.
    Zoo(zoo::ZooArgs),
}

/// The commands that use suites. Each needs the option that names a
/// [guest](campaign::select_guest).
pub const SUITE_COMMANDS: [&str; 11] = [
    "list", "run", "hunt", "replay", "view", "debug", "explain", "shrink", "plan", "report", "zoo",
];

/// Why a command could not run, as one line for the user.
struct Usage(String);

/// The commands of the laboratory, for a program that adds its own.
pub fn command() -> Command {
    Cli::command()
}

/// Like [`command`], with the name of the program's file in `--version`.
pub fn command_named_by_file() -> Command {
    // The version is that of the laboratory. Only the program knows its own.
    let file = std::env::args_os().next().unwrap_or_default();
    let name = Path::new(&file).file_name().unwrap_or_default().to_string_lossy();
    let version = concat!("(shardlab ", env!("CARGO_PKG_VERSION"), ")");
    command().display_name(name.into_owned()).version(version)
}

/// Runs the command line for these suites. Returns the exit code.
pub fn main(suites: &[Suite]) -> ExitCode {
    main_with_help(suites, "")
}

/// Like [`main`], for a program that handles further commands itself. `others` describes these
/// commands at the end of the help.
pub fn main_with_help(suites: &[Suite], others: &str) -> ExitCode {
    let gap = if others.is_empty() { "" } else { "\n\n" };
    let program = command_named_by_file().after_help(format!("{others}{gap}{EXIT_CODES}"));
    execute(suites, &parse(program)).expect("the program has only the laboratory's commands")
}

/// Parses the arguments of this process. `program` is [`command`] with any additions. Exits after
/// the help or a usage error.
pub fn parse(program: Command) -> ArgMatches {
    program.get_long_version().into_iter().for_each(campaign::name_version);
    // The worker joins only here, because completions offer hidden names.
    let worker = Command::new(campaign::WORKER).hide(true).arg(Arg::new("words").num_args(0..));
    userio::expand_paths!(program).subcommand(worker).get_matches()
}

/// Executes the result of [`parse`]. Returns the exit code, or `None` if the command is not one of
/// the laboratory.
pub fn execute(suites: &[Suite], matches: &ArgMatches) -> Option<ExitCode> {
    let name = matches.subcommand_name()?;
    if name == campaign::WORKER {
        return Some(ExitCode::from(if campaign::run_worker(suites) { OK } else { USAGE }));
    }
    let cli = LabCommand::has_subcommand(name).then(|| Cli::from_arg_matches(matches))?;
    let outcome = match cli.unwrap_or_else(|error| error.exit()).command {
        LabCommand::List(args) => list::list(suites, &args),
        LabCommand::Run(args) => run::run(suites, args, matches),
        LabCommand::Hunt(args) => hunt::hunt(suites, args),
        LabCommand::Replay(args) => replay::replay(suites, &args),
        LabCommand::View(args) => view::view(suites, &args),
        LabCommand::Debug(args) => debug::debug(suites, &args),
        LabCommand::Explain(args) => explain::explain(suites, &args),
        LabCommand::Shrink(args) => shrink::shrink(suites, &args),
        LabCommand::Plan(args) => replay::print_plan(suites, &args),
        LabCommand::CheckHistory(args) => crate::check_history::check_history(&args).map_err(Usage),
        LabCommand::Compare(args) => compare::compare(suites, &args),
        LabCommand::Report(args) => report::report(suites, &args),
        LabCommand::Zoo(args) => zoo::zoo(suites, &args),
    };
    Some(ExitCode::from(outcome.unwrap_or_else(|Usage(why)| {
        // The errors of a compiler have a line each.
        let lines = why.split("\n  ").map(one_line);
        let is_of_compiler = why.starts_with("cannot build `");
        let text = if is_of_compiler { Vec::from_iter(lines).join("\n  ") } else { one_line(&why) };
        userio::errln!("error: {text}");
        USAGE
    })))
}

/// Prints text as it is. If that fails, exits the process: without a message if the reader has
/// closed the pipe, as `head` does.
fn print(text: &str) {
    userio::out!("{text}");
}

fn write(path: &Path, content: impl AsRef<[u8]>) -> Result<(), Usage> {
    userio::write_file(path, content)
        .map_err(|error| Usage(format!("cannot write `{}`: {error}", path.display())))
}

/// Builds the user's program behind a suite, if it has one.
fn build(suite: &Suite) -> Result<(), Usage> {
    suite.system.program().map_or(Ok(()), |program| program.build().map_err(Usage))
}

/// The value of `--jobs`, or the number of cores.
fn jobs(chosen: Option<usize>) -> Result<usize, Usage> {
    match chosen {
        Some(0) => Err(Usage("--jobs 0 runs nothing; use at least 1".into())),
        Some(jobs) => Ok(jobs),
        None => Ok(std::thread::available_parallelism().map_or(1, usize::from)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(printable("a\u{1b}[31mb\r\u{9b}é\n\tc"), "a\\u{1b}[31mb\\r\\u{9b}é\n\tc");
        assert_eq!(one_line("two\nlines"), "two\\nlines");
    }
}
