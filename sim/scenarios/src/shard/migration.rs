//! Faults on messages between groups, and crashes during shard migration. Held or delayed messages
//! arrive after the shard has moved on or returned.

use super::store::{FIRST_GROUP, G2, G3, KEYS, Storm, sharded_cluster};
use super::{AdministratorSteps, QUERY_LATEST, join, move_shard, two_groups};
use crate::messages::sent;
use labrpc::sim::{CrashTiming, DurationRange, Effect, SimDuration};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::{ELECTION_TIMEOUT, PlanBuilder};
use sim_model::kit::dsl::idle_client;
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{Action, Engines, KvOp, Plan, RuleAction, Selector};
use sim_model::system::MessageClass;

const REQUIREMENTS: &[Requirement] = &[Requirement::GroupMessageKinds];

pub const SCENARIOS: &[Scenario] = &[
    Scenario::extended(
        "shard-late-migration",
        "Messages between groups arrive twice or seconds late; shards that have moved on must stay intact.",
        late,
    )
    .requires(REQUIREMENTS),
    Scenario::extended(
        "shard-there-and-back",
        "Shards return to their old owner while old messages arrive; the messages must have no effect.",
        there_and_back,
    )
    .requires(REQUIREMENTS),
    Scenario::extended(
        "shard-receiver-crashes",
        "Leaders crash while their group receives a shard; the migration must complete.",
        receiver_crashes,
    ),
    Scenario::extended(
        "shard-sender-crashes",
        "Leaders crash while their group hands over a shard; the migration must complete.",
        sender_crashes,
    ),
    Scenario::extended(
        "shard-move-to-its-owner",
        "Shards are assigned to their current owners; nothing may move or get lost.",
        to_its_owner,
    ),
    Scenario::targeted(
        "shard-moves-between-engines",
        "Shards move between servers with different engines; a group must keep no key of a deleted shard.",
        between_engines,
    )
    .requires(&[Requirement::Engines]),
];

/// Message delays. Some are shorter than the lifetime of one configuration, others longer than that
/// of several.
const LATE: DurationRange =
    DurationRange { min: SimDuration::millis(300), max: SimDuration::secs(10) };

fn late(builder: &mut PlanBuilder) -> Plan {
    let pace = SimDuration::millis(builder.rng.in_range(200..=1_500));
    let storm = Storm::new(3).paced(pace, 10);
    let storm = if builder.rng.chance(500_000) { storm.snapshots() } else { storm };
    let mut plan = storm.plan(builder);
    let script = std::mem::take(&mut plan.script);
    let classes = vec![MessageClass::ServiceRequest, MessageClass::ServiceReply];
    // If every message were late, no shard would ever move. So only some messages are late, and the
    // others arrive twice, the second time late.
    let messages = sent(Selector::All, Selector::All).of(classes);
    plan.act(messages.clone().share(300_000).delay("late", LATE));
    plan.act(messages.share(1_000_000).rule("twice", RuleAction::Duplicate(LATE)));
    plan.script.extend(script);
    plan
}

/// Returns a plan with two groups that have half of the shards each.
fn pair(builder: &mut PlanBuilder, clients: u32) -> Plan {
    let mut plan = sharded_cluster(builder, 2, clients, 60);
    plan.knobs.snapshot_bytes = *builder.rng.pick(&[None, Some(300), Some(1_000)]);
    plan.administer([join(&[G2, G3]), QUERY_LATEST]).sleep(ELECTION_TIMEOUT);
    plan
}

fn there_and_back(builder: &mut PlanBuilder) -> Plan {
    let mut plan = pair(builder, 4);
    for round in 0..4 {
        let name = format!("late {round}");
        let class = *builder.rng.pick(&[MessageClass::ServiceRequest, MessageClass::ServiceReply]);
        let shards = builder.rng.in_range(1..=3) as u32;
        let (one, other) = if builder.rng.chance(500_000) { (G2, G3) } else { (G3, G2) };
        plan.administer((0..shards).map(|shard| move_shard(shard, one)).chain([QUERY_LATEST]))
            .sleep(ELECTION_TIMEOUT);
        // Skipping the first messages can shift the fault to the end of a migration: the last chunk
        // or the deletion. The rule lets later retries pass, so the shards still move.
        let messages = sent(Selector::All, Selector::All).of([class]).share(1_000_000);
        let messages = messages.skip(builder.rng.below(5) as u32);
        plan.act(messages.take(builder.rng.in_range(1..=4) as u32).hold(&name));
        let back = builder.rng.in_range(0..=2);
        for nth in 0..3 {
            let to = if nth % 2 == 0 { other } else { one };
            plan.administer((0..shards).map(|shard| move_shard(shard, to)));
            plan.sleep_millis(builder.rng.in_range(100..=1_200));
            if nth == back {
                plan.release(&name);
            }
        }
    }
    plan.await_clients();
    plan
}

