//! Targeted scenarios for planted bugs in a sharded store: short schedules in which each bug causes
//! damage.
//!
//! The knobs keep their defaults, and groups elect leaders and migrate shards as usual.

use super::store::{G2, G3, KEYS};
use super::{AdministratorSteps, QUERY_LATEST, join, leave, move_shard};
use crate::kv::load::{Load, Mix};
use crate::messages::sent;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::{ELECTION_TIMEOUT, PlanBuilder};
use sim_model::kit::dsl::idle_client;
use sim_model::kit::{Requirement, Scenario};
use sim_model::plan::{
    Action, Client, KvOp, Plan, PlannedOp, PlannedTtl, RuleAction, Selector, Trigger, TriggerEvent,
};
use sim_model::system::MessageClass;

pub const SCENARIOS: &[Scenario] = &[
    Scenario::targeted(
        "shard-moves-under-load",
        "Shards move twice while clients write; no write may be lost.",
        moves,
    ),
    Scenario::targeted(
        "shard-asked-for-too-early",
        "A group is asked for a shard that it still owns; it must first apply the new configuration.",
        too_early,
    ),
    Scenario::targeted(
        "shard-exchanged-at-once",
        "Two groups exchange shards before the previous exchange is complete; no data may be lost.",
        exchange,
    ),
    Scenario::targeted(
        "shard-configurations-missed",
        "A group is down during three configuration changes; it must apply all of them in order.",
        missed,
    ),
    Scenario::targeted(
        "shard-restart-while-it-waits",
        "A group restarts while it waits for shards from a stopped group; the restarted group must still receive them.",
        restart_while_waiting,
    ),
    Scenario::targeted(
        "shard-write-behind-a-configuration",
        "Writes follow the log entry that takes their shard away; the group must reject them.",
        write_after_configuration,
    ),
    Scenario::targeted(
        "shard-back-before-the-deletion",
        "A delayed request to delete a shard arrives after the shard has returned; the data must stay.",
        back_again,
    ),
    Scenario::targeted(
        "shard-source-stops-before-the-deletion",
        "A group crashes when its shard has arrived at another group; the crashed group must delete its copy after the restart.",
        source_stops,
    ),
    Scenario::targeted(
        "shard-scan-while-a-shard-is-missing",
        "A client scans all keys while a group waits for its shards; no key may be missing.",
        scan_while_missing,
    ),
    Scenario::targeted(
        "shard-group-that-never-joins",
        "The configuration changes while one group has no shards; this group must adopt every configuration too.",
        never_joins,
    ),
    Scenario::targeted(
        "shard-append-through-two-clerks",
        "A client sends each append through two clerks; the append must take effect once.",
        repeated_appends,
    ),
    Scenario::targeted(
        "shard-expiry-while-shards-move",
        "All shards move while their keys have a time to live; the keys must expire at the new owner.",
        expiring_keys_move,
    )
    .requires(&[Requirement::RequestKinds, Requirement::Transactions]),
    Scenario::targeted(
        "shard-watch-while-shards-move",
        "A shard moves away and back between the requests of a watcher; the watcher must receive each change once.",
        watched_shard_moves,
    )
    .requires(&[Requirement::RequestKinds, Requirement::Transactions]),
];

/// Returns a plan with a controller and `groups` groups. The first group owns all shards. Client 1
/// administers the controller, and client 2 has written every key.
fn filled_cluster(builder: &mut PlanBuilder, groups: u32) -> Plan {
    let mut plan = builder.plan(3);
    plan.groups = groups + 1;
    plan.clients = vec![idle_client(Selector::All), idle_client(Selector::All)];
    plan.sleep(ELECTION_TIMEOUT).administer([join(&[G2])]).sleep(ELECTION_TIMEOUT);
    for key in 0..KEYS {
        plan.invoke(2, KvOp::Put { key: format!("k{key}"), value: "0;".into() });
    }
    plan.await_completed(2, KEYS as u32);
    plan
}

/// Client 2 reads every key, and the script waits for these reads. `so_far` is the number of
/// operations that client 2 has already completed.
fn reads(plan: &mut Plan, so_far: u32) {
    for key in 0..KEYS {
        plan.invoke(2, KvOp::Get { key: format!("k{key}") });
    }
    plan.await_completed(2, so_far + KEYS as u32);
}

