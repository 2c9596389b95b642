//! What the tests of lab 1 say about a mistake, and which plans they accept.

use labrpc::sim::{DurationRange, Effect, NetConditions, SimDuration};
use serde_json::json;
use sim::plan::{Action, KvOp, Plan, Step};
use sim::runner::Record;
use sim::scenario::Suite;
use sim::scenario::dsl::s;
use sim::testing::execute_plan;
use sim::timeline::Excerpt;
use sim::timeline::{Timeline, story};

/// As many as `run` takes.
const DEFAULT_SEEDS: u64 = 25;

fn suite() -> Suite {
    tester::suites(solution::submission()).remove(0)
}

/// The first run of the bug's scenario that fails its check.
fn first_failure(name: &str) -> Timeline {
    let suite = suite();
    let bug = solution::submission().bugs[0].iter().find(|it| it.name == name).unwrap();
    let scenario = suite.scenario(bug.scenario).unwrap();
    let run = |seed| {
        execute_plan(&suite.system, &suite.plan(scenario, seed, Some(name)), Record::Everything)
    };
    let mut runs = (0..DEFAULT_SEEDS).map(run);
    runs.find(|it| it.violation().is_some_and(|it| it.check == bug.check)).expect(name).timeline()
}

#[test]
fn a_report_names_the_cause_of_each_mistake() {
    // A bug, and parts of the detail, the lesson and a key event.
    let expected = [
        ["no-timeout", "and crashed at", "is waiting for", "begins to map `pg-"],
        ["timeout-from-job-start", "began that task at", "only ten", "` again"],
        ["one-task-at-a-time", "in the map function", "whenever one is idle", "begins to "],
        ["reduce-too-early", "before the map of `pg-", "every map task", "begins to map `pg-"],
        ["done-when-handed-out", "that reduce task", "done only when", "the job is done"],
        ["counts-reports", "before the map of `pg-", "only once", "RESUMED"],
        [
            "late-map-counts-as-reduce",
            "no worker has called",
            "late report",
            "(to finished:Some(Map",
        ],
        ["exits-when-idle", "exits at", "must wait", "reply, Wait"],
        ["never-exits", "is still running", "must exit", ""],
        ["output-in-place", "was written by two", "temporary file", "for writing"],
        ["intermediate-in-place", "panicked", "temporary file", "for writing"],
        ["appends-output", "was extended by two", "instead of adding", "for appending"],
        ["removes-intermediate-files", "without `mr-", "Keep the intermediate", "removes `mr-"],
        ["never-renames-output", "has not stored the result there", "to `mr-out-N`", "reduce \""],
        ["one-temporary-name", "panicked", "with a unique name", "opens `tmp` for writing"],
        ["temporary-name-of-task", "file `tmp-mr-out-", "of its own", "opens `tmp-mr-out-"],
        ["numbers-from-1", "is in `mr-out-10`", "to `mr-out-N`", "to `mr-out-10`"],
        ["late-start", "no worker has called the map", "where each worker waits", ""],
    ];
    let planted = Vec::from_iter(solution::submission().bugs[0].iter().map(|it| it.name));
    assert_eq!(planted, expected.map(|it| it[0]));
    for [bug, detail, lesson, event] in expected {
        let run = first_failure(bug);
        let events = Vec::from_iter(story(&run).into_iter().map(|at| &run.events[at].text));
        let found = run.violation.as_ref().unwrap();
        assert!(found.detail.contains(detail), "{bug}: {}", found.detail);
        assert!(found.lesson.contains(lesson), "{bug}: {}", found.lesson);
        assert!(events.iter().any(|it| it.contains(event)), "{bug}: {events:#?}");
    }
}

