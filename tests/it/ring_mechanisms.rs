//! Each mechanism of the ring does its own work. The checks of a run cannot see that, because
//! anti-entropy makes up for the others.

use labrpc::sim::SimDuration;
use sim::plan::MessageClass::{AntiEntropy, ReadRepair, Replicate};
use sim::plan::{Action, KvOp, MessageClass, Plan, Selector, Step};
use sim::runner::{Record, run_plan};
use sim::scenario::dsl::{idle_client, s};
use sim_model::kit::bounds::BoundSteps;
use std::ops::RangeInclusive;

/// Three servers that know each other, so each is a home of each key. The client contacts S1.
fn ring() -> Plan {
    let mut plan = Plan::new("custom", 1, 3);
    plan.suite = "ring".into();
    plan.clients.push(idle_client(s(1)));
    plan.sleep(SimDuration::secs(2));
    plan
}

fn put() -> KvOp {
    KvOp::Put { key: "k".into(), value: "v".into() }
}

/// Expects this many messages of a class in the next three seconds.
fn expect(plan: &mut Plan, class: MessageClass, count: RangeInclusive<u64>) {
    plan.act(Action::Count("now".into())).sleep(SimDuration::secs(3)).then(Step::ExpectCount {
        since: "now".into(),
        classes: vec![class],
        at_least: Some(*count.start()),
        at_most: Some(*count.end()),
        bytes: None,
    });
}

fn passes(plan: &Plan) {
    assert_eq!(plan.check(), Ok(()));
    assert_eq!(run_plan(&shardlab::suites::ring().system, plan, Record::Nothing).violation(), None);
}

#[test]
fn a_read_repairs_only_the_home_that_is_behind() {
    let mut plan = ring();
    plan.lose("trees", AntiEntropy, Selector::All, Selector::All);
    plan.lose("write", Replicate, s(1), s(3)).invoke(1, put()).sleep(SimDuration::secs(1));
    for repairs in [1..=1, 0..=0] {
        expect(plan.invoke(1, KvOp::Get { key: "k".into() }), ReadRepair, repairs);
    }
    passes(&plan);
}

/// Two homes, every 100 ms, for one second.
#[test]
fn a_coordinator_repeats_a_write_at_intervals_until_its_timeout() {
    let mut plan = ring();
    plan.lose("write", Replicate, s(1), Selector::All);
    expect(plan.invoke(1, put()), Replicate, 18..=22);
    passes(&plan);
}

#[test]
fn a_node_compares_its_keys_only_with_members_that_seem_alive() {
    let mut plan = ring();
    expect(plan.invoke(1, put()), AntiEntropy, 10..=100);
    expect(plan.crash(s(1).not()).sleep(SimDuration::secs(6)), AntiEntropy, 0..=0);
    passes(&plan);
}

/// S1 hands off its last key while the others copy theirs for the move of S2.
#[test]
fn a_move_copies_nothing_again_when_an_earlier_mover_has_left() {
    let mut plan = ring();
    plan.servers = 5;
    plan.knobs.ring.round_bytes = 200;
    for nth in 0..30 {
        plan.invoke(1, KvOp::Put { key: format!("k{nth}"), value: "v".into() });
    }
    plan.sleep(SimDuration::secs(2)).start_count();
    for server in [1, 2] {
        plan.invoke(1, KvOp::SetVirtualNodes { server, count: 0, range: None });
    }
    plan.sleep(SimDuration::secs(30)).expect_sent(MessageClass::Handoff, 120..=145);
    passes(&plan);
}
