//! Targeted scenarios for planted bugs in sessions, replies, reads and scans: short schedules in
//! which a client observes the bug.
//!
//! The script starts the elections, except the first one in a `lease_cluster`. Except in
//! `fast_retries`, it also requests every operation.

use super::load::Load;
use super::{get, idle_clients, put};
use crate::messages::sent;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::Scenario;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{SETTLE, ScriptSteps, controlled_cluster, s, servers};
use sim_model::plan::{Action, KvOp, Plan, ReadMode, Selector, Step};
use sim_model::system::MessageClass;

pub const SCENARIOS: &[Scenario] = &[
    Scenario::targeted(
        "kv-answer-that-is-lost",
        "The reply to an append is lost and the client retries; the append must be applied once.",
        lost_reply,
    ),
    Scenario::targeted(
        "kv-answer-that-is-late",
        "An append is slow, and the client retries at the next leader; the append must be applied once.",
        late_reply,
    ),
    Scenario::targeted(
        "kv-answer-lost-while-others-write",
        "A client retries an append after many writes by others; the append must be applied only once.",
        other_writes,
    ),
    Scenario::targeted(
        "kv-many-small-snapshots",
        "The service takes a snapshot after every few writes; it must lose no data.",
        many_snapshots,
    ),
    Scenario::targeted(
        "kv-writes-at-a-deposed-leader",
        "Clients write to a deposed leader while its log is overwritten; no client may get a wrong reply.",
        deposed_writes,
    ),
    Scenario::targeted(
        "kv-write-at-an-isolated-leader",
        "A client writes to an isolated leader; the write must not succeed before it is committed.",
        isolated_write,
    ),
    Scenario::targeted(
        "kv-retries-at-a-slow-leader",
        "Clients retry faster than the cluster replies; all operations must still complete.",
        fast_retries,
    ),
    Scenario::targeted(
        "kv-read-at-a-deposed-leader",
        "A client reads from a deposed leader; the read must not return stale data.",
        deposed_read,
    ),
    Scenario::targeted(
        "kv-read-at-a-leader-that-does-not-know",
        "A new leader does not know the latest commit index; a read must still return the latest acknowledged write.",
        read_before_commit_index,
    ),
    Scenario::targeted(
        "kv-read-under-a-late-lease",
        "Heartbeat replies arrive late; the leader's lease must end before another server can be elected.",
        late_lease,
    ),
    Scenario::targeted(
        "kv-read-under-a-lease-of-a-slow-clock",
        "An isolated leader has the slowest clock; its lease must end before the others elect a leader.",
        slow_clock,
    ),
    Scenario::targeted(
        "kv-read-while-a-voter-restarts",
        "A voter restarts right after it answered a leader; the voter must not vote while the leader's lease may last.",
        restarted_voter,
    ),
    Scenario::targeted(
        "kv-read-after-a-failed-transfer",
        "The TimeoutNow request arrives after a transfer has failed; the old leader must not hold a lease.",
        late_timeout_now,
    ),
    Scenario::targeted(
        "kv-retry-after-eviction",
        "A client retries an append after its session was evicted; the append must not be applied again.",
        retry_after_eviction,
    ),
    Scenario::targeted(
        "kv-scan-page-by-page",
        "A client scans keys page by page; each page must contain exactly the next keys.",
        scan_pages,
    ),
    Scenario::targeted(
        "kv-update-of-an-absent-key",
        "A client updates a key that exists and one that does not; the second must stay absent.",
        update_of_absent_key,
    ),
];

fn append(key: &str, value: &str) -> KvOp {
    KvOp::Append { key: key.into(), value: value.into() }
}

/// Returns a plan in which S1 leads three servers, with idle clients. The first client already has
/// a session.
pub(super) fn cluster(builder: &mut PlanBuilder, clients: &[Selector]) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.clients = idle_clients(clients);
    plan.elect(1).invoke(1, put("k", "0;"));
    plan.await_completed(1, 1);
    plan
}

