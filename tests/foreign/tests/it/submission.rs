//! Runs a second solution of the course, to show that the tests do not depend on the design of the
//! reference solution.

use shardlab_labs::Submission;
use sim::testing::{passes_for, seeds_or};

fn passes_from(first_part: &str, submission: Submission, seeds: u64) {
    for part in tester::PARTS.iter().filter(|part| part.name >= first_part) {
        let suite = part.suite(submission);
        for scenario in &suite.scenarios {
            passes_for(&suite, scenario.name, seeds_or(seeds));
        }
    }
}

#[test]
fn the_second_solution_passes_every_part() {
    passes_from("2", foreign_submission::submission(), 3);
}

#[test]
fn the_services_of_each_solution_run_on_the_raft_of_the_other() {
    let (ours, theirs) = (solution::submission(), foreign_submission::submission());
    passes_from("4A", Submission { new_raft: ours.new_raft, ..theirs }, 1);
    passes_from("4A", Submission { new_raft: theirs.new_raft, ..ours }, 1);
}
