//! The efficiency scenarios of a key/value service. [`sim_model::kit::bounds`] explains their
//! purpose.

use super::{get, idle_clients, put};
use crate::messages::every;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::Scenario;
use sim_model::kit::bounds::{BoundSteps, LATENCY, steady_cluster};
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{SETTLE, ScriptSteps, s};
use sim_model::plan::{
    Action, Condition, KvOp, Plan, PlannedOp, PlannedTtl, ReadMode, Selector, Step,
};
use sim_model::system::MessageClass::{
    Append, AppendReply, ClientReply, ClientRequest, Install, ReadIndex,
};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::efficiency(
        "kv-leader-hint",
        "A client asks a follower first; it must find the leader with the next request, and remember it.",
        leader_hint,
    ),
    Scenario::efficiency(
        "kv-back-off",
        "There is no leader; a client must pause longer and longer between its rounds of requests.",
        back_off,
    ),
    Scenario::efficiency(
        "kv-deposed-leader-answers",
        "A leader is deposed while a write and a read wait; it must tell their clients at once.",
        deposed_leader,
    ),
    Scenario::efficiency(
        "kv-retry-without-the-log",
        "A reply is lost and the leader is isolated; the leader must answer the retry from the session.",
        cached_reply,
    ),
    Scenario::efficiency(
        "kv-reads-resume-at-once",
        "Reads wait for a first commit, for missing entries, and for a new leader; each must complete when its wait ends.",
        waiting_reads,
    ),
    Scenario::efficiency(
        "kv-follower-gives-up-a-read",
        "No follower reaches the leader for the index of a read; after an election timeout, it must send the client elsewhere.",
        unanswered_read,
    ),
    Scenario::efficiency(
        "kv-follower-lacks-the-entries-of-a-read",
        "A follower hears its leader, but gets no entries; it must give up a read after an election timeout, and no earlier.",
        missing_entries,
    ),
    Scenario::efficiency(
        "kv-too-many-reads",
        "A leader cannot confirm reads; it must let them wait up to its limit, and reject further ones as busy.",
        too_many_reads,
    ),
    Scenario::efficiency(
        "kv-lease-on-a-slow-network",
        "A round trip takes longer than the time between heartbeats; the leader must still hold a lease.",
        slow_lease,
    ),
    Scenario::efficiency(
        "kv-reads-spread-over-replicas",
        "Three clients read at any server, and the servers are slow; each client must use another server.",
        spread_reads,
    ),
    Scenario::efficiency(
        "kv-age-of-stale-reads",
        "Servers are connected, isolated, or behind; the age that a stale read states must be close to the truth.",
        age,
    ),
    Scenario::efficiency(
        "kv-ticks-are-rare",
        "A key has a long time to live; the leader must propose five ticks a second, and none while one is uncommitted.",
        ticks,
    ),
    Scenario::efficiency(
        "kv-ticks-after-a-failed-transfer",
        "A leader refuses its own ticks during a transfer; when it gives up the transfer, the ticks must continue.",
        refused_ticks,
    ),
    Scenario::efficiency(
        "kv-snapshots-at-the-threshold",
        "A follower misses a few small writes, and then values get large; only the large values may cause snapshots.",
        snapshots,
    ),
];

/// S1 leads three servers. Client 1 may contact all of them, and has written the key `k`. The other
/// clients contact the servers that `others` selects.
fn cluster(builder: &mut PlanBuilder, others: &[Selector]) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    plan.clients = idle_clients(&[&[Selector::All], others].concat());
    plan.elect(1).invoke(1, put("k", "0")).await_done(1);
    plan
}

/// Makes clerks wait five seconds for a reply, so that a retry hides no missing reply.
fn disable_retries(plan: &mut Plan) {
    plan.knobs.attempt_timeout = SimDuration::secs(20);
}

fn read_anywhere(stale: bool) -> KvOp {
    KvOp::GetAnywhere { key: "k".into(), stale }
}

fn leader_hint(builder: &mut PlanBuilder) -> Plan {
    let mut plan = steady_cluster(builder, 5);
    plan.clients = idle_clients(&[Selector::All]);
    plan.elect(5).start_count();
    for _ in 0..5 {
        plan.invoke(1, get("k"));
    }
    // One round trip to S1. Then each read takes one to S5, and one round of heartbeats.
    plan.expect_done(1, 25).expect_sent(ClientRequest, 6..=6);
    plan
}

