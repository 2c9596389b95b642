//! The entry point of 6f36aba7, for a program that parses its other commands itself.

use crate::client::Workload;
use clap::ValueEnum;
use std::process::ExitCode;

/// The lines for the help of the program that calls [`main`].
pub const ABOUT: &str = "\
Programs in any language, with the protocol of Maelstrom:
  run lin-kv --bin FILE  Test a key/value store for linearizability under faults
  run echo --bin FILE    Test that a program speaks the protocol";

/// Runs the command if it is `run` with a workload of Maelstrom or with `--bin`. Returns `None`
/// otherwise.
pub fn main() -> Option<ExitCode> {
    let mut words = std::env::args_os().skip(1);
    let is_ours = |word: &str| {
        Workload::from_str(word, false).is_ok() || word.split('=').next() == Some("--bin")
    };
    if words.next()? != "run" || !words.any(|word| word.to_str().is_some_and(is_ours)) {
        return None;
    }
    crate::execute(&userio::expand_paths!(crate::add_options(sim::cli::command())).get_matches())
}
