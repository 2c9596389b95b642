//! The ring in the simulator. `SHARDLAB_SEEDS=1000` runs each scenario with 1,000 seeds.

use shardlab::suites::ring;
use sim::oracle::Mark;
use sim::runner::Record;
use sim::testing::{execute_plan, passes_for, seeds_or};

#[test]
fn all_scenarios_pass() {
    let suite = ring();
    assert!(suite.scenarios.len() >= 25);
    suite.scenarios.iter().for_each(|scenario| passes_for(&suite, scenario.name, seeds_or(10)));
}

#[cfg(feature = "zoo")]
#[test]
fn the_named_check_detects_each_bug_in_its_targeted_scenario() {
    let suite = ring();
    let bugs = suite.system.bugs();
    assert!(shardlab::Bug::targeted_in("ring").count() >= 24);
    for bug in shardlab::Bug::targeted_in("ring") {
        let bug = bugs.iter().find(|it| it.name == bug.name()).expect("the suite lists it");
        let (scenario, check) = bug.directed.expect("each bug has a targeted scenario");
        sim::testing::detects(&suite, bug.name, scenario, check, crate::common::targeted_seeds());
    }
}

/// A ring that never moves, hands off or collects would pass these scenarios too.
#[test]
fn the_scenarios_reach_their_situations() {
    let suite = ring();
    for (name, mark, at_least) in [
        ("ring-siblings", Mark::SiblingsRead, 1),
        ("ring-lww-loses-an-update", Mark::UpdateLostToLastWriter, 1),
        ("ring-handoff", Mark::HintHandedOff, 1),
        ("ring-write-arrives-after-its-tombstone", Mark::TombstoneCollected, 3),
        ("ring-join", Mark::RangesMoved, 1),
        ("ring-moves-at-once", Mark::RangesMoved, 4),
    ] {
        let plan = suite.plan(suite.scenario(name).expect("the suite has the scenario"), 0, None);
        let report = execute_plan(&suite.system, &plan, Record::Nothing);
        assert!(report.marks[mark as usize] >= at_least, "{name} does not reach {mark:?}");
    }
}
