//! The tests of part 5D. The course leaves this part open, and has no tests for it.

use super::transactions::{ClerkFault, KeyUse, TxnRequest};
use super::{FASTEST_CLOCK, SLOWEST_CLOCK, StoreRequest};
use crate::service_faults::{FaultSeries, millis_in};
use crate::workload::{KeyOp, black_box_plan, custom};
use labrpc::sim::{DurationRange, LatencyTail, NetConditions, SimDuration};
use labrpc::{NodeId, Rng};
use shardlab_labs::txn::RangeQuery;
use sim::plan::{Action, Client, Condition, KvOp, OnTimeout, Op, Plan, RuleAction, Selector, Step};
use sim::scenario::dsl::idle_client;
use sim::scenario::{PlanBuilder, Scenario, unreliable_network};
use sim::system::MessageClass;

pub const ALL: &[Scenario] = &[
    Scenario::extended(
        "5d-lease-reads",
        "A client reads 200 times in five seconds; the reads must cause no messages between \
         servers.",
        lease_reads,
    ),
    Scenario::extended(
        "5d-lease-partitions",
        "The holder of the lease is cut off, and its successor writes; no read may return the \
         old value.",
        |builder| replace_leaseholders(builder, false),
    ),
    Scenario::extended(
        "5d-lease-clocks",
        "The holder of the lease is cut off and has the slowest clock, and the others have the \
         fastest.",
        |builder| replace_leaseholders(builder, true),
    ),
    Scenario::extended(
        "5d-lease-late-renewal",
        "The replies to a renewal arrive after a successor is elected; they must not extend the \
         lease.",
        late_renewal,
    ),
    Scenario::extended(
        "5d-lease-faults",
        "Leaders pause, crash and are cut off, with drifting clocks, lost messages and snapshots.",
        lease_faults,
    ),
    Scenario::extended(
        "5d-range",
        "Clients read ranges while others write; each range must have the right keys, from one \
         instant.",
        ranges,
    ),
    Scenario::extended(
        "5d-txn-basic",
        "One client runs transactions across three groups; each must commit.",
        |builder| finish(txn_plan(builder, 1, 20, 6)),
    ),
    Scenario::extended(
        "5d-txn-independent",
        "One group after another is down; transactions on the other two groups must commit.",
        independent_groups,
    ),
    Scenario::extended(
        "5d-txn-contention",
        "Five clients compete for three keys; all must finish, in a serial order.",
        |builder| finish(txn_plan(builder, 5, 8, 3)),
    ),
    Scenario::extended(
        "5d-txn-unreliable",
        "Messages are lost, late and duplicated; each transaction must take effect once.",
        |builder| finish(txn_plan(builder, 3, 5, 6).with(|it| it.net = hostile_network())),
    ),
    Scenario::extended(
        "5d-txn-server-faults",
        "Leaders crash, pause and are cut off, and whole groups lose power, during transactions.",
        |builder| server_faults(builder, None),
    ),
    Scenario::extended(
        "5d-txn-client-crashes",
        "Clients crash between two calls; their transactions must be atomic, and their locks \
         must end.",
        |builder| client_faults(builder, |after_calls| ClerkFault::Crash { after_calls }),
    ),
    Scenario::extended(
        "5d-txn-client-stalls",
        "Clients stall for twelve seconds between two calls; all groups must agree with their \
         outcomes.",
        |builder| {
            // Longer than a solution may keep the locks of a client.
            let span = SimDuration::secs(12);
            client_faults(builder, |after_calls| ClerkFault::Stall { after_calls, span })
        },
    ),
    Scenario::extended(
        "5d-txn-snapshots",
        "Servers restart from snapshots that they took during transactions; no promise may be \
         lost.",
        |builder| server_faults(builder, Some(200)),
    ),
    Scenario::extended(
        "5d-lease-handover",
        "A client keeps reading at the old holder, while puts wait for its successor to serve.",
        handover,
    ),
    Scenario::extended(
        "5d-lease-reelection",
        "A leader is deposed and elected again between two renewals; it must get a new lease.",
        reelection,
    ),
    Scenario::extended(
        "5d-lease-comeback",
        "A holder leads again after a rival has got a lease; its old lease must not admit a put.",
        comeback,
    ),
    Scenario::extended(
        "5d-txn-abandoned",
        "A client stops with locks, and groups restart; its transaction must end, and only once.",
        abandoned,
    ),
    Scenario::swarm(
        "5d-swarm",
        "Each seed draws one of the two stores, and its own faults of servers and network.",
        |builder| {
            if builder.rng.chance(400_000) { lease_swarm(builder) } else { txn_swarm(builder) }
        },
    ),
];