fn moves(builder: &mut PlanBuilder) -> Plan {
    let mut plan = filled_cluster(builder, 2);
    let mix = Mix { append: 700, put: 0, cas: 0, delete: 0, scan: 0 };
    let load = Load {
        keys: KEYS,
        mix,
        pause: SimDuration::millis(10),
        replica_reads: Some(0),
        ..Load::of(4, 300)
    };
    let clients = load.clients(builder, 3);
    plan.clients
        .extend(clients.into_iter().map(|client| Client { from: SimDuration::secs(3), ..client }));
    plan.administer([join(&[G3]), QUERY_LATEST])
        .sleep(SimDuration::secs(1))
        .administer([leave(&[G2])])
        .sleep(SimDuration::secs(1));
    plan.administer([join(&[G2]), QUERY_LATEST]).sleep(SimDuration::secs(1));
    plan.await_clients();
    reads(&mut plan, KEYS as u32);
    plan
}

/// The first group cannot fetch configurations from the controller, but the second group can.
fn too_early(builder: &mut PlanBuilder) -> Plan {
    let mut plan = filled_cluster(builder, 2);
    plan.split(Selector::Group(G2), Selector::Group(1))
        .administer([join(&[G3]), QUERY_LATEST])
        .sleep(SimDuration::secs(1))
        .act(Action::Heal);
    plan.sleep(SimDuration::secs(2));
    reads(&mut plan, KEYS as u32);
    plan
}

fn exchange(builder: &mut PlanBuilder) -> Plan {
    let mut plan = filled_cluster(builder, 2);
    plan.administer([join(&[G3])]).sleep(ELECTION_TIMEOUT);
    for nth in 0..20 {
        let (one, other) = if nth % 2 == 0 { (G2, G3) } else { (G3, G2) };
        plan.administer(
            (0..5).flat_map(|shard| [move_shard(shard, one), move_shard(shard + 5, other)]),
        )
        .sleep_millis(50);
    }
    plan.sleep(SimDuration::secs(3));
    plan
}

fn missed(builder: &mut PlanBuilder) -> Plan {
    let mut plan = filled_cluster(builder, 2);
    plan.power_off(Selector::Group(G3));
    plan.administer([join(&[G3]), move_shard(0, G2), move_shard(9, G3)])
        .sleep(ELECTION_TIMEOUT)
        .restart(Selector::Group(G3));
    plan.sleep(SimDuration::secs(3));
    reads(&mut plan, KEYS as u32);
    plan
}

fn restart_while_waiting(builder: &mut PlanBuilder) -> Plan {
    let mut plan = filled_cluster(builder, 2);
    plan.power_off(Selector::Group(G2));
    plan.administer([join(&[G3])]).sleep(SimDuration::secs(2));
    plan.power_off(Selector::Group(G3));
    plan.sleep_millis(300)
        .restart(Selector::Group(G3))
        .sleep(ELECTION_TIMEOUT)
        .restart(Selector::Group(G2))
        .sleep(ELECTION_TIMEOUT);
    plan
}

fn write_after_configuration(builder: &mut PlanBuilder) -> Plan {
    let mut plan = filled_cluster(builder, 2);
    let first = plan.clients.len() as u32 + 1;
    plan.clients.extend((0..KEYS).map(|_| idle_client(Selector::All)));
    // After these writes, every client knows the configuration and has a session.
    for (client, key) in (first..).zip(0..KEYS) {
        plan.invoke(client, KvOp::Append { key: format!("k{key}"), value: "1;".into() });
    }
    for client in first..first + KEYS as u32 {
        plan.await_completed(client, 1);
    }
    plan.hold(
        "acknowledgements",
        MessageClass::AppendReply,
        Selector::Group(G2),
        Selector::Group(G2),
    )
    .administer([join(&[G3])]);
    plan.sleep_millis(250);
    for (client, key) in (first..).zip(0..KEYS) {
        plan.invoke(client, KvOp::Append { key: format!("k{key}"), value: "2;".into() });
    }
    plan.sleep_millis(20).release("acknowledgements").sleep(SimDuration::secs(2));
    reads(&mut plan, KEYS as u32);
    plan
}

