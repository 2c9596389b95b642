//! An independent Raft passes all scenarios that it supports, and the suite reports which scenarios
//! and checks do not apply to this Raft. `SHARDLAB_SEEDS=200` runs more seeds.

use foreign::ForeignRaft;
use sim::labrpc::sim::SimDuration;
use sim::oracle::Needs;
use sim::plan::{Action, Condition, OnTimeout, Plan, RuleAction, Selector, Step};
use sim::runner::{Record, run_plan};
use sim::scenario::{Origin, Suite};
use sim::system::MessageClass;
use sim::testing::{passes_for, seeds_or};
use std::process::{Command, Output};
use std::sync::Arc;

/// The default number of seeds for each scenario.
const SEEDS: u64 = 2;

fn suite() -> Suite {
    sim::scenario::raft::suite(Arc::new(ForeignRaft))
}

/// The scenarios of one origin.
fn group(group: Origin) -> Vec<&'static str> {
    let scenarios = suite().scenarios.into_iter().filter(|scenario| scenario.origin == group);
    scenarios.map(|scenario| scenario.name).collect()
}

fn program(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_foreign"))
        .args(arguments)
        .output()
        .expect("the program starts")
}

#[test]
fn the_course_scenarios_pass() {
    let course = group(Origin::Course);
    // All scenarios of the course must be available.
    assert_eq!(course.len(), 26);
    course.into_iter().for_each(|scenario| passes_for(&suite(), scenario, seeds_or(SEEDS)));
}

#[test]
fn the_extended_scenarios_pass() {
    group(Origin::Extended)
        .into_iter()
        .for_each(|scenario| passes_for(&suite(), scenario, seeds_or(SEEDS)));
}

/// These scenarios target bugs in another implementation. A correct Raft passes them too.
#[test]
fn the_targeted_scenarios_pass_and_run_to_the_end() {
    let suite = suite();
    for name in group(Origin::Targeted) {
        passes_for(&suite, name, seeds_or(SEEDS));
        let scenario = suite.scenario(name).expect("the suite has the scenario");
        let report = run_plan(&suite.system, &suite.plan(scenario, 0, None), Record::Nothing);
        assert!(!report.skipped, "{name} skips some of its steps");
    }
}

/// The scenarios that need a feature that this Raft lacks, except the efficiency scenarios.
const UNSUPPORTED: &[&str] = &[
    "leader-transfer",
    "stale-reads",
    "damaged-last-write",
    "outdated-disk",
    "emptied-disk",
    "second-process",
    "loss-that-only-the-leader-sees",
    "older-entries-return",
    "transfer-to-a-server-that-has-lost-entries",
    "membership-dead-server",
    "membership-one-to-five",
    "membership-leaders-go",
    "membership-learner-far-behind",
    "membership-removed-unheard",
    "membership-chaos",
    "transition-swarm",
    "minority-swarm",
    "transfer-to-a-server-that-is-down",
    "timeout-now-of-a-deposed-leader",
    "refusal-of-an-append-from-before-a-restart",
    "read-from-a-slow-service",
    "follower-with-a-truncated-log",
    "voter-with-an-old-disk",
    "voter-that-has-lost-entries",
    "candidate-that-has-lost-entries",
    "repair-that-is-cut-off",
    "old-disk-that-started-alone",
    "change-that-nobody-saw",
    "two-changes-at-once",
    "learner-in-place-of-a-voter",
    "leader-taken-out-alone",
    "leader-needed-until-it-is-gone",
    "learner-with-the-latest-log",
    "change-that-is-cut-off",
    "snapshot-behind-a-change",
    "learner-that-is-down",
    "removal-of-a-dead-server",
    "change-that-arrives-in-a-snapshot",
    "removal-that-needs-a-silent-server",
    "removal-committed-with-a-later-entry",
    "candidate-unknown-to-a-voter",
];

