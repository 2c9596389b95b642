//! Raft and the services on top of it: the labs of MIT 6.5840 as a library.
//!
//! A service is a state machine. Raft replicates its commands, so every server executes the same
//! commands in the same order. The same servers run in the simulator of the package `sim` and, with
//! the package `server`, on real machines.
//!
//! | module | purpose |
//! |---|---|
//! | [`raft`] | replicates a log |
//! | [`rsm`] | replicates any state machine, and executes each command of a client once |
//! | [`engine`] | keeps the state of a service in memory or in a file |
//! | [`kvraft`] | stores keys and values in one group of servers |
//! | [`shardmaster`] | assigns shards of the keys to groups |
//! | [`shardkv`] | stores keys and values in several groups, and moves shards between them |
//! | [`operations`] | describes a sharded cluster to its operator |
//! | [`ring`] | stores keys and values without a leader, and stays available in a partition |
//! | `suites` | prepares the five labs for the simulator, with their scenarios (feature `sim`) |
//!
//! # Where to start reading
//!
//! Each lab's `mod.rs` gives a reading order. The files next to it contain the core algorithm, and
//! its folders contain the rest, such as snapshots and storage.
//!
//! * For Figure 2 of the Raft paper, open `raft/mod.rs`, which maps each rule to its function.
//! * For duplicate detection, open `kvraft/mod.rs`, which follows a `Put` and its retry.
//!
//! A `bug!` marks a deliberate mistake, which is off unless a test plants it.
//!
//! # Example
//!
//! In this example, the leader crashes, and the other two servers must elect a new leader:
//!
//! ```
//! # #[cfg(feature = "sim")] {
//! use sim::plan::{Plan, Selector};
//! use sim::runner::{Record, run_plan};
//!
//! let seed = 1;
//! let servers = 3;
//! let mut plan = Plan::new("leader-crash", seed, servers);
//! plan.agree(Selector::All).crash(Selector::Leader).agree(Selector::Up);
//! let report = run_plan(&shardlab::suites::raft().system, &plan, Record::Nothing);
//! assert_eq!(report.violation(), None);
//! # }
//! ```
//!
//! Two programs in `examples` continue from here. `own_scenario` adds a partition, a client and a
//! planted bug. `own_state_machine` replicates a bank account.

mod bug_macros;
mod bugs;
pub mod engine;
mod gauge;
pub use bugs::Bug;
pub use kvraft::store::growth::adds_data;
pub use procedure::ProcedureError;

#[cfg(feature = "sim")]
mod handlers;
pub mod kvraft;
pub mod operations;
mod pacing;
mod procedure;
pub mod raft;
mod replicated_debug;
pub mod ring;
pub mod rsm;
pub mod shardkv;
pub mod shardmaster;
#[cfg(feature = "sim")]
pub mod suites;
