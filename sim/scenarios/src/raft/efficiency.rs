//! The efficiency scenarios of Raft. [`sim_model::kit::bounds`] explains their purpose.

use crate::messages::every;
use labrpc::sim::{CrashTiming, DiskConditions, DurationRange, Effect, SimDuration};
use sim_model::kit::Scenario;
use sim_model::kit::bounds::{BoundSteps, steady_cluster};
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{SETTLE, ScriptSteps, s, servers};
use sim_model::plan::{Action, Condition, Plan, RuleAction, Selector, Step};
use sim_model::system::MessageClass::{Append, AppendReply, Install, InstallReply, VoteRequest};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::efficiency(
        "cost-of-an-election",
        "A server wins an election; each follower must get one request for its vote and one AppendEntries.",
        election,
    ),
    Scenario::efficiency(
        "conflict-within-a-term",
        "Two logs diverge in the middle of a term; the leader must skip the conflict at once, and send no common entry.",
        |builder| conflict(builder, false),
    ),
    Scenario::efficiency(
        "conflict-of-a-whole-term",
        "A follower has a term that its leader lacks; the leader must skip that term at once, and send no common entry.",
        |builder| conflict(builder, true),
    ),
    Scenario::efficiency(
        "window-of-appends",
        "The replies of the followers are late; the leader must stop sending entries when the window is full.",
        window,
    ),
    Scenario::efficiency(
        "leader-is-busy",
        "A leader cannot commit; it must accept commands up to its limit, and no more.",
        busy,
    ),
    Scenario::efficiency(
        "large-entries-in-small-batches",
        "A follower lacks entries of more than a megabyte in total; they must not travel in one message.",
        large_entries,
    ),
    Scenario::efficiency(
        "acks-during-a-disk-stall",
        "The disks of the followers stall; their acknowledgements must not pile up.",
        stalled_acks,
    ),
    Scenario::efficiency(
        "acks-during-a-stream",
        "Entries arrive faster than the followers sync; the first entries must commit before the stream ends.",
        streamed_acks,
    ),
    Scenario::efficiency(
        "transfer-to-a-lagging-follower",
        "The successor lacks entries; the leader must refuse commands, and hand over as soon as the successor has caught up.",
        transfer,
    ),
    Scenario::efficiency(
        "snapshot-sent-once",
        "The leader takes snapshots while it sends one; it must keep the entries for this follower, and only until the follower has caught up.",
        one_snapshot,
    ),
    Scenario::efficiency(
        "snapshot-for-a-dead-follower",
        "A follower is down for seconds; the leader must stop keeping entries for it, and send the latest snapshot.",
        dead_follower,
    ),
    Scenario::efficiency(
        "old-files-are-deleted",
        "Servers compact their logs, and one crashes before it deletes a file; the disks must stay small.",
        old_files,
    ),
    Scenario::efficiency(
        "learner-under-load",
        "A distant learner never has the whole log, but keeps up; it must become a voter while the load continues.",
        learner,
    ),
    Scenario::efficiency(
        "removals-without-elections",
        "Two of three servers are removed, the leader last; none may request a vote, not even after its timeout.",
        removals,
    ),
];

/// The size of a command that dominates the size of its message, in bytes.
const LARGE: u32 = 1_000;

/// Proposes `count` commands to S1, each in its own AppendEntries.
fn stream(plan: &mut Plan, count: u32, size: u32, pause_millis: u64) {
    let propose = Action::Propose { to: s(1), count: 1, size, tag: "stream".into() };
    let steps = vec![Step::Do(propose), Step::Sleep(SimDuration::millis(pause_millis))];
    plan.then(Step::Repeat { times: count, steps });
}

fn election(builder: &mut PlanBuilder) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    // The no-op also serves as the first heartbeat.
    plan.start_count().elect(1).expect_sent(VoteRequest, 2..=2).expect_sent(Append, 2..=2);
    plan
}

