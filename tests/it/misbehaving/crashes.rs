//! A crash ends the process in which it happens, and no other.

use crate::run_command;
use sim::runner::Record;
use sim::scenario::Suite;

/// With this argument, the program executes a run as a test does.
pub(crate) const TESTS_A_RECURSION: &str = "tests-a-recursion";

pub(crate) fn test_a_recursion(suite: &Suite) -> ! {
    let plan = suite.plan(suite.scenario("initial-election").unwrap(), 7, Some("recurses"));
    sim::testing::execute_plan(&suite.system, &plan, Record::Nothing);
    unreachable!("the run has overflowed its stack");
}

pub(crate) fn a_crash_in_a_test_ends_its_process_and_names_the_seed() {
    let program = std::env::current_exe().unwrap();
    let output = std::process::Command::new(program).arg(TESTS_A_RECURSION).output().unwrap();
    let says = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), None, "a signal must end the process: {says}");
    assert!(says.contains("thread 'misbehaving initial-election, seed 7'"), "{says}");
    assert!(says.contains("has overflowed its stack"), "{says}");
}

pub(crate) fn shrinking_continues_after_a_smaller_plan_has_crashed() {
    let (bug, out) = ("dies-when-shrunk", concat!(env!("CARGO_TARGET_TMPDIR"), "/dies.min.json"));
    _ = std::fs::remove_file(out);
    let (code, says) = run_command(&["shrink", "initial-election", "--bug", bug, "--out", out]);
    assert_eq!(code, Some(0), "{says}");
    assert!(says.contains("0 steps, 3 servers") && says.contains("out of ideas"), "{says}");
}