fn finish(mut plan: Plan) -> Plan {
    plan.await_clients();
    plan
}

fn millis_up_to(rng: &mut Rng, longest: u64) -> SimDuration {
    SimDuration::millis(rng.in_range(0..=longest))
}

/// A client with `count` operations, and a pause of at most `pause` milliseconds before each.
fn draw_client(
    rng: &mut Rng,
    count: u32,
    pause: u64,
    mut draw: impl FnMut(&mut Rng) -> StoreRequest,
) -> Client {
    let op = |_| Op::Kv { after: millis_up_to(rng, pause), op: custom(&draw(rng)) };
    Client { ops: (0..count).map(op).collect(), ..idle_client(Selector::All) }
}

/// The course's unreliable network, with duplicates, and with messages that arrive after a retry.
fn hostile_network() -> NetConditions {
    let tails = vec![LatencyTail { ppm: 30_000, delay: DurationRange::millis(200, 1_500) }];
    NetConditions { duplicate: 100_000, tails, ..unreliable_network() }
}

/// Disturbs the leader of a group for `span`, in one of four ways.
fn disturb(plan: &mut Plan, rng: &mut Rng, group: u32, span: SimDuration) {
    let victim = || Selector::bound("victim");
    let (who, fault, remedy) = match rng.below(4) {
        0 => (Selector::Leader, Action::DisconnectFromServers(victim()), Action::Heal),
        1 => (Selector::Leader, Action::Pause(victim()), Action::Resume(victim())),
        nth => {
            let who = if nth == 2 { Selector::Leader } else { Selector::All };
            (who, Action::Crash { who: victim(), power: true }, Action::Restart(victim()))
        }
    };
    plan.bind("victim", Selector::Group(group).and(who)).act(fault).sleep(span).act(remedy);
}

// --- leases and ranges

/// Some keys are prefixes of others, and some are the first key after a prefix.
const KEYS: [&str; 8] = ["a", "a1", "a2", "b", "b1", "b11", "b2", "c"];

fn key_op(op: fn(String) -> KeyOp, key: &str) -> KvOp {
    custom(&StoreRequest::Key(op(key.into())))
}

fn whole_range() -> StoreRequest {
    StoreRequest::Range(RangeQuery { prefix: String::new(), after: None, limit: 100 })
}

fn draw_range(rng: &mut Rng) -> StoreRequest {
    if rng.chance(400_000) {
        return whole_range();
    }
    let prefix = rng.pick(&["", "a", "b", "b1", "d"]).to_string();
    let after = rng.chance(500_000).then(|| rng.pick(&["a", "a1", "a3", "b1", "c"]).to_string());
    StoreRequest::Range(RangeQuery { prefix, after, limit: rng.in_range(1..=5) as u32 })
}

fn draw_update(rng: &mut Rng) -> StoreRequest {
    StoreRequest::Key(KeyOp::Update(rng.pick(&KEYS).to_string()))
}

fn lease_reads(builder: &mut PlanBuilder) -> Plan {
    let mut plan = black_box_plan(builder, 3);
    plan.clients = vec![idle_client(Selector::All)];
    plan.invoke(1, key_op(KeyOp::Update, "a")).invoke(1, custom(&whole_range()));
    plan.await_completed(1, 2).act(Action::Count("reads".into()));
    let read = |op| Step::Do(Action::Invoke { client: 1, op });
    let pause = Step::Sleep(SimDuration::millis(50));
    let steps = vec![read(key_op(KeyOp::Get, "a")), read(custom(&whole_range())), pause];
    plan.then(Step::Repeat { times: 100, steps }).await_completed(1, 202);
    // The reads need 400 messages and the heartbeats 200, which leaves 250 for renewals. A round to
    // the followers for each get, or for each range, would need 400 more.
    plan.expect_messages("reads", 0, 850);
    plan
}