/// All logs begin with 20 large entries. Then S1 has 40 entries that conflict with the others
/// (§5.3).
fn conflict(builder: &mut PlanBuilder, has_own_term: bool) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    plan.elect(1).agree_many(20, LARGE, Selector::All).lose("entries", Append, s(1), Selector::All);
    if has_own_term {
        plan.crash(s(1)).boot(s(1)).elect(1);
    }
    plan.propose(s(1), 40, "lost").await_stored("lost", s(1)).crash(s(1)).remove_rule("entries");
    plan.elect(2).propose(s(2), 40, "kept").expect_committed("kept", servers([2, 3])).elect(3);
    plan.start_count().restart(s(1)).sleep_millis(250);
    // At most two rounds of heartbeats, and three probes: the log is too short, it has another
    // term, it matches. The 42 small entries take less than 2,000 bytes.
    plan.expect_sent(Append, 3..=7).expect_bytes(Append, 4_000);
    plan.expect_soon(Condition::Stored { tag: "kept".into(), on: s(1) }, 1);
    plan
}

fn window(builder: &mut PlanBuilder) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    plan.knobs.max_inflight = 2;
    plan.knobs.empty_heartbeats = false;
    plan.elect(1).act(every(AppendReply).hold("replies")).start_count();
    stream(&mut plan, 5, LARGE, 2);
    // Two entries for each follower, and less than one more for headers and empty heartbeats.
    plan.sleep_millis(500).expect_bytes(Append, 5 * u64::from(LARGE)).release("replies");
    plan.expect_committed("stream", Selector::All);
    plan
}

fn busy(builder: &mut PlanBuilder) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    plan.knobs.max_pending = Some(3);
    plan.elect(1).agree_many(5, 16, Selector::All).start_count();
    plan.act(every(AppendReply).hold("replies"));
    stream(&mut plan, 5, 16, 2);
    // Three entries for each follower. The next heartbeat is due much later.
    plan.expect_sent(Append, 6..=6).release("replies").expect_committed("stream", Selector::All);
    plan
}

fn large_entries(builder: &mut PlanBuilder) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    plan.elect(1).crash(s(3)).agree_many(3, 600_000, servers([1, 2])).crash(s(2)).start_count();
    plan.restart(s(3)).expect_soon(Condition::CaughtUp(s(3)), 250);
    // One or two rounds of heartbeats, and a message for each entry.
    plan.expect_sent(Append, 5..=7);
    plan
}

fn stalled_acks(builder: &mut PlanBuilder) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    plan.knobs.max_inflight = 100;
    let stall = Action::StallDisk { who: servers([2, 3]), span: SimDuration::secs(1) };
    plan.elect(1).act(stall);
    stream(&mut plan, 20, 16, 5);
    // When the stall ends, each follower sends one reply for the stalled write, and one for all
    // later entries. It may also answer a heartbeat.
    plan.sleep_millis(890).start_count().sleep_millis(60).expect_sent(AppendReply, 4..=6);
    plan
}

fn streamed_acks(builder: &mut PlanBuilder) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    plan.knobs.max_inflight = 100;
    let conditions = DiskConditions { sync: DurationRange::millis(30, 30), ..plan.disk.clone() };
    plan.elect(1).act(Action::Disk { who: servers([2, 3]), conditions });
    stream(&mut plan, 2, 16, 5);
    // The entry waits for the write in progress, and for its own: 60 ms.
    plan.propose(s(1), 1, "early");
    stream(&mut plan, 14, 16, 5);
    plan.then(Step::ExpectCommitted {
        tag: "early".into(),
        on: s(1),
        within: SimDuration::millis(1),
    });
    plan
}

/// Thesis 3.10.
fn transfer(builder: &mut PlanBuilder) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    // A transfer to the leader itself has no effect.
    plan.elect(1).act(Action::Transfer { to: s(1) }).sleep(SETTLE);
    plan.hold("entries", Append, s(1), s(2)).propose(s(1), 3, "before");
    plan.await_stored("before", servers([1, 3])).start_count().act(Action::Transfer { to: s(2) });
    plan.sleep_millis(300).propose(s(1), 1, "during").sleep(SETTLE);
    plan.then(Step::ExpectNotCommitted { tag: "during".into() }).expect_sent(VoteRequest, 0..=0);
    plan.release("entries").expect_soon(Condition::LeaderAmong(s(2)), 1);
    plan
}

