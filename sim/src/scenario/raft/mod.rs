//! Scenarios for implementations of Raft: those of the course, extended ones, and targeted ones.

pub(super) mod chaos;
pub(super) mod course_2a;
pub(super) mod course_2b;
pub(super) mod course_2c;
pub(super) mod course_2d;
mod disks;
mod efficiency;
pub(super) mod membership;
mod networks;
mod targeted;

use super::{Scenario, Suite};
use crate::system::SystemUnderTest;
use std::sync::Arc;

#[doc(hidden)]
pub use crate::compat::api::items::scenario_raft::*;

/// The suite of an implementation of Raft.
pub fn suite(system: Arc<dyn SystemUnderTest>) -> Suite {
    Suite::of(system, scenarios())
}

/// All scenarios for Raft.
pub fn scenarios() -> impl Iterator<Item = &'static Scenario> {
    let all = [
        course_2a::SCENARIOS,
        course_2b::SCENARIOS,
        course_2c::SCENARIOS,
        course_2d::SCENARIOS,
        networks::SCENARIOS,
        disks::SCENARIOS,
        membership::SCENARIOS,
        chaos::SCENARIOS,
        super::swarm::RAFT_SWARMS,
        targeted::ELECTIONS,
        targeted::REPLICATION,
        targeted::PERSISTENCE,
        targeted::SNAPSHOTS,
        targeted::MEMBERSHIP,
        efficiency::SCENARIOS,
    ];
    all.into_iter().flatten()
}
