//! The tests of the replicated key/value service: parts 4B and 4C.

use super::MAX_LOG_BYTES;
use super::sizes::StoredSizes;
use super::store::ReplicatedKvOp;
use crate::exact_put::ExactPut;
use crate::key_group::KeyGroup;
use crate::service_faults::{FaultSeries, MOMENT, hurry};
use crate::workload::{KeyLoad, KeyOp, black_box_plan, client_with, custom};
use Ingredient::{Losses, Partitions, Restarts, Snapshots, Wide};
use labrpc::sim::{DurationRange, SimDuration};
use sim::plan::{Action, KvOp, Plan, Selector};
use sim::scenario::dsl::idle_client;
use sim::scenario::{ELECTION_TIMEOUT, PlanBuilder, Scenario, unreliable_network};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::course(
        "4b-basic",
        "One client runs operations one after another; the history must be linearizable.",
        |builder| rounds(builder, 1, &[]),
    ),
    Scenario::course(
        "4b-speed",
        "One client runs 300 puts; three must fit into each heartbeat interval.",
        |builder| speed(builder, None),
    ),
    Scenario::course(
        "4b-concurrent",
        "Five clients race to update one key; the history must be linearizable.",
        |builder| rounds(builder, 5, &[]),
    ),
    Scenario::course(
        "4b-unreliable",
        "Five clients use a lossy network; the history must be linearizable.",
        |builder| rounds(builder, 5, &[Losses]),
    ),
    Scenario::course(
        "4b-one-partition",
        "The leader is in a minority; only the majority may serve until the partition heals.",
        one_partition,
    ),
    Scenario::course(
        "4b-many-partitions-one-client",
        "Partitions change while one client works; the history must be linearizable.",
        |builder| rounds(builder, 1, &[Losses, Partitions]),
    ),
    Scenario::course(
        "4b-many-partitions-many-clients",
        "Partitions change while five clients work; the history must be linearizable.",
        |builder| rounds(builder, 5, &[Losses, Partitions]),
    ),
    Scenario::course(
        "4b-persist-one-client",
        "All servers restart while one client works; no acknowledged put may be lost.",
        |builder| rounds(builder, 1, &[Losses, Restarts]),
    ),
    Scenario::course(
        "4b-persist-concurrent",
        "All servers restart while five clients work; no acknowledged put may be lost.",
        |builder| rounds(builder, 5, &[Restarts]),
    ),
    Scenario::course(
        "4b-persist-concurrent-unreliable",
        "All servers restart on a lossy network; no acknowledged put may be lost.",
        |builder| rounds(builder, 5, &[Losses, Restarts]),
    ),
    Scenario::course(
        "4b-persist-partition",
        "Servers restart and partitions change; the history must be linearizable.",
        |builder| rounds(builder, 5, &[Restarts, Partitions]),
    ),
    Scenario::course(
        "4b-persist-partition-unreliable",
        "Servers restart under partitions and losses; the history must be linearizable.",
        |builder| rounds(builder, 5, &[Losses, Restarts, Partitions]),
    ),
    Scenario::course(
        "4b-persist-partition-unreliable-linearizable",
        "Seven servers restart under partitions and losses, with 15 clients and several keys.",
        |builder| rounds(builder, 15, &[Losses, Restarts, Partitions, Wide]),
    ),
    Scenario::extended(
        "4b-leader-changes",
        "Leaders are deposed while puts wait; a put that is committed anyway must not fail.",
        |builder| KeyGroup::ALONE.leader_changes(store_plan(builder, 3, None)),
    ),
    Scenario::extended(
        "4b-unusual-puts",
        "Puts have wrong versions, missing keys and equal values; each result must be exact.",
        |builder| unusual_puts(builder, None),
    ),
    Scenario::extended(
        "4b-stale-leader",
        "A leader is replaced without knowing; it must neither read nor refuse on its own.",
        |builder| KeyGroup::ALONE.stale_leader(store_plan(builder, 3, None), &mut builder.rng),
    ),
    Scenario::extended(
        "4b-outage",
        "Servers crash before they answer a put, some for many seconds; no clerk may give up.",
        |builder| KeyGroup::ALONE.outage(store_plan(builder, 3, None), &mut builder.rng),
    ),
    Scenario::extended(
        "4b-no-leader",
        "No server can win an election; a clerk may make at most 1,000 calls in a second.",
        no_leader,
    ),
    Scenario::swarm(
        "4b-swarm",
        "Clients work while each seed draws its own partitions, crashes, pauses and network.",
        |builder| swarm(builder, None),
    ),
    Scenario::course(
        "4c-snapshot-rpc",
        "A disconnected server must catch up from a snapshot, and then serve as the leader.",
        snapshot_rpc,
    ),
    Scenario::course(
        "4c-snapshot-size",
        "One client overwrites one key; logs and snapshots must stay small.",
        snapshot_size,
    ),
    Scenario::course(
        "4c-speed",
        "One client runs 300 puts with snapshots; three must fit into each heartbeat interval.",
        |builder| speed(builder, Some(MAX_LOG_BYTES)),
    ),
    Scenario::course(
        "4c-snapshot-recover",
        "All servers restart from snapshots, with one client; no acknowledged put may be lost.",
        |builder| rounds(builder, 1, &[Restarts, Snapshots]),
    ),
    Scenario::course(
        "4c-snapshot-recover-many-clients",
        "All servers restart from snapshots, with 20 clients; no acknowledged put may be lost.",
        |builder| rounds(builder, 20, &[Restarts, Snapshots]),
    ),
    Scenario::course(
        "4c-snapshot-unreliable",
        "Servers take snapshots on a lossy network; the history must be linearizable.",
        |builder| rounds(builder, 5, &[Losses, Snapshots]),
    ),
    Scenario::course(
        "4c-snapshot-unreliable-recover",
        "Servers restart from snapshots on a lossy network; no acknowledged put may be lost.",
        |builder| rounds(builder, 5, &[Losses, Restarts, Snapshots]),
    ),
    Scenario::course(
        "4c-snapshot-unreliable-recover-partition",
        "Servers restart from snapshots under partitions and losses, with five clients.",
        |builder| rounds(builder, 5, &[Losses, Restarts, Partitions, Snapshots]),
    ),
    Scenario::course(
        "4c-snapshot-unreliable-recover-partition-linearizable",
        "Seven servers restart from snapshots under partitions and losses, with 15 clients.",
        |builder| rounds(builder, 15, &[Losses, Restarts, Partitions, Snapshots, Wide]),
    ),
    Scenario::extended(
        "4c-restore-replaces",
        "A server with old values installs a snapshot and leads; it must have the exact state.",
        |builder| unusual_puts(builder, Some(100)),
    ),
    Scenario::swarm(
        "4c-swarm",
        "The service takes snapshots while each seed draws its own faults and limit of the log.",
        |builder| {
            let limit = *builder.rng.pick(&[1, 200, 500]);
            swarm(builder, Some(limit))
        },
    ),
];