/// The readers still use the old holder of the lease when the put at the new holder completes.
fn replace_leaseholders(builder: &mut PlanBuilder, with_drift: bool) -> Plan {
    let mut plan = black_box_plan(builder, 3);
    plan.clients = vec![idle_client(Selector::All); 3];
    let (writer, getter, scanner) = (1, 2, 3);
    for round in 0..=3 {
        plan.invoke(writer, key_op(KeyOp::Update, "a")).await_completed(writer, round + 1);
        plan.invoke(getter, key_op(KeyOp::Get, "a")).invoke(scanner, custom(&whole_range()));
        plan.await_completed(getter, round + 1).await_completed(scanner, round + 1);
        if round == 3 {
            break;
        }
        plan.act(Action::Heal);
        if with_drift {
            plan.act(Action::ClockRate { who: Selector::Followers, ppm: FASTEST_CLOCK });
            plan.act(Action::ClockRate { who: Selector::Leader, ppm: SLOWEST_CLOCK });
        }
        plan.sleep(SimDuration::millis(builder.rng.in_range(300..=1_000)));
        plan.disconnect(Selector::Leader);
    }
    plan
}

/// The old holder learns of its renewal shortly before the successor begins to serve.
fn late_renewal(builder: &mut PlanBuilder) -> Plan {
    let mut plan = black_box_plan(builder, 3);
    plan.clients = vec![idle_client(Selector::All); 2];
    let (writer, getter, holder) = (1, 2, Selector::bound("holder"));
    let drop_all = |name: &str, from, to| {
        let (name, classes, action) = (name.into(), Vec::new(), RuleAction::Drop);
        Action::Rule { name, from, to, classes, chance: None, skip: 0, take: None, action }
    };
    plan.invoke(writer, key_op(KeyOp::Update, "a")).await_completed(writer, 1);
    plan.invoke(getter, key_op(KeyOp::Get, "a")).await_completed(getter, 1);
    plan.bind("holder", Selector::Leader);
    plan.hold("replies", MessageClass::AppendReply, Selector::All, holder.clone());
    plan.sleep(SimDuration::millis(1_500)).remove_rule("replies");
    // A cut link would also lose the held replies.
    plan.act(drop_all("from the holder", holder.clone(), Selector::All));
    plan.act(drop_all("to the holder", Selector::All, holder));
    plan.invoke(writer, key_op(KeyOp::Update, "a"));
    plan.sleep(SimDuration::millis(builder.rng.in_range(2_500..=3_500)));
    plan.act(Action::Release("replies".into())).await_completed(writer, 2);
    plan.invoke(getter, key_op(KeyOp::Get, "a")).await_completed(getter, 2);
    plan
}

/// The writers do not read first, so only the rule for puts holds them back. The elections are
/// fast, so they do not make up for a margin that is too small.
fn handover(builder: &mut PlanBuilder) -> Plan {
    let mut plan = black_box_plan(builder, 3);
    let (rng, old, reader) = (&mut builder.rng, || Selector::bound("old"), 1);
    plan.knobs.election = DurationRange::millis(200, 300);
    (plan.clients, plan.final_phase.within) =
        (vec![idle_client(Selector::All); 4], SimDuration::secs(30));
    let read = if rng.chance(500_000) { key_op(KeyOp::Get, "a") } else { custom(&whole_range()) };
    for (key, version) in [("b", 1), ("c", 0), ("c", 0), ("c", 9)] {
        plan.invoke(4, custom(&StoreRequest::Key(KeyOp::PutAt(key.into(), version))));
    }
    // The refused key must not count towards the limit of a range.
    let first = RangeQuery { prefix: String::new(), after: Some("a".into()), limit: 1 };
    plan.invoke(4, custom(&StoreRequest::Range(first)));
    plan.invoke(reader, read.clone()).await_completed(reader, 1).bind("old", Selector::Leader);
    plan.act(Action::ClockRate { who: old().not(), ppm: FASTEST_CLOCK });
    plan.act(Action::ClockRate { who: old(), ppm: SLOWEST_CLOCK });
    plan.sleep(millis_up_to(rng, 700)).disconnect(old());
    if rng.chance(300_000) {
        plan.crash(old().not()).restart(old().not());
    }
    let is_paused = rng.chance(300_000);
    if is_paused {
        plan.act(Action::Pause(old()));
    }
    for writer in 2..=4 {
        plan.invoke(writer, key_op(KeyOp::Put, "a")).sleep(SimDuration::millis(90));
    }
    if is_paused {
        plan.await_completed(2, 1).invoke(reader, read).sleep(SimDuration::millis(10));
        plan.act(Action::Resume(old())).await_completed(reader, 2);
    } else {
        // On the slowest clock, the lease ends at most 2,667 ms after the cut.
        for pause in [500; 3].into_iter().chain([40; 30]) {
            plan.sleep(SimDuration::millis(pause)).invoke(reader, read.clone());
        }
        plan.await_completed(reader, 34);
    }
    plan
}

