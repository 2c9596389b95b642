//! Runs programs that speak the protocol of Maelstrom in the laboratory.
//!
//! Each server is a real process that reads and writes lines of JSON. Its messages cross the
//! simulated network, so the faults, the history, the checker and the page are those of any other
//! run. A process has real timers. So virtual time keeps pace with real time, and a seed repeats
//! the faults of a run, but not the run. `docs/how-to/use-any-language.md` is the guide.
//!
//! * `wire`: the messages; `process`: one process and its pipes; `services`: stores for nodes;
//! * `cluster`: the servers of a run, and the pace of time; `client`: the workloads;
//! * `scenarios`: the plans; `suite`: one run and its files; `command`: the options of `run`.

mod client;
mod cluster;
mod command;
mod compat;
mod process;
mod scenarios;
mod services;
mod suite;
mod wire;

pub use command::{add_options, execute};
#[doc(hidden)]
pub use compat::{ABOUT, main};
