//! Runs the command with real processes, which need `python3`. The verdicts do not depend on the
//! speed of the machine: virtual time slows down with it.

mod bad_input;
mod harness;
#[cfg(feature = "wasm")]
mod modules;
mod operations;
mod processes;
mod verdicts;
