//! What is particular to part 5D: the plans that it rejects, and the anomalies that it names.

use labrpc::sim::SimDuration;
use serde_json::json;
use sim::plan::{Action, KvOp, Plan, Selector};
use sim::runner::Record;
use sim::scenario::Suite;
use sim::testing::execute_plan;

fn suite() -> Suite {
    let part = tester::PARTS.iter().find(|part| part.name == "5D").expect("the part exists");
    part.suite(solution::submission())
}

#[track_caller]
fn assert_rejected(scenario: &str, why: &str, change: impl FnOnce(&mut Plan)) {
    let suite = suite();
    let mut plan = suite.plan(suite.scenario(scenario).expect(scenario), 0, None);
    change(&mut plan);
    let error = suite.check_fit(&plan).expect_err("the plan is rejected");
    assert!(error.contains(why), "{error}");
}

#[test]
fn a_plan_with_leases_keeps_its_clocks_within_the_bounds() {
    let jump = Action::ClockJump { who: Selector::All, by: SimDuration::secs(1) };
    for action in [jump, Action::ClockRate { who: Selector::All, ppm: 749_999 }] {
        assert_rejected("5d-lease-clocks", "bounded clocks", |plan| _ = plan.act(action));
    }
    assert_rejected("5d-lease-faults", "bounded clocks", |plan| plan.clocks[0].1 = 1_250_001);
}

#[test]
fn a_plan_has_valid_operations_of_one_store() {
    for (op, why) in [
        (json!({"txn": {"steps": [{"read": "a"}]}}), "use one store"),
        (json!({"txn": {"steps": []}}), "no steps"),
        (json!({"range": {"prefix": "", "limit": 0}}), "limit 0"),
        (json!({"scan": "a"}), "cannot run"),
    ] {
        assert_rejected("5d-lease-reads", why, |plan| _ = plan.invoke(1, KvOp::Custom(op)));
    }
    assert_rejected("5d-range", "one group", |plan| plan.groups = 2);
}

#[test]
fn real_runs_show_the_anomalies_of_their_bugs() {
    let suite = suite();
    for (scenario, bug, anomaly) in [
        ("5d-txn-contention", "read-locks-released-early", "G2 (write skew): "),
        ("5d-txn-client-crashes", "announced-before-decided", "(outcome unknown)"),
        ("5d-txn-snapshots", "snapshot-without-prepared", "G-single"),
    ] {
        let shows = |seed| {
            let plan = suite.plan(suite.scenario(scenario).expect(scenario), seed, Some(bug));
            let report = execute_plan(&suite.system, &plan, Record::Nothing);
            report.violation().is_some_and(|violation| violation.detail.contains(anomaly))
        };
        assert!((0..100).any(shows), "`{bug}` never shows `{anomaly}`");
    }
}