/// Half of the shards alternate between two groups. In each round a leader crashes at some effect,
/// either in the receiving or in the sending group.
fn crashes(
    builder: &mut PlanBuilder,
    receiver: bool,
    points: &[(Effect, &str, CrashTiming, u64)],
) -> Plan {
    let mut plan = pair(builder, 4);
    for nth in 0..6 {
        let (from, to) = if nth % 2 == 0 { (G2, G3) } else { (G3, G2) };
        let (effect, on, edge, most) = *builder.rng.pick(points);
        let who = Selector::Group(if receiver { to } else { from }).and(Selector::Leader);
        let back_after = Some(SimDuration::millis(builder.rng.in_range(1..=800)));
        let (nth, power) = (builder.rng.in_range(1..=most) as u32, builder.rng.chance(500_000));
        plan.act(Action::CrashAt { who, effect, on: on.into(), nth, edge, power, back_after });
        plan.administer((0..5).map(|shard| move_shard(shard, to)).chain([QUERY_LATEST]));
        plan.sleep_millis(builder.rng.in_range(100..=1_500));
    }
    plan.await_clients();
    plan
}

fn receiver_crashes(builder: &mut PlanBuilder) -> Plan {
    // The configuration is written to the log first. The chunks of shards follow.
    let points = [
        (Effect::Write, "log", CrashTiming::Before, 12),
        (Effect::Sync, "log", CrashTiming::Before, 12),
        (Effect::Emit, "shard-installed", CrashTiming::Before, 4),
        (Effect::Emit, "shard-installed", CrashTiming::After, 4),
        (Effect::Call, "", CrashTiming::After, 8),
    ];
    crashes(builder, true, &points)
}

fn sender_crashes(builder: &mut PlanBuilder) -> Plan {
    let points = [
        (Effect::Emit, "shard-frozen", CrashTiming::After, 4),
        (Effect::Emit, "shard-deleted", CrashTiming::Before, 4),
        (Effect::Emit, "shard-deleted", CrashTiming::After, 4),
        (Effect::Reply, "", CrashTiming::Before, 12),
        (Effect::Reply, "", CrashTiming::After, 12),
    ];
    crashes(builder, false, &points)
}

/// Assigns each shard to the same group three times. Only the first assignment may move the shard.
/// No data may be lost.
fn to_its_owner(builder: &mut PlanBuilder) -> Plan {
    let mut plan = pair(builder, 3);
    let owner = |shard: u32| FIRST_GROUP + shard % 2;
    let all =
        |plan: &mut Plan| _ = plan.administer((0..10).map(|shard| move_shard(shard, owner(shard))));
    for _ in 0..3 {
        all(&mut plan);
        plan.sleep_millis(builder.rng.in_range(20..=600));
    }
    plan.administer([QUERY_LATEST]);
    // The second request finds the shard at its new owner, or on its way there.
    for shard in 0..5 {
        let to = FIRST_GROUP + (shard + 1) % 2;
        plan.administer([move_shard(shard, to), move_shard(shard, to)])
            .sleep_millis(builder.rng.in_range(0..=200));
    }
    plan.await_clients();
    let client = plan.clients.len() as u32 + 1;
    plan.clients.push(idle_client(Selector::All));
    for key in 0..KEYS {
        plan.invoke(client, KvOp::Get { key: format!("k{key}") });
    }
    plan.await_completed(client, KEYS as u32);
    plan
}

fn between_engines(builder: &mut PlanBuilder) -> Plan {
    let mut plan = two_groups::two_groups(builder, 3);
    (plan.knobs.engines, plan.knobs.snapshot_bytes) = (Engines::Alternating, Some(300));
    for (round, owner) in [two_groups::G3, two_groups::G2, two_groups::G3].into_iter().enumerate() {
        // Shards 1 and 2 stay, and cause checkpoints in both groups.
        for shard in [0, 1, 2].repeat(8) {
            plan.invoke(two_groups::WRITER, two_groups::put_in(shard, &format!("{round:100}")));
        }
        plan.await_done(two_groups::WRITER).assign(0, owner).sleep_millis(1_000);
    }
    plan.invoke(two_groups::READER, two_groups::get_in(0)).await_done(two_groups::READER);
    plan
}
