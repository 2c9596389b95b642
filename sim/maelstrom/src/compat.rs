//! The entry point of 6f36aba7, for a program that parses its other commands itself.

use std::process::ExitCode;

/// The lines for the help of the program that calls [`main`].
pub const ABOUT: &str = "\
Programs in any language, with the protocol of Maelstrom:
  run lin-kv --bin FILE  Test a key/value store for linearizability under faults
  run echo --bin FILE    Test that a program speaks the protocol";

/// Runs the command if it is `run` with `echo`, `lin-kv` or `--bin`, or a worker of such a run.
/// Returns `None` otherwise.
pub fn main() -> Option<ExitCode> {
    let mut words = std::env::args_os().skip(1);
    let is_ours =
        |word: &str| matches!(word, "echo" | "lin-kv") || word.split('=').next() == Some("--bin");
    let is_run = words.next()? == "run" && words.any(|word| word.to_str().is_some_and(is_ours));
    if !is_run && sim::campaign::guest_of_worker(crate::command::GUEST).is_none() {
        return None;
    }
    crate::execute(&sim::cli::parse(crate::add_options(sim::cli::command())))
}
