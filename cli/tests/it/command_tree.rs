//! All commands are one tree, and `run` tells the options for a program from those for a suite.

use crate::commands::{Ended, refused, shardlab_in};
use std::path::Path;

fn shardlab(line: &str) -> Ended {
    shardlab_in(Path::new(env!("CARGO_TARGET_TMPDIR")), &Vec::from_iter(line.split(' ')))
}

#[test]
fn help_and_suggestions_know_the_commands_of_each_package() {
    assert!(shardlab("help run").out.contains("--bin <FILE>"));
    assert!(shardlab("help course new").out.contains("Usage: shardlab course new"));
    assert!(shardlab("grad").err.contains("'grade'"));
}

#[cfg(feature = "net")]
#[test]
fn completions_have_the_options_for_programs_and_nothing_hidden() {
    let script = shardlab("completions bash").out;
    assert!(script.contains("--bin ") && script.contains("no-faults"));
    assert!(!script.contains("__worker") && !script.contains("--guided"));
}

#[test]
fn no_option_of_run_is_ignored() {
    for (line, says) in [
        ("run re-election --nodes 5 --jobs 1", "--nodes needs one workload"),
        ("run --bin node", "--bin needs one workload"),
        ("run echo raft", "`run echo` takes no other target"),
        ("run echo --nodes 5", "needs the program to test"),
    ] {
        refused(&Vec::from_iter(line.split(' ')), &[says]);
    }
    let ended = shardlab("run echo --bin node --check-determinism");
    assert!(ended.code == 2 && ended.err.contains("cannot be used with"), "{}", ended.err);
}

#[test]
fn without_a_program_the_words_after_two_hyphens_are_targets() {
    let ended = shardlab("run re-election --seeds 1 -- basic-agree");
    assert!(ended.out.contains("0 of 2 runs failed"), "{}{}", ended.out, ended.err);
}
