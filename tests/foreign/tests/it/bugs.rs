//! The simulator detects each planted bug of a Raft that emits no events.

use foreign::{Bug, ForeignRaft};
use std::process::Command;
use std::sync::Arc;

/// Seeds of each targeted scenario: each of these seeds must reveal the bug.
const DIRECTED: std::ops::Range<u64> = 0..10;
/// The number of seeds of a general campaign: at least one seed must reveal the bug.
const CAMPAIGN: &str = "10";

#[test]
fn the_named_check_detects_each_bug_in_its_targeted_scenario() {
    let suite = sim::scenario::raft::suite(Arc::new(ForeignRaft));
    for bug in Bug::ALL {
        let (scenario, check) = bug.directed();
        sim::testing::detects(&suite, bug.name(), scenario, check, DIRECTED);
    }
}

/// A campaign without targeted scenarios finds each bug, as it would find an unknown one. The
/// printed command reproduces the violation.
#[test]
fn a_general_campaign_finds_each_bug_and_its_command_reproduces_it() {
    for bug in Bug::ALL {
        let (code, output) = program(&[
            "run",
            "--without-targeted",
            "--seeds",
            CAMPAIGN,
            "--quiet",
            "--no-save",
            "--bug",
            bug.name(),
        ]);
        assert_eq!(
            code,
            Some(i32::from(sim::cli::VIOLATION)),
            "the campaign does not find {}:\n{output}",
            bug.name()
        );
        assert!(output.contains("VIOLATED"), "{} causes no violation:\n{output}", bug.name());
        let command = output
            .lines()
            .find_map(|line| line.split_once("Replay:"))
            .expect("the report has the command")
            .1;
        let arguments: Vec<&str> =
            command.split_whitespace().skip_while(|word| *word != "replay").collect();
        let (code, again) = program(&arguments);
        assert_eq!(
            code,
            Some(i32::from(sim::cli::VIOLATION)),
            "`{command}` does not reproduce the violation:\n{again}"
        );
    }
}

#[test]
fn every_named_check_exists() {
    let cards = sim::oracle::all_checks();
    for bug in Bug::ALL {
        assert!(cards.iter().any(|card| card.id == bug.directed().1), "{}", bug.name());
    }
}

fn program(arguments: &[&str]) -> (Option<i32>, String) {
    let result = Command::new(env!("CARGO_BIN_EXE_foreign"))
        .args(arguments)
        .output()
        .expect("the program starts");
    (result.status.code(), String::from_utf8_lossy(&result.stdout).into_owned())
}
