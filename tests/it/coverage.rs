//! The marks of pairs and of runs without work count what has happened, and the swarms leave
//! neither to chance.

use labrpc::sim::{DurationRange, SimDuration};
use sim::oracle::MARKS;
use sim::oracle::pairs::{Activity, IDLE_RUN, Strike, mark_of_pair};
use sim::plan::{Action, Client, KvOp, Op, Plan, Selector, Trigger, TriggerEvent};
use sim::runner::{Record, run_plan};
use sim::scenario::{Suite, swarm};

fn marks(suite: &Suite, plan: &Plan) -> Vec<u32> {
    assert_eq!(plan.check(), Ok(()));
    let report = run_plan(&suite.system, plan, Record::Nothing);
    assert_eq!(report.violation(), None, "{}, seed {}", plan.scenario, plan.seed);
    report.marks
}

/// The first candidate loses its power after this delay.
fn candidate_loses_power(millis: u64) -> Plan {
    let mut plan = Plan::new("custom", 1, 3);
    let crash = Action::Crash { who: Selector::bound("it"), power: true };
    let then = [(DurationRange::millis(millis, millis), crash)];
    plan.triggers.push(Trigger { take: Some(1), ..Trigger::on(TriggerEvent::Candidate, then) });
    plan.sleep(SimDuration::secs(2));
    plan
}

#[test]
fn a_pair_counts_only_a_fault_during_its_activity() {
    let pairs = |plan: &Plan| {
        let marks = marks(&shardlab::suites::raft(), plan);
        Vec::from_iter((mark_of_pair(0, 0)..MARKS.len()).filter(|mark| marks[*mark] > 0))
    };
    let pair = mark_of_pair(Activity::Election as usize, Strike::PowerFailure as usize);
    assert_eq!(MARKS[pair], "power failure during an election");
    assert_eq!(pairs(&candidate_loses_power(1)), [pair]);
    assert_eq!(pairs(&candidate_loses_power(50)), [0; 0]);
    assert_eq!(pairs(candidate_loses_power(1).set("triggers_from_millis", 1_500)), [0; 0]);
}

#[test]
fn a_sharded_store_without_groups_does_no_real_work() {
    let mut plan = Plan::new("custom", 1, 3);
    plan.suite = "shardkv".into();
    plan.groups = 2;
    let get = Op::Kv { after: SimDuration::ZERO, op: KvOp::Get { key: "k".into() } };
    let client = |ops| Client { talks_to: Selector::All, from: SimDuration::ZERO, ops };
    plan.clients = vec![client(Vec::new()), client(vec![get; 10])];
    plan.invoke(1, KvOp::Config { num: None }).sleep(SimDuration::secs(4));
    assert_eq!(marks(&shardlab::suites::shardkv(), &plan)[IDLE_RUN], 1);
    plan.invoke_at(SimDuration::ZERO, KvOp::Join { groups: vec![2] });
    assert_eq!(marks(&shardlab::suites::shardkv(), &plan)[IDLE_RUN], 0);
}

#[test]
fn the_swarm_of_the_sharded_store_adopts_a_configuration_in_each_run() {
    let suite = shardlab::suites::shardkv();
    for seed in 0..40 {
        let plan = suite.plan(suite.scenario("shard-swarm").unwrap(), seed, None);
        assert!(!run_plan(&suite.system, &plan, Record::Nothing).shards.is_empty(), "seed {seed}");
    }
}

#[test]
fn the_swarms_reach_every_pair() {
    use shardlab::suites::{ring, shardkv, shardmaster};
    let mut missing = Vec::from_iter(mark_of_pair(0, 0)..MARKS.len());
    let (shards, ring, master) = (shardkv(), ring(), shardmaster());
    for seed in 0..100 {
        let focus = |suite, name| (suite, swarm::single_feature(suite, name, seed).unwrap());
        let plain = master.plan(master.scenario("master-swarm").unwrap(), seed, None);
        let focused =
            [focus(&shards, "pairs"), focus(&ring, "pairs"), focus(&master, "replacements")];
        for (suite, plan) in focused.into_iter().chain([(&master, plain)]) {
            let marks = marks(suite, &plan);
            missing.retain(|mark| marks[*mark] == 0);
        }
        if missing.is_empty() {
            return;
        }
    }
    assert_eq!(Vec::from_iter(missing.iter().map(|mark| MARKS[*mark])), [""; 0]);
}
