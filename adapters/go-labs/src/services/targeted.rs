//! Scenarios that drive one classic mistake each to its effect, however the rest is written.
//!
//! A Go server may ignore a jump of its clock, and poll for its work. So these scenarios wait for
//! elections, and leave time for a reaction.

use super::plans::TEST_LIMIT;
use crate::labs::Design;
use Selector::{All, Followers, Leader};
use serde_json::json;
use sim::plan::KvOp;
use sim::prelude::*;
use sim::scenario::dsl::idle_client;
use tester::internal::{ShardOp, millis_in};
use tester::workload::{KeyOp, black_box_plan, client_with, custom};

pub(super) fn of_part(part: &str, design: Design) -> &'static [Scenario] {
    match (part, design) {
        ("4B", _) => STORE,
        ("4C", Design::Until2024) => SNAPSHOTS,
        ("5C", Design::Since2025) => CONTROLLERS,
        _ => &[],
    }
}

const STORE: &[Scenario] = &[
    Scenario::extended(
        "4b-retry-before-commit",
        "A new leader has a write and its retry in its log; the write must count exactly once.",
        retry_before_commit,
    ),
    Scenario::extended(
        "4b-overwritten-requests",
        "Requests wait at a replaced leader; none may get the result of the entry in its place.",
        overwritten_requests,
    ),
];

/// Only where a snapshot must keep the last request of each clerk.
const SNAPSHOTS: &[Scenario] = &[Scenario::extended(
    "4c-restart-before-retry",
    "Replies are lost, and all servers restart from snapshots; no append may be repeated.",
    restart_before_retry,
)];

const CONTROLLERS: &[Scenario] = &[Scenario::extended(
    "5c-late-install",
    "A controller installs a shard long after its successor did; it must undo no write.",
    late_install,
)];

fn cluster(builder: &mut PlanBuilder, clients: usize) -> Plan {
    let mut plan = black_box_plan(builder, 3);
    (plan.clients, plan.final_phase.within) = (vec![idle_client(All); clients], TEST_LIMIT);
    plan.knobs.snapshot_bytes = None;
    plan
}

fn op(kind: fn(String) -> KeyOp, key: &str) -> KvOp {
    custom(&kind(key.into()))
}

/// Clients still reach the old leader.
fn replace_leader(plan: &mut Plan) {
    let old = Selector::bound("old");
    plan.wait_leader(All).bind("old", Leader).disconnect(old.clone());
    plan.act(Action::ClockJump { who: Followers.any(1), by: SimDuration::secs(3) });
    plan.wait_leader(old.not());
}

fn retry_before_commit(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, 2);
    // The retry comes when the old leader sees the new term, or only after a timeout.
    for (round, pause) in [(1, 300..=600), (2, 1_100..=1_400), (3, 2_100..=2_400)] {
        plan.invoke(1, op(KeyOp::Get, "k")).await_completed(1, 2 * round - 1);
        plan.lose("replies", MessageClass::AppendReply, All, All).invoke(1, op(KeyOp::Put, "k"));
        replace_leader(plan.sleep(SimDuration::millis(120)));
        plan.act(Action::Heal).sleep(millis_in(&mut builder.rng, pause)).remove_rule("replies");
        // A handler may wait for its index, which only a command of the new term commits.
        plan.invoke(2, op(KeyOp::Update, "other"));
        plan.await_completed(2, round).await_completed(1, 2 * round);
    }
    plan
}

fn overwritten_requests(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, mut waiting) = (cluster(builder, 4), [(2, "a"), (3, "b"), (4, "c")]);
    for (client, key) in waiting {
        plan.invoke(client, op(KeyOp::Update, key)).await_completed(client, 1);
    }
    replace_leader(&mut plan);
    let writes = builder.rng.in_range(4..=8) as u32;
    (0..writes).for_each(|_| _ = plan.invoke(1, op(KeyOp::Update, "other")));
    plan.await_completed(1, writes);
    builder.rng.shuffle(&mut waiting);
    for ((client, key), kind) in waiting.into_iter().zip([KeyOp::Get, KeyOp::Put, KeyOp::Put]) {
        plan.invoke(client, op(kind, key));
    }
    plan.sleep(SimDuration::millis(20)).act(Action::Heal);
    for (client, _) in waiting {
        plan.await_completed(client, 2);
    }
    plan
}

fn restart_before_retry(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, 0);
    (plan.knobs.snapshot_bytes, plan.net.drop_reply) = (Some(1), 300_000);
    let appends = |key: &str| client_with(vec![KeyOp::Update(key.into()); 40]);
    plan.clients = ["a", "b", "c", "d"].map(appends).into();
    for _ in 0..5 {
        plan.wait_leader(All).sleep(millis_in(&mut builder.rng, 200..=500));
        plan.power_off(All).restart(All);
    }
    plan
}

fn late_install(builder: &mut PlanBuilder) -> Plan {
    let write = || json!(ShardOp::WriteShards { bytes: 0 });
    let ops = [
        write(),
        json!({"control": {"job": {"join": 3}, "interrupt": "pause-at-install"}}),
        json!({"control": {"job": "recover"}}),
        write(),
        json!(ShardOp::Resume),
        json!(ShardOp::ReadShards { except: vec![] }),
    ];
    let mut plan = Plan { groups: 3, clients: vec![client_with(ops)], ..cluster(builder, 0) };
    plan.await_clients();
    plan
}