fn back_off(builder: &mut PlanBuilder) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    plan.clients = idle_clients(&[Selector::All]);
    // The pauses are 30, 60 and 120 ms, and then 240 ms. That allows 15 rounds of three requests.
    plan.start_count().invoke(1, get("k")).sleep_millis(3_000).expect_sent(ClientRequest, 42..=48);
    plan.elect(1).expect_done(1, 250).expect_failures(0);
    plan
}

/// S1 learns of the new term only from the request for its vote. It receives no entry that replaces
/// the write.
fn deposed_leader(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All]);
    disable_retries(&mut plan);
    plan.lose("from S1", Append, s(1), Selector::All).lose("to S1", Append, Selector::All, s(1));
    plan.invoke(1, put("k", "1")).invoke(2, get("k")).sleep(SETTLE);
    // A client may ask all servers before S2 leads, and then pause for 30 ms.
    plan.elect(2).expect_done(1, 1).expect_done(2, 1).expect_failures(0);
    plan
}

fn cached_reply(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[s(1)]);
    plan.invoke(2, put("k", "1")).await_done(2);
    plan.act(every(ClientReply).take(1).lose("reply")).invoke(2, put("k", "2")).sleep(SETTLE);
    // The clerk retries after 500 ms and a pause of 30 ms.
    plan.disconnect(s(1)).expect_done(2, 500).expect_failures(0);
    plan
}

/// `release` waits for 50 ms, far less than the time between two heartbeats.
fn waiting_reads(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[s(2), s(3)]);
    disable_retries(&mut plan);
    // Step 1 of thesis 6.4: a new leader must commit its no-op.
    plan.act(every(AppendReply).hold("acks")).elect(2);
    plan.invoke(2, get("k")).sleep_millis(10).release("acks").expect_done(2, 1);
    // Step 4: a follower must apply the entries up to the index of the read.
    plan.hold("entries", Append, s(2), s(3)).invoke(1, put("k", "1")).expect_done(1, 10);
    plan.invoke(3, read_anywhere(false)).sleep_millis(10).release("entries").expect_done(3, 1);
    // A follower that becomes the leader no longer needs the answer of the old one.
    plan.lose("requests", ReadIndex, s(3), s(2)).invoke(3, read_anywhere(false)).sleep_millis(10);
    plan.act(Action::Transfer { to: s(3) }).expect_done(3, 20).expect_failures(0);
    plan
}

/// The servers have their usual election timeouts, of at least 300 ms.
fn unanswered_read(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan(3);
    plan.net.delay = LATENCY;
    disable_retries(&mut plan);
    plan.clients = idle_clients(&[Selector::All, Selector::All, Selector::All]);
    plan.check_one_leader().agree(Selector::All);
    plan.act(every(ReadIndex).lose("requests"));
    for client in 1..=3 {
        plan.invoke(client, read_anywhere(false));
    }
    // A follower gives up at the first heartbeat after the timeout. A client may try both.
    plan.sleep_millis(830).expect_done(1, 1).expect_done(2, 1).expect_done(3, 1);
    plan.expect_failures(0);
    plan
}

/// The leader does not hear that S3 lacks an entry. The shortest election timeout is ten seconds.
fn missing_entries(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[s(3)]);
    plan.knobs.attempt_timeout = SimDuration::secs(60);
    plan.knobs.operation_timeout = SimDuration::secs(60);
    plan.lose("replies", AppendReply, s(3), s(1)).lose("entry", Append, s(1), s(3));
    plan.invoke(1, put("k", "1")).await_done(1).remove_rule("entry").start_count();
    plan.invoke(2, read_anywhere(false)).sleep_millis(9_900).expect_sent(ClientRequest, 1..=1);
    plan.sleep_millis(400).expect_sent(ClientRequest, 2..=2).remove_rule("replies");
    plan.expect_done(2, 250).expect_failures(0);
    plan
}

fn too_many_reads(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[s(1), s(1), s(1)]);
    plan.knobs.max_pending = Some(2);
    // Completed reads do not count.
    plan.invoke(1, get("k")).invoke(1, get("k")).expect_done(1, 10);
    plan.act(every(AppendReply).hold("acks")).start_count();
    plan.invoke(1, get("k")).invoke(2, get("k")).sleep_millis(10).expect_sent(ClientReply, 0..=0);
    plan.invoke(3, get("k")).invoke(4, read_anywhere(false)).sleep_millis(10);
    plan.expect_sent(ClientReply, 2..=2).release("acks").await_done(3).await_done(4);
    plan.expect_failures(0);
    plan
}

