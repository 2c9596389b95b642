//! Shard controller: part 4A of the course, and extended scenarios.

use super::{AdministratorSteps, QUERY_LATEST, join, leave, move_shard, query};
use crate::kv::add_client;
use crate::raft::chaos::chaos;
use labrpc::sim::SimDuration;
use sim_model::kit::Scenario;
use sim_model::kit::builder::{ELECTION_TIMEOUT, PlanBuilder, unreliable_network};
use sim_model::kit::dsl::idle_client;
use sim_model::plan::{Action, Client, KvOp, Op, Plan, Selector, Step};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::course(
        "master-basic",
        "Groups join and leave, and shards move; every old configuration must remain readable.",
        basic,
    ),
    Scenario::course(
        "master-multi",
        "Several clients add and remove several groups at once; the shards must stay balanced.",
        multi,
    ),
    Scenario::extended(
        "master-crowd",
        "Clients change and read configurations on a lossy network; the history must be linearizable.",
        |builder| {
            let mut plan = builder.plan_with_knobs(3);
            plan.net = unreliable_network();
            crowd(builder, plan, 5)
        },
    ),
    Scenario::extended(
        "master-restarts",
        "All servers restart and are partitioned; no configuration may be lost.",
        restarts,
    ),
    Scenario::extended(
        "master-chaos",
        "Network, disks, and faults are drawn from the seed; the history must be linearizable.",
        |builder| {
            let mut plan = chaos(builder, false);
            plan.knobs.snapshot_bytes = *builder.rng.pick(&[None, Some(300), Some(1_000)]);
            plan.clients = clients(builder, 5, 40, SimDuration::millis(60));
            plan
        },
    ),
];

/// Number of shards in the configurations.
const SHARDS: u64 = 10;
/// Number of groups that the clients use.
const GROUPS: u64 = 6;

fn basic(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan(3);
    plan.clients = vec![idle_client(Selector::All)];
    plan.administer([query(0), QUERY_LATEST, join(&[1]), QUERY_LATEST, join(&[2]), QUERY_LATEST]);
    // Joining a member again and removing a non-member have no effect.
    plan.administer([
        join(&[2]),
        leave(&[9]),
        QUERY_LATEST,
        leave(&[1]),
        QUERY_LATEST,
        leave(&[2]),
        QUERY_LATEST,
    ]);
    plan.administer([
        join(&[3, 4, 5]),
        QUERY_LATEST,
        move_shard(0, 3),
        QUERY_LATEST,
        move_shard(1, 4),
        QUERY_LATEST,
        leave(&[4]),
        QUERY_LATEST,
    ]);
    plan.administer((0..9).map(query));
    plan.await_completed(1, 30);
    plan.power_off(Selector::Leader).sleep(ELECTION_TIMEOUT).administer((0..9).map(query));
    plan.await_completed(1, 39);
    plan.restart(Selector::All);
    plan
}

fn multi(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan(3);
    plan.clients = vec![idle_client(Selector::All)];
    // Each client adds two groups and removes the second one.
    for client in 1..=10_u32 {
        let (one, other) = (client * 10, client * 10 + 1);
        let ops = [join(&[one, other]), QUERY_LATEST, leave(&[other]), QUERY_LATEST]
            .map(|op| Op::Kv { after: SimDuration::ZERO, op });
        add_client(&mut plan, ELECTION_TIMEOUT, ops.into());
    }
    plan.then(Step::AwaitClients { within: SimDuration::secs(60) });
    let first: Vec<u32> = (1..=5).map(|client| client * 10).collect();
    plan.administer([leave(&first), QUERY_LATEST]).administer((0..21).map(query));
    plan.await_completed(1, 23);
    plan
}

/// Returns clients with random operations on the controller, each after at most this pause.
pub(crate) fn clients(
    builder: &mut PlanBuilder,
    count: u32,
    ops: u32,
    pause: SimDuration,
) -> Vec<Client> {
    let pause = pause.0.as_millis() as u64;
    let mut clients = Vec::new();
    for _ in 0..count {
        let ops = (0..ops).map(|_| Op::Kv {
            after: SimDuration::millis(builder.rng.below(pause)),
            op: random_operation(builder),
        });
        clients.push(Client {
            talks_to: Selector::All,
            from: SimDuration::ZERO,
            ops: ops.collect(),
        });
    }
    clients
}

fn random_operation(builder: &mut PlanBuilder) -> KvOp {
    match builder.rng.below(10) {
        0..=1 => join(&builder.groups(GROUPS)[..1]),
        2 => join(&builder.groups(3)),
        3 => leave(&builder.groups(GROUPS)[..1]),
        4 => leave(&builder.groups(2)),
        5..=6 => {
            move_shard(builder.rng.below(SHARDS) as u32, builder.rng.in_range(1..=GROUPS) as u32)
        }
        7 => query(builder.rng.below(40)),
        _ => QUERY_LATEST,
    }
}

fn crowd(builder: &mut PlanBuilder, mut plan: Plan, count: u32) -> Plan {
    plan.clients = clients(builder, count, 40, SimDuration::millis(60));
    plan.clients.insert(0, idle_client(Selector::All));
    plan.sleep(ELECTION_TIMEOUT).then(Step::AwaitClients { within: SimDuration::secs(300) });
    // The check that compares consecutive configurations needs clients that read them.
    plan.administer((0..60).map(query));
    plan.await_completed(1, 60);
    plan
}

fn restarts(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.plan_with_knobs(5);
    plan.knobs.snapshot_bytes = *builder.rng.pick(&[None, Some(200), Some(1_000)]);
    for _ in 0..3 {
        let part = builder.rng.in_range(1..=4) as u32;
        plan.act(Action::Partition(vec![Selector::All.any(part)]))
            .sleep(SimDuration::millis(builder.rng.in_range(300..=1_500)));
        plan.act(Action::Heal)
            .act(Action::Crash { who: Selector::All, power: builder.rng.chance(500_000) });
        plan.sleep(SimDuration::millis(300)).restart(Selector::All).sleep(ELECTION_TIMEOUT);
    }
    crowd(builder, plan, 4)
}
