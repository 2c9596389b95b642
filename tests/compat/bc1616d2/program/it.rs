//! The programs of release bc1616d2 build with today's libraries, and pass today's scenarios.

use program_bc1616d2::ForeignRaft;
use program_bc1616d2::ring::ForeignRing;
use sim::scenario::Suite;
use sim::testing::passes_for;
use std::process::Command;
use std::sync::Arc;

fn passes(suite: &Suite) {
    assert!(!suite.scenarios.is_empty());
    suite.scenarios.iter().for_each(|scenario| passes_for(suite, scenario.name, 0..1));
}

#[test]
fn the_second_raft_passes() {
    passes(&sim::scenario::raft::suite(Arc::new(ForeignRaft)));
}

#[test]
fn the_second_ring_passes_the_first_scenario() {
    let suite = sim::scenario::ring::suite(Arc::new(ForeignRing));
    passes_for(&suite, suite.scenarios[0].name, 0..3);
}

#[test]
fn the_second_solution_passes_every_part() {
    tester::PARTS.iter().for_each(|part| passes(&part.suite(submission_bc1616d2::submission())));
}

#[test]
fn the_examples_run() {
    for (program, arguments) in [
        (env!("CARGO_BIN_EXE_multi_paxos-bc1616d2"), "run --seeds 1 --no-save --hang-after 900"),
        (env!("CARGO_BIN_EXE_own_scenario-bc1616d2"), ""),
        (env!("CARGO_BIN_EXE_own_state_machine-bc1616d2"), ""),
    ] {
        let output = Command::new(program).args(arguments.split_whitespace()).output().unwrap();
        assert!(output.status.success() && !output.stdout.is_empty(), "{program}: {output:?}");
    }
}
