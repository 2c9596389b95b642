//! The tests of the replicated state machine: part 4A, and its snapshots in part 4C.

use super::MAX_LOG_BYTES;
use super::counter::CounterOp::{self, ExpectReplicas, ExpectStored, Increment, Offer, OmitTags};
use super::sizes::StoredSizes;
use crate::workload::{black_box_plan, custom};
use labrpc::sim::SimDuration;
use sim::plan::{Action, Plan, Selector, Step};
use sim::scenario::dsl::idle_client;
use sim::scenario::{PlanBuilder, Scenario};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::course(
        "4a-basic",
        "Ten operations run one after another; each replica must execute each of them.",
        |builder| {
            let mut plan = counter_plan(builder);
            run(&mut plan, &[Increment(1), ExpectReplicas(3)].repeat(10));
            plan
        },
    ),
    Scenario::course(
        "4a-concurrent",
        "50 calls run at once, and then 50 with equal operations; each must get its own result.",
        |builder| {
            let mut plan = counter_plan(builder);
            run(&mut plan, &[Increment(50), OmitTags, Increment(50), ExpectReplicas(3)]);
            plan
        },
    ),
    Scenario::course(
        "4a-leader-failure",
        "The leader is disconnected; the others must continue, and it must catch up later.",
        leader_failure,
    ),
    Scenario::course(
        "4a-leader-partition",
        "A leader in a minority gets 100 calls; none may succeed, and all must return later.",
        leader_partition,
    ),
    Scenario::course(
        "4a-restart-replay",
        "All servers restart; each must execute the log again, in the same order.",
        |builder| {
            let mut plan = counter_plan(builder);
            run(&mut plan, &[Increment(1); 50]);
            restart_all(&mut plan);
            plan
        },
    ),
    Scenario::course(
        "4a-shutdown",
        "All servers crash during 100 calls; no operation may be executed twice afterwards.",
        |builder| {
            let mut plan = counter_plan(builder);
            crash_during_calls(builder, &mut plan);
            plan
        },
    ),
    Scenario::course(
        "4a-restart-submit",
        "All servers restart twice; a new call must not get the result of a replayed operation.",
        |builder| {
            let mut plan = counter_plan(builder);
            run(&mut plan, &[Increment(1); 30]);
            restart_all(&mut plan);
            crash_during_calls(builder, &mut plan);
            plan
        },
    ),
    Scenario::course(
        "4c-rsm-snapshot",
        "The log of a counter must stay small, and the counter must survive a restart.",
        snapshot,
    ),
];

/// Three servers with a leader, and one client that follows the script.
fn counter_plan(builder: &mut PlanBuilder) -> Plan {
    let mut plan = black_box_plan(builder, 3);
    plan.clients = vec![idle_client(Selector::All)];
    plan.wait_leader(Selector::All);
    plan
}

/// Makes the client run operations, and waits for them.
fn run(plan: &mut Plan, ops: &[CounterOp]) {
    for op in ops {
        plan.invoke(1, custom(op));
    }
    let is_invoke = |step: &&Step| matches!(step, Step::Do(Action::Invoke { .. }));
    let count = plan.script.iter().filter(is_invoke).count() as u32;
    plan.await_completed(1, count);
}

/// Ends with an operation, because only a new command commits the old ones (§5.4.2).
fn restart_all(plan: &mut Plan) {
    plan.power_off(Selector::All).sleep(SimDuration::millis(100)).restart(Selector::All);
    run(plan, &[Increment(1), ExpectReplicas(3)]);
}

fn crash_during_calls(builder: &mut PlanBuilder, plan: &mut Plan) {
    run(plan, &[Offer(100)]);
    plan.sleep(SimDuration::micros(builder.rng.below(4_000)));
    restart_all(plan);
}

fn leader_failure(builder: &mut PlanBuilder) -> Plan {
    let mut plan = counter_plan(builder);
    run(&mut plan, &[Increment(1), ExpectReplicas(3)]);
    plan.disconnect(Selector::Leader);
    run(&mut plan, &[Increment(1), ExpectReplicas(2)]);
    plan.connect(Selector::All);
    run(&mut plan, &[ExpectReplicas(3)]);
    plan
}

/// A call that succeeded in the minority would share its position with a call in the majority.
fn leader_partition(builder: &mut PlanBuilder) -> Plan {
    let mut plan = counter_plan(builder);
    // Equal operations defeat a solution that recognizes its entry by the bytes of the operation.
    if builder.rng.chance(300_000) {
        run(&mut plan, &[OmitTags]);
    }
    run(&mut plan, &[Increment(1), ExpectReplicas(3)]);
    plan.bind("old", Selector::Leader).disconnect(Selector::bound("old"));
    run(&mut plan, &[Offer(100)]);
    plan.wait_leader(Selector::bound("old").not());
    run(&mut plan, &[Increment(3), ExpectReplicas(2)]);
    plan.connect(Selector::All);
    run(&mut plan, &[ExpectReplicas(3)]);
    // No new command arrives while the calls at the old leader must return.
    plan.sleep(SimDuration::secs(3));
    plan
}

fn snapshot(builder: &mut PlanBuilder) -> Plan {
    let mut plan = counter_plan(builder);
    plan.knobs.snapshot_bytes = Some(MAX_LOG_BYTES);
    run(&mut plan, &[Increment(5); 50]);
    let limit = StoredSizes { log: 2 * u64::from(MAX_LOG_BYTES), snapshot: 500 };
    run(&mut plan, &[ExpectReplicas(3), ExpectStored(limit)]);
    restart_all(&mut plan);
    plan
}