/// With leases, no server votes in the first ten seconds, and a clock must not jump.
fn slow_lease(builder: &mut PlanBuilder) -> Plan {
    let mut plan = steady_cluster(builder, 3);
    plan.knobs.reads = ReadMode::Lease;
    plan.clients = idle_clients(&[Selector::All]);
    plan.act(every(AppendReply).delay("distance", DurationRange::millis(300, 300)));
    plan.expect_soon(Condition::LeaderAmong(Selector::All), 60_000).sleep_millis(1_000);
    // The client may ask a follower first.
    plan.invoke(1, get("k")).expect_done(1, 5);
    plan
}

fn spread_reads(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All, Selector::All, Selector::All]);
    let each = SimDuration::millis(20);
    plan.act(Action::Busy { who: Selector::All, each, classes: vec![ClientRequest] });
    for _ in 0..10 {
        for client in 2..=4 {
            plan.invoke(client, read_anywhere(false));
        }
    }
    // A read takes 20 ms and three round trips. Two clients of one server would need 400 ms.
    plan.sleep_millis(300).expect_done(2, 1).expect_done(3, 1).expect_done(4, 1);
    plan
}

/// Client 2 reads at the leader, and client 3 at the only running follower.
fn age(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[s(1), s(3)]);
    let expect_age = |plan: &mut Plan, client, least, most| {
        plan.invoke(client, read_anywhere(true)).await_done(client);
        plan.then(Step::ExpectAge(DurationRange::millis(least, most)));
    };
    // The first read at a server is linearizable.
    plan.crash(s(2)).invoke(2, read_anywhere(true)).invoke(3, read_anywhere(true));
    plan.sleep_millis(1_000);
    // A follower is as current as the last heartbeat. A leader considers the replies to a heartbeat
    // when it sends the next one.
    expect_age(&mut plan, 2, 0, 400);
    expect_age(&mut plan, 3, 0, 200);
    plan.disconnect(s(3)).sleep_millis(1_000);
    expect_age(&mut plan, 2, 990, 1_250);
    expect_age(&mut plan, 3, 990, 1_250);
    // S3 receives heartbeats, but cannot apply the write that they announce.
    plan.connect(s(3)).boot(s(2)).sleep_millis(250);
    plan.act(Action::StallDisk { who: s(3), span: SimDuration::secs(2) });
    plan.invoke(1, put("k", "1")).sleep_millis(1_000);
    expect_age(&mut plan, 3, 990, 1_250);
    plan
}

fn ticks(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[]);
    plan.invoke(1, KvOp::txn([PlannedOp::set("k", "1", PlannedTtl::millis(4_000))])).await_done(1);
    // Each follower gets ten heartbeats and ten ticks, give or take one of each.
    plan.start_count().sleep_millis(2_000).expect_sent(Append, 36..=44);
    plan.act(every(AppendReply).hold("acks")).start_count();
    // Each follower gets five or six heartbeats, and one tick.
    plan.sleep_millis(1_000).expect_sent(Append, 12..=14).release("acks");
    plan
}

/// The successor is down, so S1 gives up the transfer after ten seconds.
fn refused_ticks(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[]);
    plan.invoke(1, KvOp::txn([PlannedOp::set("k", "1", PlannedTtl::millis(4_000))])).await_done(1);
    plan.crash(s(3)).act(Action::Transfer { to: s(3) }).sleep_millis(10_100).start_count();
    // S2 answers ten heartbeats and ten ticks, give or take one of each.
    plan.sleep_millis(2_000).expect_sent(AppendReply, 18..=22);
    plan
}

fn snapshots(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[]);
    plan.knobs.snapshot_bytes = Some(10_000);
    plan.crash(s(3)).start_count();
    for nth in 0..20 {
        plan.invoke(1, put("k", &nth.to_string()));
    }
    plan.await_done(1).restart(s(3)).expect_soon(Condition::CaughtUp(s(3)), 250);
    plan.expect_sent(Install, 0..=0);
    for nth in 0..40 {
        plan.invoke(1, put("k", &format!("{nth:3000}")));
    }
    // Half of what was written. A log file may hold several periods between snapshots.
    let (at_most, within) = (60_000, SETTLE);
    plan.await_done(1).then(Step::ExpectDiskUsage { on: Selector::All, at_most, within });
    plan
}
