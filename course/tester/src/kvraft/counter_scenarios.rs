//! The tests of the replicated state machine: part 4A, and its snapshots in part 4C.

use super::MAX_LOG_BYTES;
use super::counter::CounterOp::{
    self, ExpectReplicas, ExpectStored, Increment, Offer, OfferToLeaders, OmitTags,
};
use super::sizes::StoredSizes;
use crate::service_faults::{FaultSeries, MOMENT, hurry, millis_in};
use crate::workload::{black_box_plan, custom};
use labrpc::sim::{DurationRange, NetConditions, SimDuration};
use sim::plan::{Action, Client, Condition, OnTimeout, Op, Plan, Selector, Step};
use sim::scenario::dsl::idle_client;
use sim::scenario::{PlanBuilder, Scenario};
use sim::system::MessageClass;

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
    Scenario::extended(
        "4a-two-leaders",
        "Two leaders give the same indexes to their first calls; no call may get a wrong result.",
        two_leaders,
    ),
    Scenario::extended(
        "4a-leader-returns",
        "A leader is deposed and at once elected again; its calls of the old term must return.",
        leader_returns,
    ),
    Scenario::extended(
        "4a-slow-commits",
        "Messages are slow, and calls overlap; each call must wait for its result.",
        slow_commits,
    ),
    Scenario::swarm(
        "4a-swarm",
        "Calls run while each seed draws its own partitions, crashes, pauses and network.",
        |builder| swarm(builder, None),
    ),
    Scenario::course(
        "4c-rsm-snapshot",
        "The log of a counter must stay small, and the counter must survive a restart.",
        snapshot,
    ),
    Scenario::extended(
        "4c-rsm-install",
        "Snapshots overtake the calls of deposed leaders, which must then take their own.",
        install,
    ),
    Scenario::swarm(
        "4c-rsm-swarm",
        "The counter takes snapshots while each seed draws its own faults and limit of the log.",
        |builder| {
            let limit = *builder.rng.pick(&[1, 100, 300]);
            swarm(builder, Some(limit))
        },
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

/// Cuts the leader off as `$old`, and lets the others elect a leader at once.
fn replace_leader(plan: &mut Plan) {
    plan.wait_leader(Selector::All);
    plan.bind("old", Selector::Leader).disconnect(Selector::bound("old"));
    plan.act(hurry(Selector::Followers.any(1))).wait_leader(Selector::bound("old").not());
}

/// Both leaders have had the same number of calls since their boots, so ids from a counter collide.
fn two_leaders(builder: &mut PlanBuilder) -> Plan {
    let mut plan = counter_plan(builder);
    let calls = builder.rng.in_range(1..=4) as u32;
    if builder.rng.chance(300_000) {
        run(&mut plan, &[OmitTags]);
    }
    for _ in 0..2 {
        replace_leader(&mut plan);
        run(&mut plan, &[OfferToLeaders(calls)]);
        plan.sleep(MOMENT).connect(Selector::All);
        // The old leader learns of the new term and of the new entries from one message.
        run(&mut plan, &[OfferToLeaders(1), Increment(1)]);
        plan.sleep(SimDuration::millis(200)).crash(Selector::All).restart(Selector::All);
    }
    // These calls wait while their server executes the calls of earlier boots again.
    plan.wait_leader(Selector::All);
    run(&mut plan, &[OfferToLeaders(calls)]);
    plan
}

/// The leader is a follower for too short a time to notice that by polling.
fn leader_returns(builder: &mut PlanBuilder) -> Plan {
    let mut plan = counter_plan(builder);
    plan.knobs.election = DurationRange::millis(30, 50);
    plan.knobs.heartbeat = SimDuration::millis(12);
    // The other leader replaces the entries, so new calls get the indexes of calls that still wait.
    depose_briefly(builder, &mut plan, MessageClass::Append, &[OfferToLeaders(1)]);
    run(&mut plan, &[OfferToLeaders(2)]);
    // The entries survive, but no new command commits them.
    depose_briefly(builder, &mut plan, MessageClass::AppendReply, &[]);
    plan.sleep(SimDuration::secs(3));
    plan
}

/// Five calls wait because of the `lost` messages. Another server leads, and then the old leader.
fn depose_briefly(
    builder: &mut PlanBuilder,
    plan: &mut Plan,
    lost: MessageClass,
    meanwhile: &[CounterOp],
) {
    let old = || Selector::bound("old");
    run(plan, &[Increment(1)]);
    plan.sleep(millis_in(&mut builder.rng, 10..=100)).bind("old", Selector::Leader);
    plan.lose("entries", lost, Selector::All, Selector::All);
    run(plan, &[OfferToLeaders(5)]);
    plan.sleep(MOMENT).act(hurry(old().not().any(1))).sleep(MOMENT).remove_rule("entries");
    run(plan, meanwhile);
    // A jump of its own clock would also wake the task that polls. So it waits for its timeout.
    plan.sleep(MOMENT).lose("votes", MessageClass::VoteRequest, old().not(), Selector::All);
    plan.lose("heartbeats", MessageClass::Append, old().not(), old()).then(Step::Await {
        condition: Condition::LeaderAmong(old()),
        within: SimDuration::secs(1),
        on_timeout: OnTimeout::Continue,
    });
    plan.remove_rule("votes").remove_rule("heartbeats");
}

/// A commit takes more than 100 ms, but the heartbeats still come in time.
fn slow_commits(builder: &mut PlanBuilder) -> Plan {
    let mut plan = counter_plan(builder);
    let delay = DurationRange::millis(55, 60);
    plan.act(Action::Net(NetConditions { delay, ..NetConditions::default() }));
    run(&mut plan, &[Increment(1), Increment(3), Increment(3)]);
    plan
}

fn install(builder: &mut PlanBuilder) -> Plan {
    const LIMIT: u32 = 150;
    let mut plan = counter_plan(builder);
    plan.knobs.snapshot_bytes = Some(LIMIT);
    // Single calls tell the tester the exact index of each operation.
    run(&mut plan, &vec![Increment(1); builder.rng.in_range(1..=16) as usize]);
    for _ in 0..2 {
        replace_leader(&mut plan);
        run(&mut plan, &[OfferToLeaders(builder.rng.in_range(8..=16) as u32)]);
        plan.sleep(MOMENT).connect(Selector::All);
        run(&mut plan, &[Increment(1); 3]);
    }
    run(&mut plan, &vec![Increment(1); builder.rng.in_range(3..=20) as usize]);
    let limit = StoredSizes { log: 2 * u64::from(LIMIT), snapshot: 500 };
    run(&mut plan, &[ExpectStored(limit)]);
    plan.power_off(Selector::All).restart(Selector::All);
    plan
}

fn swarm(builder: &mut PlanBuilder, max_log_bytes: Option<u32>) -> Plan {
    let servers = *builder.rng.pick(&[3, 3, 4, 5]);
    let (mut plan, rng) = (black_box_plan(builder, servers), &mut builder.rng);
    (plan.knobs.snapshot_bytes, plan.final_phase.within) = (max_log_bytes, SimDuration::secs(60));
    for kind in [Increment, OfferToLeaders] {
        let first = rng.chance(200_000).then_some(OmitTags);
        let rest = Vec::from_iter((0..16).map(|_| kind(rng.in_range(1..=2) as u32)));
        let paced = |op| Op::Kv { after: millis_in(rng, 0..=250), op: custom(&op) };
        let ops = first.into_iter().chain(rest).map(paced).collect();
        plan.clients.push(Client { talks_to: Selector::All, from: SimDuration::millis(400), ops });
    }
    plan.sleep(SimDuration::millis(400));
    FaultSeries { groups: 1..=1, count: 4, longest: 500, hurries_elections: true }
        .add_to(&mut plan, rng);
    plan
}