/// The course allows eight times the limit of the log, and a snapshot of 500 bytes for one key.
const SMALL: StoredSizes = StoredSizes { log: 8 * MAX_LOG_BYTES as u64, snapshot: 500 };
/// Leaves room for many keys, and for a record of each client.
const MODERATE: StoredSizes = StoredSizes { snapshot: 8_000, ..SMALL };
const NO_SNAPSHOT: StoredSizes = StoredSizes { log: 1 << 30, snapshot: 0 };

/// What a test adds to five servers, one key and a good network.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ingredient {
    Losses,
    Restarts,
    Partitions,
    Snapshots,
    /// Seven servers and eight keys.
    Wide,
}

fn store_plan(builder: &mut PlanBuilder, servers: u32, max_log_bytes: Option<u32>) -> Plan {
    let mut plan = black_box_plan(builder, servers);
    plan.knobs.snapshot_bytes = max_log_bytes;
    // The last reads may meet a lossy network, and a clerk with long timeouts.
    plan.final_phase.within = SimDuration::secs(60);
    plan
}

fn get(key: &str) -> KvOp {
    custom(&KeyOp::Get(key.into()))
}

fn update(key: &str) -> KvOp {
    custom(&KeyOp::Update(key.into()))
}

/// Waits for all clients, and then measures the disks through a new one.
fn expect_stored(plan: &mut Plan, limit: StoredSizes) {
    plan.clients.push(idle_client(Selector::All));
    let client = plan.clients.len() as u32;
    plan.await_clients().invoke(client, custom(&ReplicatedKvOp::ExpectStored(limit)));
    plan.await_completed(client, 1);
}