/// Drops the next reply of S1 to a client.
pub(super) fn drop_next_reply(plan: &mut Plan) {
    plan.act(sent(s(1), Selector::All).of([MessageClass::ClientReply]).take(1).lose("lost answer"));
}

fn lost_reply(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All]);
    drop_next_reply(&mut plan);
    plan.invoke(1, append("k", "1;")).invoke(1, get("k"));
    plan.await_completed(1, 3);
    plan
}

fn late_reply(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All]);
    // Every log contains the entry, but no server learns that it is committed.
    plan.hold("late", MessageClass::AppendReply, servers([2, 3]), s(1))
        .invoke(1, append("k", "1;"))
        .sleep(SETTLE);
    plan.disconnect(s(1)).hold("news", MessageClass::Append, s(2), s(3)).elect(2);
    // By now the client has retried, so the log of the second leader contains the command twice.
    plan.sleep_millis(1_500)
        .release("news")
        .invoke(1, get("k"))
        .sleep(SimDuration::secs(1))
        .act(Action::Heal);
    plan.await_completed(1, 3);
    plan
}

fn other_writes(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All, Selector::All]);
    plan.invoke(2, put("other", "0"));
    plan.await_completed(2, 1);
    drop_next_reply(&mut plan);
    plan.invoke(1, append("k", "1;")).sleep(SETTLE);
    for nth in 1..=15 {
        plan.invoke(2, put("other", &nth.to_string()));
    }
    plan.invoke(1, get("k"));
    plan.await_completed(1, 3);
    plan
}

fn many_snapshots(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All]);
    plan.knobs.snapshot_bytes = Some(100);
    for nth in 0..20 {
        plan.invoke(1, append("k", &format!("{nth};")));
    }
    plan.await_completed(1, 21);
    plan
}

fn deposed_writes(builder: &mut PlanBuilder) -> Plan {
    let rest = servers([2, 3]);
    let mut clients = vec![Selector::All];
    clients.extend([(); 7].map(|()| s(1)));
    clients.extend([rest.clone(), rest]);
    let (of_the_old, of_the_new) = (2..=8, 9..=10);
    let mut plan = cluster(builder, &clients);
    // The clients wait for these replies until the end of the run.
    (plan.knobs.attempt_timeout, plan.knobs.operation_timeout) =
        (SimDuration::secs(8), SimDuration::secs(60));
    for client in of_the_old.clone() {
        plan.invoke(client, put("mine", "0"));
        plan.await_completed(client, 1);
    }
    plan.sleep(SimDuration::secs(1)).disconnect(s(1));
    for client in of_the_old {
        plan.invoke(client, append("k", &format!("{client};")));
    }
    plan.sleep_millis(20).elect(2);
    for client in of_the_new.clone() {
        plan.invoke(client, put("other", "1")).invoke(client, put("other", "2"));
    }
    for client in of_the_new {
        plan.await_completed(client, 2);
    }
    plan.connect(s(1)).sleep(SimDuration::secs(40)).invoke(1, get("k"));
    plan.await_completed(1, 2);
    plan
}

fn isolated_write(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[s(1), servers([2, 3])]);
    plan.disconnect(s(1)).invoke(1, append("k", "1;")).sleep(SETTLE).elect(2);
    plan.invoke(2, get("k"));
    plan.await_completed(2, 1);
    plan.connect(s(1)).sleep(SimDuration::secs(12)).invoke(2, get("k"));
    plan.await_completed(2, 2);
    plan
}

/// Committing an entry takes about 20 ms, and 40 operations wait at a time: each takes 800 ms, and
/// its client retries after 200 ms. All 480 operations take about ten seconds if no retry becomes
/// an entry.
fn fast_retries(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    (plan.knobs.max_entries, plan.knobs.max_inflight) = (Some(1), 1);
    (plan.knobs.attempt_timeout, plan.knobs.operation_timeout) =
        (SimDuration::millis(200), SimDuration::secs(60));
    plan.net.delay = DurationRange::millis(8, 12);
    let load = Load { pause: SimDuration::ZERO, replica_reads: Some(0), ..Load::of(40, 12) };
    plan.clients = load.clients(builder, 1);
    plan.elect(1).then(Step::AwaitClients { within: SimDuration::secs(20) });
    plan
}

