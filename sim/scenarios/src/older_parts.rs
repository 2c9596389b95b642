//! The parts of the course until 2023, as names for groups of scenarios.
//!
//! Since 2024, Raft is lab 3 and the services are labs 4 and 5. Where an older number means another
//! part today, its name here begins with `old-`.

use crate::{kv, raft, shard};
use sim_model::kit::{Origin, Scenario};

/// The older parts, each with the names of its scenarios.
pub fn older_parts() -> Vec<(&'static str, Vec<&'static str>)> {
    let names = |list: &[Scenario]| {
        let of_course = list.iter().filter(|scenario| scenario.origin == Origin::Course);
        of_course.map(|scenario| scenario.name).collect::<Vec<_>>()
    };
    let (with_snapshots, without): (Vec<_>, Vec<_>) =
        names(kv::course::SCENARIOS).into_iter().partition(|name| name.contains("snapshot"));
    vec![
        ("2A", names(raft::course_2a::SCENARIOS)),
        ("2B", names(raft::course_2b::SCENARIOS)),
        ("2C", names(raft::course_2c::SCENARIOS)),
        ("2D", names(raft::course_2d::SCENARIOS)),
        ("old-3A", without),
        ("old-3B", with_snapshots),
        ("old-4A", names(shard::master::SCENARIOS)),
        ("old-4B", names(shard::store::SCENARIOS)),
    ]
}
