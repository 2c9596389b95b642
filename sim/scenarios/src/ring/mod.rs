//! Scenarios for a ring: a leaderless store in the style of Dynamo.

pub(crate) mod features;
mod full_disks;
mod load;
mod losses;
pub(crate) mod operations;
mod operator_stories;
pub(crate) mod story;
mod targeted;

use sim_model::kit::Suite;
use sim_model::system::System;
use sim_model::system::ring::RingSystem;
use std::sync::Arc;

/// The suite of a ring.
pub fn suite(system: Arc<dyn RingSystem>) -> Suite {
    let all = [load::SCENARIOS, crate::swarm::RING_SWARMS, targeted::SCENARIOS];
    Suite::of(System::Ring(system), all.into_iter().flatten())
}
