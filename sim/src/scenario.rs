//! Scenarios: functions from a seed to a plan.

pub use sim_scenarios::{
    ELECTION_TIMEOUT, Origin, PlanBuilder, Scenario, Suite, comparison, dsl, older_parts,
    unreliable_network,
};

/// Scenarios for implementations of Raft.
pub mod raft {
    pub use sim_scenarios::suites::{raft as suite, raft_scenarios as scenarios};
}

/// Scenarios for key/value services.
pub mod kv {
    pub use sim_scenarios::kv::read_throughput;
    pub use sim_scenarios::suites::kv as suite;
}

/// Scenarios for a shard controller and a sharded store.
pub mod shard {
    pub use sim_scenarios::shard::{MOVES_AT, one_move, throughput};
    pub use sim_scenarios::suites::{master, shards as kv};
}

/// Scenarios for a ring: a leaderless store in the style of Dynamo.
pub mod ring {
    pub use sim_scenarios::suites::ring as suite;
}

/// Scenarios that also draw from the seed which faults occur at all: see [`sim_scenarios::swarm`].
pub mod swarm {
    pub use sim_scenarios::swarm::{
        feature_descriptions, nemesis_descriptions, single_feature, unmet_pairs,
    };
}

/// All checks of these suites: the general ones, and those that their systems add.
pub fn checks_of(suites: &[Suite]) -> Vec<&'static crate::oracle::CheckInfo> {
    let mut checks = crate::oracle::all_checks();
    for check in suites.iter().flat_map(Suite::own_checks) {
        if checks.iter().all(|known| known.id != check.id) {
            checks.push(check);
        }
    }
    checks
}
