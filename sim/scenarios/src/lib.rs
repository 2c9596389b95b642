//! Scenarios: functions from a seed to a plan.
//!
//! This package knows neither the checks nor the runner. Use it as `sim::scenario`.

#![warn(missing_docs)]

mod base;
pub mod comparison;
mod compat;
mod digests;
mod focus;
pub mod kv;
mod nemesis;
mod older_parts;
mod raft;
pub mod ring;
pub mod shard;
pub mod suites;
pub mod swarm;

pub use base::builder::{ELECTION_TIMEOUT, PlanBuilder, unreliable_network};
pub use base::{Origin, Scenario, Suite, dsl, waivers};
pub use older_parts::older_parts;
