//! The entry points of 6f36aba7, for a program that parses its other commands itself.

use std::process::ExitCode;

/// Describes these commands at the end of the laboratory's help.
pub const ABOUT: &str = "\
Commands for a course:
  course  Create a course, its book and its quizzes
  grade   Grade a submission or a class";

/// These commands, for a program that describes them together with its own.
pub fn command() -> clap::Command {
    let program = clap::Command::new("shardlab");
    crate::add_commands(program.subcommand_required(true).arg_required_else_help(true))
}

/// Runs the command line. Returns `None` if it names none of these commands.
pub fn main() -> Option<ExitCode> {
    command().find_subcommand(std::env::args_os().skip(1).find(|word| word != "help")?)?;
    crate::execute(&userio::expand_paths!(command()).get_matches())
}