/// A snapshot has this many chunks.
const CHUNKS: u64 = 21;

/// S1 leads. S3 is down, and needs a snapshot.
fn lagging_cluster(builder: &mut PlanBuilder) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    plan.knobs.snapshot_every = Some(5);
    (plan.knobs.snapshot_ballast, plan.knobs.chunk) = (2_000, 100);
    plan.elect(1).crash(s(3));
    compact(&mut plan);
    plan
}

/// S1 and S2 commit 20 commands, and take four snapshots.
fn compact(plan: &mut Plan) {
    for _ in 0..4 {
        plan.propose(s(1), 5, "compacted").sleep_millis(10);
    }
}

fn one_snapshot(builder: &mut PlanBuilder) -> Plan {
    let mut plan = lagging_cluster(builder);
    plan.act(every(InstallReply).skip(15).hold("late"));
    plan.start_count().restart(s(3));
    plan.expect_soon(Condition::Held { rule: "late".into(), count: 1 }, 300);
    compact(&mut plan);
    plan.sleep_millis(450).release("late").expect_soon(Condition::CaughtUp(s(3)), 1);
    // Each of at most four heartbeats repeats a chunk.
    plan.expect_sent(Install, CHUNKS..=CHUNKS + 4);
    // The leader no longer keeps entries for S3, so S3 needs another snapshot.
    plan.crash(s(3)).start_count();
    compact(&mut plan);
    plan.restart(s(3)).expect_soon(Condition::CaughtUp(s(3)), 300);
    plan.expect_sent(Install, CHUNKS..=CHUNKS + 4);
    plan
}

fn dead_follower(builder: &mut PlanBuilder) -> Plan {
    let mut plan = lagging_cluster(builder);
    plan.sleep_millis(250).agree_many(20, LARGE, servers([1, 2])).sleep_millis(5_000);
    plan.start_count().restart(s(3)).expect_soon(Condition::CaughtUp(s(3)), 300);
    // At most four entries follow the latest snapshot.
    plan.expect_bytes(Append, 5 * u64::from(LARGE));
    plan
}

fn old_files(builder: &mut PlanBuilder) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    plan.knobs.snapshot_every = Some(2);
    plan.knobs.snapshot_ballast = 1_000;
    plan.elect(1);
    for _ in 0..3 {
        plan.power_off_at(3, Effect::Remove, "log-", 1, CrashTiming::Before);
        stream(&mut plan, 12, LARGE, 20);
    }
    // A log file is rewritten above 8 KiB, at the next snapshot. Add two entries and a snapshot.
    let (at_most, within) = (14_000, SimDuration::millis(500));
    plan.then(Step::ExpectDiskUsage { on: Selector::All, at_most, within });
    plan
}

/// A cluster whose first three servers are the voters.
fn changing_cluster(builder: &mut PlanBuilder, servers: u32) -> Plan {
    let mut plan = steady_cluster(builder, servers);
    plan.voters = Some(3);
    plan.knobs.pre_vote = true;
    plan
}

/// Thesis 4.2.1.
fn learner(builder: &mut PlanBuilder) -> Plan {
    let mut plan = changing_cluster(builder, 4);
    plan.knobs.max_inflight = 100;
    let distance = RuleAction::Delay(DurationRange::millis(30, 30));
    plan.elect(1).rule("distance", Append, s(1), s(4), distance).reconfigure(Selector::All);
    // The administrator needs three requests, at most 100 ms apart. The first round of the learner
    // takes two round trips, and may cause one more request.
    stream(&mut plan, 60, 16, 10);
    plan.expect_soon(Condition::Reconfigured, 1);
    plan
}

/// Thesis 4.2.2. The last voter wins its election alone.
fn removals(builder: &mut PlanBuilder) -> Plan {
    let mut plan = changing_cluster(builder, 3);
    plan.elect(1).start_count().reconfigure(s(3)).await_reconfigured();
    plan.campaign(servers([1, 2])).expect_sent(VoteRequest, 0..=0);
    plan
}
