//! Pipelines of Redis and memcached in the simulator, and the knobs of real nodes in the swarms.

use labrpc::sim::SimDuration;
use serde_json::{Value, json};
use shardlab::suites::{kvraft, shardkv};
use sim::PlannedCall;
use sim::plan::{KvOp, Plan, ReadMode, Selector};
use sim::runner::Record;
use sim::scenario::Origin;
use sim::testing::execute_plan;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::dsl::ScriptSteps;
use std::iter;

/// The check that fails if one client sends a pipeline 8 times, in different pieces.
fn failed_check(via: &str, steps: &Value, bug: Option<&str>) -> Option<String> {
    let mut plan = Plan::new("pipelines", 1, 1);
    (plan.groups, plan.bug) = (2, bug.map(String::from));
    plan.clients = vec![sim_model::kit::dsl::idle_client(Selector::All)];
    plan.sleep(SimDuration::secs(2)).invoke(1, KvOp::Join { groups: vec![2] });
    for _ in 0..8 {
        plan.invoke(1, KvOp::Custom(json!({ "pipeline": { "via": via, "steps": steps } })));
    }
    plan.await_done(1).expect_failures(0);
    let report = execute_plan(&shardkv().system, &plan, Record::Nothing);
    report.violation().map(|violation| violation.check.to_string())
}

/// `a` and `b` are in different shards.
#[test]
fn a_pipeline_passes_unless_its_bug_is_planted() {
    let set = |key| json!({ "key": key, "do": { "set": { "value": key } } });
    let get = json!({ "op": { "key": "a", "do": "read", "get": true } });
    let add = json!({ "op": { "key": "a", "do": { "append": "x" } } });
    let (put, exec) = (json!({ "op": set("a") }), json!({ "exec": [set("a")] }));
    let watch = |keys: &[&str]| json!({ "watch": keys });
    let fill = json!({ "mset": { "keys": ["a", "b", "c"], "value": "v" } });
    let scan = json!({ "scan": { "prefix": "", "suffix": "c", "count": 1 } });
    for (bug, steps) in [
        ("reply-overtakes-pipeline", json!([put, { "echo": "e" }])),
        ("partial-request-forgotten", json!([put])),
        ("pipeline-submitted-at-once", json!([put, { "mget": ["a", "b"] }])),
        ("watch-forgets-earlier-keys", json!([watch(&["a"]), put, watch(&["{a}x"]), exec])),
        ("discard-keeps-watch", json!([watch(&["a"]), { "discard": [set("a")] }, put, exec])),
        (
            "failed-watch-ignored",
            Value::from_iter(iter::repeat_n(watch(&["a", "b"]), 9).chain([exec])),
        ),
        ("scan-ends-without-match", json!([fill, scan])),
        ("memcached-replies-reversed", json!([put, get])),
        ("batch-reads-old-state", json!([add, get])),
    ] {
        let via = if bug.starts_with("memcached") { "memcached" } else { "redis" };
        assert_eq!(failed_check(via, &steps, None), None, "{steps}");
        if cfg!(feature = "zoo") {
            let check = if bug.starts_with("batch") { "reply-matches-log" } else { "protocol" };
            assert_eq!(failed_check(via, &steps, Some(bug)).as_deref(), Some(check), "{bug}");
        }
    }
}

#[test]
fn a_pipeline_that_no_connection_would_accept_is_refused() {
    for (steps, error) in [
        (json!([]), "0 steps"),
        (json!([{ "watch": [] }]), "0 keys in a step"),
        (json!([{ "scan": { "prefix": "", "suffix": "", "count": 0 } }]), "0 keys in a page"),
        (json!([{ "mget": ["k".repeat(251)] }]), "251 bytes in a text"),
    ] {
        let call = json!({ "pipeline": { "via": "redis", "steps": steps } });
        assert!(PlannedCall::parse(&call).unwrap_err().contains(error), "{error}");
    }
}

#[test]
fn the_swarms_often_enable_all_that_real_nodes_enable() {
    for suite in [kvraft(), shardkv()] {
        let swarm = suite.scenarios.iter().find(|it| it.origin == Origin::Swarm).unwrap();
        let knobs = (0..140).map(|seed| suite.plan(swarm, seed, None).knobs);
        let like_nodes = knobs
            .filter(|it| it.pre_vote && it.check_quorum && it.noop && it.reads == ReadMode::Index)
            .filter(|it| it.snapshot_bytes.is_some() && it.transfer_rate.is_some())
            .filter(|it| it.change_log_bytes > 0 && it.retained_log_bytes > 0)
            .count();
        assert!(like_nodes >= 21, "{}: only {like_nodes} of 140 seeds", suite.name);
    }
}
