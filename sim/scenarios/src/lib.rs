//! Scenarios: functions from a seed to a plan.
//!
//! This package knows neither the checks nor the runner. Use it as `sim::scenario`.

#![warn(missing_docs)]

pub mod comparison;
mod conditions;
mod digests;
mod disks;
mod feature;
mod focus;
pub mod kv;
mod messages;
mod nemesis;
mod older_parts;
mod raft;
mod replicas;
mod ring;
pub mod shard;
mod small_limits;
mod stage;
pub mod suites;
pub mod swarm;

pub use older_parts::older_parts;
pub use sim_model::kit::builder::{ELECTION_TIMEOUT, PlanBuilder, unreliable_network};
pub use sim_model::kit::{Origin, Scenario, Suite, waivers};

/// Short forms for scripts.
pub mod dsl {
    pub use sim_model::kit::dsl::{idle_client, s};
}

pub use sim_model::kit::{Episode, FaultDraw, FaultKind, FaultProfile, FaultTargets, SystemShape};
