//! Targeted scenarios for planted bugs in transactions, expiry and watchers.

use super::targeted::{cluster, drop_next_reply};
use super::{ServiceFaultSteps, get, put};
use labrpc::sim::SimDuration;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{SETTLE, ScriptSteps, s};
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{
    Action, ClientProtocol, KvOp, Plan, PlannedCondition, PlannedOp, PlannedTtl, PlannedTxn,
    Selector, Verb,
};

const NEEDS: &[Requirement] = &[Requirement::RequestKinds, Requirement::Transactions];

pub const SCENARIOS: &[Scenario] = &[
    Scenario::targeted(
        "kv-counter-with-lost-answers",
        "The reply to an increment is lost and the client retries; the counter must increase once.",
        lost_increment,
    )
    .requires(NEEDS),
    Scenario::targeted(
        "kv-transactions",
        "Clients append to a key with flags, break a guard, and race for locks; each transaction must be atomic.",
        transactions,
    )
    .requires(NEEDS),
    Scenario::targeted(
        "kv-keys-expire",
        "Keys get a time to live, and one loses it again; exactly the others must expire, and stay absent.",
        keys_expire,
    )
    .requires(NEEDS),
    Scenario::targeted(
        "kv-expiry-after-a-restart",
        "All servers restart from snapshots while a key has a time to live; the key must still expire.",
        expiry_after_restart,
    )
    .requires(NEEDS),
    Scenario::targeted(
        "kv-expiry-when-clocks-jump",
        "The clock of the leader jumps past the deadline of a key; the key must lose at most one tick.",
        clock_jump,
    )
    .requires(NEEDS),
    Scenario::targeted(
        "kv-watch-while-leaders-change",
        "Keys change and so does the leader, between the requests of a watcher; the watcher must miss no change.",
        watch_across_leaders,
    )
    .requires(NEEDS),
    Scenario::extended(
        "kv-commands-of-redis-and-memcached",
        "A client sends commands of both protocols; each reply must state the result of its transaction.",
        commands,
    )
    .requires(NEEDS),
];

fn read(key: &str) -> KvOp {
    KvOp::txn([PlannedOp::get(key)])
}

fn expiring(key: &str, millis: u64) -> KvOp {
    KvOp::txn([PlannedOp::set(key, "old;", PlannedTtl::millis(millis))])
}

fn append(key: &str) -> KvOp {
    KvOp::Append { key: key.into(), value: "more;".into() }
}

fn lost_increment(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All]);
    drop_next_reply(&mut plan);
    plan.invoke(1, KvOp::txn([PlannedOp::new("count", Verb::Incr(1))])).invoke(1, read("count"));
    plan.await_completed(1, 3);
    plan
}

fn transactions(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All, Selector::All, Selector::All]);
    let flagged = Verb::Set { value: "a;".into(), flags: 7, expire: PlannedTtl::Never };
    plan.invoke(1, KvOp::txn([PlannedOp::new("a", flagged)])).invoke(1, append("a"));
    plan.invoke(1, read("a")).await_completed(1, 4);

    plan.invoke(2, put("a", "2;")).invoke(3, put("k", "3;"));
    plan.await_completed(2, 1).await_completed(3, 1);
    let ops = ["b", "a"].map(|key| PlannedOp::set(key, "1;", PlannedTtl::Never)).into();
    plan.invoke(1, KvOp::Txn(PlannedTxn { guards: vec!["a".into()], ops, via: None }));
    plan.invoke(1, KvOp::txn(["a", "b"].map(PlannedOp::get))).await_completed(1, 6);

    // In most rounds, the requests of two clients overlap.
    for round in 0..10 {
        for client in 1..=3 {
            let take =
                PlannedOp::set(&format!("lock {round}"), &client.to_string(), PlannedTtl::Never);
            plan.invoke(client, KvOp::txn([take.only_if(PlannedCondition::Absent)]));
        }
        plan.sleep(SETTLE);
    }
    plan.await_completed(1, 16).await_completed(2, 11).await_completed(3, 11);
    plan
}

fn keys_expire(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All]);
    // The first key keeps the clock of the store running, so that the others begin between ticks.
    plan.invoke(1, expiring("first", 3_000)).sleep_millis(150);
    plan.invoke(1, expiring("gone", 600)).invoke(1, expiring("kept", 600));
    plan.sleep_millis(300).invoke(1, read("gone")).invoke(1, put("kept", "new;"));
    plan.sleep(SimDuration::secs(1)).invoke(1, append("gone"));
    plan.invoke(1, get("gone")).invoke(1, get("kept")).await_completed(1, 9);
    plan
}

fn expiry_after_restart(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All]);
    plan.knobs.snapshot_bytes = Some(100);
    plan.invoke(1, expiring("k", 2_000));
    for _ in 0..10 {
        plan.invoke(1, append("k"));
    }
    plan.await_completed(1, 12).sleep(SETTLE).restart_all(true).sleep(SETTLE).elect(2);
    plan.invoke(1, read("k")).await_completed(1, 13);
    plan
}

fn clock_jump(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All]);
    plan.invoke(1, expiring("k", 2_000)).sleep_millis(300);
    plan.act(Action::ClockJump { who: s(1), by: SimDuration::secs(5) }).sleep(SETTLE);
    plan.invoke(1, read("k")).await_completed(1, 3);
    plan
}

fn watch_across_leaders(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All, Selector::All]);
    plan.knobs.change_log_bytes = 1_000;
    plan.invoke(2, KvOp::watch("k")).await_completed(2, 1);
    for (round, leader) in [(1, 2), (2, 3)] {
        plan.invoke(1, append("k")).invoke(1, put("other", "0"));
        plan.await_completed(1, 1 + 2 * round).sleep(SETTLE).elect(leader);
        plan.invoke(2, KvOp::watch("k")).await_completed(2, 1 + round);
    }
    plan
}

/// Each kind of operation meets an absent key, a number and a text.
fn commands(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All]);
    let op = |verb| PlannedOp::new("k", verb);
    let set = |expire| PlannedOp::set("k", "5", expire);
    let second = PlannedTtl::millis(1_000);
    let plain = [
        op(Verb::Read),
        set(PlannedTtl::Never),
        set(PlannedTtl::AsBefore),
        set(second),
        op(Verb::Append("1".into())),
        op(Verb::Prepend("1".into())),
        op(Verb::Delete),
        op(Verb::Touch(second)),
        op(Verb::Touch(PlannedTtl::Never)),
        op(Verb::Incr(i64::MAX)),
        op(Verb::IncrUnsigned(2)),
        op(Verb::DecrUnsigned(9)),
    ];
    let starts = [op(Verb::Delete), set(second), PlannedOp::set("k", "text", PlannedTtl::Never)];
    let conditions =
        [PlannedCondition::Absent, PlannedCondition::Present, PlannedCondition::SameValue];
    let mut count = 1;
    for op in plain {
        let mut forms = vec![PlannedOp { get: true, ..op.clone() }, op.clone()];
        forms.extend(conditions.map(|condition| op.clone().only_if(condition)));
        for form in forms {
            for via in [ClientProtocol::Redis, ClientProtocol::Memcached].map(Some) {
                let start = builder.rng.pick(&starts).clone();
                for ops in [vec![start, PlannedOp::get("k")], vec![form.clone()]] {
                    plan.invoke(1, KvOp::Txn(PlannedTxn { guards: Vec::new(), ops, via }));
                    count += 1;
                }
            }
        }
    }
    plan.await_completed(1, count).expect_failures(0);
    plan
}