/// The course's generic test: three rounds of faults while clients work.
fn rounds(builder: &mut PlanBuilder, clients: u32, ingredients: &[Ingredient]) -> Plan {
    let has = |ingredient| ingredients.contains(&ingredient);
    let (servers, keys) = if has(Wide) { (7, 8) } else { (5, 1) };
    let mut plan = store_plan(builder, servers, has(Snapshots).then_some(MAX_LOG_BYTES));
    if has(Losses) {
        plan.net = unreliable_network();
    }
    // The pauses spread the operations over the rounds.
    let ops = (if has(Losses) { 60 } else { 100 } / clients).max(4);
    let span = if has(Restarts) || has(Partitions) { 6_000 } else { 600 };
    let pause = SimDuration::millis(u64::from(2 * span / ops));
    plan.clients = KeyLoad { clients, ops, keys, pause }.draw(builder);
    plan.wait_leader(Selector::All);
    for _ in 0..3 {
        if has(Partitions) {
            let minority = builder.rng.in_range(1..=u64::from(servers / 2)) as u32;
            let with_leader = Selector::Leader.or(Selector::Followers.any(minority - 1));
            let part = builder.rng.pick(&[with_leader, Selector::All.any(minority)]).clone();
            plan.sleep(SimDuration::millis(builder.rng.below(500)));
            plan.act(Action::Partition(vec![part])).sleep(ELECTION_TIMEOUT);
            plan.sleep(SimDuration::millis(builder.rng.below(500))).act(Action::Heal);
        }
        if has(Restarts) {
            plan.sleep(SimDuration::millis(builder.rng.in_range(500..=1_500)));
            plan.power_off(Selector::All).sleep(SimDuration::millis(100)).restart(Selector::All);
            plan.wait_leader(Selector::All);
        }
    }
    expect_stored(&mut plan, if has(Snapshots) { MODERATE } else { NO_SNAPSHOT });
    plan
}

fn speed(builder: &mut PlanBuilder, max_log_bytes: Option<u32>) -> Plan {
    let mut plan = store_plan(builder, 3, max_log_bytes);
    plan.clients = vec![client_with([ReplicatedKvOp::TimedPuts(300)])];
    plan.await_clients();
    plan
}

/// All clients know the old leader, and try it first. An operation that it completed alone would
/// contradict those of the majority.
fn one_partition(builder: &mut PlanBuilder) -> Plan {
    let mut plan = store_plan(builder, 5, None);
    plan.clients = vec![idle_client(Selector::All); 3];
    plan.invoke(1, update("k")).await_completed(1, 1);
    plan.invoke(2, get("k")).invoke(3, get("k")).await_completed(2, 1).await_completed(3, 1);
    plan.bind("minority", Selector::Leader.or(Selector::Followers.any(1)));
    plan.act(Action::Partition(vec![Selector::bound("minority")]));
    plan.invoke(2, custom(&KeyOp::Put("k".into())));
    plan.wait_leader(Selector::bound("minority").not());
    plan.invoke(1, custom(&KeyOp::Put("k".into()))).await_completed(1, 2);
    plan.invoke(3, get("k")).sleep(ELECTION_TIMEOUT);
    plan.invoke(1, update("k")).invoke(1, get("k")).await_completed(1, 4);
    plan.act(Action::Heal).await_completed(2, 2).await_completed(3, 2);
    plan
}

