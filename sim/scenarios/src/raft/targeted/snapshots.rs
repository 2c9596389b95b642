//! Targeted scenarios for bugs in snapshots and in the delivery of entries to the service.

use crate::messages::sent;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{SETTLE, ScriptSteps, controlled_cluster, s, servers};
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{Action, Condition, Plan, Selector, Step};
use sim_model::system::MessageClass;

const REQUIREMENTS: &[Requirement] = &[Requirement::RequestKinds, Requirement::Snapshots];

pub const SCENARIOS: &[Scenario] = &[
    Scenario::targeted(
        "snapshot-that-comes-twice",
        "A duplicate snapshot arrives after a later one; the duplicate must not replace newer state.",
        late_snapshot,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "snapshot-of-a-slow-service",
        "A slow service takes a snapshot after a later one was received; the older one must be ignored.",
        slow_service,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "snapshot-over-a-stale-suffix",
        "A snapshot ends in the middle of a deposed leader's log; the conflicting entries must be removed.",
        over_a_suffix,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "followers-compacted-to-the-end",
        "Followers compact their whole logs; the leader must still be able to append entries to them.",
        compacted_to_the_end,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "snapshot-behind-a-queue",
        "A snapshot arrives while earlier entries wait for a slow service; the order must be preserved.",
        behind_a_queue,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "laggard-of-an-idle-leader",
        "A server returns to an idle leader with a compacted log; the server must catch up without new commands.",
        idle_leader,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "commands-at-an-isolated-leader",
        "An isolated leader receives commands, and another server is elected; these commands must not be applied.",
        isolated_leader,
    ),
    Scenario::targeted(
        "chunk-of-an-abandoned-snapshot",
        "A chunk of an earlier snapshot arrives in the middle of a later one; the follower must reject the chunk.",
        abandoned_chunk,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "snapshot-replaced-half-way",
        "A follower has a part of a snapshot when the leader sends a later one; the follower must install only the later one.",
        replaced_snapshot,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "chunk-of-a-deposed-leader",
        "A snapshot chunk from a deposed leader reaches the new leader; the new leader must keep its leadership.",
        deposed_chunk,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "follower-restarted-between-chunks",
        "A follower restarts between two chunks of a snapshot; the leader must send the snapshot again from the beginning.",
        restarted_follower,
    )
    .requires(REQUIREMENTS),
    Scenario::targeted(
        "snapshot-acknowledged-from-memory",
        "A follower installs a snapshot; it must write the snapshot to its disk before it replies.",
        acknowledged_snapshot,
    )
    .requires(REQUIREMENTS),
];

fn late_snapshot(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.snapshot_every = Some(3);
    plan.elect(1).agree(Selector::All).disconnect(s(3)).agree_many(10, 16, servers([1, 2]));
    plan.duplicate_next(MessageClass::Install, s(1), s(3), SimDuration::secs(2))
        .connect(s(3))
        .agree_many(10, 16, Selector::All);
    plan.sleep(SimDuration::secs(3)).crash(s(3)).boot(s(3));
    plan
}

fn slow_service(builder: &mut PlanBuilder) -> Plan {
    let mut plan = behind_a_queue(builder);
    plan.crash(s(3)).boot(s(3));
    plan
}

fn behind_a_queue(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.snapshot_every = Some(5);
    plan.elect(1).agree(Selector::All);
    plan.act(Action::SlowService { who: s(3), lag: DurationRange::millis(100, 120) }).propose(
        s(1),
        20,
        "queued",
    );
    plan.await_stored("queued", s(3)).sleep_millis(300).disconnect(s(3));
    plan.propose(s(1), 20, "more").expect_committed("more", s(1)).sleep(SETTLE);
    plan.connect(s(3)).sleep(SimDuration::secs(4));
    plan
}

fn over_a_suffix(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.snapshot_every = Some(3);
    plan.elect(1).agree(Selector::All);
    plan.disconnect(s(1)).propose(s(1), 40, "own").await_stored("own", s(1));
    plan.elect(2).agree_many(12, 16, servers([2, 3])).connect(s(1)).agree(Selector::All);
    plan
}

