//! Correct programs pass, and each check fails for the mistake that it is for.

use crate::harness::{NodeTrial, QUIRKY};
use sim::cli::{OK, VIOLATION};
use sim::history::{History, ObjectModel};

const NOT_LINEARIZABLE: &str = "VIOLATED  linearizability";

#[test]
fn echo_passes_even_if_its_processes_are_killed() {
    NodeTrial::run(Some("examples/echo.py"), "echo --time 2 --scenario no-faults,kills")
        .expect(OK, "2 runs passed");
}

#[test]
fn raft_passes_under_partitions_and_message_loss() {
    let trial =
        NodeTrial::run(Some("examples/raft.py"), "lin-kv --time 4 --scenario partitions,lossy");
    trial.expect(OK, "2 runs passed");
    for run in ["partitions", "lossy"] {
        assert!(trial.file(&format!("lin-kv-{run}-0.1/events.jsonl")).contains("lost"), "{run}");
    }
}

#[test]
fn stale_reads_are_caught_and_the_files_show_the_run_that_failed() {
    let trial =
        NodeTrial::run(Some("examples/stale_reads.py"), "lin-kv --time 3 --nemesis partition");
    trial.expect(VIOLATION, NOT_LINEARIZABLE);
    assert!(!trial.output.contains("Replay:"), "{}", trial.output);
    let file = |name: &str| trial.file(&format!("lin-kv-long-partitions-0.1/{name}"));
    assert!(
        trial.output.lines().take(2).eq(file("report.txt").lines().take(2)),
        "{}",
        trial.output
    );
    assert!(file("run.html").contains("lin-kv long-partitions, seed 0"));
    let history = History::parse(&file("history.jsonl"), ObjectModel::Kv).unwrap();
    let verdict = sim::lin::check(&history, &sim::lin::Kv, sim::lin::Limits::default());
    assert!(matches!(verdict, sim::lin::Verdict::Violated(_)), "{verdict:?}");
}

#[test]
fn a_killed_node_loses_its_memory() {
    NodeTrial::run(Some(QUIRKY), "lin-kv --nodes 1 --time 6 --scenario kills -- none")
        .expect(VIOLATION, NOT_LINEARIZABLE);
}

#[test]
fn a_write_may_take_effect_after_an_indefinite_error() {
    NodeTrial::quirky("lin-kv", "writes-despite 13").expect(OK, "1 run passed");
}

#[test]
fn a_write_must_not_take_effect_after_a_definite_error() {
    NodeTrial::quirky("lin-kv", "writes-despite 11").expect(VIOLATION, NOT_LINEARIZABLE);
}

#[test]
fn a_missing_key_is_a_result_that_the_checker_judges() {
    NodeTrial::quirky("lin-kv", "hides-keys").expect(VIOLATION, NOT_LINEARIZABLE);
}

#[test]
fn a_store_that_refuses_operations_does_not_pass() {
    NodeTrial::quirky("lin-kv", "refuses-load").expect(VIOLATION, "only 0 of");
    // `--wait` also bounds the start of the interpreter, so it cannot be very short.
    let arguments = "lin-kv --nodes 1 --time 2 --wait 8 --scenario no-faults --";
    std::thread::scope(|scope| {
        for (quirk, when) in [("refuses", "before any fault"), ("no-cas", "after all faults ended")]
        {
            scope.spawn(move || {
                NodeTrial::run(Some(QUIRKY), &format!("{arguments} {quirk}"))
                    .expect(VIOLATION, &format!("{when}, no server served a client within 8s"));
            });
        }
    });
}

#[test]
fn two_logs_get_the_same_message() {
    NodeTrial::quirky("kafka --rate 100", "none").expect(OK, "1 run passed");
    NodeTrial::quirky("kafka --rate 100", "ignores-keys").expect(VIOLATION, "log-offsets");
}

#[test]
fn transactions_that_read_nothing_get_a_warning() {
    NodeTrial::quirky("txn-rw-register --consistency-models read-committed", "none")
        .expect(OK, "warning: no read returned a write of another transaction");
}

#[test]
fn the_results_of_an_interpreter_tell_its_scripts_apart_and_do_not_resume() {
    let mut trial = NodeTrial::run(None, "--help");
    let run = "shardlab run echo --bin /bin/sh --arg \"$PWD/node.sh\" --json results.jsonl";
    let [one, other] = ["exit 1", "exit 2"].map(|script| {
        trial.shell(&format!("echo {script} > node.sh; {run}")).expect(VIOLATION, "node-protocol");
        let line: serde_json::Value =
            serde_json::from_str(&trial.file("../results.jsonl")).unwrap();
        line["tested"]["module"].clone()
    });
    assert_ne!(one, other);
    trial.shell(&format!("{run} --resume")).expect(sim::cli::USAGE, "--resume");
}

#[test]
fn the_options_of_a_campaign_select_and_count_the_runs() {
    let arguments = "echo --nodes 1 --scenario no-faults --seeds 9 --partition 2/2 \
                     --max-failures 2 --json results.jsonl -- exits";
    let trial = NodeTrial::run(Some(QUIRKY), arguments);
    trial.expect(VIOLATION, "echo-no-faults-1.1").expect(VIOLATION, "echo-no-faults-3.1");
    assert_eq!(trial.file("../results.jsonl").lines().count(), 2);
}