fn snapshot_rpc(builder: &mut PlanBuilder) -> Plan {
    const KEYS: u32 = 50;
    let mut plan = store_plan(builder, 3, Some(MAX_LOG_BYTES));
    plan.clients = vec![idle_client(Selector::All)];
    plan.invoke(1, update("a")).await_completed(1, 1);
    plan.bind("late", Selector::Followers.any(1)).disconnect(Selector::bound("late"));
    for nth in 0..KEYS {
        plan.invoke(1, update(&format!("k{}", nth % 10)));
    }
    plan.await_completed(1, KEYS + 1);
    // Each majority now includes the late server, so it must install a snapshot.
    plan.bind("stale", Selector::bound("late").not().any(1));
    plan.disconnect(Selector::bound("stale")).connect(Selector::bound("late"));
    plan.invoke(1, update("b")).await_completed(1, KEYS + 2);
    // The third server lacks the last put, so only the late server can win.
    plan.disconnect(Selector::bound("late").or(Selector::bound("stale")).not());
    plan.connect(Selector::bound("stale"));
    plan.invoke(1, get("k1")).invoke(1, get("a")).invoke(1, get("b")).await_completed(1, KEYS + 5);
    plan.connect(Selector::All);
    expect_stored(&mut plan, MODERATE);
    plan
}

fn snapshot_size(builder: &mut PlanBuilder) -> Plan {
    let mut plan = store_plan(builder, 3, Some(MAX_LOG_BYTES));
    plan.clients = vec![client_with(vec![KeyOp::Fill("k".into(), 50); 150])];
    expect_stored(&mut plan, SMALL);
    plan
}

/// A follower misses most of the puts. It catches up, and then answers the last reads.
fn unusual_puts(builder: &mut PlanBuilder, max_log_bytes: Option<u32>) -> Plan {
    let (mut plan, late) = (store_plan(builder, 3, max_log_bytes), || Selector::bound("late"));
    plan.clients = vec![idle_client(Selector::All)];
    // The clerk searches for the leader, so this refusal may be that of a later attempt.
    plan.invoke(1, custom(&KeyOp::PutAt("never".into(), 1)));
    for (put, count) in ExactPut::unusual().zip(2..) {
        plan.invoke(1, custom(&ReplicatedKvOp::PutAndGet(put))).await_completed(1, count);
        if count == 3 {
            plan.bind("late", Selector::Followers.any(1)).disconnect(late());
        }
    }
    plan.connect(late()).sleep(SimDuration::millis(300)).act(hurry(late())).sleep(MOMENT);
    plan
}

/// The network is so fast that only its own pauses slow a clerk down. A few milliseconds suffice.
fn no_leader(builder: &mut PlanBuilder) -> Plan {
    let mut plan = store_plan(builder, 3, None);
    plan.net.delay = DurationRange::of(SimDuration::micros(50), SimDuration::micros(150));
    plan.clients = vec![idle_client(Selector::All)];
    let op = builder.rng.pick(&[KeyOp::Get, KeyOp::Put][..])("k".into());
    plan.disconnect(Selector::All).act(Action::Count("search".into())).invoke(1, custom(&op));
    // Each call has two messages. The rest is for the requests for votes.
    plan.sleep(SimDuration::secs(1)).expect_messages("search", 0, 2_200);
    plan
}

fn swarm(builder: &mut PlanBuilder, max_log_bytes: Option<u32>) -> Plan {
    let servers = *builder.rng.pick(&[3, 3, 4, 5]);
    let mut plan = store_plan(builder, servers, max_log_bytes);
    let [clients, keys] = [2..=4, 1..=4].map(|range| builder.rng.in_range(range) as u32);
    let pause = SimDuration::millis(40 * u64::from(clients));
    plan.clients = KeyLoad { clients, ops: 48 / clients, keys, pause }.draw(builder);
    plan.sleep(SimDuration::millis(400));
    FaultSeries { groups: 1..=1, count: 5, longest: 500, hurries_elections: true }
        .add_to(&mut plan, &mut builder.rng);
    plan
}
