//! A simulator for distributed systems: it executes thousands of runs under faults, each drawn from
//! a seed.
//!
//! * [`plan`]: a run as data, drawn from a scenario and a seed or written by hand;
//! * [`runner`]: executes one plan;
//! * [`oracle`]: the checks, and what they know about all servers;
//! * [`system`]: the interface that a system under test implements;
//! * [`shard`]: the interface that a shard controller implements, and the checks of configurations
//!   and shards;
//! * [`history`], [`lin`]: what clients observed, and the check that it is linearizable;
//! * [`levels`]: the checks of weaker consistency levels;
//! * [`scenario`]: the scenarios;
//! * [`campaign`]: many runs in parallel, with their progress and results;
//! * [`zoo`]: measures how many runs it takes to find each planted bug;
//! * [`shrink`]: reduces a failing plan to a smaller one that still fails;
//! * [`explain`]: forks a failing run to find its point of no return;
//! * [`cli`]: the command line, for any system under test;
//! * [`testing`]: scenarios as tests for `cargo test`.
//!
//! This package depends on no particular implementation. To test one, implement
//! [`SystemUnderTest`](system::SystemUnderTest).

#![warn(missing_docs)]

pub mod campaign;
pub mod cli;
mod compat;
pub mod explain;
pub mod history;
pub mod levels;
pub mod lin;
pub mod oracle;
pub mod plan;
pub mod runner;
pub mod scenario;
pub mod shard;
pub mod shrink;
pub mod system;
pub mod testing;
pub mod zoo;

pub use labrpc;
pub use timeline;

#[doc(hidden)]
pub use compat::api::items::root::*;
