//! Scenarios in which the operations of clients must succeed, while shards move and servers crash.

use super::store::{G2, G3, KEYS, sharded_cluster, sharded_cluster_with};
use super::{AdministratorSteps, join, leave, move_shard};
use crate::kv::availability::EvictionSteps;
use crate::kv::load::{Load, Mix};
use labrpc::sim::SimDuration;
use sim_model::kit::Scenario;
use sim_model::kit::builder::{ELECTION_TIMEOUT, PlanBuilder};
use sim_model::kit::dsl::{ScriptSteps, idle_client};
use sim_model::plan::{KvOp, Plan, Selector};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::extended(
        "shard-available-while-shards-move",
        "Shards move back and forth under all kinds of operations; every operation must succeed.",
        shards_move,
    ),
    Scenario::extended(
        "shard-available-without-the-old-owner",
        "A group leaves and crashes, and so does the controller's leader; a client must find the new owner.",
        old_owner_crashes,
    ),
    Scenario::extended(
        "shard-available-after-eviction",
        "A shard evicts the session of a client; only the next write of this client may fail.",
        after_eviction,
    ),
];

fn shards_move(builder: &mut PlanBuilder) -> Plan {
    let load = Load {
        keys: KEYS,
        mix: Mix::ALL,
        pause: SimDuration::millis(100),
        replica_reads: Some(500_000),
        repeated_appends: 300_000,
        ..Load::of(3, 40)
    };
    let mut plan = sharded_cluster_with(builder, 2, load);
    plan.knobs.operation_timeout = SimDuration::secs(20);
    plan.administer([join(&[G2, G3])]).sleep(ELECTION_TIMEOUT);
    for owner in [G2, G3, G2] {
        let moves = (0..4).map(|shard| move_shard(shard, owner));
        plan.administer(moves).sleep(SimDuration::millis(500));
    }
    plan.await_clients().expect_failures(0);
    plan
}

/// The client is idle during the move, so it still has the old configuration afterwards.
fn old_owner_crashes(builder: &mut PlanBuilder) -> Plan {
    let mut plan = sharded_cluster(builder, 2, 0, 0);
    plan.knobs.operation_timeout = SimDuration::secs(20);
    plan.clients.push(idle_client(Selector::All));
    let append = |value: &str| KvOp::Append { key: "k".into(), value: value.into() };
    plan.administer([join(&[G2])]).invoke(2, append("1;")).await_completed(2, 1);
    plan.administer([join(&[G3]), leave(&[G2])]).await_completed(1, 3);
    plan.sleep(SimDuration::secs(5)).crash(Selector::Group(G2));
    plan.crash(Selector::Group(1).and(Selector::Leader));
    plan.invoke(2, append("2;")).invoke(2, KvOp::Get { key: "k".into() });
    plan.await_completed(2, 3).expect_failures(0);
    plan
}

fn after_eviction(builder: &mut PlanBuilder) -> Plan {
    let mut plan = sharded_cluster(builder, 1, 0, 0);
    plan.knobs.max_sessions = 2;
    plan.clients.extend([Selector::All, Selector::All, Selector::All].map(idle_client));
    plan.administer([join(&[G2])]).await_completed(1, 1).evict_and_return([2, 3, 4]);
    plan
}
