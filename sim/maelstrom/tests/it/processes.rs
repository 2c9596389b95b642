//! What happens to the processes: their logs, their pauses, and their end.

use crate::harness::{NodeTrial, QUIRKY, command};
use sim::cli::OK;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

#[test]
fn a_log_keeps_the_end_of_standard_error() {
    let trial = NodeTrial::quirky("echo", "long-log");
    let log = trial.expect(OK, "1 run passed").file("echo-no-faults-0.1/n1.log");
    assert!(log.starts_with("[the first ") && log.ends_with("the end\n"));
    assert!(log.len() < (1 << 20) + 100, "{}", log.len());
}

#[test]
fn only_a_pause_stops_the_real_process() {
    let arguments = "echo --nodes 1 --time 4 --scenario no-faults,pauses -- notes-pauses";
    let trial = NodeTrial::run(Some(QUIRKY), arguments);
    trial.expect(OK, "2 runs passed");
    assert_eq!(trial.file("echo-no-faults-0.1/n1.log"), "");
    assert!(trial.file("echo-pauses-0.1/n1.log").contains("continued"));
}

#[test]
fn a_node_and_its_child_end_with_the_run() {
    let trial = NodeTrial::quirky("echo", "has-child");
    expect_ended(trial.expect(OK, "1 run passed").directory.path());
}

#[test]
fn a_node_and_its_child_end_if_the_command_is_killed() {
    let directory = tempfile::tempdir().unwrap();
    let mut run = command(directory.path(), Some(QUIRKY), "echo --nodes 1 --time 600 -- has-child");
    let mut run = run.stdout(Stdio::null()).spawn().unwrap();
    let has_started = eventually(|| directory.path().join("pids").exists());
    run.kill().unwrap();
    run.wait().unwrap();
    assert!(has_started);
    expect_ended(directory.path());
}

fn expect_ended(directory: &Path) {
    assert!(is_running(&std::process::id().to_string()), "`ps` does not work");
    for pid in std::fs::read_to_string(directory.join("pids")).unwrap().split_whitespace() {
        assert!(eventually(|| !is_running(pid)), "process {pid} is left behind");
    }
}

/// A container may have no process that reaps zombies.
fn is_running(pid: &str) -> bool {
    let state = Command::new("ps").args(["-o", "stat=", "-p", pid]).output().unwrap().stdout;
    state.trim_ascii().first().is_some_and(|state| *state != b'Z')
}

fn eventually(holds: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !holds() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(20));
    }
    holds()
}

#[test]
fn each_option_for_logs_prints_only_its_own_lines() {
    let logs = [
        ("--log-stderr -- exits", "n1 prints: out of luck"),
        ("--log-net-send -- chatty", "n1 sends: starting [2J"),
        ("--log-net-recv -- exits", "n1 receives: {"),
    ];
    for (option, own) in logs {
        let output = NodeTrial::run(Some(QUIRKY), &format!("-w echo --nodes n1 {option}")).output;
        assert!(logs.iter().all(|(_, text)| output.contains(text) == (*text == own)), "{output}");
    }
}
