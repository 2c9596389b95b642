//! Scenarios for a shard controller and a sharded store: those of the course, extended ones, and
//! targeted ones.

pub(crate) mod availability;
pub(crate) mod efficiency;
pub(crate) mod limits;
pub(crate) mod master;
pub(crate) mod master_targeted;
pub(crate) mod migration;
pub(crate) mod operations;
pub(crate) mod scale;
pub(crate) mod store;
pub(crate) mod store_targeted;
pub(crate) mod transactions;
pub(crate) mod two_groups;

pub use scale::{MOVES_AT, one_move, throughput};

pub(crate) use master::clients as controller_clients;

use sim_model::kit::bounds::BoundSteps;
use sim_model::plan::{KvOp, Plan};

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

pub(crate) trait AdministratorSteps {
    /// Client 1 runs these operations, one after another.
    fn administer(&mut self, ops: impl IntoIterator<Item = KvOp>) -> &mut Plan;

    /// Assigns a shard to a group, and waits for the reply of the controller.
    fn assign(&mut self, shard: u32, group: u32) -> &mut Plan {
        self.administer([move_shard(shard, group)]).await_done(1)
    }
}

impl AdministratorSteps for Plan {
    fn administer(&mut self, ops: impl IntoIterator<Item = KvOp>) -> &mut Plan {
        for op in ops {
            self.invoke(1, op);
        }
        self
    }
}