fn back_again(builder: &mut PlanBuilder) -> Plan {
    let mut plan = filled_cluster(builder, 2);
    plan.administer([join(&[G3])]).sleep(ELECTION_TIMEOUT);
    let again = RuleAction::Duplicate(DurationRange::millis(2_500, 3_000));
    plan.act(sent(Selector::Group(G3), Selector::Group(G2)).rule("twice", again));
    plan.administer((0..10).map(|shard| move_shard(shard, G3)))
        .sleep(SimDuration::secs(1))
        .remove_rule("twice");
    plan.administer((0..10).map(|shard| move_shard(shard, G2))).sleep(SimDuration::secs(4));
    reads(&mut plan, KEYS as u32);
    plan
}

/// The first group crashes as soon as the second group has a shard, and misses the request to
/// delete its copy.
fn source_stops(builder: &mut PlanBuilder) -> Plan {
    let mut plan = filled_cluster(builder, 2);
    // Longer than a group waits for the reply to one request.
    let down = DurationRange::exactly(SimDuration::secs(3));
    let stop = [
        (DurationRange::ZERO, Action::Crash { who: Selector::Group(G2), power: false }),
        (down, Action::Restart(Selector::Group(G2))),
    ];
    plan.triggers =
        vec![Trigger { take: Some(1), ..Trigger::on(TriggerEvent::ShardInstalled, stop) }];
    plan.administer([join(&[G3])]).sleep(SimDuration::secs(15));
    reads(&mut plan, KEYS as u32);
    plan
}

/// The second group adopts the configuration, but cannot fetch its shards until the network heals.
fn scan_while_missing(builder: &mut PlanBuilder) -> Plan {
    let mut plan = filled_cluster(builder, 2);
    plan.split(Selector::Group(G2), Selector::Group(G3))
        .administer([join(&[G3]), QUERY_LATEST])
        .sleep(SimDuration::secs(1))
        .invoke(2, KvOp::Scan { prefix: "k".into(), limit: 100 });
    plan.sleep(SimDuration::secs(1)).act(Action::Heal);
    plan.await_completed(2, KEYS as u32 + 1);
    plan
}

/// The second group runs but never joins. The last configuration assigns a shard to its current
/// owner, so nothing moves.
fn never_joins(builder: &mut PlanBuilder) -> Plan {
    let mut plan = filled_cluster(builder, 2);
    plan.administer([move_shard(0, G2), QUERY_LATEST]).sleep(ELECTION_TIMEOUT);
    plan
}

fn repeated_appends(builder: &mut PlanBuilder) -> Plan {
    let mut plan = filled_cluster(builder, 1);
    for key in 0..KEYS {
        plan.invoke(2, KvOp::AppendTwice { key: format!("k{key}"), value: "1;".into() });
    }
    plan.await_completed(2, 2 * KEYS as u32);
    reads(&mut plan, 2 * KEYS as u32);
    plan
}

fn expiring_keys_move(builder: &mut PlanBuilder) -> Plan {
    let mut plan = filled_cluster(builder, 2);
    let keys = ["k0", "k1", "k2"];
    for key in keys {
        plan.invoke(2, KvOp::txn([PlannedOp::set(key, "1;", PlannedTtl::millis(4_000))]));
    }
    plan.await_completed(2, KEYS as u32 + 3);
    plan.administer([join(&[G3]), leave(&[G2])]).sleep(SimDuration::secs(2));
    for key in keys {
        plan.invoke(2, KvOp::txn([PlannedOp::get(key)]));
    }
    plan.await_completed(2, KEYS as u32 + 6);
    plan
}

fn watched_shard_moves(builder: &mut PlanBuilder) -> Plan {
    let mut plan = filled_cluster(builder, 2);
    plan.knobs.change_log_bytes = 1_000;
    plan.invoke(2, KvOp::watch("k0"));
    for (round, (from, to)) in (1..).zip([(G2, G3), (G3, G2)]) {
        plan.invoke(2, KvOp::Append { key: "k0".into(), value: format!("{round};") });
        plan.await_completed(2, KEYS as u32 + 2 * round);
        plan.administer([join(&[to]), leave(&[from])]).sleep(SimDuration::secs(2));
        plan.invoke(2, KvOp::watch("k0"));
    }
    plan.await_completed(2, KEYS as u32 + 5);
    plan
}