fn deposed_read(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[s(1), servers([2, 3])]);
    plan.disconnect(s(1)).elect(2).invoke(2, put("k", "new;"));
    plan.await_completed(2, 1);
    plan.invoke(1, get("k")).sleep(SimDuration::secs(1)).connect(s(1));
    plan.await_completed(1, 2);
    plan
}

fn read_before_commit_index(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[s(1), s(2)]);
    plan.knobs.empty_heartbeats = true;
    plan.sleep(SimDuration::secs(1)).hold(
        "acknowledgements",
        MessageClass::AppendReply,
        servers([2, 3]),
        s(1),
    );
    plan.invoke(1, append("k", "1;")).sleep(SETTLE);
    // Only the first leader learns that the entry is committed, and only its client gets a reply.
    plan.act(Action::Cut { from: s(1), to: servers([2, 3]) }).release("acknowledgements");
    plan.await_completed(1, 2);
    // S3 misses the first entry of the new leader and rejects its heartbeats for that reason. The
    // rejections confirm the leadership before any entry of the new term is committed.
    plan.act(sent(s(2), s(3)).of([MessageClass::Append]).take(1).lose("first append"));
    plan.act(Action::ClockJump { who: s(2), by: SimDuration::secs(30) })
        .wait_leader(s(2))
        .invoke(2, get("k"));
    plan.await_completed(2, 1);
    plan.act(Action::Heal);
    plan
}

/// A server that replies to heartbeats does not vote for ten seconds after the last heartbeat that
/// it received. The lease is over by then. A lease that starts with the arrival of the replies
/// lasts longer, and that is the bug. S2, whose clock jumps, no longer receives the heartbeats of
/// S1. If it did, the jump itself would break the lease.
fn late_lease(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.reads = ReadMode::Lease;
    plan.clients = idle_clients(&[s(1), servers([2, 3])]);
    // No server votes in its first ten seconds, because it may have received a heartbeat just
    // before it restarted.
    plan.sleep(SimDuration::secs(10)).elect(1).invoke(1, put("k", "old;"));
    plan.await_completed(1, 1);
    plan.split(s(1), s(2))
        .hold("answers", MessageClass::AppendReply, s(3), s(1))
        .sleep(SimDuration::secs(1));
    plan.act(Action::Cut { from: s(1), to: s(3) }).sleep(SimDuration::secs(5));
    plan.release("answers").act(Action::Cut { from: s(3), to: s(1) }).sleep_millis(4_300);
    plan.act(Action::ClockJump { who: s(2), by: SimDuration::secs(30) });
    // In rare runs S3 times out at the same moment. The votes are then split, and the election
    // takes another round.
    plan.then(Step::WaitLeader { of: servers([2, 3]), within: SimDuration::secs(60) });
    plan.invoke(2, put("k", "new;"));
    plan.await_completed(2, 1);
    plan.invoke(1, get("k")).sleep(SimDuration::secs(2)).act(Action::Heal);
    plan.await_completed(1, 2);
    plan
}

/// Selects the server that holds the lease.
fn old() -> Selector {
    Selector::bound("old")
}

/// Selects the server that campaigns against [`old`].
fn next() -> Selector {
    Selector::bound("next")
}

/// Returns a plan with three servers that use leases. A client has written through the leader. The
/// first client may contact all servers, and each of the others only one.
fn lease_cluster(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.knobs.reads = ReadMode::Lease;
    plan.clients = idle_clients(&[Selector::All, s(1), s(2), s(3)]);
    // No server votes in its first ten seconds. After that, the first election timeout that expires
    // leads to an election.
    plan.then(Step::WaitLeader { of: Selector::All, within: SimDuration::secs(60) })
        .bind("old", Selector::Leader)
        .bind("next", old().not().any(1))
        .invoke(1, put("k", "old;"));
    plan.await_completed(1, 1);
    plan
}

