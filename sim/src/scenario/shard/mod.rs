//! Scenarios for a shard controller and a sharded store: those of the course, extended ones, and
//! targeted ones.

mod availability;
mod efficiency;
mod limits;
pub(super) mod master;
mod master_targeted;
mod migration;
mod scale;
pub(super) mod store;
mod store_targeted;
pub(super) mod two_groups;

pub use scale::{MOVES_AT, one_move, throughput};

pub(super) use master::clients_with_pause as controller_clients;

use super::Suite;
use crate::plan::{KvOp, Plan};
use crate::system::SystemUnderTest;
use std::sync::Arc;

/// The suite of a shard controller.
pub fn master(system: Arc<dyn SystemUnderTest>) -> Suite {
    Suite::of(
        system,
        [
            master::SCENARIOS,
            super::swarm::MASTER_SWARMS,
            master_targeted::SCENARIOS,
            limits::MASTER_SCENARIOS,
            super::digests::OF_MASTER,
        ]
        .into_iter()
        .flatten(),
    )
}

/// The suite of a sharded key/value store, whose controller is group 1.
pub fn kv(system: Arc<dyn SystemUnderTest>) -> Suite {
    let all = [
        store::SCENARIOS,
        scale::SCENARIOS,
        migration::SCENARIOS,
        availability::SCENARIOS,
        super::swarm::SHARD_SWARMS,
        store_targeted::SCENARIOS,
        limits::SCENARIOS,
        super::digests::OF_SHARDS,
        efficiency::SCENARIOS,
    ];
    Suite::of(system, all.into_iter().flatten())
}

fn join(groups: &[u32]) -> KvOp {
    KvOp::Join { groups: groups.to_vec() }
}

fn leave(groups: &[u32]) -> KvOp {
    KvOp::Leave { groups: groups.to_vec() }
}

fn move_shard(shard: u32, group: u32) -> KvOp {
    KvOp::Move { shard, group }
}

/// Reads the configuration with this number.
fn query(num: u64) -> KvOp {
    KvOp::Config { num: Some(num) }
}

const QUERY_LATEST: KvOp = KvOp::Config { num: None };

impl Plan {
    /// Client 1 runs these operations, one after another.
    fn administer(&mut self, ops: impl IntoIterator<Item = KvOp>) -> &mut Plan {
        for op in ops {
            self.invoke(1, op);
        }
        self
    }
}
