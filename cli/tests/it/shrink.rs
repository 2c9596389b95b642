//! Shrinking: the minimal plan is small, violates the same check, and does not depend on the number
//! of threads.

use labrpc::sim::SimDuration;
use sim::campaign::run_with_timeout;
use sim::plan::{Action, Fault, Plan, Selector, Step};
use sim::runner::Record;
use sim::scenario::Suite;
use sim::shrink::{FairnessGuard, Options, Runner, ShrinkError, Size, Tester, shrink};
use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::Duration;

/// Long enough that no run of these tests counts as hung.
const PATIENCE: Duration = Duration::from_secs(600);

fn options(jobs: usize, budget: u64) -> Options {
    Options { jobs, budget, time: None, hang_after: PATIENCE, quiet: true }
}

/// Finds a plan of the scenario `chaos` in which the bug violates the check.
fn find_failing_plan(suite: &Suite, bug: &str, check: &str) -> Plan {
    let scenario = suite.scenario("chaos").expect("the scenario exists");
    let trips = |plan: &Plan| {
        let report = run_with_timeout(&suite.system, plan, Record::Nothing, PATIENCE)
            .expect("the run completes");
        report.violation().is_some_and(|violation| violation.check == check)
    };
    let mut plans = (0..200).map(|seed| suite.plan(scenario, seed, Some(bug)));
    plans.find(trips).expect("one of the seeds violates the check")
}

/// Shrinks a plan. Returns the minimal plan, the violated check, and the number of runs.
fn least(suite: &Suite, plan: &Plan, jobs: usize, budget: u64) -> (Plan, String, u64) {
    let mut runner =
        Runner::new(&suite.system, plan, options(jobs, budget)).expect("the plan fails");
    let least = shrink(plan, &mut runner);
    (least, runner.violation().check.clone(), runner.runs())
}

#[test]
fn a_large_plan_shrinks_to_a_tenth_and_violates_the_same_check() {
    let (suite, budget) = (shardlab::suites::raft(), 400);
    let plan = find_failing_plan(&suite, "ae-truncates-always", "acked-entry-retained");
    let (least, check, runs) = least(&suite, &plan, 2, budget);
    let (before, after) = (Size::of(&plan), Size::of(&least));
    assert!(after.entries() * 10 <= before.entries(), "from {before} to {after} in {runs} runs");
    assert!(runs <= budget + 1, "{runs} runs");

    let again = Plan::from_json(&least.to_json()).expect("the minimal plan is valid");
    let run = || {
        run_with_timeout(&suite.system, &again, Record::Nothing, PATIENCE)
            .expect("the run completes")
    };
    let (one, other) = (run(), run());
    assert_eq!(one.violation().map(|violation| violation.check.clone()), Some(check));
    assert_eq!(one.digest, other.digest);
}

#[test]
fn the_result_does_not_depend_on_the_number_of_threads() {
    let suite = shardlab::suites::raft();
    let plan = find_failing_plan(&suite, "ae-truncates-always", "acked-entry-retained");
    // The budget is so small that it ends the search.
    let (one, two) = (least(&suite, &plan, 1, 60), least(&suite, &plan, 2, 60));
    assert_eq!(one.0.to_json(), two.0.to_json());
    assert_eq!((one.1, one.2), (two.1, two.2));
}

/// Creates a plan that disconnects and reconnects three servers, which must then agree. The plan
/// passes without a bug.
fn disconnect_and_reconnect() -> Plan {
    let mut plan = Plan::new("custom", 7, 3);
    plan.wait_leader(Selector::All).disconnect(Selector::All);
    plan.connect(Selector::All).agree(Selector::All);
    plan
}

#[test]
fn a_passing_plan_is_refused() {
    let suite = shardlab::suites::raft();
    let refused = Runner::new(&suite.system, &disconnect_and_reconnect(), options(1, 10)).err();
    assert_eq!(refused, Some(ShrinkError::Passes));
}

/// The planted bug affects only snapshots, so this script fails with and without the bug. A control
/// run cannot show that a smaller plan is fair. So the search must keep the steps that heal the
/// cluster.
#[test]
fn healing_steps_are_kept_if_a_control_run_cannot_judge_fairness() {
    let suite = shardlab::suites::raft();
    let mut plan = disconnect_and_reconnect();
    plan.act(Action::Crash { who: Selector::All, power: false });
    plan.sleep(SimDuration::secs(1));
    plan.wait_leader(Selector::All);
    let care = |plan: &Plan| {
        Runner::new(&suite.system, plan, options(1, 1)).expect("the plan fails").guard()
    };
    assert_eq!(care(&plan), FairnessGuard::KeepRemedies);
    plan.bug = Some("boundary-term-wrong".into());
    assert_eq!(care(&plan), FairnessGuard::KeepRemedies);
    let (least, _, _) = least(&suite, &plan, 2, 60);
    assert!(least.script.contains(&Step::Do(Action::Connect(Selector::All))), "{:?}", least.script);
}

