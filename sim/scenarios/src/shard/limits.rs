//! Scenarios at the limits of a shard controller and of a sharded store. Random operations never
//! come near these limits.

use super::two_groups::{READER, WRITER, get_in, key_of, put_in, two_groups};
use super::{AdministratorSteps, join, move_shard, query};
use crate::kv::limits::probe_sizes;
use crate::messages::every;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{ScriptSteps, idle_client};
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{KvOp, Plan, PlannedOp, PlannedTtl, Selector};
use sim_model::system::MessageClass;

pub const MASTER_SCENARIOS: &[Scenario] = &[Scenario::extended(
    "master-long-history",
    "There are more than a hundred configurations; each old one must stay readable.",
    long_history,
)];

pub const SCENARIOS: &[Scenario] = &[
    Scenario::extended(
        "shard-size-limits",
        "Operations exceed the limits of sizes, and transactions span two shards; the store must reject exactly those.",
        sizes,
    )
    .requires(&[Requirement::Transactions]),
    Scenario::extended(
        "shard-retry-after-eviction",
        "A reply is lost, and the shard evicts the session before the retry; the append must take effect once.",
        retry_after_eviction,
    )
    .requires(&[Requirement::Transactions, Requirement::ClientReplyKinds]),
];

fn long_history(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan(1);
    plan.clients = vec![idle_client(Selector::All)];
    plan.check_one_leader().administer([join(&[1, 2, 3])]);
    plan.administer((0..130).map(|nth| move_shard(nth % 10, nth % 3 + 1)));
    plan.administer((0..=131).map(query)).await_done(1).expect_failures(0);
    plan
}

/// The shards 0 and 1 have the same owner, which could execute a transaction on both.
fn sizes(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 1);
    let keys = [key_of(0), key_of(1)];
    let write = keys.each_ref().map(|key| PlannedOp::set(key, "0", PlannedTtl::Never));
    let read = keys.each_ref().map(|key| PlannedOp::get(key));
    plan.invoke(WRITER, KvOp::txn(write)).invoke(WRITER, KvOp::txn(read));
    probe_sizes(&mut plan, WRITER);
    plan
}

fn retry_after_eviction(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups(builder, 1);
    plan.knobs.max_sessions = 1;
    let append = |value: &str| KvOp::Append { key: key_of(0), value: value.into() };
    plan.invoke(WRITER, put_in(0, "0;")).await_done(WRITER);
    plan.act(every(MessageClass::ClientReply).take(1).lose("reply"));
    plan.invoke(WRITER, append("1;")).sleep_millis(50).invoke(READER, append("2;"));
    plan.await_done(WRITER).invoke(READER, get_in(0)).await_done(READER);
    plan
}
