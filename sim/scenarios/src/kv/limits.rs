//! Scenarios at the limits of a key/value service: the largest keys, values and replies, and a full
//! table of sessions. Random operations never come near these limits.

use super::{get, idle_clients, put};
use kvapi::{MAX_BATCH_BYTES, MAX_KEY, MAX_VALUE};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::ScriptSteps;
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{KvOp, Plan, PlannedOp, PlannedTtl, Selector, Verb};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::extended(
        "kv-size-limits",
        "Keys, values and replies reach their limits and exceed them; the store must reject exactly those that are too large.",
        sizes,
    )
    .requires(&[Requirement::Transactions]),
    Scenario::extended(
        "kv-watch-limits",
        "Changes exceed a page, and one exceeds all that the store keeps; a prompt watcher must receive each of them.",
        watch_limits,
    )
    .requires(&[Requirement::Transactions]),
    Scenario::extended(
        "kv-full-session-table",
        "There are as many clients as the service keeps sessions; no client may lose its session.",
        full_session_table,
    ),
];

fn sizes(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan(1);
    plan.clients = idle_clients(&[Selector::All]);
    plan.check_one_leader();
    probe_sizes(&mut plan, 1);
    plan
}

fn set(key: &str) -> PlannedOp {
    PlannedOp::set(key, "0", PlannedTtl::Never)
}

/// A client sends operations at the limits of sizes, and just beyond them.
pub(crate) fn probe_sizes(plan: &mut Plan, client: u32) {
    let append = |value: &str| KvOp::Append { key: "k".into(), value: value.into() };
    let add = |value: &str| PlannedOp::new("k", Verb::Append(value.into()));
    let (long_key, long_value) = ("k".repeat(MAX_KEY + 1), "v".repeat(MAX_VALUE + 1));
    let accepted = [
        put(&long_key[1..], "0"),
        put("k", &"v".repeat(MAX_VALUE - 1)),
        // The second append does not fit. The transaction reports that, and does not fail.
        KvOp::txn([add("1"), add("2")]),
        // The reply has no room for the last value.
        KvOp::txn(vec![PlannedOp::get("k"); MAX_BATCH_BYTES / MAX_VALUE + 1]),
    ];
    for op in accepted {
        plan.invoke(client, op);
    }
    plan.await_done(client).expect_failures(0);
    let rejected = [
        put(&long_key, "0"),
        KvOp::Delete { key: long_key.clone() },
        put("k", &long_value),
        KvOp::txn([PlannedOp::set("k", &long_value, PlannedTtl::Never)]),
        append("3"),
        // The hash tag puts both keys into one shard.
        KvOp::txn([PlannedOp::get("k"), set(&format!("{{k}}{long_key}"))]),
    ];
    for op in rejected {
        plan.invoke(client, op);
    }
    plan.invoke(client, put("k", "small")).invoke(client, get("k")).await_done(client);
    // Only the rejected puts and appends count as failed.
    plan.expect_failures(3);
}

fn watch_limits(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan(1);
    plan.knobs.change_log_bytes = 100_000;
    plan.clients = idle_clients(&[Selector::All]);
    plan.check_one_leader().invoke(1, KvOp::txn((0..1_100).map(|nth| set(&format!("k{nth}")))));
    plan.invoke(1, KvOp::watch("k")).invoke(1, KvOp::watch("k"));
    plan.invoke(1, put("k", &"v".repeat(100_000))).invoke(1, KvOp::watch("k"));
    plan.await_done(1).expect_failures(0);
    plan
}

fn full_session_table(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan(1);
    plan.knobs.max_sessions = 3;
    plan.clients = idle_clients(&[Selector::All, Selector::All, Selector::All]);
    plan.check_one_leader();
    for (nth, client) in [1, 2, 3, 1, 2, 3].into_iter().enumerate() {
        plan.invoke(client, put("k", &nth.to_string())).await_done(client);
    }
    plan.expect_failures(0);
    plan
}
