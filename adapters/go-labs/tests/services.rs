//! The services of 2025 in `go` pass, and each of their planted mistakes fails.

mod fixture;

use serde_json::json;
use sim::scenario::Suite;
use std::sync::LazyLock;

static SUITES: LazyLock<Vec<Suite>> = LazyLock::new(|| fixture::services("go"));

const MISTAKES: &[[&str; 4]] = &[
    ["get-without-lock", "2-put-concurrent", "data-race", "(go/kvsrv1/server.go:"],
    ["refused-retry-is-certain", "2-unreliable-net", "error-justified", "got `ErrVersion`"],
    ["never-maybe", "2-unreliable-net", "error-justified", "none of 150 puts"],
    ["remembers-puts", "2-memory-per-clerk", "memory-use", "at most 2000"],
    ["lock-trusts-maybe", "2-lock-many-clients-unreliable", "mutual-exclusion", ""],
    ["lock-ignores-maybe", "2-lock-one-client-unreliable", "operation-returns", ""],
    ["submit-trusts-index", "4a-two-leaders", "submit-result", ""],
    ["submit-ignores-term", "4a-minority-waits", "availability", "still waits"],
    ["submit-gives-up", "4a-minority-waits", "submit-result", "they must wait"],
    ["result-without-buffer", "4a-swarm", "deadlock", "RSM.reader (go/kvraft1/rsm/rsm.go:"],
    ["get-from-own-state", "4b-stale-leader", "linearizability", ""],
    ["wrong-leader-is-certain", "4b-retry-before-commit", "error-justified", ""],
    ["put-never-sent", "4b-unreliable", "error-justified", "none had an effect"],
    ["never-snapshots", "4c-snapshot-size", "disk-size", "the log of"],
    ["restart-ignores-snapshot", "4c-rsm-snapshot", "same-order", ""],
    ["frozen-shard-takes-puts", "5a-many-clerks", "linearizability", ""],
    ["group-reads-own-state", "5a-stale-leader", "linearizability", ""],
    ["new-group-is-certain", "5a-many-clerks-unreliable", "error-justified", ""],
    ["shard-not-deleted", "5a-delete", "disk-size", ""],
    ["owners-not-restored", "5a-shutdown", "availability", "with Err:\"ErrWrongGroup\""],
    ["late-install-obeyed", "5c-late-install", "linearizability", ""],
    ["successor-does-nothing", "5b-recover-controller", "availability", "tries again"],
    ["rival-is-displaced", "5c-concurrent", "availability", "tries again"],
    ["patient", "4b-speed", "speed", ""],
    ["votes-twice", "4b-swarm", "election-safety", "leads"],
];

#[test]
fn the_solution_passes_each_scenario() {
    fixture::expect_each_scenario_to_pass(&SUITES);
}

#[test]
fn each_mistake_is_found_replayed_and_shrunk() {
    let planted = SUITES.iter().take(1).flat_map(|suite| suite.system.bugs()).map(|it| it.name);
    // The tests of the command find those that need delays at locks.
    let planted =
        planted.skip_while(|it| *it != MISTAKES[0][0]).filter(|it| !it.starts_with("relock-"));
    assert_eq!(
        Vec::from_iter(planted.filter(|it| MISTAKES.iter().all(|[bug, ..]| bug != it))),
        [""; 0]
    );
    fixture::expect_mistakes_found_replayed_and_shrunk(&SUITES, MISTAKES);
}

#[test]
fn a_plan_cannot_move_a_shard_without_the_controller() {
    for op in [json!("next-step"), json!({"repeat-steps": null})] {
        if !SUITES.is_empty() {
            assert!(fixture::refusal(&SUITES, "5a-join", op).contains("only a controller"));
        }
    }
}
