//! Targeted scenarios for planted bugs in a shard controller: short schedules in which a client or
//! another server observes the bug.

use super::{AdministratorSteps, QUERY_LATEST, join, leave, move_shard, query};
use labrpc::sim::SimDuration;
use sim_model::kit::Scenario;
use sim_model::kit::builder::PlanBuilder;
use sim_model::kit::dsl::{ScriptSteps, controlled_cluster, idle_client, s, servers};
use sim_model::plan::{Plan, Selector};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::targeted(
        "master-groups-come-and-go",
        "Groups join and leave; each configuration must be balanced and move as few shards as possible.",
        come_and_go,
    ),
    Scenario::targeted(
        "master-a-move-stays",
        "A shard is moved; the next configurations must assign it to its new owner.",
        a_move,
    ),
    Scenario::targeted(
        "master-a-group-joins-twice",
        "A group joins again; the configuration must not change.",
        joins_twice,
    ),
    Scenario::targeted(
        "master-old-configurations",
        "Clients read old configurations after each change; the old ones must stay the same.",
        old_ones,
    ),
    Scenario::targeted(
        "master-query-at-a-deposed-leader",
        "A client queries a deposed leader; the client must not get an outdated configuration as the latest.",
        deposed,
    ),
];

fn cluster(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.clients = vec![idle_client(Selector::All)];
    plan.elect(1);
    plan
}

fn come_and_go(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder);
    plan.administer([
        join(&[1]),
        QUERY_LATEST,
        join(&[2]),
        QUERY_LATEST,
        join(&[3]),
        QUERY_LATEST,
        join(&[4, 5]),
        QUERY_LATEST,
    ]);
    plan.administer([
        leave(&[2]),
        QUERY_LATEST,
        join(&[6]),
        QUERY_LATEST,
        leave(&[1, 3]),
        QUERY_LATEST,
    ]);
    plan.await_completed(1, 14);
    plan
}

fn a_move(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder);
    plan.administer([
        join(&[1, 2]),
        QUERY_LATEST,
        move_shard(0, 1),
        QUERY_LATEST,
        move_shard(0, 2),
        QUERY_LATEST,
        move_shard(1, 2),
        QUERY_LATEST,
    ]);
    plan.await_completed(1, 8);
    plan
}

fn joins_twice(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder);
    plan.administer([join(&[1]), join(&[2]), QUERY_LATEST, join(&[2]), QUERY_LATEST]);
    plan.await_completed(1, 5);
    plan
}

fn old_ones(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder);
    plan.administer([join(&[1])])
        .administer((0..2).map(query))
        .administer([join(&[2])])
        .administer((0..3).map(query));
    plan.administer([join(&[3])])
        .administer((0..4).map(query))
        .administer([move_shard(0, 2), leave(&[1])])
        .administer((0..6).map(query));
    plan.await_completed(1, 20);
    plan
}

fn deposed(builder: &mut PlanBuilder) -> Plan {
    let mut plan = controlled_cluster(builder, 3);
    plan.clients = vec![idle_client(s(1)), idle_client(servers([2, 3]))];
    plan.elect(1).administer([join(&[1])]);
    plan.await_completed(1, 1);
    plan.disconnect(s(1)).elect(2).invoke(2, join(&[2]));
    plan.await_completed(2, 1);
    plan.administer([QUERY_LATEST]).sleep(SimDuration::secs(1)).connect(s(1));
    plan.await_completed(1, 2);
    plan
}
