//! The `shardlab` command: runs the labs in the simulator (feature `sim`) and as real clusters
//! (feature `net`). Each package adds its commands to one tree, and executes them.

#[cfg(feature = "net")]
mod commands;
mod features;
#[cfg(feature = "sim")]
mod go;
#[cfg(feature = "sim")]
mod system;

use clap::Command;
use shardlab_allocator as _;
use std::process::ExitCode;

/// All commands of this build: the source of the parser, the help, completions and the man page.
fn command() -> Command {
    #[cfg(feature = "sim")]
    let program =
        [maelstrom::add_options, go::add_option, system::add_option, course::add_commands]
            .iter()
            .fold(sim::cli::command(), |program, add| add(program));
    #[cfg(not(feature = "sim"))]
    let program = Command::new("shardlab").about("Run and use a sharded key/value store on Raft");
    #[cfg(feature = "net")]
    let program = commands::add_commands(program);
    program
        .version(env!("CARGO_PKG_VERSION"))
        .long_version(concat!(env!("CARGO_PKG_VERSION"), " (", env!("SHARDLAB_BUILD"), ")"))
        .subcommand_required(true)
        .arg_required_else_help(true)
}

fn main() -> ExitCode {
    let program = features::accept_missing(command());
    #[cfg(feature = "sim")]
    let matches = sim::cli::parse(program);
    #[cfg(not(feature = "sim"))]
    let matches = userio::expand_paths!(program).get_matches();
    #[cfg(feature = "net")]
    if let Some(code) = commands::execute(&matches, command) {
        return code;
    }
    #[cfg(feature = "sim")]
    if let Some(code) = execute_in_laboratory(&matches) {
        return code;
    }
    features::refuse(&matches)
}

#[cfg(feature = "sim")]
fn execute_in_laboratory(matches: &clap::ArgMatches) -> Option<ExitCode> {
    if matches.subcommand_matches("check-history").is_some_and(|it| it.contains_id("memory"))
        && let Err(error) = shardlab_allocator::make_compact()
    {
        userio::errln!("warning: cannot change the allocator, so `--memory` may not hold: {error}");
    }
    [course::execute, maelstrom::execute, go::execute, system::execute]
        .iter()
        .find_map(|it| it(matches))
        .or_else(|| {
            let labs = shardlab::suites::all();
            let suites = [&labs[..], &course::reference_suites()].concat();
            sim::cli::execute(&suites, matches)
        })
}
