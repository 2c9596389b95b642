//! The solution of lab 1 in `go-mapreduce` passes, and each of its planted mistakes fails.

use sim::internal::run_spec;
use sim::oracle::Violation;
use sim::runner::Record;
use sim::scenario::Suite;
use std::fs;
use std::path::Path;
use std::sync::LazyLock;

/// As many as `run --go` takes.
const DEFAULT_SEEDS: u64 = 3;

static SUITE: LazyLock<Option<Suite>> = LazyLock::new(|| lab_1("go-mapreduce".as_ref()));

/// Each has its bug, a scenario, the check that fails, and a part of the detail.
const MISTAKES: &[[&str; 4]] = &[
    ["no-timeout", "1-crash", "job-finishes", "began to map `../pg-"],
    ["timeout-from-job-start", "1-job-count", "needless-repeat", "began that task at"],
    ["one-task-at-a-time", "1-map-parallel", "parallel-tasks", "the map function"],
    ["reduce-too-early", "1-word-count", "job-output", "began to reduce before the map of"],
    ["done-when-handed-out", "1-crash", "job-output", "has not finished that reduce task"],
    ["counts-reports", "1-finishes-twice", "job-output", "began to reduce before the map of"],
    ["late-map-counts-as-reduce", "1-late-map", "job-output", "no worker has called the reduce"],
    ["exits-when-idle", "1-early-exit", "early-exit", "does not exist"],
    ["never-exits", "1-early-exit", "worker-exits", "is still running"],
    ["output-in-place", "1-late-reduce", "job-output", "(go-mapreduce/mr/worker.go:"],
    ["intermediate-in-place", "1-late-map-crash", "job-output", "was written by two workers"],
    ["appends-intermediate", "1-crash-between-files", "job-output", "was extended by two workers"],
    ["removes-intermediate-files", "1-crash-between-files", "job-output", " removed `mr-"],
    ["done-without-lock", "1-word-count", "data-race", "(go-mapreduce/mr/coordinator.go:"],
    ["relock-before-start", "1-job-count", "needless-repeat", "began that task at"],
];

/// `None` without Go.
fn lab_1(checkout: &Path) -> Option<Suite> {
    testkit::tool::has_go().then(|| {
        let suite = go_labs::internal::select_all(checkout).unwrap().remove(0);
        suite.system.program().unwrap().build().unwrap();
        suite
    })
}

fn violation(suite: &Suite, scenario: &str, seed: u64, bug: Option<&str>) -> Option<Violation> {
    let spec = suite.spec(suite.scenario(scenario).unwrap(), seed, bug);
    assert_eq!(suite.check_fit(&spec.to_plan()), Ok(()), "{scenario}");
    let report = run_spec(&suite.system, &spec, Record::Nothing);
    assert_eq!(run_spec(&suite.system, &spec, Record::Everything).digest, report.digest);
    report.violation().cloned()
}

#[test]
fn the_solution_passes_each_scenario() {
    let Some(suite) = &*SUITE else { return };
    for scenario in &suite.scenarios {
        for seed in sim::testing::seeds_or(DEFAULT_SEEDS) {
            assert_eq!(violation(suite, scenario.name, seed, None), None, "{}", scenario.name);
        }
    }
}

#[test]
fn each_mistake_of_lab_1_is_found_with_the_default_seeds() {
    let Some(suite) = &*SUITE else { return };
    let planted = Vec::from_iter(suite.system.bugs().iter().map(|it| it.name));
    assert_eq!(planted, Vec::from_iter(MISTAKES.iter().map(|it| it[0])));
    for [bug, scenario, check, detail] in MISTAKES {
        let seeds = 0..DEFAULT_SEEDS;
        let found =
            Vec::from_iter(seeds.filter_map(|it| violation(suite, scenario, it, Some(bug))));
        let fits = |it: &Violation| it.check == *check && it.detail.contains(detail);
        assert!(found.iter().any(fits), "{bug}: {found:#?}");
    }
}

/// The entry points of 2020, with habits that work on Linux.
const OLD_HABITS: &str = r#"package mr

import ("fmt"; "io"; "log"; "os"; "time")

const oldSocket = "/var/tmp/824-mr-1"

func MakeMaster(inputs []string, reduceTasks int) *Coordinator {
	c := MakeCoordinator(oldSocket, inputs, reduceTasks)
	moved, removed, replaced := create("moved"), create("removed"), create("replaced")
	go func() {
		for !c.Done() {
		}
		moved.WriteString(" later")
		removed.WriteString(" later")
		removed.Seek(0, 0)
		replaced.Seek(0, 0)
		seen := fmt.Sprint([]string{text(os.Open("there")), text(removed, nil), text(replaced, nil),
			text(os.Open("replaced")), text(os.Open("moved")), text(os.Open("removed"))})
		if seen != "[moved later removed later replaced new absent absent]" {
			panic(seen)
		}
		log.Fatal("the job is over")
	}()
	return c
}

func Worker(mapf func(string, string) []KeyValue, reducef func(string, []string) string) {
	if os.Rename("moved", "there") == nil {
		must(os.Remove("removed"))
		must(os.Rename(create("new").Name(), "replaced"))
	}
	time.Sleep(time.Second)
	work(oldSocket, mapf, reducef)
}

func create(name string) *os.File {
	file, err := os.Create(name)
	must(err)
	file.WriteString(name)
	return file
}

func text(file *os.File, err error) string {
	if err != nil {
		return "absent"
	}
	bytes, _ := io.ReadAll(file)
	return string(bytes)
}
"#;

#[test]
fn a_checkout_of_2020_may_spin_share_open_files_and_exit_with_an_error() {
    let checkout = tempfile::tempdir().unwrap();
    let package = checkout.path().join("src/mr");
    fs::create_dir_all(&package).unwrap();
    for name in ["coordinator.go", "rpc.go", "worker.go"] {
        let source = fs::read_to_string(Path::new("go-mapreduce/mr").join(name)).unwrap();
        fs::write(package.join(name), source.replace("func Worker(", "func work(")).unwrap();
    }
    fs::write(package.join("master.go"), OLD_HABITS).unwrap();
    let Some(suite) = lab_1(checkout.path()) else { return };
    for scenario in ["1-word-count", "1-crash"] {
        assert_eq!(violation(&suite, scenario, 0, None), None, "{scenario}");
    }
}