fn reelection(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, old) = (black_box_plan(builder, 3), || Selector::bound("old"));
    plan.knobs.election = DurationRange::millis(130, 230);
    plan.clients = vec![idle_client(Selector::All)];
    plan.wait_leader(Selector::All).bind("old", Selector::Leader);
    plan.sleep(millis_up_to(&mut builder.rng, 1_000));
    for next in [old().not(), old()] {
        hand_over_to(&mut plan, next);
        plan.sleep(SimDuration::millis(70));
    }
    plan.invoke(1, key_op(KeyOp::Update, "a")).await_completed(1, 1);
    plan
}

/// The rival leads just long enough for a lease that outlasts its wait. The slow clock of the old
/// holder lets its own lease last until it leads again.
fn comeback(builder: &mut PlanBuilder) -> Plan {
    let mut plan = black_box_plan(builder, 3);
    let (old, rival) = (|| Selector::bound("old"), || Selector::bound("rival"));
    plan.knobs.election = DurationRange::millis(200, 300);
    plan.clients = vec![idle_client(Selector::All)];
    plan.final_phase.within = SimDuration::secs(30);
    plan.invoke(1, key_op(KeyOp::Get, "a")).await_completed(1, 1).bind("old", Selector::Leader);
    plan.act(Action::ClockRate { who: old().not(), ppm: FASTEST_CLOCK });
    plan.act(Action::ClockRate { who: old(), ppm: SLOWEST_CLOCK });
    plan.sleep(millis_up_to(&mut builder.rng, 700));
    hand_over_to(&mut plan, old().not());
    plan.sleep(millis_in(&mut builder.rng, 1_250..=1_700)).bind("rival", Selector::Leader);
    // The faster clock wins the election.
    plan.act(Action::ClockRate { who: rival().not(), ppm: SLOWEST_CLOCK });
    plan.act(Action::ClockRate { who: old(), ppm: FASTEST_CLOCK });
    plan.disconnect(rival()).wait_leader(rival().not());
    plan.invoke(1, key_op(KeyOp::Put, "a")).sleep(SimDuration::millis(500));
    // The old holder has begun a new wait, so the get searches until the rival serves.
    plan.invoke(1, key_op(KeyOp::Get, "a")).sleep(SimDuration::millis(1_500));
    plan
}

/// Keeps the heartbeats from these servers, so that one of them usually wins an election.
fn hand_over_to(plan: &mut Plan, next: Selector) {
    plan.lose("heartbeats", MessageClass::Append, Selector::Leader, next.clone());
    let (condition, within) = (Condition::LeaderAmong(next), SimDuration::millis(500));
    plan.then(Step::Await { condition, within, on_timeout: OnTimeout::Continue });
    plan.remove_rule("heartbeats");
}

/// Three clients that read and write, on servers with drifting clocks and snapshots.
fn lease_plan(builder: &mut PlanBuilder) -> Plan {
    let mut plan = black_box_plan(builder, 3);
    let rng = &mut builder.rng;
    (plan.net, plan.knobs.snapshot_bytes) = (unreliable_network(), Some(500));
    let rate = |node: NodeId| (node, *rng.pick(&[SLOWEST_CLOCK, 1_000_000, FASTEST_CLOCK]));
    plan.clocks = plan.all_servers().into_iter().map(rate).collect();
    let draw = |rng: &mut Rng| match (rng.below(3), rng.pick(&KEYS[..2]).to_string()) {
        (0, key) => StoreRequest::Key(KeyOp::Update(key)),
        (1, key) => StoreRequest::Key(KeyOp::Get(key)),
        _ => draw_range(rng),
    };
    plan.clients = (0..3).map(|_| draw_client(rng, 25, 400, draw)).collect();
    plan
}