#[test]
fn only_a_mistake_with_a_file_has_an_arrow() {
    let source = include_str!("../../../solution/src/mapreduce.rs");
    let line_of = |bug| {
        let excerpt = Excerpt::of(&first_failure(bug))?;
        source.lines().nth(excerpt.line - 1).filter(|_| excerpt.file.ends_with("mapreduce.rs"))
    };
    assert!(line_of("output-in-place").unwrap().contains("files.write(&format!(\"mr-out"));
    assert!(line_of("appends-output").unwrap().contains("files.append("));
    assert!(line_of("removes-intermediate-files").unwrap().contains("files.remove("));
    assert_eq!(["counts-reports", "no-timeout"].map(line_of), [None; 2]);
}

#[test]
fn a_plan_that_a_correct_solution_could_fail_is_refused() {
    let suite = suite();
    let refusal = |scenario: &str, change: &dyn Fn(&mut Plan)| {
        let mut plan = suite.plan(suite.scenario(scenario).unwrap(), 0, None);
        change(&mut plan);
        suite.check_fit(&plan).unwrap_err()
    };
    let crash =
        |node| move |plan: &mut Plan| _ = plan.act(Action::Crash { who: s(node), power: false });
    let job = |key: &'static str, value: serde_json::Value| {
        move |plan: &mut Plan| {
            let Step::Do(Action::Invoke { op: KvOp::Custom(op), .. }) = &mut plan.script[0] else {
                panic!("the script begins with the job");
            };
            op["job"][key] = value.clone();
        }
    };
    let lossy = |plan: &mut Plan| plan.net = NetConditions { drop: 1, ..plan.net.clone() };
    let slow = |plan: &mut Plan| plan.disk.sync = DurationRange::millis(1, 400);
    for (found, expected) in [
        (refusal("1-indexer", &crash(1)), "single workers"),
        (refusal("1-job-count", &crash(2)), "without faults"),
        (refusal("1-crash-again", &job("has-slow-tasks", json!(true))), "it needs 3 workers"),
        (refusal("1-crash-again", &crash(2)), "4 crashes"),
        (refusal("1-indexer", &|plan| _ = plan.act(Action::Pause(s(2)))), "no pause"),
        (refusal("1-indexer", &lossy), "no faults of the network"),
        (refusal("1-indexer", &|plan| _ = plan.script.remove(0)), "exactly one operation `job`"),
        (refusal("1-map-parallel", &|plan| plan.servers = 2), "two workers"),
        (refusal("1-indexer", &slow), "at most 30ms"),
        (refusal("1-map-parallel", &job("inputs", json!(1))), "needs 8 tasks"),
        (refusal("1-early-exit", &job("reduce-tasks", json!(1))), "a range up to 200.0ms"),
        (refusal("1-indexer", &job("inputs", json!(14))), "must be 1 to 13"),
        (refusal("1-indexer", &job("reduce-tasks", json!(0))), "must be 1 to 100"),
    ] {
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn time_without_a_worker_does_not_count_against_the_job() {
    let suite = suite();
    let mut plan = suite.plan(suite.scenario("1-indexer").unwrap(), 0, None);
    for worker in [2, 3] {
        plan.script.insert(1, Step::Do(Action::Crash { who: s(worker), power: false }));
    }
    plan.sleep(SimDuration::secs(200));
    assert_eq!(execute_plan(&suite.system, &plan, Record::Nothing).violation(), None);
}

#[test]
fn the_solution_survives_a_crash_before_each_of_a_workers_writes_renames_and_calls() {
    let suite = suite();
    let base = suite.plan(suite.scenario("1-indexer").unwrap(), 0, None);
    for effect in [Effect::Write, Effect::Rename, Effect::Call] {
        let crashes_at = |nth: &u32| {
            let mut plan = base.clone();
            let point = json!({"who": "S2", "effect": effect, "nth": nth, "edge": "before"});
            let action = serde_json::from_value(json!({ "crash-at": point })).unwrap();
            plan.script.insert(1, Step::Do(action));
            let run = execute_plan(&suite.system, &plan, Record::Nothing);
            assert_eq!(run.violation(), None, "{effect:?} no. {nth}");
            run.unreached.is_empty()
        };
        assert!((1..).take_while(crashes_at).count() >= 5, "{effect:?}");
    }
}
