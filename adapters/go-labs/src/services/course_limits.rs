//! The limits on time and memory in the course's tests of services.
//!
//! Our Rust labs lack these scenarios. There, a lost call takes as long as its caller chooses, and
//! all nodes share one allocator.

use super::targeted::cluster;
use crate::checkout::GoCheckout;
use crate::labs::Design;
use Selector::{All, Group, Leader};
use SingleKvOp::{ExpectMemoryGrowth, Key, MeasureMemory, NewClerk};
use serde::Serialize;
use serde_json::{Value, json};
use sim::plan::{Condition, OnTimeout, Step};
use sim::prelude::*;
use tester::workload::{KeyOp, custom};
use tester::{CounterOp, KEY_GROUP, KeyGroup, ShardOp, SingleKvOp};

pub(super) fn of_part(part: &str, checkout: &GoCheckout) -> Vec<Scenario> {
    match (part, checkout.design) {
        ("2", Design::Until2024) => vec![SMALL_RECORDS, OLD_VALUES],
        ("2", _) if checkout.allows_clerk_records => vec![SMALL_RECORDS],
        ("2", _) => vec![NO_RECORDS],
        ("4A", _) if checkout.kills_rsm => vec![MINORITY_WAITS, KILL],
        ("4A", _) => vec![MINORITY_WAITS],
        ("4B", _) => vec![AFTER_HEAL],
        ("5A", Design::Since2025) => vec![READ_SPEED],
        ("5B", Design::Since2025) => vec![AFTER_RESTART],
        _ => Vec::new(),
    }
}

const SMALL_RECORDS: Scenario = Scenario::course(
    "2-memory-per-clerk",
    "Many clerks put once each; the server may keep 200 bytes for each of them.",
    |builder| memory_per_clerk(builder, 200),
);
const NO_RECORDS: Scenario = Scenario::course(
    "2-memory-per-clerk",
    "Many clerks put once each; the server may keep 10 bytes for each of them.",
    |builder| memory_per_clerk(builder, 10),
);
const OLD_VALUES: Scenario = Scenario::course(
    "2-memory-of-values",
    "Clerks read, replace and extend large values; the server must not keep the old ones.",
    memory_of_values,
);
const MINORITY_WAITS: Scenario = Scenario::course(
    "4a-minority-waits",
    "Calls must wait at a leader that is cut off, and return within a second when it is back.",
    minority_waits,
);
const KILL: Scenario =
    Scenario::course("4a-kill", "Raft is killed while calls wait; they must return.", kill);
const AFTER_HEAL: Scenario = Scenario::course(
    "4b-put-after-heal",
    "A put waits at a leader that is cut off; it must end within four seconds when that is back.",
    put_after_heal,
);
const READ_SPEED: Scenario = Scenario::course(
    "5a-read-speed",
    "A clerk reads from three groups, and then from two; a get may take 40 ms, and then 80.",
    read_speed,
);
const AFTER_RESTART: Scenario = Scenario::course(
    "5b-change-after-restart",
    "A group is down during a change; that must end within two seconds after the restart.",
    change_after_restart,
);

/// The number of clerks over which the memory of a server is averaged.
const CLERKS: u64 = 200;
const SECOND: SimDuration = SimDuration::secs(1);

/// Makes a client execute operations, and waits for all that it has got so far.
fn run<T: Serialize>(plan: &mut Plan, client: u32, ops: impl IntoIterator<Item = T>) -> &mut Plan {
    ops.into_iter().for_each(|op| _ = plan.invoke(client, custom(&op)));
    await_client(plan, client, super::plans::TEST_LIMIT)
}

fn await_client(plan: &mut Plan, client: u32, within: SimDuration) -> &mut Plan {
    let is_own =
        |it: &&Step| matches!(it, Step::Do(Action::Invoke { client: to, .. }) if *to == client);
    let count = plan.script.iter().filter(is_own).count() as u32;
    let condition = Condition::Completed { client, count };
    plan.then(Step::Await { condition, within, on_timeout: OnTimeout::Violation })
}

fn single_server(builder: &mut PlanBuilder) -> Plan {
    cluster(builder, KeyGroup::ALONE, 2).with(|it| it.servers = 1)
}

fn fill(bytes: u32) -> SingleKvOp {
    Key(KeyOp::Fill("k".into(), bytes))
}

fn get() -> SingleKvOp {
    Key(KeyOp::Get("k".into()))
}

/// A clerk may tell the server in the background that it has its reply.
fn expect_growth(plan: &mut Plan, at_most: u64) {
    run(plan.sleep(SECOND), 1, [ExpectMemoryGrowth(at_most), MeasureMemory]);
}

fn memory_per_clerk(builder: &mut PlanBuilder, bytes: u64) -> Plan {
    let mut plan = single_server(builder);
    run(&mut plan, 1, [fill(1_000), MeasureMemory]);
    run(&mut plan, 1, (0..CLERKS).flat_map(|_| [NewClerk, fill(1_000)]));
    expect_growth(&mut plan, CLERKS * bytes);
    plan
}