fn lease_swarm(builder: &mut PlanBuilder) -> Plan {
    let mut plan = lease_plan(builder);
    plan.sleep(SimDuration::secs(3)).final_phase.within = SimDuration::secs(30);
    FaultSeries { groups: 1..=1, count: 2, longest: 5_000, hurries_elections: false }
        .add_to(&mut plan, &mut builder.rng);
    plan
}

fn lease_faults(builder: &mut PlanBuilder) -> Plan {
    let mut plan = lease_plan(builder);
    let rng = &mut builder.rng;
    plan.sleep(SimDuration::secs(5));
    for _ in 0..2 {
        let span = SimDuration::millis(rng.in_range(500..=6_000));
        disturb(&mut plan, rng, 1, span);
        plan.sleep(millis_up_to(rng, 5_000));
    }
    finish(plan)
}

fn ranges(builder: &mut PlanBuilder) -> Plan {
    let mut plan = black_box_plan(builder, 3);
    let rng = &mut builder.rng;
    plan.clients = (0..2).map(|_| draw_client(rng, 40, 2, draw_update)).collect();
    plan.clients.extend((0..2).map(|_| draw_client(rng, 40, 15, draw_range)));
    finish(plan)
}

// --- transactions

/// With three groups, the keys `a`, `b`, `c` are in different groups, and so are `d`, `e`, `f`.
fn txn_key(nth: u64) -> String {
    char::from(b'a' + nth as u8).into()
}

fn draw_txn(rng: &mut Rng, keys: u64) -> TxnRequest {
    let count = rng.in_range(2..=4);
    let step =
        |_| rng.pick(&[KeyUse::Read as fn(_) -> _, KeyUse::Append])(txn_key(rng.below(keys)));
    TxnRequest { steps: (0..count).map(step).collect(), fault: None }
}

fn three_groups(builder: &mut PlanBuilder) -> Plan {
    let mut plan = black_box_plan(builder, 3);
    (plan.groups, plan.final_phase.within) = (3, SimDuration::secs(30));
    plan
}

fn txn_plan(builder: &mut PlanBuilder, clients: u32, txns: u32, keys: u64) -> Plan {
    let mut plan = three_groups(builder);
    let draw = |rng: &mut Rng| StoreRequest::Txn(draw_txn(rng, keys));
    plan.clients = (0..clients).map(|_| draw_client(&mut builder.rng, txns, 10, draw)).collect();
    plan
}

fn independent_groups(builder: &mut PlanBuilder) -> Plan {
    let mut plan = three_groups(builder);
    plan.clients = vec![idle_client(Selector::All)];
    let groups = shardlab_labs::txn::TxnGroups { servers: plan.all_groups() };
    for down in 1..=3 {
        let keys = (0..3).map(txn_key).filter(|key| groups.group_of(key) + 1 != down as usize);
        let steps = keys.flat_map(|key| [KeyUse::Append(key.clone()), KeyUse::Read(key)]).collect();
        // A clerk may return before all groups know the outcome of the previous transaction.
        plan.sleep(SimDuration::secs(1)).crash(Selector::Group(down));
        plan.invoke(1, custom(&StoreRequest::Txn(TxnRequest { steps, fault: None })));
        plan.await_completed(1, down).restart(Selector::Group(down));
    }
    plan
}

fn server_faults(builder: &mut PlanBuilder, snapshot_bytes: Option<u32>) -> Plan {
    let mut plan = txn_plan(builder, 4, 10, 9);
    let rng = &mut builder.rng;
    plan.knobs.snapshot_bytes = snapshot_bytes;
    // Slow messages keep transactions prepared for most of the time.
    plan.net.delay = DurationRange::millis(2, 20);
    plan.wait_leader(Selector::All);
    for _ in 0..5 {
        plan.sleep(SimDuration::millis(rng.in_range(200..=900)));
        let (group, span) = (rng.in_range(1..=3) as u32, millis_up_to(rng, 1_500));
        if snapshot_bytes.is_some() {
            plan.power_off(Selector::Group(group)).restart(Selector::Group(group));
            plan.wait_leader(Selector::Group(group));
        } else {
            disturb(&mut plan, rng, group, span);
        }
    }
    finish(plan)
}

