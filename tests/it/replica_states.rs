//! The state that a correct server shows is equal wherever a report may compare it.

use labrpc::inspection::StateOrigin;
use shardlab::suites::{kvraft, shardkv, shardmaster};
use sim::runner::{Record, run_plan};
use sim::timeline::replicas::{ReplicaState, StateDifference};

#[test]
fn correct_servers_show_no_difference_in_or_after_a_snapshot() {
    for (suite, name) in
        [(kvraft(), "kv-swarm"), (shardmaster(), "master-swarm"), (shardkv(), "shard-swarm")]
    {
        let mut compared = 0;
        for seed in sim::testing::seeds_or(6) {
            let plan = suite.plan(suite.scenario(name).unwrap(), seed, None);
            let record = |record| run_plan(&suite.system, &plan, record).recording.unwrap();
            let marks = record(Record::Everything).marks;
            let state = |position: usize| {
                let (event, mark) = marks[position];
                let mut fields =
                    record(Record::AtMark(position)).inspection.unwrap().fields.clone();
                fields.retain(|it| it.node == mark.node);
                assert_eq!(fields.len(), 2, "{name} {seed}: {mark:?}");
                ReplicaState { event, mark, fields }
            };
            let place = |at: usize| (plan.group_of(marks[at].1.node), marks[at].1.index);
            for origin in [StateOrigin::NewSnapshot, StateOrigin::Snapshot] {
                let Some(later) = marks.iter().rposition(|it| it.1.origin == origin) else {
                    continue;
                };
                let Some(first) = (0..later).find(|at| place(*at) == place(later)) else {
                    continue;
                };
                assert_eq!(
                    StateDifference::between(&state(first), &state(later)),
                    None,
                    "{name} {seed}"
                );
                compared += 1;
            }
        }
        assert!(compared > 2, "{name}: {compared}");
    }
}
