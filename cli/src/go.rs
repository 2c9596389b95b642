//! The option `--go`, which replaces the suites with those of a checkout of the Go labs.

use clap::builder::ArgPredicate::IsPresent;
use clap::{Arg, ArgMatches, Command, value_parser};
use std::path::PathBuf;
use std::process::ExitCode;

/// A run in Go costs many runs in Rust, and a student waits for `run` after each edit.
pub const SEEDS: &str = "3";
/// Fuel ends the loops of a guest, so a slow machine need not look like a hang.
pub const HANG_AFTER: &str = "900";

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
            .help("Test this checkout of the MIT 6.5840 Go labs");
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
    execute_for(directory, matches).unwrap_or_else(|why| {
        userio::errln!("error: {why}");
        Some(ExitCode::from(sim::cli::USAGE))
    })
}

#[cfg(not(feature = "wasm"))]
fn execute_for(directory: Option<&PathBuf>, _: &ArgMatches) -> Result<Option<ExitCode>, String> {
    let why = "this build has no --go; build or install it with `--features wasm`";
    directory.map_or(Ok(None), |_| Err(why.into()))
}

#[cfg(feature = "wasm")]
fn execute_for(
    directory: Option<&PathBuf>,
    matches: &ArgMatches,
) -> Result<Option<ExitCode>, String> {
    let selected = directory.map(|it| go_labs::select_all(it));
    let Some(suites) = selected.or_else(go_labs::suites_of_worker).transpose()? else {
        return Ok(None);
    };
    check_parts(&Vec::from_iter(suites.iter().map(|it| it.name)), matches)?;
    Ok(sim::cli::execute(&suites, matches))
}

/// The course has numbered its parts differently over the years, so this names those that exist.
#[cfg(feature = "wasm")]
fn check_parts(parts: &[&str], matches: &ArgMatches) -> Result<(), String> {
    let of = |command, id| matches.subcommand_matches(command)?.get_many::<String>(id);
    let exists = |part: &str| parts.iter().any(|it| it.starts_with(&part.to_uppercase()));
    let mut targets = of("run", "targets").or(of("hunt", "suites")).into_iter().flatten();
    let is_part = |it: &str| it.len() <= 2 && it.starts_with(|first: char| first.is_ascii_digit());
    let Some(part) = targets.find(|it| is_part(it) && !exists(it)) else { return Ok(()) };
    let labs = [
        ('1', "MapReduce"),
        ('2', "one server"),
        ('3', "Raft"),
        ('4', "the replicated store"),
        ('5', "shards"),
    ];
    let describe = |(lab, about)| {
        let parts = Vec::from_iter(parts.iter().copied().filter(|it| it.starts_with(lab)));
        (!parts.is_empty()).then(|| format!("{} for {about}", parts.join(", ")))
    };
    let all = Vec::from_iter(labs.into_iter().filter_map(describe)).join("; ");
    Err(format!("--go has no part `{part}` for this checkout; it has {all}"))
}