/// Each client alternates between a transaction that finds all leaders, and one with a fault. So
/// the calls of the second are steps of the protocol, not a search for a leader.
fn client_faults(builder: &mut PlanBuilder, fault: impl Fn(u32) -> ClerkFault) -> Plan {
    let mut plan = three_groups(builder);
    for client in 0..3 {
        let mut is_faulty = true;
        let draw = |rng: &mut Rng| {
            is_faulty = !is_faulty;
            // The third client competes with the first.
            let keys = (0..3).map(|nth| txn_key(client % 2 * 3 + nth));
            let step = |key| match rng.chance(if is_faulty { 800_000 } else { 300_000 }) {
                true => KeyUse::Append(key),
                false => KeyUse::Read(key),
            };
            let steps = keys.map(step).collect();
            // Two-phase commit on three groups needs six calls, and more with a round for reads.
            let latest = *rng.pick(&[5, 5, 12]);
            let fault = is_faulty.then(|| fault(rng.in_range(1..=latest) as u32));
            StoreRequest::Txn(TxnRequest { steps, fault })
        };
        plan.clients.push(draw_client(&mut builder.rng, 4, 100, draw));
    }
    finish(plan)
}

/// With two groups, the keys `a` and `b` are in different groups, and so are `c` and `d`.
fn abandoned(builder: &mut PlanBuilder) -> Plan {
    let mut plan = three_groups(builder);
    plan.groups = 2;
    let rng = &mut builder.rng;
    (plan.clients, plan.knobs.snapshot_bytes) = (vec![idle_client(Selector::All); 2], Some(100));
    let append = |keys: [&str; 2], fault| {
        let steps = keys.map(|key| KeyUse::Append(key.into())).into();
        custom(&StoreRequest::Txn(TxnRequest { steps, fault }))
    };
    let (after_calls, variant) = (*rng.pick(&[1, 2, 2, 3, 3, 3, 3, 5]), rng.below(4));
    let fault = match variant {
        0 => ClerkFault::Stall { after_calls, span: SimDuration::secs(12) },
        _ => ClerkFault::Crash { after_calls },
    };
    plan.invoke(1, append(["a", "b"], None)).await_completed(1, 1);
    plan.invoke(1, append(["a", "b"], Some(fault))).sleep(SimDuration::millis(100));
    match variant {
        // The stalled client returns to groups that have the outcome only in their snapshots.
        0 => plan
            .invoke(2, append(["a", "b"], None))
            .await_completed(2, 1)
            .power_off(Selector::All)
            .restart(Selector::All),
        // Ten seconds for the locks, and the rest for the pauses between the client's attempts.
        1 => plan.invoke(2, append(["a", "b"], None)).then(Step::Await {
            condition: Condition::Completed { client: 2, count: 1 },
            within: SimDuration::secs(14),
            on_timeout: OnTimeout::Violation,
        }),
        // The other group must keep its promise, however long it cannot learn the outcome.
        _ => {
            plan.invoke(2, append(["c", "d"], None)).await_completed(2, 1);
            plan.power_off(Selector::Group(variant as u32 - 1))
                .sleep(millis_in(rng, 6_000..=14_000))
        }
    };
    plan
}

fn txn_swarm(builder: &mut PlanBuilder) -> Plan {
    let mut plan = three_groups(builder);
    let rng = &mut builder.rng;
    (plan.groups, plan.final_phase.within) = (rng.in_range(2..=3) as u32, SimDuration::secs(120));
    plan.knobs.snapshot_bytes = *rng.pick(&[None, Some(200)]);
    let (keys, faulty) = (rng.in_range(2..=6), *rng.pick(&[0, 200_000]));
    let draw = |rng: &mut Rng| {
        let (after_calls, span) = (rng.in_range(1..=6) as u32, millis_up_to(rng, 4_000));
        let faults = [ClerkFault::Crash { after_calls }, ClerkFault::Stall { after_calls, span }];
        let fault = rng.chance(faulty).then(|| *rng.pick(&faults));
        StoreRequest::Txn(TxnRequest { fault, ..draw_txn(rng, keys) })
    };
    plan.clients = (0..3).map(|_| draw_client(rng, 6, 200, draw)).collect();
    plan.sleep(SimDuration::millis(300));
    FaultSeries { groups: 1..=plan.groups, count: 4, longest: 600, hurries_elections: true }
        .add_to(&mut plan, rng);
    plan
}
