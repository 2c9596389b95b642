//! Scenarios for implementations of Raft: those of the course, extended ones, and targeted ones.

pub(super) mod chaos;
mod course_2a;
mod course_2b;
mod course_2c;
mod course_2d;
mod disks;
mod efficiency;
pub(super) mod membership;
mod networks;
mod targeted;

use super::Suite;
use crate::system::SystemUnderTest;
use std::sync::Arc;

/// The suite of an implementation of Raft.
pub fn suite(system: Arc<dyn SystemUnderTest>) -> Suite {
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
    Suite::of(system, all.into_iter().flatten())
}