fn memory_of_values(builder: &mut PlanBuilder) -> Plan {
    const LARGE: u32 = 50_000;
    let mut plan = single_server(builder);
    run(&mut plan, 1, [fill(0), MeasureMemory]);
    run(&mut plan, 1, (0..CLERKS).flat_map(|_| [NewClerk, get()]));
    expect_growth(&mut plan, CLERKS * 10);
    // One client replaces a value that both have read, and then one that the other has put.
    run(&mut plan, 1, [fill(LARGE), get()]);
    run(&mut plan, 2, [get()]);
    expect_growth(run(&mut plan, 1, [fill(0)]), (LARGE / 2).into());
    run(&mut plan, 2, [fill(LARGE)]);
    expect_growth(run(&mut plan, 1, [fill(0)]), (LARGE / 2).into());
    run(&mut plan, 1, [fill(LARGE)]);
    run(&mut plan, 1, vec![KeyOp::Update("k".into()); 10]);
    expect_growth(&mut plan, (3 * LARGE).into());
    plan
}

/// A counter whose leader, `$old`, is cut off and has calls waiting.
fn waiting_calls(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, KeyGroup::ALONE, 1);
    run(&mut plan, 1, [CounterOp::Increment(1), CounterOp::ExpectReplicas(3)]);
    plan.bind("old", Leader).disconnect(Selector::bound("old"));
    run(&mut plan, 1, [CounterOp::OfferToLeaders(20)]);
    plan
}

fn minority_waits(builder: &mut PlanBuilder) -> Plan {
    let mut plan = waiting_calls(builder);
    plan.wait_leader(Selector::bound("old").not()).sleep(SECOND);
    // As in the course, only the calls under test wait at the old leader.
    plan.act(Action::CutClient { client: 1, from: Selector::bound("old") });
    run(&mut plan, 1, [CounterOp::ExpectWaiting, CounterOp::Increment(1)]).connect(All);
    run(&mut plan, 1, [CounterOp::ExpectReturns(SECOND)]);
    plan
}

fn kill(builder: &mut PlanBuilder) -> Plan {
    let mut plan = waiting_calls(builder);
    plan.disconnect(All).sleep(SimDuration::millis(20));
    run(&mut plan, 1, [CounterOp::Kill, CounterOp::ExpectReturns(SimDuration::secs(11))]);
    plan.crash(All).restart(All).connect(All);
    plan
}

/// The script waits for no client during the partition, so no call fails before its handler ends.
fn put_after_heal(builder: &mut PlanBuilder) -> Plan {
    let (mut plan, old) = (cluster(builder, KeyGroup::ALONE, 2), Selector::bound("old"));
    run(&mut plan, 1, [KeyOp::Update("k".into())]).bind("old", Leader).disconnect(old.clone());
    plan.invoke(1, custom(&KeyOp::Put("k".into())));
    plan.act(Action::CutClient { client: 2, from: old.clone() }).wait_leader(old.not());
    (0..3).for_each(|_| _ = plan.invoke(2, custom(&KeyOp::Update("other".into()))));
    plan.sleep(SimDuration::secs(2)).act(Action::Heal);
    await_client(&mut plan, 1, SimDuration::secs(4));
    plan
}

fn control(job: &str, group: u32) -> Value {
    json!({"control": {"job": {job: group}}})
}

/// Twelve keys in the groups from 2 to `last`.
fn sharded(builder: &mut PlanBuilder, last: u32) -> Plan {
    let mut plan = cluster(builder, KEY_GROUP, 1).with(|it| it.groups = last);
    let joins = (3..=last).map(|group| control("join", group));
    run(&mut plan, 1, [json!(ShardOp::WriteShards { bytes: 0 })].into_iter().chain(joins));
    plan
}

/// The course requires 100 gets in four seconds, and about 24 in two while other groups are down.
fn read_speed(builder: &mut PlanBuilder) -> Plan {
    let mut plan = sharded(builder, 4);
    let read = |except: &[u32]| ShardOp::ReadShards { except: except.into() };
    run(&mut plan, 1, [read(&[])]);
    (0..8).for_each(|_| _ = plan.invoke(1, custom(&read(&[]))));
    await_client(&mut plan, 1, SimDuration::secs(4)).crash(Group(3));
    (0..3).for_each(|_| _ = plan.invoke(1, custom(&read(&[3]))));
    await_client(&mut plan, 1, SimDuration::secs(2));
    plan
}

fn change_after_restart(builder: &mut PlanBuilder) -> Plan {
    let mut plan = sharded(builder, 3);
    plan.crash(Group(3)).invoke(1, custom(&control("leave", 2))).sleep(SimDuration::secs(2));
    // The course allows two seconds, on a network without delays.
    await_client(plan.restart(Group(3)), 1, SimDuration::millis(2_300));
    plan
}