fn compacted_to_the_end(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.snapshot_every = Some(1);
    plan.elect(1).agree(Selector::All);
    // S1 keeps its log, because its service has not applied all of it. The other servers compact
    // theirs completely.
    plan.act(Action::SlowService { who: s(1), lag: DurationRange::millis(400, 500) }).agree_many(
        4,
        16,
        servers([2, 3]),
    );
    plan.sleep(SETTLE).agree(servers([2, 3]));
    plan
}

fn idle_leader(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.snapshot_every = Some(1);
    plan.elect(1).agree(Selector::All).disconnect(s(3));
    plan.propose(s(1), 5, "missed").expect_committed("missed", s(1)).sleep_millis(500);
    plan.connect(s(3)).expect_committed("missed", s(3));
    plan
}

fn isolated_leader(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.elect(1).agree(Selector::All);
    plan.disconnect(s(1)).propose(s(1), 2, "own").await_stored("own", s(1)).sleep(SETTLE);
    plan.elect(2).agree_among(2, servers([2, 3])).connect(s(1)).agree(Selector::All);
    plan
}

/// S1 leads. S3 is away, and needs a snapshot of at least three chunks when it returns.
fn chunked_snapshot(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.snapshot_every = Some(3);
    // A snapshot of the runner's service has 11 bytes: its index, a digest, and a length.
    plan.knobs.chunk = 4;
    plan.elect(1).agree(Selector::All).disconnect(s(3)).agree_many(10, 16, servers([1, 2]));
    plan
}

/// S3 returns and receives this many chunks. The rule `name` holds the next one.
fn receive_chunks(plan: &mut Plan, count: u32, name: &str) {
    plan.act(sent(s(1), s(3)).of([MessageClass::Install]).skip(count).take(1).hold(name));
    // Another Raft may send the whole snapshot in one message.
    plan.connect(s(3)).wait_for(Condition::Held { rule: name.into(), count: 1 }, 5_000);
}

/// S3 has received the first chunk of a snapshot, and is away again. In the meantime, S1 replaces
/// this snapshot with a later one. The rule `late` holds the second chunk.
fn half_received(builder: &mut PlanBuilder) -> Plan {
    let mut plan = chunked_snapshot(builder);
    receive_chunks(&mut plan, 1, "late");
    // After 20 heartbeats without a reply, S1 starts to send its latest snapshot instead.
    plan.disconnect(s(3)).agree_many(10, 16, servers([1, 2])).sleep(SimDuration::secs(5));
    plan
}

fn abandoned_chunk(builder: &mut PlanBuilder) -> Plan {
    let mut plan = half_received(builder);
    receive_chunks(&mut plan, 1, "next");
    plan.release("late").release("next").agree(Selector::All);
    plan
}

fn replaced_snapshot(builder: &mut PlanBuilder) -> Plan {
    let mut plan = half_received(builder);
    plan.connect(s(3)).agree(Selector::All);
    plan
}

fn deposed_chunk(builder: &mut PlanBuilder) -> Plan {
    let mut plan = chunked_snapshot(builder);
    receive_chunks(&mut plan, 0, "late");
    // S1 repeats the held chunk with its next heartbeat, so S3 catches up.
    plan.agree(Selector::All).elect(3).agree(Selector::All).release("late");
    // No other server campaigns for several seconds.
    plan.then(Step::WaitLeader { of: s(3), within: SimDuration::secs(5) });
    plan
}

fn restarted_follower(builder: &mut PlanBuilder) -> Plan {
    let mut plan = chunked_snapshot(builder);
    receive_chunks(&mut plan, 1, "lost");
    plan.crash(s(3)).boot(s(3)).agree(Selector::All);
    plan
}

fn acknowledged_snapshot(builder: &mut PlanBuilder) -> Plan {
    let mut plan = chunked_snapshot(builder);
    plan.connect(s(3)).agree(Selector::All);
    plan
}
