//! Scenarios for the check `complete-digest`. Each gives a service every kind of state, and then
//! writes until a snapshot contains that state.

use crate::messages::every;
use crate::shard::AdministratorSteps;
use crate::shard::two_groups::{G2, G3, WRITER, key_of, put_in, two_groups};
use sim_model::kit::Requirement::{GroupMessageKinds, SnapshotDigests, Transactions};
use sim_model::kit::Scenario;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::idle_client;
use sim_model::plan::{KvOp, Plan, PlannedOp, PlannedTtl, Selector, Step, Verb};
use sim_model::system::MessageClass;

pub const OF_KV: &[Scenario] = &[Scenario::extended(
    "kv-complete-digest",
    "A snapshot has keys, sessions, a time to live and changes for watchers; the digest must depend on each byte.",
    kv,
)
.requires(&[SnapshotDigests, Transactions])];

pub const OF_MASTER: &[Scenario] = &[Scenario::extended(
    "master-complete-digest",
    "A snapshot has configurations and sessions; the digest must depend on each byte.",
    master,
)
.requires(&[SnapshotDigests])];

pub const OF_SHARDS: &[Scenario] = &[Scenario::extended(
    "shard-complete-digest",
    "Snapshots have served, frozen and incoming shards, receipts and pending deletions; the digest must depend on each byte.",
    shards,
)
.requires(&[SnapshotDigests, Transactions, GroupMessageKinds])];

/// A server that takes a snapshot as often as it can, and one client.
fn single_server(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan(1);
    plan.knobs.snapshot_bytes = Some(1);
    plan.clients = vec![idle_client(Selector::All)];
    plan.check_one_leader();
    plan
}

/// Writes a key with flags and a time to live.
fn set_expiring(key: &str) -> KvOp {
    let set = Verb::Set { value: "0".into(), flags: 7, expire: PlannedTtl::millis(3_000) };
    KvOp::txn([PlannedOp::new(key, set)])
}

fn expect_complete_digest(plan: &mut Plan) {
    plan.sleep_millis(50).then(Step::ExpectCompleteDigest(Selector::All));
}

fn kv(builder: &mut PlanBuilder) -> Plan {
    let mut plan = single_server(builder);
    plan.knobs.change_log_bytes = 200;
    plan.invoke(1, set_expiring("expiring"));
    for nth in 0..20 {
        plan.invoke(1, KvOp::Put { key: "k".into(), value: format!("{nth:20}") });
    }
    expect_complete_digest(plan.await_done(1));
    plan
}

fn master(builder: &mut PlanBuilder) -> Plan {
    let mut plan = single_server(builder);
    plan.invoke(1, KvOp::Join { groups: vec![1, 2, 3] }).invoke(1, KvOp::Leave { groups: vec![2] });
    for shard in 0..10 {
        plan.invoke(1, KvOp::Move { shard, group: 1 });
    }
    expect_complete_digest(plan.await_done(1));
    plan
}

/// G3 receives shard 1, but cannot tell G2 to delete it. Then G2 waits for shard 3.
fn shards(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 1);
    (plan.knobs.snapshot_bytes, plan.knobs.shard_chunk) = (Some(1), 2_000);
    plan.invoke(WRITER, put_in(1, "1")).invoke(WRITER, put_in(3, "3"));
    for value in ["a", "b"] {
        plan.invoke(WRITER, KvOp::AppendTwice { key: key_of(0), value: value.into() });
    }
    let requests = || every(MessageClass::ServiceRequest);
    plan.await_done(WRITER).act(requests().hold("fetch"));
    plan.assign(1, G3).sleep_millis(250).act(requests().lose("stuck"));
    plan.release("fetch").assign(3, G2).sleep_millis(250);
    for nth in 0..30 {
        for shard in [0, 2] {
            plan.invoke(WRITER, put_in(shard, &format!("{nth:40}")));
        }
    }
    expect_complete_digest(plan.await_done(WRITER));
    plan
}
