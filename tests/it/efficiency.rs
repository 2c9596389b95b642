//! The labs meet the bounds of the efficiency scenarios. `SHARDLAB_SEEDS=1000` runs each scenario
//! with 1,000 seeds.

use sim::runner::Record;
use sim::scenario::Origin;
use sim::testing::{execute_plan, passes_for, seeds_or};

#[test]
fn the_efficiency_scenarios_pass() {
    let mut count = 0;
    for suite in shardlab::suites::all() {
        for scenario in suite.scenarios.iter().filter(|it| it.origin == Origin::Efficiency) {
            passes_for(&suite, scenario.name, seeds_or(2));
            count += 1;
        }
    }
    assert!(count >= 40, "only {count} scenarios");
}

/// These scenarios skip the rest of their script if they find no age or no snapshot to check.
#[test]
fn ages_and_digests_are_checked() {
    let mut count = 0;
    for suite in shardlab::suites::all() {
        let may_skip = |name: &str| name.ends_with("-complete-digest") || name.contains("-age-of-");
        for scenario in suite.scenarios.iter().filter(|it| may_skip(it.name)) {
            let plan = suite.plan(scenario, 0, None);
            let report = execute_plan(&suite.system, &plan, Record::Nothing);
            assert!(report.violation().is_none() && !report.skipped, "{}", scenario.name);
            count += 1;
        }
    }
    assert_eq!(count, 4);
}
