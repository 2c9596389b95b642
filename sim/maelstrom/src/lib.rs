//! Runs programs that speak the protocol of Maelstrom in the laboratory.
//!
//! Each server reads and writes lines of JSON. Its messages cross the simulated network, so the
//! faults and the page are those of any other run. `docs/how-to/use-any-language.md` is the guide.
//!
//! A server is a real process, or with the feature `wasm` a module for WASI. A process has real
//! timers. So virtual time keeps pace with real time, and a seed repeats the faults of a run, but
//! not the run. A module runs in virtual time, as an ordinary suite.
//!
//! * Before a run: `command` reads the command line; `workload` and `plans` describe the run.
//! * In a run: `cluster` has its state, `relay` routes the messages of `wire` to nodes and
//!   `services`, and the clients report to `checkers`, `statistics` and `remarks`.
//! * Only for processes: `process`, `process_host` and `suite`. Only for modules: `module`.

mod checkers;
mod cluster;
mod command;
#[cfg(feature = "wasm")]
mod module;
mod plans;
mod process;
mod process_host;
mod relay;
mod remarks;
mod services;
mod statistics;
mod suite;
mod topology;
mod wire;
mod workload;

pub use command::{add_options, execute};