/// Waits until another server leads. Then reads at the old leader, writes through the new one, and
/// reads at each server. The old leader does not know of the new one.
fn read_at_old_leader(plan: &mut Plan) {
    plan.then(Step::WaitLeader { of: old().not(), within: SimDuration::secs(60) })
        .act(Action::Read { from: old() })
        .invoke(1, put("k", "new;"));
    plan.await_completed(1, 2);
    for client in 2..=4 {
        plan.invoke(client, get("k"));
    }
    plan.sleep(SimDuration::secs(2)).act(Action::Heal);
}

/// The clocks have the extreme rates that leases must tolerate. The others deny their votes for ten
/// seconds on their clocks, which take 8.3 seconds. With the bug, the lease lasts for ten seconds
/// on the leader's clock, which take 12.5 seconds.
fn slow_clock(builder: &mut PlanBuilder) -> Plan {
    let mut plan = lease_cluster(builder);
    plan.act(Action::ClockRate { who: old(), ppm: 800_000 })
        .act(Action::ClockRate { who: old().not(), ppm: 1_200_000 })
        .sleep(SimDuration::secs(1))
        .disconnect(old())
        .sleep(SimDuration::secs(9))
        .campaign(next());
    read_at_old_leader(&mut plan);
    plan
}

/// `next` has not answered the leader for seven seconds, which is longer than a lease lasts. So the
/// lease depends on the third server alone, and the clock of `next` may jump. The third server has
/// just answered the leader when it restarts. With the bug, it votes at once, although the lease
/// lasts for about six more seconds.
fn restarted_voter(builder: &mut PlanBuilder) -> Plan {
    let mut plan = lease_cluster(builder);
    let third = old().or(next()).not();
    plan.split(old(), next())
        .sleep(SimDuration::secs(7))
        .disconnect(old())
        .crash(third.clone())
        .boot(third)
        .campaign(next());
    read_at_old_leader(&mut plan);
    plan
}

/// The TimeoutNow request is held until the leader has given up the transfer. Then `next`
/// campaigns, and the third server votes at once, because a leader has asked for this election.
fn late_timeout_now(builder: &mut PlanBuilder) -> Plan {
    let mut plan = lease_cluster(builder);
    plan.sleep(SimDuration::secs(1))
        .hold_all("order", old(), next())
        .act(Action::Transfer { to: next() })
        .sleep(SETTLE)
        .remove_rule("order")
        .sleep(SimDuration::secs(12));
    plan.act(Action::Cut { from: old().not(), to: old() }).release("order");
    read_at_old_leader(&mut plan);
    plan
}

fn retry_after_eviction(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All, Selector::All, Selector::All]);
    plan.knobs.max_sessions = 2;
    drop_next_reply(&mut plan);
    plan.invoke(1, append("k", "1;")).sleep(SETTLE);
    // The sessions of the other clients evict that of the first client before it retries, which it
    // does after half a second.
    for client in 2..=3 {
        plan.invoke(client, put("other", "0"));
        plan.await_completed(client, 1);
    }
    plan.invoke(1, get("k"));
    plan.await_completed(1, 3);
    plan
}

/// The first page ends with the key `k1`. The second page contains as many keys as the limit
/// allows, and no more keys have the prefix. The prefix of the last scan is the highest byte, so no
/// prefix of this length follows it.
fn scan_pages(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All]);
    for key in ["k1", "k2", "k3", "\u{ff}"] {
        plan.invoke(1, put(key, "0;"));
    }
    let scan = |prefix: &str| KvOp::Scan { prefix: prefix.into(), limit: 2 };
    plan.invoke(1, scan("k")).invoke(1, KvOp::NextPage { limit: 2 }).invoke(1, scan("\u{ff}"));
    plan.await_completed(1, 8);
    plan
}

fn update_of_absent_key(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, &[Selector::All]);
    let update = |key: &str| KvOp::Update { key: key.into(), value: "1;".into() };
    plan.invoke(1, update("k")).invoke(1, update("absent")).invoke(1, get("absent"));
    plan.await_completed(1, 4);
    plan
}