#[test]
fn unsupported_scenarios_are_omitted_and_reported() {
    let suite = suite();
    assert_eq!(group(Origin::Efficiency), [""; 0], "this Raft does not claim to meet their bounds");
    let others = suite.unsupported.iter().filter(|(it, _)| it.origin != Origin::Efficiency);
    let left_out: Vec<&str> = others.map(|(scenario, _)| scenario.name).collect();
    assert_eq!(left_out, UNSUPPORTED);
    assert!(suite.scenarios.iter().all(|scenario| !left_out.contains(&scenario.name)));

    let said = program(&["list"]).stdout;
    let campaign = program(&["run", "--seeds", "1", "--quiet"]);
    assert!(campaign.status.success());
    for (text, form) in
        [(said, "SKIPPED   needs"), (campaign.stdout, "SKIPPED, since foreign does not support")]
    {
        let text = String::from_utf8_lossy(&text).into_owned();
        for (name, what) in
            [("leader-transfer", "leadership transfer"), ("stale-reads", "confirmed reads")]
        {
            let reports_scenario =
                |line: &str| line.contains(form) && line.contains(name) && line.contains(what);
            assert!(
                text.lines().any(reports_scenario),
                "the output does not report {name} as unsupported:\n{text}"
            );
        }
    }
    let requested = program(&["run", "stale-reads"]);
    assert_eq!(requested.status.code(), Some(i32::from(sim::cli::USAGE)));
    assert!(
        String::from_utf8_lossy(&requested.stderr)
            .contains("foreign does not support confirmed reads")
    );
}

/// Disk faults must not change the list, even though the environment then emits events on the
/// server's behalf.
#[test]
fn checks_that_do_not_apply_are_reported() {
    // `Needs::Log` checks compare the replies of a key/value service with its log. This suite has
    // no such service, so these checks are not missing.
    let more = |needs| !matches!(needs, Needs::Nothing | Needs::Log);
    let needs_more = sim::oracle::all_checks().into_iter().filter(|card| more(card.needs));
    let needs_more: Vec<&str> = needs_more.map(|card| card.id).collect();
    assert!(
        needs_more.contains(&"leader-append-only") && needs_more.contains(&"persist-before-send")
    );
    let suite = suite();
    for name in ["basic-agree", "failing-disks"] {
        let scenario = suite.scenario(name).expect("the suite has the scenario");
        let report = run_plan(&suite.system, &suite.plan(scenario, 1, None), Record::Nothing);
        let mut not_checked = report.not_checked;
        let mut expected = needs_more.clone();
        not_checked.sort_unstable();
        expected.sort_unstable();
        assert_eq!(not_checked, expected, "{name}");
    }
}

/// A request and its reply have the same message kind, but fault rules still distinguish them.
/// Appends whose replies are lost reach all disks but commit nothing.
#[test]
fn a_rule_for_replies_does_not_affect_requests() {
    let mut plan = Plan::new("answers-lost", 1, 3);
    plan.suite = "foreign".into();
    (plan.knobs.noop, plan.final_phase.converge) = (false, false);
    let (name, classes) = ("lost".into(), vec![MessageClass::AppendReply]);
    let (from, to, action) = (Selector::All, Selector::All, RuleAction::Drop);
    plan.agree(Selector::All).wait_leader(Selector::All);
    plan.act(Action::Rule { name, from, to, classes, chance: None, skip: 0, take: None, action });
    plan.propose(Selector::Leader, 1, "unanswered");
    let condition = Condition::Stored { tag: "unanswered".into(), on: Selector::All };
    plan.then(Step::Await {
        condition,
        within: SimDuration::secs(1),
        on_timeout: OnTimeout::Violation,
    });
    plan.sleep(SimDuration::secs(1)).then(Step::ExpectNotCommitted { tag: "unanswered".into() });
    plan.act(Action::RemoveRule("lost".into()));
    let (tag, on) = ("unanswered".into(), Selector::All);
    plan.then(Step::ExpectCommitted { tag, on, within: SimDuration::secs(5) });
    plan.check().expect("the plan is valid");
    let report = run_plan(&suite().system, &plan, Record::Nothing);
    assert_eq!(report.violation(), None);
}

/// `--check-determinism` repeats each run in a new process and compares all events.
#[test]
fn runs_are_deterministic() {
    let campaign = program(&["run", "--seeds", "7..8", "--check-determinism", "--quiet"]);
    assert!(campaign.status.success(), "{}", String::from_utf8_lossy(&campaign.stdout));
}
