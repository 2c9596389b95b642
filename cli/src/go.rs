//! The option `--go`, which replaces the suites with those of a checkout of the Go labs.

use clap::builder::ArgPredicate::IsPresent;
use clap::{Arg, ArgMatches, Command, value_parser};
use std::path::PathBuf;
use std::process::ExitCode;

/// A run in Go costs many runs in Rust, and a student waits for `run` after each edit.
const SEEDS: &str = "3";
/// Fuel ends the loops of a guest, so a slow machine need not look like a hang.
const HANG_AFTER: &str = "900";

pub fn add_option(program: Command) -> Command {
    program.mut_subcommands(|command| {
        if !sim::cli::SUITE_COMMANDS.contains(&command.get_name()) {
            return command;
        }
        let command = command.mut_args(|arg| match arg.get_long() {
            Some("hang-after") => arg.default_value_if("go", IsPresent, HANG_AFTER),
            _ => arg,
        });
        let has_bin = command.get_arguments().any(|it| it.get_id() == "bin");
        let option = (Arg::new("go").long("go").value_name("DIR").help_heading(None))
            .value_parser(value_parser!(PathBuf))
            .conflicts_with_all(has_bin.then_some("bin"))
            .help("Test the Raft in this checkout of the Go labs of MIT 6.5840, as parts 3A to 3D");
        if command.get_name() != "run" {
            return command.arg(option);
        }
        let help = format!(
            "{}. --seeds defaults to {SEEDS}, and --hang-after to {HANG_AFTER}",
            option.get_help().unwrap_or_default()
        );
        command.arg(option.help(help)).mut_args(|arg| match arg.get_long() {
            Some("seeds") => arg.default_value_if("go", IsPresent, SEEDS),
            _ => arg,
        })
    })
}

/// Returns the exit code, or `None` if the command has nothing to do with the Go labs.
pub fn execute(matches: &ArgMatches) -> Option<ExitCode> {
    let directory = matches.subcommand()?.1.try_get_one::<PathBuf>("go").ok().flatten();
    if let Some(part) = directory.and_then(|_| other_lab(matches)) {
        userio::errln!("error: --go has no part `{part}`; it tests Raft, as the parts 3A to 3D");
        return Some(ExitCode::from(sim::cli::USAGE));
    }
    #[cfg(feature = "wasm")]
    let suites = (directory.map(|it| go_labs::internal::select_with_delays(it)))
        .or_else(go_labs::suites_of_worker)?;
    #[cfg(not(feature = "wasm"))]
    let suites: Result<Vec<_>, _> = directory
        .and(Some(Err("this build has no --go; build or install it with `--features wasm`")))?;
    match suites {
        Ok(suites) => sim::cli::execute(&suites, matches),
        Err(why) => {
            userio::errln!("error: {why}");
            Some(ExitCode::from(sim::cli::USAGE))
        }
    }
}

/// Until 2023, Raft was lab 2.
fn other_lab(matches: &ArgMatches) -> Option<&String> {
    let mut targets = matches.subcommand_matches("run")?.get_many::<String>("targets")?;
    targets.find(|it| it.len() <= 2 && it.starts_with(['1', '2', '4', '5']))
}