/// A plan without its healing steps fails in any system. So each smaller plan must pass without the
/// bug.
#[test]
fn a_minimal_liveness_counterexample_passes_without_the_bug() {
    let suite = shardlab::suites::raft();
    let plan = find_failing_plan(&suite, "backtrack-stuck", "progress");
    let mut runner = Runner::new(&suite.system, &plan, options(2, 80)).expect("the plan fails");
    assert_eq!(runner.guard(), FairnessGuard::ControlRun);
    let least = shrink(&plan, &mut runner);
    assert!(Size::of(&least).entries() < Size::of(&plan).entries() / 2, "{}", Size::of(&least));
    let mut sound = least;
    sound.bug = None;
    let report = run_with_timeout(&suite.system, &sound, Record::Nothing, PATIENCE)
        .expect("the run completes");
    assert_eq!(report.violation(), None);
}

/// The search usually gives its runs a shorter time limit than that of the plan. A run that exceeds
/// only the shorter limit must not count as a violation of `budget-exceeded`.
#[test]
fn a_minimal_plan_for_an_exceeded_limit_still_exceeds_it() {
    let suite = shardlab::suites::raft();
    let mut plan = Plan::new("custom", 7, 3);
    plan.limits.bytes = 1_000_000;
    plan.wait_leader(Selector::All).sleep(SimDuration::secs(8));
    let (to, tag) = (Selector::Leader, String::new());
    let action = Action::Propose { to, count: 20, size: 1 << 16, tag };
    plan.faults.push(Fault { at: SimDuration::secs(2), action });
    let (least, check, _) = least(&suite, &plan, 2, 60);
    assert_eq!(check, "budget-exceeded");
    let report = run_with_timeout(&suite.system, &least, Record::Nothing, PATIENCE)
        .expect("the run completes");
    let violation = report.violation().expect("the minimal plan fails");
    assert!(violation.detail.contains("more than 1000000 bytes"), "{}", violation.detail);
}

fn shardlab(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_shardlab"));
    command.args(arguments).env_remove("CARGO").output().expect("the program starts")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).expect("the output is text")
}

/// Creates an empty directory.
fn directory(name: &str) -> PathBuf {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = std::fs::remove_dir_all(&path);
    std::fs::create_dir_all(&path).expect("the directory can be created");
    path
}

#[test]
fn the_command_writes_the_plan_to_a_new_file_and_never_overwrites_one() {
    let path = directory("shrink").join("storm.json");
    let file = path.to_str().expect("text");
    let plan =
        find_failing_plan(&shardlab::suites::raft(), "ae-truncates-always", "acked-entry-retained");
    std::fs::write(&path, plan.to_json()).expect("the file can be written");
    let arguments = ["shrink", file, "--budget", "40", "--quiet"];
    let ended = shardlab(&arguments);
    let out = text(&ended.stdout);
    assert_eq!(ended.status.code(), Some(0), "{out}{}", text(&ended.stderr));
    let less = path.with_extension("min.json");
    let replay = format!("replay {}", less.display());
    for part in
        ["VIOLATED  acked-entry-retained", "from  ", "to    ", " runs, ", "stopped early", &replay]
    {
        assert!(out.contains(part), "the output lacks `{part}`: {out}");
    }
    let replayed = shardlab(&["replay", less.to_str().expect("text")]);
    assert_eq!(replayed.status.code(), Some(1), "{}", text(&replayed.stdout));

    let kept = std::fs::read(&less).expect("it is there");
    let again = shardlab(&arguments);
    assert_eq!(again.status.code(), Some(2));
    assert!(text(&again.stderr).contains("already exists"), "{}", text(&again.stderr));
    assert_eq!(std::fs::read(&less).expect("it is there"), kept);
}

#[test]
fn the_command_refuses_a_passing_plan_with_an_error_of_one_line() {
    let out = directory("shrink-green").join("out.json");
    let ended =
        shardlab(&["shrink", "basic-agree", "--seed", "3", "--out", out.to_str().expect("text")]);
    assert_eq!(ended.status.code(), Some(2));
    assert_eq!(
        text(&ended.stderr),
        "error: `basic-agree, seed 3` passes, so there is nothing to shrink\n"
    );
    assert!(!out.exists());
}
